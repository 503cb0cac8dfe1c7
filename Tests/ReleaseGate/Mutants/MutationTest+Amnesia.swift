import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastSimulation

/// Mutation tests for the detection of disk rollback (D4).
extension MutationTest {
    static var amnesiaTests: [MutationTest] {
        Self.amnesiaSimulationTests + Self.amnesiaUnitTests
    }

    // MARK: Simulations

    private static var amnesiaSimulationTests: [MutationTest] {
        [
            Self.randomized(.crashes, .d4WatermarkIsDurable, violates: [.defect]),
            Self.randomized(.forgetful, .d4WatermarksAreCompared, violates: [.amnesiacIsSilent]),
            Self.randomized(.forgetful, .d4AmnesicIsSilent, violates: [.amnesiacIsSilent]),
            Self.scenario(
                .d4WatermarksArePersisted, "all hosts lose power, and one disk is rolled back",
                violates: [.amnesiacIsSilent]
            ) { scenario in
                scenario.restartJob(times: 3)
                let disk = scenario.simulation.disk(of: scenario.others[0])
                scenario.restartJob(times: 3)
                for host in scenario.simulation.names.indices { scenario.simulation.cutPower(host) }
                scenario.simulation.rollBackDisk(scenario.others[0], disk)
                for host in scenario.simulation.names.indices {
                    scenario.simulation.restartAll(host)
                }
                scenario.simulation.run(for: .seconds(5))
            },
            Self.scenario(
                .d4AsksBeforeVoting, "the only peer that knows the watermark responds last",
                violates: [.amnesiacIsSilent], Self.delayWatermarkResponse(_:)),
        ]
    }

    /// Rolls back a disk.
    ///
    /// One peer never saw the lost commits, and the messages of the other peer are delayed.
    private static func delayWatermarkResponse(_ scenario: inout MutationScenario) {
        let (rolledBack, unaware, informed) = (
            scenario.others[0], scenario.others[1], scenario.holder
        )
        scenario.restartJob(times: 1)
        let disk = scenario.simulation.disk(of: rolledBack)
        for (one, other) in [(rolledBack, unaware), (unaware, rolledBack)] {
            scenario.simulation.cut(one, other, for: .seconds(3))
        }
        scenario.restartJob(times: 1)
        scenario.simulation.cutPower(rolledBack)
        scenario.simulation.rollBackDisk(rolledBack, disk)
        scenario.simulation.run(for: .seconds(2))
        scenario.simulation.intercept = { _, from, to in
            from == informed && to == rolledBack ? .hold(.milliseconds(200)) : .pass
        }
        scenario.simulation.restartGuard(rolledBack)
        scenario.simulation.restartAgent(rolledBack)
        // The unaware host starts a read immediately, which queries the rolled-back voter.
        scenario.simulation.request(.read(scenario.key), on: unaware)
        scenario.simulation.run(for: .seconds(2))
        scenario.simulation.intercept = nil
    }

    // MARK: Single node

    /// Returns the event for a message from another host, which carries that host's watermark of
    /// the disk of `h0`.
    private static func incoming(
        _ message: PeerMessage, watermark: UInt64 = 0, from index: Int = 1
    ) -> NodeEvent {
        var envelope = Self.envelope(message, from: index)
        envelope.receiverWatermark = watermark
        return .received(envelope, from: Self.hostNames[index])
    }

    private static func containsMessage(
        _ effects: [NodeEffect], _ predicate: (PeerMessage) -> Bool
    ) -> Bool {
        effects.contains { effect in
            if case .send(let envelope, _) = effect {
                envelope.messages.contains(where: predicate)
            } else {
                false
            }
        }
    }

    private static func newestWrite(_ effects: [NodeEffect]) -> UInt64 {
        effects.lazy.compactMap { effect in
            if case .write(_, let number) = effect { number } else { nil }
        }.last ?? 0
    }

