package import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions

/// The versioned wire format of peer messages.
///
/// Each frame contains exactly one envelope. Each message has a length, so that it can have trailing fields too.
extension Envelope {
    private static let format: UInt8 = 14

    package var bytes: [UInt8] {
        var out = ByteWriter(reserving: 128 + 256 * self.messages.count)
        out.write(Self.format)
        out.write(self.cluster) { $0.write($1) }
        out.write(self.version)
        out.write(self.acceptor)
        out.write(self.commitNumber)
        out.write(self.receiverWatermark)
        out.write(self.receiver) { $0.write($1) }
        out.write(list: self.messages) { out, message in out.writeDelimited { $0.write(message) } }
        out.write(self.store) { out, report in
            out.write(report.watermark.cluster)
            out.write(report.watermark.commitNumber)
            out.write(report.watermark.takeoverVersion)
            out.write(report.watermark.takeoverCommit)
            out.write(report.watermark.unconfirmedTakeover)
            out.write(UInt64(report.commitTime.wholeNanoseconds))
            out.write(report.isStandby)
            out.write(report.missingStandby) { $0.write($1.text) }
            out.write(report.outage) { $0.write(UInt64($1.wholeNanoseconds)) }
        }
        out.write(UInt64(bitPattern: self.timing.sentNanoseconds))
        out.write(UInt64(bitPattern: self.timing.echoNanoseconds))
        out.write(self.timing.quorumMicroseconds)
        return out.bytes
    }

    /// Decodes an envelope from one frame.
    ///
    /// - Throws: `WireFormatError` if the frame is too large or is not a valid encoding of an
    ///   envelope.
    package init(bytes: [UInt8]) throws(WireFormatError) {
        guard bytes.count <= Limits.peerFrameBytes else { throw .tooLarge }
        var input = ByteReader(bytes)
        guard try input.byte() == Self.format else { throw .unknown }
        self.init(
            cluster: try input.optional { (r) throws(WireFormatError) in try r.identifier() },
            version: try input.integer(), acceptor: try input.identifier(),
            commitNumber: try input.counter(), receiverWatermark: try input.counter(),
            receiver: try input.optional { (r) throws(WireFormatError) in try r.identifier() },
            messages: try input.list(limit: Self.messageLimit) { (r) throws(WireFormatError) in
                var content = ByteReader(try r.raw(count: Int(try r.integer(UInt32.self))))
                let message = try content.message()
                try content.finishWithUnknownFields()
                return message
            })
        self.store = try input.optional { (r) throws(WireFormatError) in
            var report = StoreReport(
                watermark: StoreWatermark(
                    cluster: try r.identifier(), commitNumber: try r.counter(),
                    takeoverVersion: try r.counter(), takeoverCommit: try r.counter(),
                    unconfirmedTakeover: try r.takeover()),
                commitTime: .nanoseconds(try r.counter()))
            report.isStandby = try r.bool()
            report.missingStandby = try r.optional { (r) throws(WireFormatError) in try r.hostName()
            }
            report.outage = try r.optional { (r) throws(WireFormatError) in
                .nanoseconds(try r.counter())
            }
            return report
        }
        self.timing = Timing(
            sentNanoseconds: Int64(bitPattern: try input.integer()),
            echoNanoseconds: Int64(bitPattern: try input.integer()),
            quorumMicroseconds: try input.integer())
        try input.finishWithUnknownFields()
        guard !self.messages.isEmpty,
            self.messages.count == 1 || self.messages.allSatisfy({ $0.sharedEnvelopeBytes != nil })
        else { throw .unknown }
    }
}

private enum PeerMessageTag: UInt8 {
    case prepare = 1, promise, accept, accepted, nack, read, readResponse
    case chosen, digest, inventory
    case heartbeat, heartbeatAcknowledged, heartbeatRefused, probe, probeResponse
    case preClose, preCloseResponse
    case forward, forwardResponse
    case relay = 21
    case watermarkRequest, watermarkResponse, storeInquiry, storeInquiryResponse
    case standbyPromiseRequest, standbyPromise
    case chosenBallot = 32
    case acceptChosen, relayAnnouncement, linkInquiry, linkReport
    case clock = 48
    case forwardEntry = 64
    case preExpire, preExpireResponse, forwardRead, forwardInquiry
    case listKeys = 80
    case listKeysResponse, listBallots, listBallotsResponse, syncRequest, syncResponse, offer,
        amnesic
    case breakLock = 96
    case configuration = 112
    case prefetch, prefetchStatus, transferRequest, transferPage, activated, removed, evict
    case snapshot = 128
    case replica = 144
}

