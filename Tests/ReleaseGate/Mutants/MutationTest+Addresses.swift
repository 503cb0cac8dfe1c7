import HoldfastCore
import HoldfastSimulation

/// The mutants of floating addresses (C31, G30, G31).
extension MutationTest {
    static let addressTests: [MutationTest] = [
        Self.randomized(.addresses, .g30LifetimeEndsWithLease, violates: [.addressIsExclusive]),
        Self.randomized(.addresses, .g30RemovalIsConfirmed, violates: [.addressIsExclusive]),
        Self.randomized(.addresses, .g30ExitAwaitsRemoval, violates: [.addressIsExclusive]),
        Self.randomized(.addresses, .g30AnnouncementsContinue, violates: [.linkFaultIsHarmless]),
        Self.randomized(.addresses, .g31ShortLossIsTolerated, violates: [.linkFaultIsHarmless]),
        Self.randomized(.addresses, .g31LostLinkFences, violates: [.linkFaultIsHarmless]),
        Self.randomized(.addresses, .g31LostLinkIsNoFailure, violates: [.linkFaultIsHarmless]),
        Self.randomized(.addresses, .g31FenceHasNoGrace, violates: [.linkFaultIsHarmless]),
        Self.randomized(.addresses, .g31ThawAwaitsAddress, violates: [.linkFaultIsHarmless]),
        Self.randomized(.addresses, .c31EveryAddressIsReserved, violates: [.addressIsExclusive]),
        Self.randomized(.addresses, .c31OnlyEarlierRunIsReplaced, violates: [.addressIsExclusive]),
    ]
}
