package import HoldfastCore
package import HoldfastPaxos
package import HoldfastSessions

/// An action of the proposer or the learner within one step, which the step's effects may not show.
package enum ConsensusAction: Sendable {
    /// A prepare, accept or read request was started.
    case requested(PeerMessage)
    /// The next accept request derives from the record with this ballot, or from an empty register.
    case selected(Ballot?)
    /// A request has queued a change.
    case submitted(RequestID, RegisterID, RegisterChange)
    /// The next accept request for the register applies these changes.
    case batched(RegisterID, [RegisterChange])
    /// A message was dispatched, which may be from this host.
    case received(PeerMessage, from: HostName)
    case learned(RegisterID, Ballot)
    /// The node switched to another configuration.
    case sealed
}

/// Shows the state on which safety depends, for the simulator's checks after each step (I48 to I59).
extension Node {
    /// Returns the actions since the last call.
    ///
    /// A node records none before the first call.
    package mutating func popActions() -> [ConsensusAction] {
        exchange(&self.outbox.actions, with: []) ?? []
    }

    package var voterState:
        (acceptor: Acceptor, leases: VoterLeaseTracker, mayVote: Bool, mayRenewLeases: Bool)
    {
        (self.acceptor, self.sessionVoter, self.mayVote, self.mayRenewLeases)
    }

    /// The IDs of the ballots and reads that are in flight, in no particular order.
    package var quorumRequestIDs: [UInt64] {
        self.proposals.states.values.compactMap(\.attemptID) + self.reads.ids
    }

    /// The ballot that is prepared for the next change of each register (P6).
    package var preparedBallots: [RegisterID: PreparedBallot] {
        self.proposals.states.compactMapValues(\.prepared)
    }

    /// The changes that are queued, in flight or forwarded, in no particular order.
    package var pendingChanges: [(register: RegisterID, change: PendingChange)] {
        var changes = self.proposals.forwards.changes
        for (register, state) in self.proposals.states {
            for change in state.queue { changes.append((register, change)) }
        }
        return changes
    }
}
