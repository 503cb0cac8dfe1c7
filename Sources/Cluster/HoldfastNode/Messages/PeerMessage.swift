package import HoldfastCore
package import HoldfastPaxos
package import HoldfastRecords
package import HoldfastSessions

/// A message between two agents.
///
/// `attempt` is the sender's ID for one ballot, read or other request. The response echoes it.
///
/// Large payloads are `indirect`, because every copy of an enum costs as much as its largest case.
package enum PeerMessage: Hashable, Sendable {
    case prepare(attempt: UInt64, RegisterID, Ballot)
    /// The response to `prepare`.
    ///
    /// `isCopy` means that the voter got the record by state transfer instead of accepting it (M6).
    case promise(attempt: UInt64, accepted: Accepted?, isCopy: Bool = false)
    case accept(attempt: UInt64, RegisterID, Accepted, promiseNext: Bool)
    case accepted(attempt: UInt64)
    /// Rejects a prepare or accept request.
    ///
    /// `promised` is the winning ballot, or `nil` if a lease timer or the startup quarantine
    /// forbids the change (S2, S7).
    case nack(attempt: UInt64, promised: Ballot?)
    case read(attempt: UInt64, RegisterID)
    case readResponse(attempt: UInt64, accepted: Accepted?, isCopy: Bool = false)

    /// Announces a chosen record (P10).
    case chosen(RegisterID, Accepted)
    /// Announces that the record that the receiver accepted at this ballot is chosen (P17).
    case chosenBallot(RegisterID, Ballot)
    /// Announces a chosen record to a voter that was not sent the accept request (P17).
    ///
    /// The voter handles it as that request, but responds only with a rejection.
    case acceptChosen(attempt: UInt64, RegisterID, Accepted)
    /// Asks a voter to announce the record at this ballot to a host that the sender cannot reach (P19).
    indirect case relayAnnouncement(RegisterID, Ballot, to: HostName)
    /// Asks a voter whether it reaches a host that the sender cannot reach (P19).
    case linkInquiry(HostName)
    /// Reports that the sender reaches that host.
    case linkReport(HostName)
    /// Summarizes the sender's cache of chosen records as one hash per bucket (P10).
    case digest([UInt64])
    /// Lists the ballots of the sender's cached records in the given buckets.
    ///
    /// An inventory with `isResponse` ends the exchange.
    case inventory(buckets: [UInt8], [RegisterBallot], isResponse: Bool)

    /// Offers an unclaimed key to a non-voter.
    ///
    /// `waited` is the time for which the sender has known the record (C3, C6).
    /// `share` is set if the receiver has room for the key.
    case offer(Key, Accepted, waited: Duration, share: ClaimShare? = nil)
    /// Requests the page of chosen records after a cursor: all records, or only those that involve
    /// the sender (P10).
    case syncRequest(attempt: UInt64, allRecords: Bool, after: LearnerCursor?)
    /// Returns a page of chosen records.
    ///
    /// `next` is the cursor of the next page, or `nil` for the last page.
    case syncResponse(attempt: UInt64, [RegisterRow], next: LearnerCursor?)

    indirect case heartbeat(VoterLeaseTracker.Heartbeat)
    /// Acknowledges a heartbeat.
    ///
    /// If the sender is the sole voter, `replica` is the host that has an up-to-date replica (R10).
    case heartbeatAcknowledged(agentNumber: UInt64, sequence: UInt64, replica: HostName? = nil)
    /// Rejects a heartbeat because the voter has accepted a close of this epoch, or a different
    /// session for the host (S2).
    case heartbeatRefused(epoch: Epoch)
    /// Tests whether a voter is reachable, without restarting the voter's lease timer (S9).
    case probe(sequence: UInt64)
    case probeResponse(sequence: UInt64)
    /// A pre-vote that asks whether the voter would accept the expiry of a session (S3).
    case preClose(attempt: UInt64, SessionID)
    case preCloseResponse(attempt: UInt64, Bool)

    /// Asks the primary to propose a key change (P7).
    indirect case forward(attempt: UInt64, Key, KeyRecordChange, ForwardLimits)
    /// Asks the primary to propose an entry change (P7).
    indirect case forwardEntry(attempt: UInt64, EntryID, EntryRecordChange, ForwardLimits)
    /// Asks the primary to write a record back, and to return it (P7).
    indirect case forwardRead(attempt: UInt64, RegisterID, ForwardLimits)
    /// Asks the primary whether a forwarded change is still in its queue.
    case forwardInquiry(attempt: UInt64, RegisterID)
    indirect case forwardResponse(attempt: UInt64, ForwardedChangeOutcome)

    /// A pre-vote that asks whether the TTL of the value with this token has elapsed on the voter
    /// (C5).
    case preExpire(attempt: UInt64, EntryID, Token)
    case preExpireResponse(attempt: UInt64, Bool)

    /// Requests the next page of keys for which the voter has accepted a record (P8).
    case listKeys(attempt: UInt64, after: Key?)
    /// Returns a sorted page of keys.
    ///
    /// `isLast` marks the final page.
    case listKeysResponse(attempt: UInt64, [Key], isLast: Bool)

    /// Requests the next page of the voter's registers with their accepted ballots (P8).
    case listBallots(attempt: UInt64, after: RegisterID?)
    /// Returns a page of ballots, sorted by register.
    ///
    /// `isLast` marks the final page.
    case listBallotsResponse(attempt: UInt64, [BallotScanEntry], isLast: Bool)
    /// Asks the receiver to kill its local holder of this lock and token.
    case breakLock(Key, Token)

    /// Announces the sender's configuration.
    ///
    /// A receiver that knows a newer one responds with it (M3).
    case configuration(ClusterConfiguration)
    /// Asks a prospective voter to prefetch the rows of the current voters (M11).
    case prefetch(attempt: UInt64)
    /// Reports whether a prospective voter has nearly caught up with the current voters.
    case prefetchStatus(attempt: UInt64, Bool)
    /// Requests the rows that the given incarnation of the receiver wrote after write number
    /// `since` (M5).
    ///
    /// A different incarnation responds with all rows.
    case transferRequest(attempt: UInt64, incarnation: UInt64, since: UInt64, after: RegisterID?)
    /// Returns a page of rows.
    ///
    /// `activeVersion` is the configuration version under which the sender votes.
    indirect case transferPage(
        attempt: UInt64, incarnation: UInt64, activeVersion: UInt64, StateTransferPage)
    /// Announces that the sender votes under `version`, and rejects all ballots up to the counter
    /// `base`.
    case activated(version: UInt64, base: UInt64)
    /// Tells the receiver that its cached records for these registers were deleted and garbage
    /// collected (X3).
    case evict([RegisterID])
    /// Notifies the receiver that it was removed from the cluster at the given cluster time.
    case removed(since: WallTime)
    indirect case snapshot(BackupSnapshotMessage)
    indirect case replica(ReplicaMessage)

    /// Requests the highest commit number that the receiver has seen from the sender (D4).
    ///
    /// The response carries it in its envelope, like every message.
    case watermarkRequest(attempt: UInt64)
    case watermarkResponse(attempt: UInt64)
    /// Asks for the latest commit of the external store that the receiver knows of (V7).
    ///
    /// The response carries it in its envelope, like every message.
    case storeInquiry(attempt: UInt64)
    case storeInquiryResponse(attempt: UInt64)
    /// Asks a standby to promise that it has not taken over, because a commit is late (V12).
    case standbyPromiseRequest(attempt: UInt64)
    /// Makes that promise.
    ///
    /// `seesLoss` means that the sender's latest read showed a store that has lost commits (V13).
    /// Without `isTakingOver`, the sender will never serve under a swap that it has sent so far (V14).
    case standbyPromise(attempt: UInt64, seesLoss: Bool, isTakingOver: Bool)
    /// Announces that the sender's disk has lost writes, so that the sender no longer votes (D4).
    case amnesic

    /// Carries a request or response between the API layers of two hosts.
    ///
    /// The node does not interpret it.
    case relay([UInt8])

    /// Reports the sender's wall clock and the fingerprints of its time zones.
    ///
    /// `clusterTime` is the sender's cluster time, once it is established (C7).
    indirect case clock(
        WallTime, [TimeZoneFingerprint], wantsResponse: Bool, clusterTime: WallTime? = nil)
}