extension ByteWriter {
    fileprivate mutating func write(_ message: PeerMessage) {
        switch message {
        case .prepare(let attempt, let register, let ballot):
            self.writeHeader(.prepare, attempt)
            self.write(register)
            self.write(ballot)
        case .promise(let attempt, let accepted, let isCopy):
            self.writeHeader(.promise, attempt)
            self.write(accepted) { $0.write($1) }
            self.write(isCopy)
        case .accept(let attempt, let register, let proposal, let promiseNext):
            self.writeHeader(.accept, attempt)
            self.write(register)
            self.write(proposal)
            self.write(promiseNext)
        case .accepted(let attempt): self.writeHeader(.accepted, attempt)
        case .nack(let attempt, let promised):
            self.writeHeader(.nack, attempt)
            self.write(promised) { $0.write($1) }
        case .read(let attempt, let register):
            self.writeHeader(.read, attempt)
            self.write(register)
        case .readResponse(let attempt, let accepted, let isCopy):
            self.writeHeader(.readResponse, attempt)
            self.write(accepted) { $0.write($1) }
            self.write(isCopy)
        case .chosenBallot(let register, let ballot):
            self.write(PeerMessageTag.chosenBallot.rawValue)
            self.write(register)
            self.write(ballot)
        case .acceptChosen(let attempt, let register, let accepted):
            self.writeHeader(.acceptChosen, attempt)
            self.write(register)
            self.write(accepted)
        case .relayAnnouncement(let register, let ballot, let host):
            self.write(PeerMessageTag.relayAnnouncement.rawValue)
            self.write(register)
            self.write(ballot)
            self.write(host.text)
        case .linkInquiry(let host):
            self.write(PeerMessageTag.linkInquiry.rawValue)
            self.write(host.text)
        case .linkReport(let host):
            self.write(PeerMessageTag.linkReport.rawValue)
            self.write(host.text)
        case .chosen, .digest, .inventory: self.writeLearnerMessage(message)
        case .heartbeat, .heartbeatAcknowledged, .heartbeatRefused, .probe, .probeResponse,
            .preClose, .preCloseResponse:
            self.writeSessionMessage(message)
        case .forward(let attempt, let key, let change, let limits):
            self.writeHeader(.forward, attempt)
            self.write(key.text)
            self.write(change)
            self.write(limits)
        case .forwardResponse(let attempt, let outcome):
            self.writeHeader(.forwardResponse, attempt)
            self.write(outcome)
        case .forwardEntry(let attempt, let entry, let change, let limits):
            self.writeHeader(.forwardEntry, attempt)
            self.write(entry)
            self.write(change)
            self.write(limits)
        case .forwardRead(let attempt, let register, let limits):
            self.writeHeader(.forwardRead, attempt)
            self.write(register)
            self.write(limits)
        case .forwardInquiry(let attempt, let register):
            self.writeHeader(.forwardInquiry, attempt)
            self.write(register)
        case .preExpire(let attempt, let entry, let token):
            self.writeHeader(.preExpire, attempt)
            self.write(entry)
            self.write(token)
        case .preExpireResponse(let attempt, let isGranted):
            self.writeHeader(.preExpireResponse, attempt)
            self.write(isGranted)
        case .listKeys(let attempt, let last):
            self.writeHeader(.listKeys, attempt)
            self.write(last) { $0.write($1.text) }
        case .listKeysResponse(let attempt, let keys, let isLast):
            self.writeHeader(.listKeysResponse, attempt)
            self.write(list: keys) { $0.write($1.text) }
            self.write(isLast)
        case .listBallots(let attempt, let last):
            self.writeHeader(.listBallots, attempt)
            self.write(last) { $0.write($1) }
        case .listBallotsResponse(let attempt, let ballots, let isLast):
            self.writeHeader(.listBallotsResponse, attempt)
            self.write(list: ballots) {
                $0.write($1.register)
                $0.write($1.ballot)
                $0.write($1.status.rawValue)
            }
            self.write(isLast)
        case .offer(let key, let accepted, let waited, let share):
            self.write(PeerMessageTag.offer.rawValue)
            self.write(key.text)
            self.write(accepted)
            self.write(UInt64(max(0, waited.wholeNanoseconds / 1_000_000)))
            self.write(share) { out, share in
                for number in [share.rank, share.services, share.instances] {
                    out.write(UInt32(clamping: number))
                }
            }
        case .syncRequest(let attempt, let allRecords, let cursor):
            self.writeHeader(.syncRequest, attempt)
            self.write(allRecords)
            self.write(cursor) { $0.write($1) }
        case .syncResponse(let attempt, let rows, let next):
            self.writeHeader(.syncResponse, attempt)
            self.write(rows)
            self.write(next) { $0.write($1) }
        case .breakLock(let key, let token):
            self.write(PeerMessageTag.breakLock.rawValue)
            self.write(key.text)
            self.write(token)
        case .configuration, .prefetch, .prefetchStatus, .transferRequest, .transferPage,
            .activated, .removed, .evict:
            self.writeReconfigurationMessage(message)
        case .relay(let bytes):
            self.write(PeerMessageTag.relay.rawValue)
            self.write(bytes)
        case .snapshot(let message):
            self.write(PeerMessageTag.snapshot.rawValue)
            self.write(message)
        case .replica(let message):
            self.write(PeerMessageTag.replica.rawValue)
            self.write(message)
        case .watermarkRequest(let attempt): self.writeHeader(.watermarkRequest, attempt)
        case .watermarkResponse(let attempt): self.writeHeader(.watermarkResponse, attempt)
        case .storeInquiry(let attempt): self.writeHeader(.storeInquiry, attempt)
        case .storeInquiryResponse(let attempt): self.writeHeader(.storeInquiryResponse, attempt)
        case .standbyPromiseRequest(let attempt): self.writeHeader(.standbyPromiseRequest, attempt)
        case .standbyPromise(let attempt, let seesLoss, let isTakingOver):
            self.writeHeader(.standbyPromise, attempt)
            self.write(seesLoss)
            self.write(isTakingOver)
        case .amnesic: self.write(PeerMessageTag.amnesic.rawValue)
        case .clock(let wall, let zones, let wantsResponse, let clusterTime):
            self.write(PeerMessageTag.clock.rawValue)
            self.write(wall)
            self.write(list: zones) {
                $0.write($1.name)
                $0.write($1.fingerprint)
            }
            self.write(wantsResponse)
            self.write(clusterTime) { $0.write($1) }
        }
    }

