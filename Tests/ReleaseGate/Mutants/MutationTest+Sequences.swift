import HoldfastCore
import HoldfastModelChecking
import HoldfastSequences
import HoldfastSimulation

/// Mutation tests for the allocation of sequence numbers (N rules).
extension MutationTest {
    static let sequenceTests: [MutationTest] = [
        Self.sequences(.n1AllHavePromised, violates: Self.duplicateNumberInvariants),
        Self.sequences(
            .n1AllHaveInstalled, violates: Self.duplicateNumberInvariants.union([.durableInView])),
        Self.unit(
            .n2HigherBallot, "a prepare that arrives after a higher one gets no promise",
            .partitionResponds
        ) { Self.promises(counters: [1, 5]) == 2 && Self.promises(counters: [5, 1]) == 1 },
        Self.sequences(.n2SentWhenDurable, violates: [.durableInView]),
        MutationTest(
            .n2OldViewIsOver, .scenario("exhaustive model check"),
            violates: Self.duplicateNumberInvariants,
            maxSeeds: 1
        ) { _ in
            var checker = ModelChecker(SequenceModel.split)
            guard let message = checker.search().violation?.message else { return nil }
            let rule = Violation.Rule(rawValue: String(message.prefix(2))) ?? .defect
            return Violation(rule, at: .zero, message)
        },
        Self.sequences(.n3AllMapsAreMerged, violates: Self.duplicateNumberInvariants),
        Self.sequences(.n3EachOnce, violates: Self.duplicateNumberInvariants),
        Self.sequences(.n4DurableOnAllMembers, violates: [.durableInView]),
        Self.sequences(.n4HostNumberIsReplicated, violates: [.durableInView]),
        Self.sequences(.n5LowestBallotWins, violates: Self.duplicateNumberInvariants),
        Self.sequences(.n6LostIsNoticed, violates: Self.duplicateNumberInvariants),
        Self.sequences(.n6ReplacedOnce, violates: [.oneOwner]),
        Self.sequences(
            .n6LostIsNotReturned, violates: Self.duplicateNumberInvariants),
        Self.sequences(.n7UntilAcknowledged, violates: [.renumberingDelivered]),
        Self.sequences(.n8ForgetNeedsFullView, violates: Self.duplicateNumberInvariants),
        Self.sequences(.n8SettledByAll, violates: Self.duplicateNumberInvariants),
        Self.sequences(.n9ReachableBothWays, violates: [.partitionResponds]),
        MutationTest(
            .n9FollowsOnlyLeaders, .scenario("h1 reaches two hosts that cannot reach each other"),
            violates: [.partitionResponds], maxSeeds: 1
        ) { seed in
            var simulation = SequenceSimulation(
                SequenceSimulationSettings(faultFree: seed, hostCount: 3))
            simulation.run(until: VirtualTime(nanoseconds: 2_000_000_000))
            simulation.cut(from: 0, to: 2)
            simulation.runToEnd()
            return simulation.violation
        },
        MutationTest(
            .n9WaitsForOthers, .scenario("agents restart, and no link is cut"),
            violates: [.allocatedOnce], maxSeeds: 10
        ) { seed in
            var simulation = SequenceSimulation(.restarts(seed: seed))
            simulation.runToEnd()
            return simulation.violation
        },
        MutationTest(
            .n10DiskIsHealthy, .scenario("one of three disks is full"),
            violates: [.partitionResponds], maxSeeds: 1
        ) { seed in
            var simulation = SequenceSimulation(
                SequenceSimulationSettings(faultFree: seed, hostCount: 3))
            simulation.run(until: VirtualTime(nanoseconds: 2_000_000_000))
            simulation.fillDisk(of: 1)
            simulation.runToEnd()
            return simulation.violation
        },
    ]

    /// Returns how many promises a host sends when leaders prepare views with these ballot counters.
    private static func promises(counters: [UInt64]) -> Int {
        func participant(_ number: UInt64) -> SequenceViewParticipant {
            SequenceViewParticipant(
                host: Self.hostName("h\(number)"), stored: StoredIDSequenceState(),
                incarnation: number + 1, newDiskID: number + 1)
        }
        var member = participant(0)
        return counters.count { counter in
            var leader = participant(counter)
            let name = Self.hostName("h\(counter)")
            leader.formView([Self.hostName("h0"), name], includesAllHosts: false, counter: counter)
            for case .send(let bytes, _) in leader.drainEffects() {
                member.receive(bytes, from: name)
            }
            member.wrote(through: .max)
            return member.drainEffects().contains { if case .send = $0 { true } else { false } }
        }
    }

    /// The invariants that can detect a number with two owners.
    private static let duplicateNumberInvariants: Set<Violation.Rule> = [
        .allocatedOnce, .oneOwner, .mapsConverge,
    ]

    private static func sequences(
        _ mutant: Mutant, violates: Set<Violation.Rule>
    ) -> MutationTest {
        MutationTest(mutant, .sequences, violates: violates, maxSeeds: Self.searchLimit) { seed in
            var simulation = SequenceSimulation(SequenceSimulationSettings(seed: seed))
            simulation.runToEnd()
            return simulation.violation
        }
    }
}
