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
    ]
}
