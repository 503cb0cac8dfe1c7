import HoldfastCore
import HoldfastSimulation

/// Mutation tests that run random simulations under a fault profile.
extension MutationTest {
    static var faultProfileTests: [MutationTest] {
        Self.contentionProfileTests + Self.partitionProfileTests + Self.guardProfileTests
            + Self.lockProfileTests + Self.releaseProfileTests + Self.stateCheckTests
    }

    /// Shows that each check of the state can fail (I48 to I62).
    private static let stateCheckTests: [MutationTest] = [
        Self.randomized(.collections, .p3EvictedPromiseIsKept, violates: [.promisesAreKept]),
        Self.randomized(.crashes, .p5CeilingAtStart, violates: [.promisesAreKept]),
        Self.randomized(.crowd, .p3AcceptRespectsPromise, violates: [.rowsChangeByAccept]),
        Self.randomized(.collections, .m5OwnCeilingCounts, violates: [.ceilingCoversPromises]),
        Self.randomized(.collections, .x1ChosenAtThatBallot, violates: [.activationLosesNothing]),
        Self.randomized(.collections, .p4DroppedRowIsWritten, violates: [.memoryMatchesDisk]),
        Self.randomized(.crowd, .p2CachedBallotOnce, violates: [.proposedBallotsRise]),
        Self.randomized(.crowd, .p1HighestRecord, violates: [.proposalHasPromises]),
        Self.randomized(.collections, .m7BallotsAreDropped, violates: [.sealEndsRequests]),
        Self.randomized(.crowd, .p9ForwardedReadResolves, violates: [.proposedChangesStayMarked]),
        Self.randomized(.crowd, .p8SameBallot, violates: [.learnedIsChosen]),
        Self.randomized(.partitions, .s7Quarantine, violates: [.leasesNeverShorten]),
        Self.randomized(
            .collections, .m6CopiedCloseWithSameVoters, violates: [.trackerMatchesAcceptor]),
        Self.randomized(.guards, .g2WithinRequest, violates: [.deadlineMovesByRenewal]),
        Self.randomized(.guards, .g4KernelTimer, violates: [.kernelTimerIsDue]),
        Self.randomized(.collections, .g5FloorCoversEvicted, violates: [.tokenMarksRise]),
    ]

    private static let releaseProfileTests: [MutationTest] = [
        Self.randomized(.releases, .p20AnswerNamesRecord, violates: [.linearizable]),
        Self.randomized(
            .releases, .p20UnreadableIsLearned, violates: [.listingIsComplete, .liveness]),
        Self.randomized(.releases, .c42UnknownFieldsAreKept, violates: [.linearizable]),
        Self.randomized(.releases, .p20ProposedChangeIsUnknown, violates: [.linearizable]),
        Self.randomized(.releases, .p20TaskIsChecked, violates: [.linearizable, .queuePolicy]),
        Self.randomized(
            .releases, .p20ValueIsChecked,
            violates: [.uniqueNumbers, .revisions, .runHistory, .alerts]),
    ]

    private static let lockProfileTests: [MutationTest] = [
        Self.randomized(.locks, .c4NoMoreThanPermits, violates: [.mutualExclusion]),
        Self.randomized(.locks, .c4FirstComeFirstServed, violates: [.linearizable]),
        Self.randomized(.locks, .c4StalledLockAdvances, violates: [.liveness]),
        Self.randomized(
            .locks, .c8HolderExitsBeforeRelease,
            violates: [.noExecutionAfterClose, .mutualExclusion]),
        Self.randomized(.locks, .c29NestedHolderKeepsLock, violates: [.noExecutionAfterClose]),
        Self.randomized(
            .locks, .c29AdoptedHolderKeepsLock, violates: [.noExecutionAfterClose]),
    ]

    /// Creates a mutation test that runs random simulations with the fault profile `profile`.
    static func randomized(
        _ profile: FaultProfile, _ mutant: Mutant, violates: Set<Violation.Rule>
    ) -> MutationTest {
        MutationTest(mutant, .randomized(profile), violates: violates, maxSeeds: Self.searchLimit) {
            seed in
            var simulation = Simulation(profile.settings(seed: seed))
            simulation.runToEnd()
            return simulation.violation
        }
    }

    /// The invariants that can detect the loss of a chosen record.
    static let lostWriteInvariants: Set<Violation.Rule> = [
        .linearizable, .noExecutionAfterClose, .tokensIncrease, .mutualExclusion,
        .oneBallotOneValue, .launchRequiresClaim,
    ]