    mutating func write(_ page: StateTransferPage) {
        self.write(page.rows)
        self.write(page.last) { $0.write($1) }
        self.write(page.newestWrite)
        self.write(page.ceiling)
    }

    mutating func write(_ rows: [RegisterRow]) {
        self.write(list: rows) {
            $0.write($1.register)
            $0.write($1.accepted)
        }
    }

    private mutating func write(_ cursor: LearnerCursor) {
        self.write(cursor.bucket)
        self.write(cursor.last) { $0.write($1) }
    }

    private mutating func writeHeader(_ kind: PeerMessageTag, _ attempt: UInt64) {
        self.write(kind.rawValue)
        self.write(attempt)
    }

    private mutating func writeLearnerMessage(_ message: PeerMessage) {
        switch message {
        case .chosen(let register, let accepted):
            self.write(PeerMessageTag.chosen.rawValue)
            self.write(register)
            self.write(accepted)
        case .digest(let buckets):
            self.write(PeerMessageTag.digest.rawValue)
            self.write(list: buckets) { $0.write($1) }
        case .inventory(let buckets, let known, let isResponse):
            self.write(PeerMessageTag.inventory.rawValue)
            self.write(buckets)
            self.write(list: known) {
                $0.write($1.register)
                $0.write($1.ballot)
            }
            self.write(isResponse)
        default: preconditionFailure("not a learner message")
        }
    }

