import HoldfastCore
import HoldfastSimulation

/// The mutants of the controllers (C14).
extension MutationTest {
    static let controllerTests: [MutationTest] = [
        Self.randomized(
            .controllers, .c11CompareAndSwap, violates: [.queuePolicy, .tokensIncrease, .liveness]),
        Self.randomized(.controllers, .c14AlertIsNotRepeated, violates: [.alerts]),
        Self.randomized(.controllers, .c14RecoveryIsReported, violates: [.alerts]),
        Self.randomized(
            .controllers, .c14HistoryCompareAndSwap, violates: [.runHistory]),
        Self.randomized(
            .controllers, .c14RevisionCompareAndSwap, violates: [.revisions]),
        Self.randomized(
            .controllers, .c14InvitationCompareAndSwap, violates: [.invitationLimit]),
        Self.randomized(
            .controllers, .c14SequenceCompareAndSwap, violates: [.uniqueNumbers]),
        Self.randomized(.controllers, .c14OwnWriteOnly, violates: [.uniqueNumbers]),
        Self.randomized(.controllers, .c24EachTaskIsReported, violates: [.alerts]),
        Self.randomized(.controllers, .c24TaskIsReportedOnce, violates: [.alerts]),
        Self.randomized(.templates, .c39StreamNamesRun, violates: [.streamsAreSpared]),
        Self.randomized(.templates, .c39IdleRunIsClosed, violates: [.streamsAreSpared]),
        Self.randomized(.templates, .c39PortOutlastsRun, violates: [.portsAreExclusive]),
        Self.randomized(.templates, .c38OneVoterCountsKeys, violates: [.keysStayWithinLimit]),
        Self.randomized(.templates, .c23RunObeysStop, violates: [.stoppedKeysStayDown]),
        Self.randomized(
            .templates, .c38TemplateIsReadAfterClaim,
            violates: [.launchIsCurrent, .stoppedKeysStayDown]),
        Self.randomized(.templates, .c38RestartNeedsCaller, violates: [.startsNeedCallers]),
        Self.randomized(.templates, .c38FailedKeyKeepsDelay, violates: [.startsNeedCallers]),
        Self.randomized(.templates, .c38EndedKeyIsForgotten, violates: [.keysAreForgotten]),
        Self.randomized(.templates, .c38KeysOfStoppedTemplateEnd, violates: [.keysAreForgotten]),
    ]
}
