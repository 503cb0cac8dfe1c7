import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import Testing

@testable import HoldfastNode

/// Tests requests that may have taken effect.
@Suite("Unknown outcomes")
struct UnknownOutcomeTests {
    private let a = TestCluster.names[0]
    private let c = TestCluster.names[2]

    @Test("P21: A read that misses a proposal of its own voter does not keep that proposal alive")
    func readBeforeSettlement() throws {
        var cluster = try TestCluster.serving()
        let entry = EntryID(key: key("x"))
        let put = EntryPut(value: [1], at: cluster.currentTime.wall)
        let request = NodeRequest.changeEntry(entry, .put(put), within: .milliseconds(100))
        let isProposed = SharedFlag()
        cluster.shouldDeliver = { envelope, _, _ in
            switch envelope.message {
            case .accept(_, entry.register, _, _):
                isProposed.isSet = true
                return false
            case .prepare(_, entry.register, _), .read(_, entry.register): return !isProposed.isSet
            default: return true
            }
        }
        #expect(cluster.perform(request, at: self.a) == .unknown)
        cluster.heal()
        #expect(cluster.perform(.readEntry(entry, within: nil), at: self.a) == .entry(nil, nil))
        cluster.run(for: .seconds(10))
        let settled = cluster.value(of: "x", at: self.a)
        cluster.isolate(self.c)
        #expect(cluster.value(of: "x", at: self.a) == settled)
    }
}
