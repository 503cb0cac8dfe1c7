package import HoldfastCore

/// Tracks, on one voter, the remaining time to live (TTL) of each key-value entry (C5).
///
/// A timer starts when this voter accepts a value. Writing the same value back does not restart the
/// timer, because a read must not extend the TTL.
///
/// A value expires only after a majority agrees, so one host with a fast clock cannot expire it. At
/// least one agreeing voter also accepted the value and has waited for the whole TTL. A voter with
/// a newer value never agrees, because it has discarded the older timer.
///
/// An agreement stays valid, and the expiry names the value's token, so voters need not check the
/// proposal again. Unlike a session close, an expiry that only a minority has accepted is therefore
/// never blocked by the other voters.
///
/// Only values that were accepted since this voter started have their own timer. The TTL of a value
/// that was loaded from disk restarts when the voter starts.
package struct TTLTracker: Hashable, Sendable {
    private struct Timer: Hashable, Sendable {
        var token: Token
        var startedAt: ClockReading
    }

    private var timers: [RegisterID: Timer] = [:]
    private let startedAt: ClockReading

    package init(startedAt: ClockReading) {
        self.startedAt = startedAt
    }

    /// Starts the TTL timer of a record that this voter has accepted in place of `previous`.
    ///
    /// The record need not be durable yet.
    package mutating func didAccept(
        _ record: EntryRecord, over previous: EntryRecord?, of register: RegisterID,
        at now: ClockReading
    ) {
        guard record.hasBindings || !self.timers.isEmpty else { return }
        // Competing proposers may use the same counter, so two different values can have the same
        // token.
        let isSame = previous?.token == record.token && previous?.lastRequest == record.lastRequest
        // mutant c5WriteBackKeepsTTL: false
        if isSame { return }
        self.timers[register] =
            record.bindings.timeToLive == nil ? nil : Timer(token: record.token, startedAt: now)
    }

    /// Returns whether this voter rejects the expiry of the value with `token`.
    ///
    /// - Parameters:
    ///   - register: The register of the value.
    ///   - token: The token of the value.
    ///   - accepted: The record that this voter has accepted for the register.
    ///   - now: The current time.
    /// - Returns: `true` if the TTL has not elapsed here or this voter has a newer value. A voter
    ///   that never accepted the value returns `false` and leaves the decision to the others.
    package func refusesExpiry(
        of register: RegisterID, token: Token, accepted: EntryRecord?, at now: ClockReading
    ) -> Bool {
        // mutant c5TTLBlocksExpiry: false
        guard let accepted, accepted.token >= token else { return false }
        guard accepted.token == token, accepted.bindings.timeToLive != nil else { return true }
        return self.remaining(of: register, accepted, at: now) > .zero
    }

    /// Returns the remaining TTL of the value with `token`, or `nil` if this voter has accepted
    /// another value or the value has no TTL.
    package func remaining(
        of register: RegisterID, token: Token, accepted: EntryRecord?, at now: ClockReading
    ) -> Duration? {
        guard let accepted, accepted.token == token, accepted.bindings.timeToLive != nil else {
            return nil
        }
        return self.remaining(of: register, accepted, at: now)
    }

    private func remaining(
        of register: RegisterID, _ accepted: EntryRecord, at now: ClockReading
    ) -> Duration {
        let timer = self.timers[register].flatMap { $0.token == accepted.token ? $0 : nil }
        // mutant c5RestartResetsTTL: if timer == nil { return .zero }
        // S8: count only the time that has certainly elapsed.
        let elapsed = now.voterElapsed(since: timer?.startedAt ?? self.startedAt)
        return max(.zero, (accepted.bindings.timeToLive ?? .zero) - elapsed)
    }
}
