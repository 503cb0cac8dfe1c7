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

extension GuardStateMachine {
    /// The bounds of the floating addresses, or `nil` if the host may have none.
    package var addressLease: AddressLease? {
        guard let served = self.served, case .valid(let deadlines, _) = served.lease else {
            return nil
        }
        let rest = served.session.safeDuration - served.session.fencingBudget
        return AddressLease(deadline: deadlines.hard, end: deadlines.hard.advanced(by: rest))
    }

    /// Whether the lease is too short to renew an address before it expires.
    ///
    /// The limit allows for the largest clock drift that can be configured.
    package var isLeaseTooShortForAddresses: Bool {
        self.served.map { $0.session.safeDuration < Limits.addressLeaseDuration * 4 / 5 } ?? false
    }

    /// Stops a run that cannot have its address, and records the reason as its failure.
    package mutating func failRun(in slot: Int, because reason: String, at now: ClockReading)
        -> [GuardEffect]
    {
        guard let run = self.run(in: slot), run.stopState != .killed else { return [] }
        if run.stopState == .notRequested { self.runs[slot]?.details.message = reason }
        // A runner that still waits for the address reads no request.
        guard run.hasRunner, run.runner?.commandStartedAt == nil else {
            return self.startStopSequence(slot, .addressLost, at: now)
        }
        return self.kill(slot, .addressLost)
    }
}

extension Limits {
    /// The maximum number of jobs with an address, which bounds the work of placement and of the guard.
    package static let addressCount = 256
}
