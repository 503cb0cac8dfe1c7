package import HoldfastCore
import HoldfastPaxos

/// A step of `leave` or `remove` that needs no ballot (M22).
///
/// A step that waits is answered with `unknown` when its time is up.
package enum DepartureRequest: Equatable, Sendable {
    /// Checks whether this host could be removed now.
    case check
    /// Starts nothing more on this host, and waits until its runs have stopped.
    case stopRuns
    /// Kills the remaining processes, and waits until the guard has no session.
    ///
    /// Before its own removal, the host also withdraws an offer to vote. That needs a quorum, which
    /// a removed or stranded host never gets.
    case releaseSession(precedesRemoval: Bool)
    /// Lets this host open a session and start runs again.
    case resume
    /// Waits until other hosts have taken over the vote of a removed host.
    case awaitHandover(HostName)
}

extension Node {
    private static let departureTimeout = Duration.seconds(10)

    mutating func handle(_ request: DepartureRequest, _ id: RequestID) {
        var timeout = Self.departureTimeout
        switch request {
        case .check:
            if let refusal = self.refusal(toRemove: self.settings.host) {
                return self.refuse(id, refusal)
            }
        case .stopRuns: self.session.setIntent(.stopRuns, &self.outbox)
        case .releaseSession:
            self.session.setIntent(.release, &self.outbox)
            self.prepareToClose()
            // A guard that is stopped is killed within a lease, if it has any process (G4).
            timeout += self.settings.lease.leaseDuration
        case .resume:
            self.session.setIntent(.serve, &self.outbox)
            self.reconcileAll()
        case .awaitHandover: break
        }
        self.departureWaits.append((id, request))
        self.outbox.setTimer(.departure(id), after: timeout)
    }

    /// Answers the requests whose condition holds or whose time is up.
    mutating func continueDepartures() {
        for (id, request) in exchange(&self.departureWaits, with: []) {
            let isLate = !self.outbox.timers.isSet(.departure(id))
            let isDone = self.advance(request, isLate: isLate)
            guard isDone || isLate, let configuration = self.configuration else {
                self.departureWaits.append((id, request))
                continue
            }
            self.outbox.timers.cancel(.departure(id))
            self.outbox.add(.respond(id, .membership(isDone ? .done(configuration) : .unknown)))
        }
    }

    private mutating func advance(_ request: DepartureRequest, isLate: Bool) -> Bool {
        // mutant m22OfferedVoteIsAwaited: false
        let mayBecomeVoter = self.voterChange.offeredAfter == self.configuration?.version ?? 0
        switch request {
        case .check, .resume: return true
        // The peers reject a removed non-voter, which would then not learn that it is needed.
        case .releaseSession(precedesRemoval: true) where mayBecomeVoter:
            self.withdrawOffer()
            return false
        case .stopRuns: return self.runs.stopAll(&self.outbox)
        // A guard that is only reconnecting still has its session.
        case .releaseSession where self.session.guardLink == nil:
            return isLate || self.learner.sessions[self.settings.host]?.record.isOpen != true
        case .releaseSession:
            // mutant m22ReleaseIsAwaited: return true
            return self.session.isQuiescent
        case .awaitHandover(let host) where host != self.settings.host:
            return self.configuration?.voter(host) == nil
        case .awaitHandover:
            // mutant m22HandoverIsAwaited: return true
            return self.hasHandedOver
        }
    }

    /// Proposes the same voters again, which either completes or rules out a proposal that names this host.
    private mutating func withdrawOffer() {
        guard let configuration = self.configuration, self.voterChange.next == nil else { return }
        self.startVoterChange(
            to: configuration.next(
                voters: configuration.voters, desiredVoterCount: configuration.desiredVoterCount))
    }

    /// Whether other hosts have taken over this host's vote and its rows (M11).
    private var hasHandedOver: Bool {
        guard let configuration = self.configuration, !self.isRejectedByPeers(at: self.now.clocks)
        else { return true }
        return !configuration.voters.contains(self.localVoter)
            && (self.isMajorityActive || !configuration.previousVoters.contains(self.localVoter))
    }
}
