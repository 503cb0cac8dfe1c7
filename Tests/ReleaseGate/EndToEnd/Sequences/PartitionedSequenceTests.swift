import HoldfastAPI
import HoldfastCommand
import HoldfastCore
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests.NetworkTests {
    /// Tests sequence numbers that hosts allocate during a network partition and reconcile
    /// afterward.
    @Suite("Sequences during a partition")
    struct PartitionedSequenceTests {
        typealias Network = EndToEndTests.NetworkTests

        /// The time limit in seconds for the first allocation in a partition.
        ///
        /// The target is 1 s, and 2 s for convergence after healing. Both limits include a margin
        /// for a busy machine.
        static let firstAllocationLimitSeconds = 1 + Network.marginSeconds
        static let convergenceLimitSeconds = 2 + Network.marginSeconds

        private static func allocate(
            _ count: Int, _ name: IDSequenceName, from host: TestHost
        ) throws -> [UInt64] {
            var numbers: [UInt64] = []
            while numbers.count < count {
                numbers += try host.api.send(
                    EndpointRequest(.nextNumbers, name.text).with(.agreed, false).with(
                        .numberCount, min(25, count - numbers.count))
                )
                .numbers
            }
            return numbers
        }

        enum PartitionLayout: CaseIterable {
            case oneHostIsolated
            case allHostsIsolated
        }

        @Test(
            """
            After a partition, hosts converge, renumber each duplicate once, and notify its \
            owner
            """, .timed,
            .timeLimit(.minutes(5)), arguments: PartitionLayout.allCases)
        func duplicatesAreRenumbered(_ split: PartitionLayout) throws {
            try Cluster.runFormed(Network.options()) { cluster in
                let name = try IDSequenceName("orders")
                var allocated = try cluster.hosts.map { try Self.allocate(100, name, from: $0) }
                let watches = try cluster.hosts.map {
                    try WatchProcess(name, at: $0, cluster.scratch)
                }
                defer { for watch in watches { watch.stop() } }
                #expect(Set(allocated.flatMap(\.self)).count == 300)

                let sinceCut = TimeLimit()
                let start = MonotonicClock.now()
                switch split {
                case .oneHostIsolated: try cluster.network.isolate(["h1"])
                case .allHostsIsolated: try cluster.network.isolate(["h1", "h2", "h3"])
                }
                allocated[0] += try Self.allocate(1, name, from: cluster.hosts[0])
                let first = MonotonicClock.now() - start
                TimingReport.record("cut off → the first number of a lone host", first)
                sinceCut.expect(
                    first, below: Self.firstAllocationLimitSeconds, "first number in a partition")
                allocated[0] += try Self.allocate(999, name, from: cluster.hosts[0])
                switch split {
                case .oneHostIsolated:
                    allocated[1] += try Self.allocate(500, name, from: cluster.hosts[1])
                    allocated[2] += try Self.allocate(500, name, from: cluster.hosts[2])
                case .allHostsIsolated:
                    allocated[1] += try Self.allocate(1000, name, from: cluster.hosts[1])
                    allocated[2] += try Self.allocate(1000, name, from: cluster.hosts[2])
                }
                let all = allocated.flatMap(\.self)
                let duplicates = all.count - Set(all).count
                #expect(duplicates >= 1000)

                try cluster.network.heal()
                let healed = MonotonicClock.now()
                let sinceHealing = TimeLimit()
                let converged = try MonotonicClock.wait(
                    Network.recoveryLimitSeconds, for: "all hosts to converge"
                ) {
                    () -> IDSequenceDocument? in
                    let documents = try cluster.hosts.map {
                        try $0.api.send(EndpointRequest(.getSequence, name.text)).sequences
                    }
                    guard let document = documents[0].first, document.hosts == ["h1", "h2", "h3"],
                        document.issued == all.count, documents.allSatisfy({ $0 == documents[0] })
                    else { return nil }
                    return document
                }
                let convergenceTime = MonotonicClock.now() - healed
                TimingReport.record("healed → all hosts converge", convergenceTime)
                sinceHealing.expect(
                    convergenceTime, below: Self.convergenceLimitSeconds, "convergence")
                #expect(converged.renumbered == UInt64(duplicates))
                #expect(converged.last == UInt64(all.count))

                try MonotonicClock.wait(20, until: "each owner to be notified") {
                    watches.reduce(0) { $0 + $1.changes.count } == duplicates
                }
                var finalNumbers: Set<UInt64> = []
                for (host, numbers) in allocated.enumerated() {
                    let changes = Dictionary(
                        uniqueKeysWithValues: watches[host].changes.map { ($0.old, $0.new) })
                    #expect(changes.keys.allSatisfy(numbers.contains))
                    finalNumbers.formUnion(numbers.map { changes[$0] ?? $0 })
                    for number in numbers.suffix(3) {
                        let mapped = try cluster.hosts[host].api.send(
                            EndpointRequest(.mapNumber, name.text).with(.issuedNumber, number)
                        ).number
                        #expect(mapped == changes[number] ?? number)
                    }
                }
                #expect(finalNumbers.count == all.count)
                // A new watch does not repeat delivered changes. The exception is the last one, if
                // the old watch was killed before it acknowledged that change (N7).
                for watch in watches { watch.stop() }
                let last = watches[0].changes.last?.old
                let again = try WatchProcess(name, at: cluster.hosts[0], cluster.scratch)
                MonotonicClock.sleep(1)
                again.stop()
                #expect(again.changes.allSatisfy { $0.old == last })
            }
        }

        @Test(
            """
            If two sides of a partition create one sequence, the agreed kind wins with a warning \
            (N12)
            """,
            .timeLimit(.minutes(5)))
        func conflictingKinds() throws {
            try Cluster.runFormed(Network.options()) { cluster in
                let (both, alone) = (try IDSequenceName("both"), try IDSequenceName("alone"))
                let (minority, majority) = (cluster.hosts[0], cluster.hosts[1])
                try cluster.network.isolate(["h1"])
                #expect(try Self.allocate(5, both, from: minority) == [1, 2, 3, 4, 5])
                #expect(try Self.allocate(1, alone, from: minority) == [1])
                #expect(
                    try majority.api.send(
                        EndpointRequest(.nextNumbers, both.text).with(.numberCount, 2).with(
                            .agreed, true)
                    ).numbers == [
                        1, 2,
                    ])
                let watch = try WatchProcess(both, at: minority, cluster.scratch)
                defer { watch.stop() }

                try cluster.network.heal()
                let advice = "holdfast seq next both"
                for host in cluster.hosts {
                    try cluster.retryUntilSuccess(
                        "holdfast status 2>&1 | grep 'numbers up to 5'", at: host)
                    try cluster.expectCommand("holdfast seq next both --free", at: host, status: 65)
                    try cluster.expectCommand(
                        "holdfast seq next alone --agreed", at: host, status: 65)
                    #expect(
                        try host.api.send(EndpointRequest(.getSequence, both.text)).sequences.map(
                            \.kind) == [.agreed])
                }
                try MonotonicClock.wait(10, until: "the watcher to be notified") {
                    watch.text.contains("void")
                }
                try cluster.expectCommand(
                    "holdfast seq map both 2", at: minority, status: 65, prints: "void")
                try cluster.expectCommand(
                    "holdfast seq list both", prints: "2 numbers issued", advice)
                #expect(try cluster.expectCommand(advice, at: minority).hasPrefix("6"))
                #expect(
                    try majority.api.send(
                        EndpointRequest(.nextNumbers, alone.text).with(.agreed, false)
                    ).numbers == [2])
            }
        }

        /// A `holdfast seq watch` command that runs in the background, with its output captured in
        /// a file.
        private final class WatchProcess {
            private let process: ChildProcess
            private let output: String

            init(_ name: IDSequenceName, at host: TestHost, _ scratch: ScratchDirectory) throws {
                self.output = "\(scratch.path)/watch.\(UInt64.random(in: 0...UInt64.max))"
                self.process = try ChildProcess(
                    [TestPrograms.command, "seq", "watch", name.text], output: self.output,
                    environment: ["HOLDFAST_SOCKET=\(host.socket)", "HOME=\(scratch.path)"])
            }

            var text: String { TestFile.read(self.output) }

            var changes: [(old: UInt64, new: UInt64)] {
                self.text.split(separator: "\n").compactMap { line in
                    let words = line.split(separator: " ")
                    guard words.count == 3, let old = UInt64(words[0]), let new = UInt64(words[1])
                    else { return nil }
                    return (old, new)
                }
            }

            func stop() { self.process.kill() }
        }
    }
}
