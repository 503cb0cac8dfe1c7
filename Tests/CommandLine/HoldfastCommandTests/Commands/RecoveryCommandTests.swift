import Glibc
import HoldfastAPI
import HoldfastAPISupport
import HoldfastCore
import HoldfastJSON
import HoldfastServer
import Testing

@Suite("Recovery and backup commands")
struct RecoveryCommandTests {
    private static func fileInfo(_ path: String) -> (mode: UInt32, count: Int)? {
        var info = stat()
        guard stat(path, &info) == 0 else { return nil }
        return (info.st_mode & 0o777, Int(info.st_size))
    }

    /// Returns the sorted file names in a directory that start with `prod`.
    private static func fileNames(in directory: String) -> [String] {
        guard let entries = opendir(directory) else { return [] }
        defer { closedir(entries) }
        var names: [String] = []
        while let entry = readdir(entries) {
            let name = withUnsafePointer(to: &entry.pointee.d_name) {
                $0.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            if name.hasPrefix("prod") { names.append(name) }
        }
        return names.sorted()
    }

    private static func write(_ bytes: [UInt8], to path: String) throws {
        let file = open(path, O_CREAT | O_WRONLY | O_TRUNC | O_CLOEXEC, 0o600)
        defer { close(file) }
        try #require(Glibc.write(file, bytes, bytes.count) == bytes.count)
    }

    /// Makes the agent send `bytes` as its backup, and then end the stream with `failure`.
    private static func serveBackup(
        _ bytes: [UInt8], on server: TestServer, then failure: APIFailure? = nil
    ) {
        server.override(.backup) { request in
            request.streamBytes { subscriber in
                var rest = bytes[...]
                subscriber(
                    .backlog {
                        guard !rest.isEmpty else {
                            subscriber(.ended(failure))
                            return nil
                        }
                        defer { rest = rest.dropFirst(1000) }
                        return Array(rest.prefix(1000))
                    })
                return {}
            }
        }
    }

    private static func membership(_ summary: String) -> MembershipDocument {
        MembershipDocument(
            cluster: "dev", hosts: ["h1"], voters: ["h1"], desiredVoterCount: 3, summary: summary)
    }

    @Test("backup writes a complete file with mode 0600, and init --from restores it")
    func backupAndRestore() throws {
        try CommandTests.withServer { server in
            let sample = try SampleBackup(count: 3000, size: 500)
            let file = server.directory + "/prod.backup"
            Self.serveBackup(sample.bytes, on: server)
            try Self.write(SampleBackup(count: 1, size: 1).bytes, to: file)
            let written = try CommandOutput.runCLI(["backup", file], socket: server.socket)
            #expect(written.status == 0 && written.errorOutput == "", "\(written.errorOutput)")
            #expect(
                written.output.hasPrefix("backed up prod to \(file) as of "), "\(written.output)")
            #expect(written.output.contains(/as of \d\d:\d\d.*: 3000 records, 1\.6 MB\n$/))
            let info = try #require(Self.fileInfo(file))
            #expect(info.mode == 0o600 && info.count == sample.bytes.count)
            #expect(Self.fileNames(in: server.directory) == ["prod.backup"])

            server.stub(.uploadBackup, RestoreProgressDocument(taken: 0, isComplete: false))
            server.stub(.restore, Self.membership("restored"))
            let initialized = try CommandOutput.runCLI(
                ["init", "again", "--from", file], socket: server.socket)
            #expect(initialized.output.hasSuffix("\nrestored\n"), "\(initialized.errorOutput)")
            let chunks = server.bodies(to: .uploadBackup)
            #expect(chunks.flatMap(\.self) == sample.bytes)
            let offsets = chunks.indices.map { chunks[..<$0].joined().count }
            #expect(server.requests(to: .uploadBackup).map { $0[.offset] } == offsets)
            _ = try CommandOutput.runCLI(
                ["init", "again", "--from", file, "--above", "1152921504606846977"],
                socket: server.socket)
            let requests = server.requests(to: .restore)
            #expect(requests.map { $0[.newClusterName] } == ["again", "again"])
            #expect(requests.map { $0[.highestToken] } == [nil, 1_152_921_504_606_846_977])
        }
    }