    private mutating func writeReconfigurationMessage(_ message: PeerMessage) {
        switch message {
        case .configuration(let configuration):
            self.write(PeerMessageTag.configuration.rawValue)
            self.write(configuration.bytes)
        case .prefetch(let attempt): self.writeHeader(.prefetch, attempt)
        case .prefetchStatus(let attempt, let isCaughtUp):
            self.writeHeader(.prefetchStatus, attempt)
            self.write(isCaughtUp)
        case .transferRequest(let attempt, let incarnation, let since, let last):
            self.writeHeader(.transferRequest, attempt)
            self.write(incarnation)
            self.write(since)
            self.write(last) { $0.write($1) }
        case .transferPage(let attempt, let incarnation, let activeVersion, let page):
            self.writeHeader(.transferPage, attempt)
            self.write(incarnation)
            self.write(activeVersion)
            self.write(page)
        case .activated(let version, let base):
            self.writeHeader(.activated, version)
            self.write(base)
        case .evict(let registers):
            self.write(PeerMessageTag.evict.rawValue)
            self.write(list: registers) { $0.write($1) }
        case .removed(let since):
            self.write(PeerMessageTag.removed.rawValue)
            self.write(since)
        default: preconditionFailure("not a version message")
        }
    }

    private mutating func writeSessionMessage(_ message: PeerMessage) {
        switch message {
        case .heartbeat(let heartbeat):
            self.writeHeader(.heartbeat, heartbeat.epoch)
            self.write(heartbeat.nonce)
            self.write(heartbeat.agentNumber)
            self.write(heartbeat.sequence)
            self.write(heartbeat.leaseDuration)
        case .heartbeatAcknowledged(let agentNumber, let sequence, let replica):
            self.writeHeader(.heartbeatAcknowledged, agentNumber)
            self.write(sequence)
            self.write(replica) { $0.write($1.text) }
        case .heartbeatRefused(let epoch): self.writeHeader(.heartbeatRefused, epoch)
        case .probe(let sequence): self.writeHeader(.probe, sequence)
        case .probeResponse(let sequence): self.writeHeader(.probeResponse, sequence)
        case .preClose(let attempt, let session):
            self.writeHeader(.preClose, attempt)
            self.write(session)
        case .preCloseResponse(let attempt, let isGranted):
            self.writeHeader(.preCloseResponse, attempt)
            self.write(isGranted)
        default: preconditionFailure("not a session message")
        }
    }

    private mutating func write(_ limits: ForwardLimits) {
        self.write(limits.above)
        self.write(limits.through)
        self.write(UInt32(clamping: limits.timeout.wholeNanoseconds / 1_000_000))
    }

    private mutating func write(_ outcome: ForwardedChangeOutcome) {
        switch outcome {
        case .chosen(let accepted):
            self.write(UInt8(1))
            self.write(accepted)
        case .refused(let refusal, let accepted):
            self.write(UInt8(2))
            self.write(refusal.rawValue)
            self.write(accepted) { $0.write($1) }
        case .notProposed: self.write(UInt8(3))
        case .overwritten(let accepted):
            self.write(UInt8(5))
            self.write(accepted)
        case .queued: self.write(UInt8(6))
        case .unknown: self.write(UInt8(7))
        case .refusedEntry(let refusal, let accepted):
            self.write(UInt8(4))
            self.write(refusal.rawValue)
            self.write(accepted) { $0.write($1) }
        }
    }
}