    private static let contentionProfileTests: [MutationTest] = [
        Self.randomized(.crowd, .p1PromisesOfMajority, violates: Self.lostWriteInvariants),
        Self.randomized(.crowd, .p1AcceptancesOfMajority, violates: [.linearizable]),
        Self.randomized(.crowd, .p1HighestRecord, violates: Self.lostWriteInvariants),
        Self.randomized(.crowd, .p2IncarnationInBallot, violates: [.oneBallotOneValue]),
        Self.randomized(
            .crowd, .p2CachedBallotOnce, violates: Self.lostWriteInvariants),
        Self.randomized(.crowd, .p3PrepareAbovePromise, violates: Self.lostWriteInvariants),
        Self.randomized(.crowd, .p3AcceptRespectsPromise, violates: Self.lostWriteInvariants),
        Self.randomized(.crowd, .p3RejectionIsNotAVote, violates: [.linearizable]),
        Self.randomized(
            .crowd, .p4ReplyAfterWrite, violates: [.durableBeforeReply, .linearizable]),
        Self.randomized(.crowd, .p4ReportedRecordIsDurable, violates: [.durableBeforeReply]),
        Self.randomized(.crowd, .p5CeilingBeforePromise, violates: [.durableBeforeReply]),
        Self.randomized(.crashes, .p5CeilingBeforeNext, violates: [.durableBeforeReply]),
        Self.randomized(
            .crashes, .p5CeilingAtStart, violates: Self.lostWriteInvariants),
        Self.randomized(
            .crowd, .p6NextIsPromised, violates: Self.lostWriteInvariants),
        Self.randomized(.crashes, .p7RetryAboveRejection, violates: [.liveness, .boundedLatency]),
        Self.randomized(.crowd, .p7ForwardHasCounterLimit, violates: [.linearizable]),
        Self.randomized(.crowd, .p8SameBallot, violates: [.linearizable]),
        Self.randomized(.crowd, .p8RejectionBypassesCache, violates: [.linearizable]),
        Self.randomized(.crowd, .p8RejectionNeedsChosenRecord, violates: [.linearizable]),
        Self.randomized(
            .crowd, .p9ReleaseByNonce,
            violates: [.noExecutionAfterClose, .linearizable, .launchRequiresClaim]),
        Self.randomized(.crowd, .p9RetryMayBeUnknown, violates: [.linearizable]),
        Self.randomized(.crowd, .p10ReadsBypassCache, violates: [.linearizable]),
    ]

    private static let partitionProfileTests: [MutationTest] = [
        Self.randomized(.partitions, .s2TimerBlocksExpiry, violates: [.noExecutionAfterClose]),
        Self.randomized(
            .partitions, .s2CloseBlocksHeartbeats, violates: [.noAcknowledgmentAfterClose]),
        Self.randomized(.partitions, .s4HeartbeatArmsTimer, violates: [.noExecutionAfterClose]),
        Self.randomized(
            .partitions, .s5MajorityAcknowledged, violates: [.noExecutionAfterClose]),
        Self.randomized(
            .partitions, .c1HolderIsClosed, violates: [.mutualExclusion, .noExecutionAfterClose]),
        Self.randomized(.partitions, .c2UnknownHoldingIsFreed, violates: [.liveness]),
        Self.randomized(.partitions, .c2RecordsAreScanned, violates: [.liveness]),
        Self.randomized(.twins, .d4NonVotersAreAsked, violates: [.rollbackIsDetected]),
        Self.randomized(.twins, .d4RestartDoesNotWait, violates: [.restartDoesNotWait]),
        Self.randomized(.twins, .d4LatePeerChecksDisk, violates: [.rollbackIsDetected]),
        Self.randomized(
            .twins, .m20RemovalIsPersisted,
            violates: [.secondSideIsReported, .refusedHostStaysStopped]),
        Self.randomized(.twins, .d4UncheckedPeersArePersisted, violates: [.rollbackIsDetected]),
        Self.randomized(
            .twins, .m20UnknownIsNotRemoved, violates: [.newestCopyIsKept, .secondSideIsReported]),
        Self.randomized(
            .twins, .m20RefusedHostStops,
            violates: [.secondSideIsReported, .refusedHostStaysStopped]),
        Self.randomized(.twins, .m20UnprovenRefusalStops, violates: [.refusedHostStaysStopped]),
        Self.randomized(.twins, .m20CloneNeedsProof, violates: [.cloneIsProven]),
        Self.randomized(.twins, .m20RefuserCanBeRemoved, violates: [.secondSideIsReported]),
        Self.randomized(.twins, .m21DialerReports, violates: [.secondSideIsReported]),
        Self.randomized(.twins, .m21RefuserReports, violates: [.secondSideIsReported]),
        Self.randomized(.recovery, .r13RestoreStartsNothing, violates: [.restoreStartsNothing]),
        Self.randomized(
            .recovery, .r13ReleaseStopsVoters,
            violates: Self.lostWriteInvariants.union([.liveness, .tokensIncrease])),
        Self.randomized(.twins, .r13OldLeasesExpire, violates: [.restoreStartsNothing]),
        Self.randomized(.entries, .p21ProposalIsSettled, violates: [.unknownOutcomeEnds]),
        Self.randomized(.partitions, .p9LaunchIsClaimedJob, violates: [.launchIsClaimedJob]),
    ]

    private static let guardProfileTests: [MutationTest] = [
        Self.randomized(
            .guards, .s10RetiredIsEmpty, violates: [.noExecutionAfterClose]),
        Self.randomized(.guards, .g6WholeTree, violates: [.noExecutionAfterClose]),
        Self.randomized(
            .guards, .g8OrphansAreKilled, violates: [.noExecutionAfterClose]),
    ]
}