    @Test("A failed backup leaves no partial file and keeps the previous file")
    func failedBackupKeepsOldFile() throws {
        try CommandTests.withServer { server in
            let file = server.directory + "/prod.backup"
            let previous = try SampleBackup(count: 1).bytes
            try Self.write(previous, to: file)
            // More data than the socket buffers hold, so that the command has read some when the
            // stream ends.
            var bytes = try SampleBackup(count: 30_000).bytes
            Self.serveBackup(
                bytes.dropLast(20), on: server, then: .noQuorum("cannot read", reachable: 1, of: 3)
            )
            let truncated = try CommandOutput.runCLI(["backup", file], socket: server.socket)
            #expect(truncated.status == 69 && truncated.output == "", "\(truncated.errorOutput)")
            #expect(
                truncated.errorOutput.contains("a majority of voters"), "\(truncated.errorOutput)")
            #expect(Self.fileInfo(file)?.count == previous.count)
            // A corrupt backup is also discarded.
            bytes[50] ^= 1
            Self.serveBackup(bytes, on: server)
            let damaged = try CommandOutput.runCLI(["backup", file], socket: server.socket)
            #expect(damaged.status == 69 && damaged.errorOutput.contains("corrupt"))
            server.loseQuorum(for: .backup)
            let rejected = try CommandOutput.runCLI(["backup", file], socket: server.socket)
            #expect(rejected.status == 69 && rejected.errorOutput.contains("no quorum"))
            #expect(Self.fileInfo(file)?.count == previous.count)
            #expect(Self.fileNames(in: server.directory) == ["prod.backup"])
            for path in ["/dev/null", server.directory, server.directory + "/none/x"] {
                let unwritable = try CommandOutput.runCLI(["backup", path], socket: server.socket)
                #expect(unwritable.status == 73, "\(path): \(unwritable.errorOutput)")
            }
        }
    }

    @Test("A cluster whose state is unknown writes a new backup file, but replaces none")
    func unknownStateKeepsOldFile() throws {
        try CommandTests.withServer { server in
            let file = server.directory + "/prod.backup"
            let bytes = try SampleBackup(count: 3).bytes
            Self.serveBackup(bytes, on: server)
            server.loseQuorum(for: .status)
            #expect(try CommandOutput.runCLI(["backup", file], socket: server.socket).status == 0)
            Self.serveBackup(try SampleBackup(count: 1).bytes, on: server)
            #expect(try CommandOutput.runCLI(["backup", file], socket: server.socket).status == 69)
            #expect(Self.fileInfo(file)?.count == bytes.count)
        }
    }

    @Test(
        "The backup of another cluster is kept, even with a damaged preamble, header or row",
        arguments: [nil, 16, 30, 2000])
    func otherClustersBackupIsKept(damagedOffset: Int?) throws {
        try CommandTests.withServer { server in
            let file = server.directory + "/prod.backup"
            let old = try SampleBackup(count: 3000, size: 500)
            var bytes = old.bytes
            if let damagedOffset { bytes[damagedOffset] ^= 1 }
            try Self.write(bytes, to: file)
            // The rebuilt cluster has the same name, and no data.
            var (header, writer) = (old.header, BackupWriter())
            header.cluster.low += 1
            let empty = writer.encodeHeader(header) + writer.encodeEnd()
            Self.serveBackup(empty, on: server)
            for isFirst in [true, false] {
                let result = try CommandOutput.runCLI(["backup", file], socket: server.socket)
                #expect(result.status == 0, "\(result.errorOutput)")
                let paths = Self.fileNames(in: server.directory).map { server.directory + "/" + $0 }
                try #require(paths.map { Self.fileInfo($0)?.count } == [empty.count, bytes.count])
                #expect(result.errorOutput.contains("is kept as \(paths[1])") == isFirst)
            }
        }
    }

    @Test("The backup of another cluster is not replaced if it cannot be kept")
    func otherClustersBackupCannotBeKept() throws {
        try CommandTests.withServer { server in
            // The name leaves no room for a suffix.
            let file = server.directory + "/" + String(repeating: "p", count: 250)
            let old = try SampleBackup(count: 3)
            try Self.write(old.bytes, to: file)
            var (header, writer) = (old.header, BackupWriter())
            header.cluster.low += 1
            Self.serveBackup(writer.encodeHeader(header) + writer.encodeEnd(), on: server)
            let result = try CommandOutput.runCLI(["backup", file], socket: server.socket)
            #expect(result.status == 73 && result.errorOutput.contains("another cluster"))
            #expect(Self.fileInfo(file)?.count == old.bytes.count)
        }
    }

    @Test("A corrupt, truncated or unrelated file is rejected before the agent is contacted")
    func restoreInvalidFile() throws {
        try CommandTests.withServer { server in
            let file = server.directory + "/file"
            let sample = try SampleBackup(count: 3)
            let bytes = sample.bytes
            var damaged = bytes
            damaged[sample.blockOffsets[1] + 9] ^= 1
            let cases: [([UInt8], String)] = [
                (damaged, "the backup is corrupt at or after byte \(sample.blockOffsets[1])"),
                (bytes.dropLast(), "the backup is truncated at byte \(bytes.count - 1)"),
                (Array("jobs:".utf8), "the file is not a Holdfast backup"),
            ]
            for (bytes, cause) in cases {
                try Self.write(bytes, to: file)
                let rejected = try CommandOutput.runCLI(
                    ["init", "prod", "--from", file], socket: server.socket)
                #expect(rejected.status == 65 && rejected.output == "")
                #expect(rejected.errorOutput.contains(cause), "\(rejected.errorOutput)")
            }
            #expect(server.requests.allSatisfy { !$0.endpoint.isMutating })
        }
    }

    @Test("recover shows what will be lost and requires the cluster's name to proceed")
    func recoverRequiresConfirmation() throws {
        try CommandTests.withServer { server in
            server.stub(
                .previewRecovery,
                failure: APIFailure(
                    status: 409, summary: "cannot recover", why: "h2 is not lost",
                    next: "leave it out of --lost; nothing was changed", exit: .temporary))
            let alive = try CommandOutput.runCLI(
                ["recover", "--lost", "h2,h3", "--name", "dev"], socket: server.socket)
            #expect(alive.status == 75 && alive.output == "")
            #expect(
                alive.errorOutput
                    == "error: cannot recover: h2 is not lost\n"
                    + "hint: leave it out of --lost; nothing was changed\n")
            server.override(.previewRecovery) { request in
                let lost = (request[.lostHosts] ?? []).map {
                    RecoveryPreviewDocument.Host(
                        host: $0.text, lastSeenAt: $0.text == "h9" ? nil : TestServer.time,
                        isVoter: true)
                }
                let preview = RecoveryPreviewDocument(
                    cluster: "dev", lost: lost, survivors: ["h1"], wait: 6.5,
                    clock: TestServer.time,
                    holds: [RecoveryHoldDocument(kind: .tasks, count: 3, names: ["pay", "mail"])])
                request.reply(.success(preview))
            }
            server.override(.recover) { request in
                var result = Self.membership(
                    "recover \(request[.confirmedClusterName]) without "
                        + "\(request[.lostHosts]?.map(\.text) ?? [])")
                result.holds = [RecoveryHoldDocument(kind: .jobs, count: 1, names: ["migrate"])]
                request.reply(.success(result))
            }
            let unnamed = try CommandOutput.runCLI(
                ["recover", "--lost", "h3"], socket: server.socket)
            #expect(unnamed.status == 64 && unnamed.output.contains("only the lost host stored"))
            #expect(server.requests.allSatisfy { !$0.endpoint.isMutating })

            let done = try CommandOutput.runCLI(
                ["recover", "--lost", "h3,h4,h9", "--name", "dev"], socket: server.socket)
            let lines = done.output.split(separator: "\n")
            #expect(done.status == 0, "\(done.output)")
            #expect(lines.contains("- 3 unfinished tasks will be held, in: pay, mail"))
            #expect(lines.contains("- 1 job with 'restart: never' will be held: migrate"))
            #expect(unnamed.output.contains("holdfast queue retry QUEUE TASK"))
            #expect(lines.first?.contains(/^h3 was last seen \d\d:\d\d/) == true)
            #expect(lines.first?.contains("no contact with h9 since it started") == true)
            #expect(
                lines.first?.contains("Never reconnect the lost hosts with their old data") == true)
            #expect(lines.dropFirst().first?.contains("Jobs restart in 7s") == true)
            #expect(lines.last == #"recover dev without ["h3", "h4", "h9"]"#)

            let json = try CommandOutput.runCLI(
                ["recover", "--lost", "h3", "--name", "dev", "--json"], socket: server.socket)
            #expect(json.errorOutput.contains("Never reconnect the lost host with its old data"))
            let document = try JSON.decode(MembershipDocument.self, from: json.output.utf8)
            #expect(document.cluster == "dev")
        }
    }

    @Test(
        "Invalid arguments are rejected before the agent is contacted",
        arguments: [
            ["backup"], ["recover", "--lost", "h2,,h3"], ["init", "--from"],
            ["init", "prod", "--above", "7"], ["init", "prod", "--dry-run"],
            ["kv", "put", "key", "value", "--reset-fence"], ["seq", "resume", "orders"],
        ])
    func invalidArguments(arguments: [String]) throws {
        #expect(try CommandOutput.runCLI(arguments, socket: "/tmp/no-such.sock").status == 64)
    }
}