extension ByteReader {
    fileprivate mutating func message() throws(WireFormatError) -> PeerMessage {
        let kind: PeerMessageTag = try self.tag()
        switch kind {
        case .prepare:
            return .prepare(
                attempt: try self.integer(), try self.register(), try self.ballot())
        case .promise:
            return .promise(
                attempt: try self.integer(), accepted: try self.optionalAccepted(),
                isCopy: try self.bool())
        case .accept:
            return .accept(
                attempt: try self.integer(), try self.register(), try self.accepted(),
                promiseNext: try self.bool())
        case .accepted: return .accepted(attempt: try self.integer())
        case .nack:
            return .nack(
                attempt: try self.integer(),
                promised: try self.optional { (r) throws(WireFormatError) in try r.ballot() })
        case .read: return .read(attempt: try self.integer(), try self.register())
        case .readResponse:
            return .readResponse(
                attempt: try self.integer(), accepted: try self.optionalAccepted(),
                isCopy: try self.bool())
        case .chosen: return .chosen(try self.register(), try self.accepted())
        case .chosenBallot: return .chosenBallot(try self.register(), try self.ballot())
        case .acceptChosen:
            return .acceptChosen(
                attempt: try self.integer(), try self.register(), try self.accepted())
        case .relayAnnouncement:
            return .relayAnnouncement(
                try self.register(), try self.ballot(), to: try self.hostName())
        case .linkInquiry: return .linkInquiry(try self.hostName())
        case .linkReport: return .linkReport(try self.hostName())
        case .digest:
            return .digest(
                try self.list(limit: 256) { (r) throws(WireFormatError) in try r.integer() })
        case .inventory: return try self.inventory()
        case .forward:
            return .forward(
                attempt: try self.integer(), try self.key(), try self.keyChange(),
                try self.forwardLimits())
        case .forwardResponse:
            return .forwardResponse(attempt: try self.integer(), try self.forwardOutcome())
        case .forwardEntry:
            return .forwardEntry(
                attempt: try self.integer(), try self.entry(), try self.entryChange(),
                try self.forwardLimits())
        case .forwardRead:
            return .forwardRead(
                attempt: try self.integer(), try self.register(), try self.forwardLimits())
        case .forwardInquiry:
            return .forwardInquiry(attempt: try self.integer(), try self.register())
        case .preExpire:
            return .preExpire(
                attempt: try self.integer(), try self.entry(), try self.counter())
        case .preExpireResponse:
            return .preExpireResponse(attempt: try self.integer(), try self.bool())
        case .listKeys:
            return .listKeys(
                attempt: try self.integer(),
                after: try self.optional { (r) throws(WireFormatError) in try r.key() })
        case .listKeysResponse:
            return .listKeysResponse(
                attempt: try self.integer(),
                try self.list(limit: Limits.inventoryCount) { (r) throws(WireFormatError) in
                    try r.key()
                }, isLast: try self.bool())
        case .listBallots:
            return .listBallots(
                attempt: try self.integer(),
                after: try self.optional { (r) throws(WireFormatError) in try r.register() })
        case .listBallotsResponse:
            return .listBallotsResponse(
                attempt: try self.integer(),
                try self.list(limit: Limits.inventoryCount) { (r) throws(WireFormatError) in
                    BallotScanEntry(
                        register: try r.register(), ballot: try r.ballot(), status: try r.tag())
                }, isLast: try self.bool())
        case .offer:
            return .offer(
                try self.key(), try self.accepted(),
                waited: .milliseconds(Int64(min(try self.integer(), UInt64(Int32.max)))),
                share: try self.optional { (r) throws(WireFormatError) in
                    func number() throws(WireFormatError) -> Int { Int(try r.integer() as UInt32) }
                    return ClaimShare(
                        rank: try number(), services: try number(), instances: try number())
                })
        case .syncRequest:
            return .syncRequest(
                attempt: try self.integer(), allRecords: try self.bool(),
                after: try self.learnerCursor())
        case .syncResponse:
            return .syncResponse(
                attempt: try self.integer(), try self.rows(), next: try self.learnerCursor())
        case .breakLock: return .breakLock(try self.key(), try self.counter())
        case .configuration, .prefetch, .prefetchStatus, .transferRequest, .transferPage,
            .activated, .removed, .evict:
            return try self.reconfigurationMessage(kind)
        case .relay: return .relay(try self.blob(limit: Limits.peerFrameBytes))
        case .snapshot: return .snapshot(try self.snapshotMessage())
        case .replica: return .replica(try self.replicaMessage())
        case .watermarkRequest: return .watermarkRequest(attempt: try self.integer())
        case .watermarkResponse: return .watermarkResponse(attempt: try self.integer())
        case .standbyPromiseRequest: return .standbyPromiseRequest(attempt: try self.integer())
        case .standbyPromise:
            return .standbyPromise(
                attempt: try self.integer(), seesLoss: try self.bool(),
                isTakingOver: try self.bool())
        case .storeInquiry: return .storeInquiry(attempt: try self.integer())
        case .storeInquiryResponse: return .storeInquiryResponse(attempt: try self.integer())
        case .amnesic: return .amnesic
        case .clock:
            return .clock(
                try self.wallTime(),
                try self.list(limit: TickCalendars.zonesPerMessage) { (r) throws(WireFormatError) in
                    TimeZoneFingerprint(
                        name: try r.text(limit: Limits.keyBytes), fingerprint: try r.integer())
                }, wantsResponse: try self.bool(),
                clusterTime: try self.optional { (r) throws(WireFormatError) in try r.wallTime() })
        case .heartbeat, .heartbeatAcknowledged, .heartbeatRefused, .probe, .probeResponse,
            .preClose, .preCloseResponse:
            return try self.sessionMessage(kind)
        }
    }

