import HoldfastCore
import HoldfastPaxos
import HoldfastSimulation

/// Mutation tests that run random simulations on an external store.
extension MutationTest {
    static let externalStoreTests: [MutationTest] = [
        Self.onStore(
            .partitions, .v2ReplyWaitsForCommit, violates: [.durableBeforeReply, .linearizable]),
        Self.onStore(
            .partitions, .v2ReplyWaitsForLaterCommit,
            violates: [.durableBeforeReply, .linearizable]),
        Self.onStore(
            .partitions, .v3ReturnedHeadDecides,
            violates: [.durableBeforeReply, .linearizable, .oneConfiguration]),
        Self.onStore(
            .crowd, .v3SameCommitIsRepeated, violates: [.durableBeforeReply, .linearizable]),
        Self.onStore(.crashes, .v4PageFollowsSwap, violates: Self.lostRowInvariants),
        Self.onStore(.crashes, .v4RowsAreLoaded, violates: Self.lostRowInvariants),
        Self.onStore(.crashes, .v4LocalRowsNeverCount, violates: Self.lostRowInvariants),
        Self.onStore(.members, .v5VersionRisesByTwo, violates: [.oneConfiguration]),
        Self.onStore(
            .partitions, .v5TakeoverStartsQuarantine,
            violates: [.noExecutionAfterClose, .mutualExclusion]),
        Self.onStore(.recovery, .v7OlderHeadIsMarked, violates: Self.lostRowInvariants),
        Self.onStore(.recovery, .v10UploadIsMarked, violates: Self.lostRowInvariants),
    ]

    private static let lostRowInvariants = Self.lostWriteInvariants.union([
        .durableBeforeReply, .oneConfiguration,
    ])

    private static func onStore(
        _ profile: FaultProfile, _ mutant: Mutant, violates: Set<Violation.Rule>
    ) -> MutationTest {
        let kind = Kind.scenario("profile \(profile.rawValue) on a store")
        return MutationTest(mutant, kind, violates: violates, maxSeeds: 1000) { seed in
            var simulation = Simulation(profile.settings(seed: seed).on(.etcd))
            simulation.runToEnd()
            return simulation.violation
        }
    }
}
