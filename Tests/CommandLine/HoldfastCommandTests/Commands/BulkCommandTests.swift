import HoldfastAPI
import HoldfastAPISupport
import HoldfastCommand
import HoldfastCore
import HoldfastServer
import Synchronization
import TestSupport
import Testing

@Suite("Commands on many keys")
struct BulkCommandTests {
    private static func addKeys(_ server: TestServer, _ names: [String]) throws {
        try server.apply(names)
        try CommandTests.holdLock("load-lock", on: server)
    }

    private static func keys(of server: TestServer) throws -> [String] {
        try server.call(.listKeys).keys.map(\.key)
    }

    private static let names = (100..<350).map { "load-\($0)" }

    @Test("ps prints all pages under one header row and filters by pattern")
    func psPaginatesAndFilters() throws {
        try CommandTests.withServer { server in
            try Self.addKeys(server, Self.names + ["other"])
            let all = try CommandOutput.runCLI(["ps"], socket: server.socket)
            let lines = all.output.split(separator: "\n")
            #expect(lines.count == 253 && lines.count { $0.hasPrefix("JOB") } == 1)
            #expect(server.requests(to: .listKeys).first?[.limit] ?? .max <= 100)
            for (arguments, count) in [
                (["load-1*"], 100), (["load-?00"], 3), (["*9"], 25), (["other"], 1),
                (["--state", "locked"], 1),
            ] {
                let filtered = try CommandOutput.runCLI(["ps"] + arguments, socket: server.socket)
                #expect(filtered.output.split(separator: "\n").count == count + 1, "\(arguments)")
            }
            let none = try CommandOutput.runCLI(["ps", "x*"], socket: server.socket)
            #expect(none.output == "" && none.errorOutput.contains("no matching jobs"))
        }
    }

    @Test("delete lists the jobs that match a pattern and requires confirmation")
    func deleteByPattern() throws {
        try CommandTests.withServer { server in
            try Self.addKeys(server, Self.names + ["other"])
            let unconfirmed = try CommandOutput.runCLI(["delete", "load-*"], socket: server.socket)
            #expect(unconfirmed.status == 64)
            #expect(
                unconfirmed.errorOutput.contains(
                    "matches 250 jobs: load-100, load-101, load-102 and 247"))
            #expect(unconfirmed.errorOutput.contains("add --yes"), "\(unconfirmed.errorOutput)")
            #expect(try Self.keys(of: server).count == 252)
            let confirmed = try CommandOutput.runCLI(
                ["delete", "load-*", "--yes"], socket: server.socket)
            #expect(
                confirmed.status == 0 && confirmed.output == "250 jobs deleted\n",
                "\(confirmed.errorOutput)")
            // A lock has no job definition, so it is not deleted.
            let remaining = try Self.keys(of: server)
            #expect(remaining == ["load-lock", "other"])
            let none = try CommandOutput.runCLI(["delete", "load-*", "-y"], socket: server.socket)
            #expect(none.status == 4)
        }
    }

    @Test(
        "apply splits a large file into several requests and changes nothing before the last",
        .gateOnly)
    func applyInBatches() throws {
        let keys = (10_000..<25_000).map { "load-\($0)" }
        let file =
            "version: 1\njobs:\n"
            + keys.map { "  \($0): {command: [a], start: on-demand}\n" }.joined()
        let server = try TestServer()
        defer { server.stop() }
        // Only the agent can find that the last job has the port of another one.
        try server.apply(
            ["other"], #"{"command": ["a"], "start": "on-demand", "socket": "/tmp/s"}"#)
        // The limit only ends a run that hangs. Unoptimized programs need a minute of processor
        // time for this file, and share the processors with the gate's other checks.
        func apply(_ file: String) throws -> CommandOutput {
            try CommandOutput.runCLI(
                ["apply", "-"], socket: server.socket, input: file, timeout: 1200)
        }
        let refused = try apply(file + "  zz: {command: [a], socket: /tmp/s}\n")
        #expect(refused.status == 65, "\(refused.errorOutput)")
        #expect(try server.call(EndpointRequest(.getKey, keys[0])).desiredState == .absent)
        let complete = try apply(file)
        #expect(complete.status == 0, "\(complete.errorOutput)")
        #expect(
            complete.output.split(separator: "\n").count { $0.contains("created") } == keys.count)
    }

    @Test("delete reports an unknown literal key and still deletes the others")
    func deleteUnknownKey() throws {
        try CommandTests.withServer { server in
            try Self.addKeys(server, ["good", "load-1"])
            let result = try CommandOutput.runCLI(
                ["delete", "good", "typo", "load-*", "--yes"], socket: server.socket)
            #expect(result.status == 1)
            #expect(result.output == "2 jobs deleted, 1 not found\n")
            #expect(result.errorOutput.contains("cannot delete typo"), "\(result.errorOutput)")
            #expect(
                try CommandOutput.runCLI(["delete", "x", "y"], socket: server.socket).status == 4)
        }
    }

    @Test("A backslash makes an asterisk literal")
    func escapedWildcard() throws {
        try CommandTests.withServer { server in
            try Self.addKeys(server, ["a*", "ab"])
            #expect(
                try CommandOutput.runCLI(["delete", #"a\*"#], socket: server.socket).status == 0)
            #expect(try Self.keys(of: server) == ["ab", "load-lock"])
        }
    }

    @Test("Key patterns match like shell globs")
    func patternMatching() {
        for (pattern, matching, nonMatching) in [
            ("a*c", ["ac", "abc", "a*c", "acc", "abcabc"], ["ab", "bac", "", "abcd"]),
            ("*a*b*", ["ab", "xaxbx"], ["ba", "a"]), ("?", ["a", "ä"], ["", "ab"]),
            (#"\*\?\\"#, [#"*?\"#], ["ab", "*?"]), ("*", ["", "x"], []), ("a**", ["a"], ["b"]),
        ] as [(String, [String], [String])] {
            let pattern = KeyPattern(pattern)
            for text in matching { #expect(pattern.matches(text), "\(pattern) \(text)") }
            for text in nonMatching { #expect(!pattern.matches(text), "\(pattern) \(text)") }
        }
        #expect(KeyPattern("load-*x").prefix == "load-" && KeyPattern(#"a\*"#).isLiteral)
    }
}
