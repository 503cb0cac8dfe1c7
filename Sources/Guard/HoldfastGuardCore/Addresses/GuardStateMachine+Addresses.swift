import HoldfastCore

/// The floating addresses of a run, from its launch until they are known to be gone.
struct RunAddresses: Hashable, Sendable {
    var entry: AddressOrder.Entry
    /// The time since which the run has lacked an address or its link, although the lease was valid.
    var missingSince: ClockReading?
    /// The reason that the keeper has given for that.
    var reason: String?
    /// Whether a link was missing in that time, which also makes the host ineligible.
    var hasLostLink = false

    static let codec = ByteCodec<Self> {
        ByteCodec.addressEntry.write(&$0, $1.entry)
        $0.write($1.missingSince, ByteCodec.moment.write)
        $0.write($1.reason) { $0.write($1) }
        $0.write($1.hasLostLink)
    } read: { (r) throws(WireFormatError) in
        RunAddresses(
            entry: try ByteCodec.addressEntry.read(&r),
            missingSince: try r.optional(ByteCodec.moment.read),
            reason: try r.optional(ByteCodec<String>.text(limit: Limits.runMessageBytes).read),
            hasLostLink: try r.bool())
    }
}

/// Ties the life of a run to its floating addresses (G30, G31).
extension GuardStateMachine {
    /// The desired state of the floating addresses, or `nil` if no run has any.
    package var addressOrder: AddressOrder? {
        guard !self.addresses.isEmpty else { return nil }
        // A run that fails before its runner has started never gets its addresses.
        let entries = self.addresses.values.map(\.entry).filter {
            self.runs[$0.slot]?.hasExecuted == true
        }
        return AddressOrder(entries: entries.sorted { $0.slot < $1.slot }, lease: self.addressLease)
    }

    private var addressLease: AddressLease? {
        guard let served = self.served, case .valid(let deadlines, _) = served.lease else {
            return nil
        }
        let rest = served.session.safeDuration - served.session.fencingBudget
        return AddressLease(deadline: deadlines.hard, end: deadlines.hard.advanced(by: rest))
    }

    /// Returns whether an order can take these addresses too.
    func hasRoom(for addresses: [IPPrefix]) -> Bool {
        addresses.isEmpty
            || self.addresses.values.reduce(addresses.count) { $0 + $1.entry.addresses.count }
                <= Limits.addressCount
    }

    mutating func receive(_ report: AddressReport, at now: ClockReading) -> [GuardEffect] {
        var effects: [GuardEffect] = []
        for (entry, state) in zip(report.order.entries, report.states)
        where self.addresses[entry.slot]?.entry == entry {
            effects += self.handle(
                state, of: entry, isCurrent: report.order.lease == self.addressLease, at: now)
        }
        return effects + self.fenceRunsWithoutLink(at: now)
    }

    private mutating func handle(
        _ state: AddressReport.State, of entry: AddressOrder.Entry, isCurrent: Bool,
        at now: ClockReading
    ) -> [GuardEffect] {
        let slot = entry.slot
        guard entry.isWanted else {
            guard state == .gone else { return [] }
            self.addresses[slot] = nil
            return self.handleEmptied(slot, at: now)
        }
        // The limit allows for the largest clock drift that can be configured.
        if let term = self.served?.session.safeDuration, term < Limits.addressLeaseDuration * 4 / 5
        {
            let minimum = DurationFormat.format(Limits.addressLeaseDuration)
            return self.fence(
                slot, .addressLost, "cannot have an address with a lease.term below \(minimum)",
                at: now)
        }
        switch state {
        case .refused(let reason): return self.fence(slot, .addressLost, reason, at: now)
        case .unavailable(let reason), .failing(let reason):
            if case .unavailable = state { self.addresses[slot]?.hasLostLink = true }
            self.addresses[slot]?.reason = reason
            fallthrough
        case .pending, .gone:
            if self.addresses[slot]?.missingSince == nil {
                self.addresses[slot]?.missingSince = now
            }
            return []
        case .held:
            // Under an earlier lease, the keeper may have removed the addresses since.
            guard isCurrent, let deadline = self.addressLease?.deadline, !now.hasReached(deadline),
                self.retiring == nil
            else { return [] }
            self.addresses[slot] = RunAddresses(entry: entry)
            return self.resumeRun(in: slot, before: deadline)
        }
    }

    /// Gives every run a whole term to regain its addresses, which the host has removed while it had no lease.
    mutating func awaitAddresses(from now: ClockReading) {
        self.addresses = self.addresses.mapValues {
            RunAddresses(entry: $0.entry, missingSince: now)
        }
    }

    /// Ends the runs that have lacked an address or its link for a lease term, like those of a lost host (G31).
    mutating func fenceRunsWithoutLink(at now: ClockReading) -> [GuardEffect] {
        // mutant g31LostLinkFences: return []
        guard !self.addresses.isEmpty, self.mayStartProcess(at: now),
            let session = self.served?.session
        else { return [] }
        var effects: [GuardEffect] = []
        for (slot, state) in self.addresses.sorted(by: { $0.key < $1.key })
        where state.entry.isWanted {
            // mutant g31ShortLossIsTolerated: state.reason != nil
            guard now.holderElapsed(since: state.missingSince ?? now) >= session.safeDuration else {
                continue
            }
            // Only a failure moves a job away from a host that is still eligible (C15).
            // mutant g31LostLinkIsNoFailure: RunExit.Cause.addressLost
            let cause: RunExit.Cause = state.hasLostLink ? .fenced : .addressLost
            effects += self.fence(
                slot, cause, state.reason ?? "hf-address did not add the address in time", at: now)
        }
        return effects
    }

    /// Ends a run within the bounds of a lost lease, because it cannot reach the clients that it would wait for.
    private mutating func fence(
        _ slot: Int, _ cause: RunExit.Cause, _ reason: String, at now: ClockReading
    ) -> [GuardEffect] {
        guard let run = self.run(in: slot) else { return [] }
        guard run.stopState == .notRequested else {
            return run.cause == cause && run.details.message != nil ? [] : self.kill(slot, cause)
        }
        self.runs[slot]?.details.message = reason
        // mutant g31FenceHasNoGrace: return self.startStopSequence(slot, cause, at: now)
        guard run.onDeadline == .stop, run.freezeState == .running,
            case .valid(let deadlines, _)? = self.served?.lease
        else { return self.kill(slot, cause) }
        self.runs[slot]?.recordCause(cause)
        self.runs[slot]?.stopState = .grace(
            until: now.advanced(by: deadlines.hard.holderElapsed(since: deadlines.soft)))
        return [run.hasRunner ? .runner(slot: slot, .stop(isFenced: true)) : .signal(slot: slot)]
    }
}

extension GuardRun {
    fileprivate var hasExecuted: Bool { self.processID != 0 && !self.isStarting }
}