    private mutating func reconfigurationMessage(_ kind: PeerMessageTag) throws(WireFormatError)
        -> PeerMessage
    {
        switch kind {
        case .configuration:
            return .configuration(
                try ClusterConfiguration(bytes: try self.blob(limit: Limits.recordBytes)))
        case .prefetch: return .prefetch(attempt: try self.integer())
        case .prefetchStatus: return .prefetchStatus(attempt: try self.integer(), try self.bool())
        case .transferRequest:
            return .transferRequest(
                attempt: try self.integer(), incarnation: try self.integer(),
                since: try self.counter(),
                after: try self.optional { (r) throws(WireFormatError) in try r.register() })
        case .transferPage:
            return .transferPage(
                attempt: try self.integer(), incarnation: try self.integer(),
                activeVersion: try self.counter(), try self.page())
        case .activated: return .activated(version: try self.counter(), base: try self.counter())
        case .evict:
            return .evict(
                try self.list(limit: Limits.inventoryCount) { (r) throws(WireFormatError) in
                    try r.register()
                })
        case .removed: return .removed(since: try self.wallTime())
        default: throw .unknown
        }
    }

    private mutating func learnerCursor() throws(WireFormatError) -> LearnerCursor? {
        try self.optional { (r) throws(WireFormatError) in
            LearnerCursor(
                bucket: try r.byte(),
                last: try r.optional { (r) throws(WireFormatError) in try r.register() })
        }
    }

    mutating func rows() throws(WireFormatError) -> [RegisterRow] {
        try self.list(limit: Limits.inventoryCount) { (r) throws(WireFormatError) in
            RegisterRow(register: try r.register(), accepted: try r.accepted())
        }
    }

    mutating func page() throws(WireFormatError) -> StateTransferPage {
        StateTransferPage(
            rows: try self.rows(),
            last: try self.optional { (r) throws(WireFormatError) in try r.register() },
            newestWrite: try self.counter(), ceiling: try self.counter())
    }

    private mutating func sessionMessage(_ kind: PeerMessageTag) throws(WireFormatError)
        -> PeerMessage
    {
        switch kind {
        case .heartbeat:
            return .heartbeat(
                VoterLeaseTracker.Heartbeat(
                    epoch: try self.counter(), nonce: try self.identifier(),
                    agentNumber: try self.integer(), sequence: try self.integer(),
                    leaseDuration: try self.leaseDuration()))
        case .heartbeatAcknowledged:
            return .heartbeatAcknowledged(
                agentNumber: try self.integer(), sequence: try self.integer(),
                replica: try self.optional { (r) throws(WireFormatError) in try r.hostName() })
        case .heartbeatRefused: return .heartbeatRefused(epoch: try self.integer())
        case .probe: return .probe(sequence: try self.integer())
        case .probeResponse: return .probeResponse(sequence: try self.integer())
        case .preClose:
            return .preClose(attempt: try self.integer(), try self.session())
        case .preCloseResponse:
            return .preCloseResponse(attempt: try self.integer(), try self.bool())
        default: throw .unknown
        }
    }

    private mutating func optionalAccepted() throws(WireFormatError) -> Accepted? {
        try self.optional { (r) throws(WireFormatError) in try r.accepted() }
    }

    private mutating func inventory() throws(WireFormatError) -> PeerMessage {
        let buckets = try self.blob(limit: 256)
        return .inventory(buckets: buckets, try self.registerBallots(), isResponse: try self.bool())
    }

    private mutating func registerBallots() throws(WireFormatError) -> [RegisterBallot] {
        try self.list(limit: Limits.inventoryCount) { (r) throws(WireFormatError) in
            RegisterBallot(register: try r.register(), ballot: try r.ballot())
        }
    }

    private mutating func forwardLimits() throws(WireFormatError) -> ForwardLimits {
        ForwardLimits(
            above: try self.integer(), through: try self.integer(),
            timeout: .milliseconds(try self.integer() as UInt32))
    }

    private mutating func forwardOutcome() throws(WireFormatError) -> ForwardedChangeOutcome {
        switch try self.byte() {
        case 1: return .chosen(try self.accepted())
        case 2:
            return .refused(
                try self.tag(),
                try self.optional { (r) throws(WireFormatError) in try r.accepted() })
        case 3: return .notProposed
        case 5: return .overwritten(try self.accepted())
        case 6: return .queued
        case 7: return .unknown
        case 4:
            return .refusedEntry(
                try self.tag(),
                try self.optional { (r) throws(WireFormatError) in try r.accepted() })
        default: throw .unknown
        }
    }
}
