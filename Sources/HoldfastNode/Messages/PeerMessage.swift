package import HoldfastCore
package import HoldfastPaxos
package import HoldfastRecords
package import HoldfastSessions

/// What one agent says to another.
///
/// `attempt` is the asker's own number for one ballot, read or question; answers repeat it.
package enum PeerMessage: Hashable, Sendable {
    case prepare(attempt: UInt64, RegisterID, Ballot)
    /// `isCopy`: the voter has not accepted it, but copied it from an earlier version (M6).
    case promise(attempt: UInt64, accepted: Accepted?, isCopy: Bool = false)
    case accept(attempt: UInt64, RegisterID, Accepted, promiseNext: Bool)
    case accepted(attempt: UInt64)
    /// Refused; `promised` names the ballot that won, or is `nil` where a session's timer or its
    /// quarantine forbids the change (S2, S7).
    case nack(attempt: UInt64, promised: Ballot?)
    case read(attempt: UInt64, RegisterID)
    case report(attempt: UInt64, accepted: Accepted?, isCopy: Bool = false)

    /// A record that is chosen (P10).
    case chosen(RegisterID, Accepted)
    /// One hash per bucket of registers: what the sender knows to be chosen (P10).
    case digest([UInt64])
    /// Everything that the sender knows in some buckets; `isAnswer` ends the exchange.
    case inventory(buckets: [UInt8], [KnownBallot], isAnswer: Bool)

    /// A key that the receiver may take, and for how long its record has been known (C3, C6).
    case offered(Key, Accepted, waited: Duration)
    /// What do you know to be chosen after this place: all of it, or what concerns the sender (P10)?
    case whatIsKnown(attempt: UInt64, ofAll: Bool, after: LearnerPlace?)
    /// `next`: where the next page begins; `nil`: this is the last.
    case known(attempt: UInt64, [Row], next: LearnerPlace?)

    case heartbeat(SessionVoter.Heartbeat)
    /// `replica`: the host with an up-to-date replica, if the sender is the only voter (R10).
    case heartbeatAcknowledged(agentNumber: UInt64, sequence: UInt64, replica: HostName? = nil)
    /// The voter has accepted a closing of this epoch, or the session of another process (S2).
    case heartbeatRefused(epoch: Epoch)
    /// Asks whether the receiver hears this host, and arms no timer (S9).
    case probe(sequence: UInt64)
    case probeAnswered(sequence: UInt64)
    /// Would you accept that this session expired (S3)?
    case wouldClose(attempt: UInt64, SessionID)
    case wouldCloseAnswer(attempt: UInt64, Bool)

    /// Propose this for me, under counters in `above + 1 ... through` only (P7).
    case forward(attempt: UInt64, Key, KeyChange, above: UInt64, through: UInt64)
    case forwarded(attempt: UInt64, ForwardOutcome)

    /// The same for an entry.
    case forwardEntry(attempt: UInt64, EntryID, EntryRecordChange, above: UInt64, through: UInt64)
    /// Would you give up the value of this token, because its time is over (C5)?
    case wouldExpire(attempt: UInt64, EntryID, Token)
    case wouldExpireAnswer(attempt: UInt64, Bool)

    /// For which keys after this one did you accept a record (P8)?
    case whichKeys(attempt: UInt64, after: Key?)
    /// In order; `isEnd`: no more come after them.
    case keys(attempt: UInt64, [Key], isEnd: Bool)

    /// Under which ballots did you accept the registers after this one (P8)?
    case whichBallots(attempt: UInt64, after: RegisterID?)
    /// In order; `isEnd`: no more come after them.
    case ballots(attempt: UInt64, [HeldBallot], isEnd: Bool)
    /// End what holds this lock under this token, at the receiver's host.
    case breakLock(Key, Token)

    /// The sender's configuration; whoever knows a newer one answers with that (M3).
    case configuration(ClusterConfiguration)
    /// Copy what the voters hold, for you are to vote soon (M11).
    case copyAhead(attempt: UInt64)
    /// Whether little is missing.
    case isAhead(attempt: UInt64, Bool)
    /// What have you written after this write of the process `life` (M5)? After another process's
    /// write the answer is everything.
    case fetch(attempt: UInt64, life: UInt64, since: UInt64, after: RegisterID?)
    /// `serving`: the version under which the sender votes.
    case rows(attempt: UInt64, life: UInt64, serving: UInt64, RowsPage)
    /// The sender votes under this version, and refuses ballots up to this counter.
    case wentOn(version: UInt64, base: UInt64)
    /// Nothing is there any more: what the receiver knows of these was deleted long ago (X3).
    case forget([RegisterID])
    /// The receiver was removed from the cluster, by the cluster's time.
    case removed(since: WallTime)
    case snapshot(SnapshotMessage)
    case replica(ReplicaMessage)

    /// What have you seen of me (D4)? The envelope of the answer says it, as every envelope does.
    case recall(attempt: UInt64)
    case recalled(attempt: UInt64)
    /// The sender's disk has forgotten something: it votes no more (D4).
    case forgetful

    /// A question of one host's API to another, and what it answers; opaque to the core.
    case relay([UInt8])

    /// What the sender's wall clock shows, and how it understands time zones: for schedules only.
    case clock(WallTime, [ZoneMark], wantsAnswer: Bool)
}

