import HoldfastCore
import HoldfastPaxos
import Testing

@testable import HoldfastNode

/// Tests the agent of a virtual machine that was cloned together with its memory (M4).
@Suite("Cloned virtual machines")
struct VMCloneTests {
    private let a = name("a")
    private let generation = VMGeneration(bootID: Identifier128(high: 1, low: 2), generation: 5)

    private var nextGeneration: VMGeneration {
        VMGeneration(bootID: self.generation.bootID, generation: 6)
    }

    private func serving() throws -> TestCluster {
        var cluster = TestCluster()
        cluster.vmGeneration = self.generation
        cluster.start()
        let isServing = cluster.run(
            until: { cluster in
                cluster.hosts.values.allSatisfy { $0.node?.value.localSessionID != nil }
            }, within: .seconds(10))
        try #require(isServing)
        return cluster
    }

    @Test(
        """
        M4, P2, S10: A cloned agent stops sending, records the clone and halts once that is \
        durable
        """)
    func clonedAgentHalts() throws {
        let cluster = try self.serving()
        var node = try #require(cluster.hosts[self.a]?.node)
        let effects = node.value.receive(.machineCloned, at: cluster.currentTime)
        guard case .write([.cloned], let number)? = effects.first, effects.count == 1 else {
            Issue.record("\(effects)")
            return
        }
        var later = cluster.currentTime
        later.clocks = later.clocks.advanced(by: .seconds(60))
        #expect(node.value.nextWakeUp(after: later) == nil)
        for event in [
            NodeEvent.timerFired, .guardLost(isDead: true), .deadGuardProcessesExited,
            .persisted(through: number - 1),
            .guardReported(.retired(epoch: 1)), .diskStalled(true),
        ] {
            #expect(node.value.receive(event, at: later).isEmpty)
        }
        #expect(
            node.value.receive(.persisted(through: number), at: later) == [.halt(.clonedMachine)])
        #expect(FatalNodeError.clonedMachine.exitStatus == .configuration)
    }

    @Test("M4: No agent starts from a cloned data directory, in this boot or a later one")
    func clonedDirectoryNeverStarts() throws {
        var cluster = try self.serving()
        #expect(cluster.hosts[self.a]?.disk.vmGeneration == self.generation)
        cluster.crashAgent(self.a)
        cluster.vmGeneration = self.nextGeneration
        cluster.start(self.a)
        cluster.run(for: .milliseconds(10))
        #expect(cluster.failures == [.clonedMachine])
        #expect(cluster.hosts[self.a]?.disk.isCloned == true)
        cluster.crashAgent(self.a)
        cluster.vmGeneration = VMGeneration(bootID: Identifier128(high: 3, low: 4), generation: 6)
        cluster.start(self.a)
        cluster.run(for: .milliseconds(10))
        #expect(cluster.failures == [.clonedMachine, .clonedMachine])
    }

    @Test("A rebooted machine, or one without a generation counter, is not treated as a clone")
    func rebootIsNotAClone() throws {
        for machine in [
            VMGeneration(bootID: Identifier128(high: 3, low: 4), generation: 0), nil,
            self.generation,
        ] {
            var cluster = try self.serving()
            cluster.crashAgent(self.a)
            cluster.vmGeneration = machine
            cluster.start(self.a)
            cluster.run(for: .seconds(1))
            #expect(cluster.failures.isEmpty)
            #expect(cluster.hosts[self.a]?.disk.vmGeneration == machine ?? self.generation)
        }
    }
}
