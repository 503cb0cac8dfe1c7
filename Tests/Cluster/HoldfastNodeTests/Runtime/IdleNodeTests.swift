import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import Testing

@testable import HoldfastNode

@Suite("Idle nodes")
struct IdleNodeTests {
    @Test("The periodic timers of an idle node fire with its heartbeat")
    func timersShareWakeUps() throws {
        var cluster = try TestCluster.joined([name("a"), name("b"), name("c")])
        cluster.run(for: .seconds(10))
        let timers = try #require(cluster.hosts[name("a")]?.node?.value.outbox.timers)
        let heartbeat = try #require(timers.dueNanoseconds(.heartbeat))
        #expect(timers.dueNanoseconds(.livenessCheck) == heartbeat)
        #expect(timers.dueNanoseconds(.reconcileVoters) == heartbeat)
        #expect(!timers.isSet(.readUnlearned))
    }

    @Test("The learner shares a value's bytes with the acceptor")
    func sharedBytes() throws {
        var cluster = try TestCluster.joined([name("a"), name("b"), name("c")])
        cluster.set("color", to: "red", at: name("a"))
        cluster.run(for: .seconds(2))
        let node = try #require(cluster.hosts[name("b")]?.node)
        let entry = EntryID(key: key("color"))
        let stored = try #require(node.value.acceptor.read(entry.register).accepted?.value)
        let cached = try #require(node.value.learner.entries[entry]?.record.bytes)
        stored.withUnsafeBytes { stored in
            cached.withUnsafeBytes { #expect($0.baseAddress == stored.baseAddress) }
        }
    }
}
