package import HoldfastCore

/// The times that bound the floating addresses of a host (G30).
package struct AddressLease: Hashable, Sendable {
    /// The hard deadline, at which the addresses are removed.
    package var deadline: ClockReading
    /// The earliest time at which another host can take over.
    package var end: ClockReading

    /// How late the kernel may remove an expired address.
    ///
    /// It checks at most once a second, and its timers are coarse. See `check_lifetime` in net/ipv4/devinet.c.
    private static let removalDelay = Duration.milliseconds(1300)
    /// The time that is allowed for the call that sets a lifetime.
    private static let callDuration = Duration.milliseconds(200)
    /// The longest lifetime in seconds, because the kernel's timers get coarser with their length.
    private static let maximumSeconds: Int64 = 3

    /// How long an address can remain after its last renewal.
    package static let longestRemainder =
        Duration.seconds(Self.maximumSeconds) + Self.removalDelay + Self.callDuration

    package init(deadline: ClockReading, end: ClockReading) {
        (self.deadline, self.end) = (deadline, end)
    }

    /// Returns the lifetime in seconds that an address may get now, or `nil` if there is no room for one.
    package func lifetime(at now: ClockReading) -> UInt32? {
        let room =
            .zero - now.holderElapsed(since: self.end) - Self.removalDelay - Self.callDuration
        let seconds = min(room.components.seconds, Self.maximumSeconds)
        return seconds > 0 && !now.hasReached(self.deadline) ? UInt32(seconds) : nil
    }

    /// Returns whether the kernel removes an address in time, if it got its lifetime no later than `now`.
    package func covers(seconds: UInt32, from now: ClockReading) -> Bool {
        !now.advanced(by: .seconds(seconds) + Self.removalDelay).hasReached(self.end)
    }
}
