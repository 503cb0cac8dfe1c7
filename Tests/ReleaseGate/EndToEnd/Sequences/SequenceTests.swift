import Glibc
import HoldfastAPI
import HoldfastCommand
import HoldfastCore
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Tests the allocation of sequence numbers on three real hosts.
    @Suite("Sequences")
    struct SequenceTests {
        private static let name: IDSequenceName = {
            do { return try IDSequenceName("orders") } catch { preconditionFailure("\(error)") }
        }()

        /// Allocates `count` numbers on one host, cycling through the batch sizes.
        ///
        /// Returns the numbers in request order.
        private static func allocate(
            _ count: Int, batchSizes portions: [Int], from host: TestHost
        ) throws -> [UInt64] {
            var numbers: [UInt64] = []
            var batchIndex = 0
            while numbers.count < count {
                let batchSize = min(portions[batchIndex % portions.count], count - numbers.count)
                numbers += try host.api.send(
                    EndpointRequest(.nextNumbers, Self.name.text).with(.agreed, false).with(
                        .numberCount, batchSize)
                ).numbers
                batchIndex += 1
            }
            return numbers
        }

        /// Allocates `count` numbers on each host concurrently, with several clients per host.
        ///
        /// Returns the numbers of each host.
        private static func allocateConcurrently(
            _ count: Int, from hosts: [TestHost], clients: Int = 2
        ) throws -> [[UInt64]] {
            let apis = hosts.map(\.api)
            let allocated = ThreadGroup(hosts.count * clients) {
                number -> Result<[UInt64], APIFailure> in
                let api = apis[number % apis.count]
                var numbers: [UInt64] = []
                do throws(APIFailure) {
                    while numbers.count < count / clients {
                        let batchSize = [1, 7, 50][numbers.count % 3]
                        let remaining = count / clients - numbers.count
                        numbers += try api.send(
                            EndpointRequest(.nextNumbers, Self.name.text).with(.agreed, false).with(
                                .numberCount, min(batchSize, remaining))
                        ).numbers
                    }
                } catch {
                    return .failure(error)
                }
                return .success(numbers)
            }.join()
            var byHost = [[UInt64]](repeating: [], count: hosts.count)
            for (number, result) in allocated.enumerated() {
                byHost[number % hosts.count] += try result.get()
            }
            return byHost
        }

        @Test(
            "Three hosts concurrently allocate 10,000 numbers without duplicates or gaps",
            .timeLimit(.minutes(5)))
        func concurrentAllocation() throws {
            try Cluster.runFormed { cluster in
                let start = MonotonicClock.now()
                let allocated = try Self.allocateConcurrently(3334, from: cluster.hosts)
                let numbers = allocated.flatMap(\.self)
                TimingReport.record(
                    "\(numbers.count) numbers from three hosts", MonotonicClock.now() - start)
                #expect(Set(numbers).count == numbers.count)
                #expect(numbers.max() == UInt64(numbers.count))
            }
        }

        @Test(
            "Allocated numbers and host numbers survive agent crashes",
            .timeLimit(.minutes(5)))
        func numbersSurviveCrashes() throws {
            try Cluster.runFormed { cluster in
                let hostNumbers = try cluster.hosts.map {
                    try $0.api.send(
                        EndpointRequest(.hostNumber, Self.name.text).with(.agreed, false)
                    ).number
                }
                #expect(Set(hostNumbers).count == 3)
                var numbers = hostNumbers
                for host in cluster.hosts {
                    numbers += try Self.allocate(50, batchSizes: [9], from: host)
                    host.killAgent()
                    let other = try #require(cluster.hosts.first { $0 !== host })
                    numbers += try Self.allocate(50, batchSizes: [9], from: other)
                    try host.startAgent()
                    try cluster.waitUntilServing()
                    numbers += try Self.allocate(50, batchSizes: [9], from: host)
                }
                #expect(Set(numbers).count == numbers.count)
                #expect(
                    try cluster.hosts.map {
                        try $0.api.send(
                            EndpointRequest(.hostNumber, Self.name.text).with(.agreed, false)
                        ).number
                    } == hostNumbers
                )
            }
        }

        @Test(
            "An agreed sequence needs a majority and never issues a number twice",
            .timeLimit(.minutes(5)))
        func agreedSequence() throws {
            try Cluster.runFormed { cluster in
                let apis = cluster.hosts.map(\.api)
                let allocated = ThreadGroup(6) { number in
                    (0..<20).compactMap { _ in
                        try? apis[number % 3].send(
                            EndpointRequest(.nextNumbers, Self.name.text).with(.numberCount, 2)
                                .with(.agreed, true)
                        ).numbers
                    }.flatMap(\.self)
                }.join().flatMap(\.self)
                #expect(allocated.count == 240 && Set(allocated).count == 240)
                let hostNumbers = try apis.map {
                    try $0.send(EndpointRequest(.hostNumber, Self.name.text).with(.agreed, true))
                        .number
                }
                #expect(Set(hostNumbers).count == 3 && Set(hostNumbers).isDisjoint(with: allocated))
                for host in cluster.hosts.dropFirst() { host.killAgent() }
                // Until the host notices the loss, it sends the change, whose outcome is then unknown.
                try cluster.retryUntilSuccess("holdfast status | grep 'no quorum'")
                let failure = #expect(throws: APIFailure.self) {
                    try apis[0].send(
                        EndpointRequest(.nextNumbers, Self.name.text).with(.agreed, true))
                }
                #expect(failure?.exitStatus == .unavailable, "\(String(describing: failure))")
                #expect(
                    try apis[0].send(
                        EndpointRequest(.hostNumber, Self.name.text).with(.agreed, true)
                    ).number == hostNumbers[0])
                let other = #expect(throws: APIFailure.self) {
                    try apis[0].send(
                        EndpointRequest(.nextNumbers, Self.name.text).with(.agreed, false))
                }
                #expect(other?.next.contains("--free") == true)
            }
        }

        @Test("A sequence has one kind, even if both kinds are requested concurrently (N12)")
        func oneKind() throws {
            try Cluster.runFormed { cluster in
                let apis = cluster.hosts.map(\.api)
                for round in 0..<15 {
                    let name = try IDSequenceName("s\(round)")
                    let won = ThreadGroup(2) { side in
                        (try? apis[side + 1].send(
                            EndpointRequest(.nextNumbers, name.text).with(.agreed, side == 0)))
                            != nil
                    }.join()
                    #expect(won.count { $0 } == 1, "round \(round)")
                    let later = [true, false].map {
                        (try? apis[0].send(
                            EndpointRequest(.nextNumbers, name.text).with(.agreed, $0))) != nil
                    }
                    #expect(later == won, "round \(round)")
                }

                func apply(_ first: String, _ second: String) -> String {
                    "echo '{version: 1, jobs: {a: {shell: sleep 1000, number: \(first)}, "
                        + "b: {shell: sleep 1000, number: \(second)}}}' | holdfast apply -"
                }
                let (free, agreed) = ("{of: ids, agreed: false}", "{of: ids, agreed: true}")
                try cluster.expectCommand(
                    apply(free, agreed), status: 65, prints: "the job 'a' uses", "not agreed")
                try cluster.expectCommand(apply(free, free))
                try cluster.retryUntilSuccess("holdfast seq list ids")
                try cluster.expectCommand(
                    apply(agreed, agreed), status: 65, prints: "'ids' is not agreed")
            }
        }

        @Test(
            "A damaged sequence database affects only sequences, and a job that needs one says so",
            .timeLimit(.minutes(5)))
        func damagedDatabase() throws {
            try Cluster.runFormed { cluster in
                let host = cluster.hosts[2]
                _ = try Self.allocate(10, batchSizes: [1], from: host)
                host.killAgent()
                unlink(host.dataPath + "/sequences.db-wal")
                try host.startAgent()
                try cluster.waitUntilServing()
                let run = try CompletedCommand.run(
                    ["seq", "next", "orders"], socket: host.socket, cluster.scratch)
                #expect(run.status == 69)
                #expect(run.output.contains("log with the latest writes is missing"))
                for command in ["status", "doctor"] {
                    try cluster.expectCommand(
                        "holdfast \(command) --json", at: host, status: 1,
                        prints: "sequence database")
                }
                #expect(
                    try cluster.hosts[0].api.send(
                        EndpointRequest(.nextNumbers, Self.name.text).with(.agreed, false)
                    )
                    .numbers == [11])
                try cluster.apply(
                    """
                      numbered:
                        command: [sleep, '1000']
                        number: {of: workers, agreed: false}
                        hosts: {require: {host: h3}}
                      plain: {command: [sleep, '1000'], hosts: {require: {host: h3}}}
                    """)
                _ = try cluster.waitUntilRunning("plain")
                let reason = try MonotonicClock.wait(20, for: "the reason") {
                    try cluster.whereis("numbered", at: cluster.hosts[0]).last?.message
                }
                #expect(
                    reason.contains("from sequence 'workers': cannot use the sequence database"))
            }
        }

        @Test(
            "A full disk fails the request, keeps the agent running, and loses no number",
            .enabled(if: StallingDisk.isAvailable), .timeLimit(.minutes(5)))
        func fullDisk() throws {
            try Cluster.runFormed(Cluster.Options(hasStallingDisks: true)) { cluster in
                let host = cluster.hosts[2]
                var numbers = try Self.allocate(10, batchSizes: [1], from: host)
                let agent = host.agent?.processID
                try TestFile.fillDisk(host.dataPath + "/rest")
                // Allocation succeeds for as long as the write-ahead log has space.
                let failure = try MonotonicClock.wait(60, every: 0, for: "a failure") {
                    () -> APIFailure? in
                    do throws(APIFailure) {
                        numbers += try host.api.send(
                            EndpointRequest(.nextNumbers, Self.name.text).with(.agreed, false).with(
                                .numberCount, 50)
                        ).numbers
                        return nil
                    } catch {
                        return error
                    }
                }
                #expect(failure.exitStatus == .unavailable && failure.why == "the disk is full")
                unlink(host.dataPath + "/rest")
                try MonotonicClock.wait(30, until: "allocation to succeed again") {
                    guard
                        let more = try? host.api.send(
                            EndpointRequest(.nextNumbers, Self.name.text).with(.agreed, false))
                    else { return false }
                    numbers += more.numbers
                    return true
                }
                numbers += try Self.allocate(10, batchSizes: [1], from: cluster.hosts[0])
                #expect(Set(numbers).count == numbers.count)
                #expect(numbers.max() == UInt64(numbers.count))
                #expect(host.agent?.isAlive == true && host.agent?.processID == agent)
            }
        }

        /// Checks that a job learns its host's number, and learns the new number after a
        /// renumbering.
        ///
        /// The test forces a renumbering by deleting the host's sequence database while its agent
        /// is down.
        @Test(
            "A job receives its host's number, and learns of a new one as configured",
            .timeLimit(.minutes(5)), arguments: [UserLayout.packaged, .unprivileged])
        func jobsLearnOfRenumbering(_ users: UserLayout) throws {
            try Cluster.runFormed(.init(users: users)) { cluster in
                let (path, host) = (cluster.scratch.path, cluster.hosts[2])
                func job(_ key: String, _ script: String, _ renumbered: String) -> String {
                    """
                      \(key):
                        command: [/bin/sh, -c, "echo $HOLDFAST_NUMBER >> \(path)/\(key); \(script)"]
                        number: {of: workers, renumbered: \(renumbered)}
                        hosts: {require: {host: h3}}

                    """
                }
                let trap =
                    "trap 'echo signal >> \(path)/signalled' USR1; while :; do sleep 0.1; done"
                let command = "[/bin/sh, -c, 'echo $HOLDFAST_OLD $* >> \(path)/told', sh]"
                try cluster.apply(
                    job("restarted", "exec sleep 1000", "restart")
                        + job("signalled", trap, "USR1") + job("told", "exec sleep 1000", command))
                let keys = ["restarted", "signalled", "told"]
                for key in keys { _ = try cluster.waitUntilRunning(key) }
                func texts() -> [[String]] {
                    keys.map {
                        TestFile.read("\(path)/\($0)").split(separator: "\n").map(String.init)
                    }
                }
                let workers = try IDSequenceName("workers")
                let old =
                    "\(try host.api.send(EndpointRequest(.hostNumber, workers.text).with(.agreed, false)).number)"
                try MonotonicClock.wait(10, until: "all to have written it") {
                    texts() == [[old], [old], [old]]
                }
                host.killAgent()
                for suffix in ["db", "db-wal", "mark"] {
                    unlink("\(host.dataPath)/sequences.\(suffix)")
                }
                try host.startAgent()
                try cluster.waitUntilServing()
                let new =
                    "\(try host.api.send(EndpointRequest(.hostNumber, workers.text).with(.agreed, false)).number)"
                #expect(new != old)
                try MonotonicClock.wait(20, until: "all jobs to know the new number") {
                    texts() == [[old, new], [old, "signal"], [old, "\(old) \(old) \(new)"]]
                }
            }
        }
    }
}

extension AllocatedNumbersDocument {
    var numbers: [UInt64] { self.ranges.flatMap { Array($0.first...max($0.first, $0.last)) } }
}
