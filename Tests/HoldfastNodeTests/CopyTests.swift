import HoldfastCore
import HoldfastPaxos
import Testing

@testable import HoldfastNode

/// M4: a machine that was copied with all its memory, and the agent in the copy.
@Suite("A copied machine")
struct CopyTests {
    private let a = name("a")
    private let machine = MachineImage(boot: Identifier128(high: 1, low: 2), generation: 5)

    private var next: MachineImage { MachineImage(boot: self.machine.boot, generation: 6) }

    private func serving() throws -> Cluster {
        var cluster = Cluster()
        cluster.machine = self.machine
        cluster.start()
        let isServing = cluster.run(
            until: { cluster in
                cluster.hosts.values.allSatisfy { $0.node?.ownSession != nil }
            }, within: .seconds(10))
        try #require(isServing)
        return cluster
    }

    @Test("M4, P2, S10: an agent says nothing any more, notes it, and ends when that is durable")
    func fallsSilent() throws {
        let cluster = try self.serving()
        var node = try #require(cluster.hosts[self.a]?.node)
        let effects = node.receive(.machineCopied, at: cluster.moment)
        guard case .write([.copy], let number)? = effects.first, effects.count == 1 else {
            Issue.record("\(effects)")
            return
        }
        var later = cluster.moment
        later.moment = later.moment.advanced(by: .seconds(60))
        #expect(node.nextWakeUp(after: later) == nil)
        for event in [
            NodeEvent.woke, .guardLost(isDead: true), .deadGuardEmptied,
            .wrote(through: number - 1),
            .guardReported(.retired(epoch: 1)), .diskStalled(true),
        ] {
            #expect(node.receive(event, at: later).isEmpty)
        }
        #expect(node.receive(.wrote(through: number), at: later) == [.halt(.copiedMachine)])
        #expect(NodeFailure.copiedMachine.exitStatus == .configuration)
    }

    @Test("M4: no agent starts with a directory that was copied, in this boot or a later one")
    func remembered() throws {
        var cluster = try self.serving()
        #expect(cluster.hosts[self.a]?.disk.machine == self.machine)
        cluster.crashAgent(self.a)
        cluster.machine = self.next
        cluster.start(self.a)
        cluster.run(for: .milliseconds(10))
        #expect(cluster.failures == [.copiedMachine])
        #expect(cluster.hosts[self.a]?.disk.isCopy == true)
        cluster.crashAgent(self.a)
        cluster.machine = MachineImage(boot: Identifier128(high: 3, low: 4), generation: 6)
        cluster.start(self.a)
        cluster.run(for: .milliseconds(10))
        #expect(cluster.failures == [.copiedMachine, .copiedMachine])
    }

    @Test("a machine that boots anew, or that nobody counts any more, is no copy")
    func otherBoot() throws {
        for machine in [
            MachineImage(boot: Identifier128(high: 3, low: 4), generation: 0), nil, self.machine,
        ] {
            var cluster = try self.serving()
            cluster.crashAgent(self.a)
            cluster.machine = machine
            cluster.start(self.a)
            cluster.run(for: .seconds(1))
            #expect(cluster.failures.isEmpty)
            #expect(cluster.hosts[self.a]?.disk.machine == machine ?? self.machine)
        }
    }
}