/// The rules of a time zone, as one host has them, as one number.
package struct ZoneMark: Hashable, Sendable {
    package var name: String
    package var fingerprint: UInt64

    package init(name: String, fingerprint: UInt64) {
        self.name = name
        self.fingerprint = fingerprint
    }
}

/// The ballot at which a register is known to be chosen, or was accepted.
package struct KnownBallot: Hashable, Sendable {
    package var register: RegisterID
    package var ballot: Ballot

    package init(register: RegisterID, ballot: Ballot) {
        self.register = register
        self.ballot = ballot
    }
}

/// The ballot at which a voter holds a register.
package struct HeldBallot: Hashable, Sendable {
    package enum Proof: UInt8, Hashable, Sendable, CaseIterable {
        /// The voter has accepted it: a majority of such proves that it is chosen.
        case accepted = 1
        /// It was copied, and proves nothing (M6).
        case copied = 2
        /// The voter knows that it is chosen.
        case chosen = 3
    }

    package var register: RegisterID
    package var ballot: Ballot
    package var proof: Proof

    package init(register: RegisterID, ballot: Ballot, proof: Proof) {
        self.register = register
        self.ballot = ballot
        self.proof = proof
    }
}

/// What became of a forwarded change (P7).
package enum ForwardOutcome: Hashable, Sendable {
    /// Chosen with this record; the change is in it.
    case won(Accepted)
    /// Chosen with this record, which keeps the change out.
    case refused(KeyChange.Refusal, Accepted?)
    /// The same for an entry.
    case refusedEntry(EntryRecordChange.Refusal, Accepted?)
    /// Never proposed, and never will be.
    case notProposed
}

/// A message with the marks by which that of a stranger is known (M1, M4).
package struct Envelope: Hashable, Sendable {
    /// `nil` only while the sender belongs to no cluster yet.
    package var cluster: ClusterID?
    /// The version of the sender's configuration; 0 while it has none.
    package var version: UInt64
    /// The data directory that speaks.
    package var acceptor: AcceptorID
    /// The operation that this directory durably holds, which covers everything that the message
    /// reflects (D4).
    package var operation: UInt64
    /// The greatest operation that the sender knows of the receiver's directory (D4); 0: none.
    package var seen: UInt64
    /// The directory that the sender takes for the receiver's: another may have its name by now.
    package var receiver: AcceptorID?
    package var message: PeerMessage

    package init(
        cluster: ClusterID?, version: UInt64, acceptor: AcceptorID, operation: UInt64 = 0,
        seen: UInt64 = 0, receiver: AcceptorID? = nil, message: PeerMessage
    ) {
        self.cluster = cluster
        self.version = version
        self.acceptor = acceptor
        self.operation = operation
        self.seen = seen
        self.receiver = receiver
        self.message = message
    }
}
