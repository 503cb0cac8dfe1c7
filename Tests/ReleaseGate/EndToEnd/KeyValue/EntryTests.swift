import Foundation
import Glibc
import HoldfastAPI
import HoldfastCommand
import HoldfastCore
import HoldfastJSON
import HoldfastRecords
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Tests the key-value store on real hosts.
    @Suite("Key-value entries")
    struct EntryTests {
        private static func entry(_ text: String) throws -> EntryID { EntryID(key: try Key(text)) }

        private static func exists(_ entry: EntryID, at host: TestHost) throws -> Bool {
            do throws(APIFailure) {
                try host.api.send(EndpointRequest(.getEntry, entry.bucket.text, entry.key.text))
                return true
            } catch {
                guard error.status == 404 else { throw error }
                return false
            }
        }

        @Test(
            "The first put wins, and every host returns its value after each host crashes (P1)",
            .timeLimit(.minutes(3)))
        func firstPutWins() throws {
            try Cluster.runFormed { cluster in
                let entry = try Self.entry("first")
                let clients = cluster.hosts.map(\.api)
                let outcomes = ThreadGroup(12) { number in
                    try? clients[number % 3].send(
                        EndpointRequest(
                            .putEntry, entry.bucket.text, entry.key.text,
                            body: EntryPutRequest(text: "value \(number)")))
                }.join()
                let won = outcomes.compactMap { $0?.won == true ? $0?.entry?.text : nil }
                try #require(won.count == 1)
                for outcome in outcomes { #expect(outcome?.entry?.text == won[0]) }
                for host in cluster.hosts {
                    host.kill()
                    try host.start()
                    try cluster.waitUntilServing()
                    for other in cluster.hosts {
                        let late = try other.api.send(
                            EndpointRequest(
                                .putEntry, entry.bucket.text, entry.key.text,
                                body: EntryPutRequest(text: "late")))
                        try #require(!late.won && late.refusal == .exists)
                        try #require(late.entry?.text == won[0])
                        try #require(
                            try other.api.send(
                                EndpointRequest(.getEntry, entry.bucket.text, entry.key.text)
                            ).text == won[0])
                    }
                }
            }
        }

        @Test(
            "An entry expires with the process, host, key or TTL that it is bound to (C5)",
            .timeLimit(.minutes(3)))
        func boundEntriesExpire() throws {
            try Cluster.runFormed { cluster in
                let (h1, h2, h3) = (cluster.hosts[0], cluster.hosts[1], cluster.hosts[2])
                try cluster.apply("  job: {command: [sleep, '1000'], stop: {grace: 100ms}}\n")
                _ = try cluster.waitUntilRunning("job")
                let sleeper = try ChildProcess(
                    ["/bin/sleep", "1000"], output: "/dev/null")
                let byProcess = try Self.entry("by-process")
                let byKey = try Self.entry("by-key")
                let byHost = try Self.entry("by-host")
                let byTime = try Self.entry("by-time")
                let all = try Self.entry("by-all")
                func put(_ entry: EntryID, _ request: EntryPutRequest) throws {
                    try #require(
                        try h1.api.send(
                            EndpointRequest(
                                .putEntry, entry.bucket.text, entry.key.text, body: request)
                        ).won)
                }
                try put(
                    byProcess, EntryPutRequest(text: "", binding: .init(pid: sleeper.processID)))
                try put(byKey, EntryPutRequest(text: "v", binding: .init(key: "job")))
                try put(byHost, EntryPutRequest(text: "v", binding: .init(host: "h3")))
                try put(
                    all,
                    EntryPutRequest(
                        text: "v", binding: .init(pid: sleeper.processID, host: "h3", key: "job"),
                        until: 3600))
                let start = MonotonicClock.now()
                try put(byTime, EntryPutRequest(text: "v", until: 3))

                let owner = try h2.api.send(
                    EndpointRequest(.getEntry, all.bucket.text, all.key.text)
                ).bindings
                try #require(owner?.process?.pid == sleeper.processID)
                try #require(owner?.host?.host == "h3" && owner?.key?.key == "job")
                try #require(owner?.until?.seconds == 3600)

                // The entries survive a restart of the agent that monitors the process, and still
                // expire on time.
                h1.killAgent()
                try h1.startAgent()
                try cluster.waitUntilServing()
                while true {
                    let exists = try Self.exists(byTime, at: h2)
                    guard MonotonicClock.now() - start < 2.9 else { break }
                    try #require(exists)
                    MonotonicClock.sleep(0.05)
                }
                // The restarted voter counts the TTL from the start again, but the other two form a
                // majority.
                try MonotonicClock.wait(10, until: "the TTL to expire") {
                    try !Self.exists(byTime, at: h2)
                }
                print("entries: gone \(MonotonicClock.now() - start - 3) s after its time")
                for entry in [byProcess, byKey, byHost, all] {
                    try #require(try Self.exists(entry, at: h2), "\(entry)")
                }

                sleeper.kill()
                try MonotonicClock.wait(10, until: "the entries to expire with the process") {
                    try !Self.exists(byProcess, at: h2) && !Self.exists(all, at: h2)
                }
                try #require(try Self.exists(byKey, at: h2))
                try h2.api.send(EndpointRequest(.stopJob, "job").with(.wait, .seconds(10)))
                try MonotonicClock.wait(10, until: "the entry to expire with the job's run") {
                    try !Self.exists(byKey, at: h2)
                }
                try #require(try Self.exists(byHost, at: h2))
                let crashTime = MonotonicClock.now()
                h3.kill()
                try #require(try Self.exists(byHost, at: h2))
                try MonotonicClock.wait(
                    cluster.leaseSeconds + 10, until: "the entry to expire with the host"
                ) {
                    try !Self.exists(byHost, at: h2)
                }
                print("entries: gone \(MonotonicClock.now() - crashTime) s after its host")
            }
        }

        @Test(
            "A watch reports changes in order, resumes from an index, and reports gaps",
            .timeLimit(.minutes(3)))
        func watchOrdersAndResumes() throws {
            try Cluster.runFormed { cluster in
                let entry = try Self.entry("watched")
                let (writer, watcher) = (cluster.hosts[0], cluster.hosts[1])
                let output = cluster.scratch.path + "/watch"
                func startWatch(_ options: [String]) throws -> ChildProcess {
                    try ChildProcess(
                        [TestPrograms.command, "kv", "watch", "watched", "--json"] + options,
                        output: output, environment: ["HOLDFAST_SOCKET=\(watcher.socket)"])
                }
                func events() -> [EntryEventDocument] {
                    TestFile.read(output).split(separator: "\n").compactMap {
                        try? JSON.decode(EntryEventDocument.self, from: $0.utf8)
                    }
                }
                var process = try startWatch([])
                // A watch reports only later changes, so its first event is the only sign that it
                // has started.
                try MonotonicClock.wait(20, until: "the watch to begin") {
                    try writer.api.send(
                        EndpointRequest(
                            .putEntry, entry.bucket.text, entry.key.text,
                            body: EntryPutRequest(text: "0", replace: true)))
                    return !events().isEmpty
                }
                for number in 1...20 {
                    try writer.api.send(
                        EndpointRequest(
                            .putEntry, entry.bucket.text, entry.key.text,
                            body: EntryPutRequest(text: "\(number)", replace: true)))
                }
                try writer.api.send(
                    EndpointRequest(.deleteEntry, entry.bucket.text, entry.key.text))
                try MonotonicClock.wait(10, until: "all changes to be reported") {
                    events().last?.kind == .deleted
                }
                process.kill()
                let first = Array(events().suffix(21))
                let version = try #require(first.first?.version)
                #expect(first.compactMap(\.version) == Array(version..<version + 21))
                #expect(first.dropLast().map(\.text) == (1...20).map { "\($0)" })
                #expect(first.last?.kind == .deleted)

                unlink(output)
                process = try startWatch(["--after-index", first[9].index])
                try MonotonicClock.wait(10, until: "the remaining events") { events().count >= 11 }
                process.kill()
                #expect(events() == Array(first[10...]))

                try writer.api.send(
                    EndpointRequest(
                        .putEntry, entry.bucket.text, entry.key.text,
                        body: EntryPutRequest(text: "now")))
                watcher.killAgent()
                try watcher.startAgent()
                try cluster.waitUntilServing()
                unlink(output)
                process = try startWatch(["--after-index", first[9].index])
                try MonotonicClock.wait(10, until: "the current value to be reported") {
                    events().contains { $0.text == "now" }
                }
                process.kill()
                #expect(events().first?.kind == .skipped)
            }
        }

        @Test(
            "An invalid kv command fails with a clear message and status, and writes nothing",
            .timeLimit(.minutes(3)))
        func invalidInput() throws {
            try Cluster.runFormed { cluster in
                let large = cluster.scratch.path + "/large"
                try TestFile.write(String(repeating: "x", count: 65_537), to: large)
                let longKey = String(repeating: "k", count: 256)
                let cases: [([String], Int32, String)] = [
                    (["put", "a", "v", "--while-pid", "4194304"], 65, "4194304 does not exist"),
                    (["put", "a", "v", "--while-pid", "0"], 64, "greater than 0"),
                    (["put", "a", "v", "--while-host", "nobody"], 65, "'nobody' is not a member"),
                    (["put", "a", "v", "--while-host", "No Body"], 64, "a-z"),
                    (["put", "a", "v", "--while-key", "nobody"], 65, "not a running job"),
                    (["put", "a", "v", "--until", "0s"], 64, "greater than 0"),
                    (["put", "a", "v", "--until", "2020-01-01T00:00:00Z"], 64, "in the past"),
                    (["put", "a", "v", "--until", "soon"], 64, "such as '2026"),
                    (["put", "a", "v", "--until", "9999d"], 64, "ten years"),
                    (["put", "a", "v", "--replace", "--if-token", "3"], 64, "cannot be combined"),
                    (["put", "a"], 64, "missing value"),
                    (["put", "a", "v", "--file", large], 64, "cannot be combined"),
                    (["put", "a", "--file", large], 65, "65536"),
                    (["put", "a", "--file", large + "r"], 65, "cannot read"),
                    (["put", longKey, "v"], 64, "255"), (["put", "", "v"], 64, "255"),
                    (["put", "a\u{7}", "v"], 64, "control"),
                    (["put", "a", "v", "--bucket", ".keys"], 64, "are reserved"),
                    (["put", "a", "v", "--bucket", "x/y"], 64, "cannot contain '/'"),
                    (["put", "a", "v", "--if-token", "3"], 1, "the key does not exist"),
                    (["put", "a", "v", "--no-quorum", "maybe"], 64, "maybe"),
                    (["put", "a", "v", "--timeout", "0"], 64, "greater than 0"),
                    (["get", "a"], 4, "does not exist"), (["owner", "a"], 4, "does not exist"),
                    (["delete", "a"], 1, "the key does not exist"),
                    (["list", "--bucket", "nowhere"], 4, "cannot find bucket"),
                    (["list", "x", "--buckets"], 64, "cannot be combined"),
                    (["watch", "a", "--all"], 64, "cannot be combined"),
                    (["watch", "--after-index", "yesterday"], 65, "HOST:NUMBER"),
                ]
                for (arguments, status, text) in cases {
                    let run = try CompletedCommand.run(
                        ["kv"] + arguments, socket: cluster.hosts[0].socket, cluster.scratch)
                    #expect(run.status == status, "\(arguments): \(run.output)")
                    #expect(run.output.contains(text), "\(arguments): \(run.output)")
                }
                let list = try cluster.hosts[0].api.send(.listBuckets)
                #expect(list.buckets.isEmpty)
            }
        }

        @Test(
            "Only root can bind an entry to another user's process",
            .enabled(if: Privileges.canChangeUser, "needs root to run as another user"),
            .timeLimit(.minutes(3)))
        func bindingToOtherUsersProcess() throws {
            try Cluster.runFormed(.init(jobsAreOperators: true)) { cluster in
                let host = cluster.hosts[0]
                let output = cluster.scratch.path + "/other"
                let command = try ChildProcess(
                    TestAccount.jobs.commandPrefix + [
                        TestPrograms.command, "kv", "put", "a", "v", "--while-pid", "\(getpid())",
                    ], output: output, environment: ["HOLDFAST_SOCKET=\(host.socket)"])
                try #require(command.waitForExit(20) == .exited(77))
                #expect(TestFile.read(output).contains("belongs to another user (uid 0)"))
                let entry = try Self.entry("a")
                try #require(try !Self.exists(entry, at: host))
                let mine = EntryPutRequest(text: "v", binding: .init(pid: getpid()))
                try #require(
                    try host.api.send(
                        EndpointRequest(.putEntry, entry.bucket.text, entry.key.text, body: mine)
                    ).won)
            }
        }

        @Test(
            "Without a quorum, each --no-quorum mode reports its outcome, and retry waits (P9)",
            .timed,
            .timeLimit(.minutes(3)))
        func noQuorum() throws {
            try Cluster.runFormed { cluster in
                let (host, others) = (cluster.hosts[0], cluster.hosts[1...])
                for other in others { other.killAgent() }
                try MonotonicClock.wait(20, until: "the loss to be noticed") {
                    try host.api.send(.status).quorum.lostSeconds != nil
                }
                func run(_ arguments: String...) throws -> CompletedCommand {
                    try CompletedCommand.run(
                        ["kv"] + arguments, socket: host.socket, cluster.scratch)
                }
                let failed = try run("put", "a", "v")
                #expect(failed.status == 69 && failed.output.contains("no quorum"))
                let returned = try run("put", "a", "v", "--no-quorum", "return")
                #expect(returned.status == 69 && returned.output == "not-committed\n")
                let json = try run("put", "a", "v", "--no-quorum", "return", "--json")
                #expect(json.status == 69 && json.output.contains("\"not-committed\""))
                let timing = TimeLimit()
                let timed = try run("put", "a", "v", "--no-quorum", "retry", "--timeout", "2s")
                #expect(timed.status == 69 && timed.seconds > 1.9)
                timing.expect(timed.seconds, below: 10, "a put with --timeout 2s")

                let output = cluster.scratch.path + "/retry"
                let retry = try ChildProcess(
                    [TestPrograms.command, "kv", "put", "a", "mine", "--no-quorum", "retry"],
                    output: output, environment: ["HOLDFAST_SOCKET=\(host.socket)"])
                MonotonicClock.sleep(1)
                for other in others { try other.startAgent() }
                try #require(retry.waitForExit(30) == .exited(0))
                #expect(TestFile.read(output) == "mine")
                #expect(
                    try host.api.send(
                        EndpointRequest(
                            .getEntry, Self.entry("a").bucket.text, Self.entry("a").key.text)
                    ).text == "mine")
                // None of the puts that were reported as failed took effect, so this is the entry's
                // first version.
                #expect(
                    try host.api.send(
                        EndpointRequest(
                            .getEntry, Self.entry("a").bucket.text, Self.entry("a").key.text)
                    ).version == 1)
            }
        }
    }
}