    private static var amnesiaUnitTests: [MutationTest] {
        [
            Self.unit(
                .d4UnverifiedServesNoReads, "a voter with an unverified disk serves no read",
                .amnesiacIsSilent
            ) {
                let read = PeerMessage.read(attempt: 1, .key(Self.key))
                var (unverified, voting) = (Self.node(), Self.votingNode())
                _ = unverified.value.receive(.started, at: Self.now(0))
                func reports(_ node: inout NodeBox) -> Bool {
                    Self.containsMessage(node.value.receive(Self.incoming(read), at: Self.now(1))) {
                        message in
                        if case .readResponse = message { true } else { false }
                    }
                }
                return !reports(&unverified) && reports(&voting)
            },
            Self.unit(
                .d4PendingRepliesAreDropped, "pending replies are dropped after a rollback",
                .amnesiacIsSilent
            ) {
                func promises(watermark: UInt64) -> Bool {
                    var node = Self.votingNode()
                    let write = Self.newestWrite(
                        node.value.receive(Self.incoming(Self.prepareRequest), at: Self.now(1)))
                    _ = node.value.receive(
                        Self.incoming(.probeResponse(sequence: 0), watermark: watermark),
                        at: Self.now(2))
                    let effects = node.value.receive(.persisted(through: write), at: Self.now(3))
                    return Self.containsMessage(effects) { message in
                        if case .promise = message { true } else { false }
                    }
                }
                return promises(watermark: 0) && !promises(watermark: 1000)
            },
            Self.unit(
                .d4AmnesicSendsNoWatermarks, "an amnesic voter reports no watermarks",
                .amnesiacIsSilent
            ) {
                func reportsWatermark(watermark: UInt64) -> Bool {
                    var node = Self.votingNode()
                    let request = Self.incoming(.watermarkRequest(attempt: 5), watermark: watermark)
                    return Self.containsMessage(node.value.receive(request, at: Self.now(1))) {
                        message in
                        message == .watermarkResponse(attempt: 5)
                    }
                }
                return reportsWatermark(watermark: 0) && !reportsWatermark(watermark: 1000)
            },
            Self.unit(
                .d4AmnesiaIsPersisted, "an amnesic voter stays silent after a restart",
                .amnesiacIsSilent
            ) {
                var node = Self.votingNode()
                let effects = node.value.receive(
                    Self.incoming(.probeResponse(sequence: 0), watermark: 1000), at: Self.now(1))
                var durable = Self.durable(directory: 0)
                for case .write(let writes, let number) in effects {
                    durable.apply(writes, commitNumber: number)
                }
                var next = Self.votingNode(durable)
                return !Self.containsWrite(
                    next.value.receive(Self.incoming(Self.prepareRequest), at: Self.now(2)))
            },
            Self.unit(
                .d4NonVotingWritesExcluded, "commits without votes do not mask a rollback",
                .amnesiacIsSilent
            ) {
                func votes(watermark: UInt64) -> Bool {
                    var durable = Self.durable(directory: 0)
                    durable.commitNumber = 9
                    let machine = VMGeneration(
                        bootID: Identifier128(high: 0, low: 1), generation: 1)
                    var first = Self.node(durable, machine: machine)
                    for case .write(let writes, let number) in first.value.receive(
                        .started, at: Self.now(0))
                    {
                        durable.apply(writes, commitNumber: number)
                    }
                    var next = Self.node(durable, machine: machine)
                    let attempt = Self.watermarkAttempt(
                        in: next.value.receive(.started, at: Self.now(0)))
                    for index in 1...2 {
                        let response = Self.incoming(
                            .watermarkResponse(attempt: attempt), watermark: watermark, from: index)
                        _ = next.value.receive(response, at: Self.now(0))
                    }
                    return Self.containsWrite(
                        next.value.receive(Self.incoming(Self.prepareRequest), at: Self.now(1)))
                }
                return votes(watermark: 9) && !votes(watermark: 10)
            },
        ]
    }
}

extension MutationScenario {
    /// Restarts the job `count` times, and gives all hosts time to persist their peer watermarks.
    fileprivate mutating func restartJob(times count: Int) {
        for _ in 0..<count {
            self.simulation.request(.change(self.key, .restart), on: self.holder)
            self.simulation.run(for: .seconds(2))
        }
    }
}