/// A host's knowledge of its cluster's external store.
package struct StoreReport: Hashable, Sendable {
    /// The latest change, which covers all state that the host's messages reflect (V7).
    package var watermark: StoreWatermark
    /// How long the voter's recent commits have taken (V11).
    package var commitTime: Duration
    /// Whether the host is configured to take over (V12).
    package var isStandby = false
    /// The time for which the host, if it is the voter, has been unable to commit.
    package var outage: Duration?
    /// A standby that the host, if it is the voter, cannot reach.
    package var missingStandby: HostName?

    package init(watermark: StoreWatermark, commitTime: Duration) {
        (self.watermark, self.commitTime) = (watermark, commitTime)
    }
}

extension PeerMessage {
    /// Whether hosts exchange this message periodically, and it reports no record.
    var isKeepAlive: Bool {
        switch self {
        case .heartbeat, .heartbeatAcknowledged, .probe, .probeResponse, .clock, .digest,
            .standbyPromiseRequest, .standbyPromise:
            true
        default: false
        }
    }

    /// An upper bound on the encoded size in bytes, or `nil` if the message needs its own envelope.
    ///
    /// Only frequent messages that take little work share an envelope (P15).
    var sharedEnvelopeBytes: Int? {
        // This covers the tag, the attempt, a ballot, and all lengths and flags.
        let overhead = 64
        switch self {
        case .prepare(_, let register, _), .read(_, let register), .chosenBallot(let register, _):
            return register.isKeyOrEntry ? overhead + register.nameBytes : nil
        case .chosen(let register, let accepted) where accepted.isLarge && register.isEntry,
            .acceptChosen(_, let register, let accepted) where accepted.isLarge && register.isEntry:
            return nil
        case .accept(_, let register, let accepted, _), .chosen(let register, let accepted),
            .acceptChosen(_, let register, let accepted):
            return register.isKeyOrEntry
                ? overhead + register.nameBytes + accepted.value.count : nil
        case .promise(_, let accepted, _), .readResponse(_, let accepted, _):
            return overhead + (accepted?.value.count ?? 0)
        case .accepted, .nack: return overhead
        default: return nil
        }
    }
}

