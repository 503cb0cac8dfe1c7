import Glibc
import Holdfast
import HoldfastAPI
import HoldfastCommand
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Tests the Swift client library against a cluster of three hosts.
    @Suite("Client library")
    struct LibraryTests {
        private static func clients(_ cluster: Cluster) -> [HoldfastClient] {
            cluster.hosts.map { HoldfastClient(socket: $0.socket) }
        }

        private static func waitForValue(
            of key: String, _ holdfast: HoldfastClient
        ) async throws {
            for _ in 0..<2000 {
                if try await holdfast.get(key) != nil { return }
                try await Task.sleep(for: .milliseconds(10))
            }
            throw HarnessError("no value was written for '\(key)'")
        }

        @Test(
            "One copy of the migration example migrates, and another resumes after a crash",
            .timeLimit(.minutes(3)))
        func migrationExample() async throws {
            try await Cluster.runFormed(waiting: { cluster in
                let holdfast = Self.clients(cluster)[0]
                func start(_ number: Int) throws -> LibraryProgram {
                    try LibraryProgram(
                        [TestPrograms.migration, "worker-\(number)"],
                        at: cluster.hosts[number % 3], cluster)
                }
                let programs = try (1...3).map(start)
                for program in programs {
                    try #require(try program.waitForExit() == .exited(0), "\(program.output)")
                }
                let outputs = programs.map(\.lines).sorted { $0.count > $1.count }
                let token = outputs[0][0].split(separator: " ").last ?? ""
                #expect(
                    outputs == [
                        (1...3).map { "migrated to version \($0) with token \(token)" },
                        ["version 3: nothing to do"], ["version 3: nothing to do"],
                    ])
                try MonotonicClock.wait(15, until: "the workers' entries to expire") {
                    let workers = EndpointRequest(.listEntries, "default").with(
                        .prefix, "example/workers/")
                    return try cluster.hosts[0].api.send(workers).entries.isEmpty
                }

                // The migration takes half a second. If it finishes before the kill, there is
                // nothing to resume, so try again.
                var version: String?
                for _ in 0..<20 where version == nil || version == "3" {
                    try await holdfast.delete("example/schema")
                    let first = try start(1)
                    try await Self.waitForValue(of: "example/schema", holdfast)
                    first.process.kill()
                    version = try await holdfast.get("example/schema")?.text
                }
                let second = try start(2)
                try #require(try second.waitForExit() == .exited(0), "\(second.output)")
                #expect(second.lines.last?.hasPrefix("migrated to version 3 with token ") == true)
                #expect(!second.output.contains("version 1 "))
                #expect(try await holdfast.get("example/schema")?.text == "3")
            })
        }

        @Test(
            "Put, compare-and-swap, watch and delete give consistent results on every host",
            .timeLimit(.minutes(3)))
        func keyValueOperations() async throws {
            try await Cluster.runFormed(waiting: { cluster in
                let clients = Self.clients(cluster)
                let changes = try await clients[1].watch("k", in: "b")
                let first = try await clients[0].put("k", "one", in: "b")
                try #require(first.won)
                let late = try await clients[2].put("k", "two", in: "b")
                #expect(!late.won && late.entry?.text == "one")
                let token = try #require(late.entry?.token)
                // Wait for the watcher's host to learn this value. Otherwise it could learn the
                // next one first and skip this one.
                for _ in 0..<2000 {
                    if try await clients[1].getStale("k", in: "b") != nil { break }
                    try await Task.sleep(for: .milliseconds(10))
                }
                // Exactly one of 100 compare-and-swap requests with the same token succeeds.
                let wins = try await withThrowingTaskGroup(of: Bool.self) { group in
                    for number in 0..<100 {
                        let client = clients[number % 3]
                        group.addTask {
                            try await client.put(
                                "k", [UInt8(number)], in: "b", condition: .token(token)
                            ).won
                        }
                    }
                    return try await group.reduce(into: 0) { $0 += $1 ? 1 : 0 }
                }
                try #require(wins == 1)
                let values = try await [
                    clients[0].get("k", in: "b")?.value, clients[1].get("k", in: "b")?.value,
                    clients[2].get("k", in: "b")?.value,
                ]
                #expect(Set(values).count == 1)
                #expect(try await clients[1].delete("k", in: "b").won)
                #expect(try await clients[2].get("k", in: "b") == nil)

                var seen: [Holdfast.EntryChange] = []
                for try await change in changes {
                    seen.append(change)
                    if change.kind == .deleted { break }
                }
                #expect(seen.first?.text == "one")
                #expect(seen.map(\.version) == [1, 2, 3])
                #expect(seen.map(\.value) == [Array("one".utf8), values[0], nil])
                #expect(seen.allSatisfy { $0.missedCount == 0 && $0.bucket == "b" })
                let again = try await clients[1].watch("k", in: "b", since: seen[0].index)
                var iterator = again.makeAsyncIterator()
                #expect(try await iterator.next() == seen[1])
            })
        }

        @Test(
            "Without a quorum, requests throw, and a retried put succeeds once the quorum returns",
            .timeLimit(.minutes(3)))
        func noQuorum() async throws {
            try await Cluster.runFormed(waiting: { cluster in
                let holdfast = Self.clients(cluster)[0]
                try await holdfast.put("k", "v")
                for host in cluster.hosts.dropFirst() { host.kill() }
                try MonotonicClock.wait(10, until: "the loss to be noticed") {
                    try !cluster.hosts[0].api.send(.status).quorum.ok
                }
                #expect(try await holdfast.call(EndpointRequest(.status)).quorum.ok == false)
                let put = await #expect(throws: HoldfastError.self) {
                    try await holdfast.put("k", "w", condition: .always)
                }
                // The local acceptor may already have accepted the write. That cannot be undone, so
                // the outcome may be unknown.
                let isUnknown = put?.outcome == .unknown
                #expect(put?.code == (isUnknown ? .outcomeUnknown : .unavailable))
                let get = await #expect(throws: HoldfastError.self) { try await holdfast.get("k") }
                #expect(get?.code == .unavailable)
                #expect(try await holdfast.getStale("k")?.text == "v")
                async let retried = holdfast.put(
                    "k", "x", condition: .always, quorum: .retried(for: .seconds(30)))
                for host in cluster.hosts.dropFirst() { try host.start() }
                #expect(try await retried.won)
                #expect(try await holdfast.get("k")?.text == "x")
            })
        }

        @Test(
            "A job runs once, every host locates it, and its events are streamed",
            .timeLimit(.minutes(3)))
        func jobOperations() async throws {
            try await Cluster.runFormed(waiting: { cluster in
                let clients = Self.clients(cluster)
                let events = try await clients[2].stream(EndpointRequest(.followEvents))
                let job: JobDocument = [
                    "command": ["/bin/sleep", "1000"], "hosts": ["require": ["zone": "z2"]],
                    "stop": ["grace": "100ms"],
                ]
                let processes = try await withThrowingTaskGroup(of: Int32?.self) {
                    group in
                    for client in clients + clients {
                        group.addTask { try await client.run("job", job).pid }
                    }
                    return try await group.reduce(into: Set()) { $0.insert($1) }
                }
                let process = try #require(processes.first ?? nil)
                #expect(processes.count == 1)
                #expect(ProcessTable.isAlive(process))
                for client in clients {
                    let status = try await client.whereis("job", wait: .seconds(5))
                    #expect(
                        status.host == "h2" && status.pid == process && status.state == .running)
                }
                for try await event in events where event.key == "job" && event.kind == "started" {
                    #expect(event.host == "h2")
                    break
                }
                #expect(try await clients[0].stop("job").host == nil)
                #expect(!ProcessTable.isAlive(process))
                try await clients[1].deleteJob("job")
                let failure = await #expect(throws: HoldfastError.self) {
                    try await clients[2].whereis("job")
                }
                #expect(failure?.code == .notFound)
                // An on-demand job starts on the first query for its location.
                _ = try await clients[0].apply([
                    .init(
                        key: "lazy",
                        job: ["command": ["/bin/sleep", "1000"], "start": "on-demand"])
                ])
                #expect(try await clients[1].whereis("lazy").host != nil)
            })
        }
    }
}
