import HoldfastCore
import HoldfastPaxos
import TestSupport
import Testing

@testable import HoldfastSequences

/// Checks that no input makes a sequence node crash, which a broken rule would do.
@Suite("Hostile input to a sequence node")
struct HostileSequencePeerTests {
    @Test("No decodable peer message, request or failed write triggers an assertion")
    func arbitraryInput() throws {
        let name = try IDSequenceName("orders")
        var forgedCount = 0
        for seed in 1...UInt64(ReleaseGate.isRunning ? 60 : 4) {
            var random = SeededRandom(seed: seed)
            var cluster = try SequenceTestCluster(3)
            // Slow disks keep batches and views pending while the forgeries arrive.
            cluster.writeLatencyMilliseconds = [0: 10, 1: 20, 2: 30]
            for _ in 0..<100 {
                let host = random.choose([0, 1, 2])
                let number = random.choose([0, 1, 7, Limits.counter, .max])
                cluster.sentMessages = []
                cluster.submit(
                    host,
                    random.choose([
                        .next(name, count: 3), .next(name, count: random.choose([0, 1, .max])),
                        .mine(name), .info(nil), .map(name, number),
                        .renumberings(name, reader: RenumberingConsumerName("r"), after: number),
                        .acknowledge(name, reader: RenumberingConsumerName("r"), through: number),
                    ]))
                if random.next() % 12 == 0 { cluster.partitions[host] = random.choose([0, 0, 1]) }
                cluster.fullDisks = random.next() % 40 == 0 ? [host] : []
                cluster.advance(random.choose([10, 10, 20, 200]))
                for message in (cluster.sentMessages ?? []).suffix(8) {
                    let forged = message.mutated(using: &random)
                    guard (try? IDSequencePeerMessage(bytes: forged)) != nil else { continue }
                    forgedCount += 1
                    let sender = random.choose(cluster.names)
                    for receiver in 0..<3 {
                        cluster.deliver(.received(forged, from: sender), on: receiver)
                    }
                }
            }
        }
        #expect(forgedCount > 250)
    }
}