/// A hash of one host's rules for a time zone, used to detect differing tzdata versions.
package struct TimeZoneFingerprint: Hashable, Sendable {
    /// The fingerprint of a zone that the host has failed to load.
    static let unreadable: UInt64 = 0

    package var name: String
    package var fingerprint: UInt64

    package init(name: String, fingerprint: UInt64) {
        self.name = name
        self.fingerprint = fingerprint
    }
}

/// A register and the ballot of its chosen or accepted record.
package struct RegisterBallot: Hashable, Sendable {
    package var register: RegisterID
    package var ballot: Ballot

    package init(register: RegisterID, ballot: Ballot) {
        self.register = register
        self.ballot = ballot
    }
}

/// A register and the ballot at which a voter stores it, as reported in a ballot scan.
package struct BallotScanEntry: Hashable, Sendable {
    package enum Status: UInt8, Hashable, Sendable, CaseIterable {
        /// The voter accepted the ballot.
        ///
        /// A majority of such reports proves that the ballot is chosen.
        case accepted = 1
        /// The voter got the row by state transfer, so it does not count as a vote (M6).
        case copied = 2
        /// The voter knows that the ballot is chosen.
        case chosen = 3
    }

    package var register: RegisterID
    package var ballot: Ballot
    package var status: Status

    package init(register: RegisterID, ballot: Ballot, status: Status) {
        self.register = register
        self.ballot = ballot
        self.status = status
    }
}

/// The bounds within which the primary may propose a forwarded change (P7).
package struct ForwardLimits: Hashable, Sendable {
    /// The primary uses only the counters in `above + 1 ... through`.
    package var above: UInt64
    package var through: UInt64
    /// The time after which the primary starts no ballot for the change.
    package var timeout: Duration

    package init(above: UInt64, through: UInt64, timeout: Duration = .seconds(1)) {
        (self.above, self.through) = (above, through)
        // The wire format has whole milliseconds.
        self.timeout = .milliseconds(UInt32(clamping: timeout.wholeNanoseconds / 1_000_000))
    }
}

/// The primary's result for a forwarded change (P7).
package enum ForwardedChangeOutcome: Hashable, Sendable {
    /// The change was applied, and the given record is chosen.
    case chosen(Accepted)
    /// The change was applied in the given proposal, from which a later chosen record descends (P9).
    case overwritten(Accepted)
    /// The key change was rejected because of the given chosen record.
    case refused(KeyRecordChange.Refusal, Accepted?)
    /// The entry change was rejected because of the given chosen record.
    case refusedEntry(EntryRecordChange.Refusal, Accepted?)
    /// The primary never proposed the change, and never will.
    case notProposed
    /// The change is still in the primary's queue.
    case queued
    /// The primary does not have the change, and may have proposed it.
    case unknown
}

/// Peer messages with the header that identifies the sender's cluster, configuration and data
/// directory (M1, M4).
package struct Envelope: Hashable, Sendable {
    /// The timestamps from which the receiver computes the round trip, as in RFC 7323 (P14).
    package struct Timing: Hashable, Sendable {
        /// The sender's monotonic time.
        var sentNanoseconds: Int64 = 0
        /// The send time of the receiver's last envelope plus the time since it arrived, or 0 if none has.
        var echoNanoseconds: Int64 = 0
        /// The shortest round trip from the sender to its nearest majority.
        var quorumMicroseconds: UInt32 = 0
    }

    /// The maximum number of messages, which bounds the work of the step that receives them (P15).
    package static let messageLimit = 64

    /// The sender's cluster, or `nil` if the sender has not joined one yet.
    package var cluster: ClusterID?
    /// The version of the sender's configuration, or 0 if it has none.
    package var version: UInt64
    /// The sender's data directory.
    package var acceptor: AcceptorID
    /// The sender's latest durable commit number, which covers all state that the messages reflect
    /// (D4).
    package var commitNumber: UInt64
    /// The highest commit number that the sender has seen from the receiver's data directory, or 0
    /// if it has seen none (D4).
    package var receiverWatermark: UInt64
    /// The data directory that the messages are intended for.
    ///
    /// Another directory may have taken over the host name.
    package var receiver: AcceptorID?
    /// The sender's report on the cluster's external store, if there is one.
    package var store: StoreReport?
    package var timing = Timing()
    /// One message of any kind, or up to `messageLimit` messages that may share an envelope.
    package var messages: [PeerMessage]

    package init(
        cluster: ClusterID?, version: UInt64, acceptor: AcceptorID, commitNumber: UInt64 = 0,
        receiverWatermark: UInt64 = 0, receiver: AcceptorID? = nil, messages: [PeerMessage]
    ) {
        self.cluster = cluster
        self.version = version
        self.acceptor = acceptor
        self.commitNumber = commitNumber
        self.receiverWatermark = receiverWatermark
        self.receiver = receiver
        self.messages = messages
    }
}
