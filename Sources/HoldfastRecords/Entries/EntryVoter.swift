package import HoldfastCore

/// How long a voter still counts for each value that ends after a time (C5).
///
/// The count of a value begins when this voter accepts it. The same value written again goes on
/// counting: a read must not lengthen the life of what it reads.
///
/// A value ends for its time only after a majority agreed, so that one host with a fast clock ends
/// nothing. At least one of those that agreed is among the majority that accepted the value, and
/// has counted to the end. A voter with a newer value agrees to nothing, since it has forgotten its
/// count of the older one. An agreement stays true for ever, so the change itself, which names the
/// token of the value, needs no second look. Unlike the end of a session, an expiry that only a
/// minority took in is never stuck between voters that refuse it.
///
/// Only values that were accepted since this voter started have a count here. All others are read
/// from the disk, and count anew from the voter's start.
package struct EntryVoter: Hashable, Sendable {
    private struct Count: Hashable, Sendable {
        var token: Token
        var armed: Moment
    }

    private var counts: [RegisterID: Count] = [:]
    private let started: Moment

    package init(started: Moment) {
        self.started = started
    }

    /// Starts the count of a record that was accepted here over another, though perhaps not yet
    /// durably.
    package mutating func didAccept(
        _ record: EntryRecord, over before: EntryRecord?, of register: RegisterID, at now: Moment
    ) {
        // Rival proposers may have the same counter, and so the same token for two values.
        let isSame = before?.token == record.token && before?.lastRequest == record.lastRequest
        // mutant c5IdentityKeepsCount: false
        if isSame { return }
        self.counts[register] =
            record.bindings.until == nil ? nil : Count(token: record.token, armed: now)
    }

    /// Whether this voter refuses to end the value of this token for its time.
    ///
    /// - Parameters:
    ///   - register: The register of the value.
    ///   - token: The token of the value.
    ///   - accepted: What this voter has accepted there.
    ///   - now: The present moment.
    /// - Returns: `false` also if this voter has never accepted the value: those who did decide.
    package func refusesExpiry(
        of register: RegisterID, token: Token, accepted: EntryRecord?, at now: Moment
    ) -> Bool {
        // mutant c5UntilRefusesExpiry: false
        guard let accepted, accepted.token >= token else { return false }
        guard accepted.token == token, accepted.bindings.until != nil else { return true }
        return self.left(of: register, accepted, at: now) > .zero
    }

    /// How long this voter still counts for the value of this token; `nil` if it has accepted
    /// another value or no time ends this one.
    package func left(
        of register: RegisterID, token: Token, accepted: EntryRecord?, at now: Moment
    ) -> Duration? {
        guard let accepted, accepted.token == token, accepted.bindings.until != nil else {
            return nil
        }
        return self.left(of: register, accepted, at: now)
    }

    private func left(
        of register: RegisterID, _ accepted: EntryRecord, at now: Moment
    ) -> Duration {
        let count = self.counts[register].flatMap { $0.token == accepted.token ? $0 : nil }
        // mutant c5RestartCountsAfresh: if count == nil { return .zero }
        // S8: only time that has surely passed counts.
        let passed = now.voterElapsed(since: count?.armed ?? self.started)
        return max(.zero, (accepted.bindings.until ?? .zero) - passed)
    }
}
