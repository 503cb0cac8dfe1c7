import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions
import Testing

@testable import HoldfastNode

/// Tests how one ballot applies a batch of pending changes to a record.
@Suite("RegisterChangeBatcher")
struct RegisterChangeBatcherTests {
    private let register = RegisterID.key(key("k"))
    private let spec = JobSpec(command: ["/bin/true"])
    private let session = SessionID(host: name("a"), epoch: 1)

    private static let restart = KeyRecordChange.restart(
        request: nonce(5), at: WallTime(milliseconds: 0))

    private static func nonce(_ number: UInt64) -> Nonce { Nonce(high: 0, low: number) }

    private static func ballot(_ counter: UInt64) -> Ballot {
        Ballot(counter: counter, incarnation: 1)
    }

    private static func pending(
        _ change: KeyRecordChange, firstProposed: UInt64? = nil, above: UInt64 = 0,
        through: UInt64? = nil
    ) -> PendingChange {
        PendingChange(
            id: 1, change: .key(change), origin: .background, deadlineNanoseconds: 0,
            firstProposed: firstProposed.map { Self.ballot($0) }, above: above, through: through)
    }

    private func makeBatcher(
        _ record: KeyRecord?, at counter: UInt64 = 50, found: UInt64 = 40, isChosen: Bool = true
    ) -> RegisterChangeBatcher {
        RegisterChangeBatcher(
            register: self.register,
            found: record.map {
                Accepted(ballot: Self.ballot(found), value: $0.bytes)
            },
            isChosen: isChosen, ballot: Self.ballot(counter))
    }

    private var declared: KeyRecord {
        var record = KeyRecord()
        record.job = JobDefinition(
            spec: self.spec, generation: 1, isWanted: true, isTransient: false)
        return record
    }

    private func claim(_ number: UInt64) -> KeyRecordChange {
        .claim(
            session: self.session, nonce: Self.nonce(number), at: WallTime(milliseconds: 0))
    }

    private func freeKey(_ number: UInt64) -> KeyRecordChange {
        .free(
            nonce: Self.nonce(number),
            KeyRecordChange.ExitReport(
                termination: .exited(code: 0), cause: .stopped, endedAt: WallTime(milliseconds: 0),
                duration: .zero))
    }

    private func result(_ batcher: RegisterChangeBatcher) throws -> KeyRecord {
        try KeyRecord(bytes: batcher.encoded)
    }

    // MARK: Fencing tokens (P12)

    @Test("P12: One ballot creates at most one holding, even if that holding ends in the batch")
    func oneHoldingPerBallot() throws {
        var batcher = self.makeBatcher(self.declared)
        #expect(batcher.add(Self.pending(self.claim(1)), isClosed: { _ in false }) == .applied)
        #expect(batcher.add(Self.pending(self.freeKey(1)), isClosed: { _ in false }) == .applied)
        #expect(batcher.add(Self.pending(self.claim(2)), isClosed: { _ in false }) == .deferred)
        let record = try self.result(batcher)
        #expect(record.holder == nil)
        #expect(record.token == 50)
    }

    @Test("P12: A claim is deferred to a higher ballot if the counter does not exceed the token")
    func claimNeedsBallotAboveToken() {
        var record = self.declared
        record.token = 50
        var batcher = self.makeBatcher(record)
        #expect(batcher.add(Self.pending(self.claim(1)), isClosed: { _ in false }) == .deferred)
        #expect(batcher.needsCounterAbove == 50)
        #expect(!batcher.didChange)
    }

    @Test("P7: One ballot applies several changes, each to the result of the previous one")
    func appliesChangesInOrder() throws {
        var batcher = self.makeBatcher(nil)
        let changes: [KeyRecordChange] = [
            .declare(self.spec, request: Self.nonce(1)), self.claim(2),
            .started(nonce: Self.nonce(2), processID: 7, at: WallTime(milliseconds: 1)),
            .stop(request: Self.nonce(3)),
        ]
        for change in changes {
            #expect(batcher.add(Self.pending(change), isClosed: { _ in false }) == .applied)
        }
        #expect(
            batcher.add(Self.pending(self.claim(4)), isClosed: { _ in false })
                == .refused(.key(.notWanted)))
        let record = try self.result(batcher)
        #expect(record.holder?.phase == .running(processID: 7))
        #expect(record.job?.isWanted == false)
    }

    // MARK: Retries (P9)

    @Test("P9: A rejection still requires a write-back when it is batched with a rewrite")
    func rejectionStillRequiresWriteBack() {
        var batcher = self.makeBatcher(nil)
        let claim = Self.pending(self.claim(1), firstProposed: 30)
        #expect(batcher.add(claim, isClosed: { _ in false }) == .refused(.key(.notWanted)))
        #expect(batcher.mustWrite)
        let rewrite = PendingChange(
            id: 2, change: .rewrite, origin: .background, deadlineNanoseconds: 0)
        #expect(batcher.add(rewrite, isClosed: { _ in false }) == .alreadyApplied)
        #expect(batcher.mustWrite)
    }

    @Test(
        "P9: A change found in the record is not applied again, even if another host proposed it",
        arguments: [UInt64?.none, 30])
    func appliedChangeIsNotRepeated(firstProposed: UInt64?) {
        var record = self.declared
        record.lastRequest = Self.nonce(5)
        var batcher = self.makeBatcher(record)
        let restart = Self.pending(
            Self.restart, firstProposed: firstProposed)
        #expect(batcher.add(restart, isClosed: { _ in false }) == .alreadyApplied)
        #expect(!batcher.didChange)
    }

    @Test("P9 °: A retry reports an unknown outcome if the record may include its first attempt")
    func ambiguousRetryIsUnknown() {
        let restart = Self.pending(Self.restart, firstProposed: 40)
        var built = self.makeBatcher(self.declared, found: 40)
        #expect(built.add(restart, isClosed: { _ in false }) == .deferred)
        #expect(built.indeterminate == [1])
        var older = self.makeBatcher(self.declared, found: 39)
        #expect(older.add(restart, isClosed: { _ in false }) == .applied)
        #expect(older.indeterminate.isEmpty)
    }

    @Test("P9 °: A deployment's retry is unknown if a later one may have replaced its mark")
    func replacedMarkIsUnknown() {
        var record = self.declared
        record.mark = DeploymentMark(4, .keep)
        let stage = KeyRecordChange.deploy(
            DeploymentStep(3, .stage(.restart, .init())), at: WallTime(milliseconds: 0))
        for (found, decision) in [
            (40, RegisterChangeBatcher.Decision.deferred), (39, .refused(.key(.conflict))),
        ] {
            var batcher = self.makeBatcher(record, found: UInt64(found))
            #expect(
                batcher.add(Self.pending(stage, firstProposed: 40), isClosed: { _ in false })
                    == decision)
        }
    }

    @Test("P9 °: A retried run-now is unknown if its first attempt may have started the run")
    func retriedRunNowIsUnknown() throws {
        let schedule = KeyRecordChange.schedule(
            .declare(
                JobSpec(command: ["/bin/true"], schedule: JobSchedule(.cron(["* * * * *"]))),
                request: Self.nonce(1), at: WallTime(milliseconds: 0)))
        var first = self.makeBatcher(nil)
        #expect(first.add(Self.pending(schedule), isClosed: { _ in false }) == .applied)
        let runNow = KeyRecordChange.schedule(
            .runNow(request: Self.nonce(2), at: WallTime(milliseconds: 1)))
        #expect(first.add(Self.pending(runNow), isClosed: { _ in false }) == .applied)
        var record = try self.result(first)
        record.lastRequest = Self.nonce(3)
        var second = self.makeBatcher(record, found: 40)
        let retry = Self.pending(runNow, firstProposed: 40)
        #expect(second.add(retry, isClosed: { _ in false }) == .deferred)
        #expect(second.indeterminate == [1])
    }

    @Test("P9 °: A retry is unknown, and not refused, if a later request has made it impossible")
    func overtakenRetryIsUnknown() {
        var stopped = self.declared
        stopped.job?.isWanted = false
        let changes: [KeyRecordChange] = [
            .requestMove(to: name("b"), request: Self.nonce(2), needsTurn: false),
            .pauseQueue(nil, request: Self.nonce(2)),
        ]
        for change in changes {
            var batcher = self.makeBatcher(stopped)
            let retry = Self.pending(change, firstProposed: 40)
            #expect(batcher.add(retry, isClosed: { _ in false }) == .deferred)
            #expect(batcher.indeterminate == [1])
        }
    }

    @Test("P9 °: A claim can be retried, because its token increases")
    func claimCanBeRetried() {
        var batcher = self.makeBatcher(self.declared)
        let retry = Self.pending(self.claim(1), firstProposed: 30)
        #expect(batcher.add(retry, isClosed: { _ in false }) == .applied)
    }

    // MARK: Forwarded changes (P7 °)

    @Test(
        "P7 °: A forwarded change is applied only by a ballot within its counter range",
        arguments: [
            (UInt64(50), UInt64(60), false), (49, 60, true), (49, 50, true), (40, 49, false),
        ])
    func forwardedChangeStaysInCounterRange(above: UInt64, through: UInt64, isTaken: Bool) {
        var batcher = self.makeBatcher(self.declared)
        let pending = Self.pending(
            Self.restart, above: above, through: through)
        #expect(
            batcher.add(pending, isClosed: { _ in false }) == (isTaken ? .applied : .deferred))
        #expect(batcher.outOfRange == (through < 50 ? [1] : []))
    }

    // MARK: Sessions (C1, S1)

    @Test("C1: A held key can be claimed only after the close of its holder's session is chosen")
    func claimRequiresChosenSessionClose() throws {
        var record = self.declared
        record.holder = Holder(
            session: SessionID(host: name("b"), epoch: 4), nonce: Self.nonce(9), phase: .starting,
            generation: 1, since: WallTime(milliseconds: 0))
        record.token = 7
        var batcher = self.makeBatcher(record)
        #expect(
            batcher.add(Self.pending(self.claim(1)), isClosed: { _ in false })
                == .refused(.key(.held)))
        let closed = record.holder?.session
        #expect(
            batcher.add(Self.pending(self.claim(1)), isClosed: { $0 == closed }) == .applied)
        #expect(try self.result(batcher).token == 50)
    }

    @Test("S1 °: A session cannot open in the same ballot that closes its predecessor")
    func openRequiresChosenClose() {
        let nonce = Self.nonce(1)
        let details = SessionHostMetadata(labels: [], address: "", leaseDuration: .seconds(6))
        let record = SessionRecord(epoch: 3, nonce: nonce, phase: .open(details))
        let closing = PendingChange(
            id: 1, change: .session(.close(epoch: 3, nonce: nonce, .byHolder)), origin: .background,
            deadlineNanoseconds: 0)
        let opening = PendingChange(
            id: 2, change: .session(.open(epoch: 4, nonce: Self.nonce(2), details)),
            origin: .background, deadlineNanoseconds: 0)
        var batcher = RegisterChangeBatcher(
            register: .session(of: name("a")),
            found: Accepted(ballot: Self.ballot(1), value: record.bytes),
            isChosen: true, ballot: Self.ballot(2))
        #expect(batcher.add(closing, isClosed: { _ in false }) == .applied)
        #expect(
            batcher.add(opening, isClosed: { _ in false })
                == .refused(.session(.closingNotChosen)))
    }

    // MARK: Unreadable records

    @Test("A record in a newer format is written back unchanged, and changes to it are rejected")
    func newerFormatIsWrittenBackUnchanged() {
        let bytes: [UInt8] = [99, 1, 2]
        var batcher = RegisterChangeBatcher(
            register: self.register, found: Accepted(ballot: Self.ballot(1), value: bytes),
            isChosen: false, ballot: Self.ballot(2))
        #expect(
            batcher.add(Self.pending(self.claim(1)), isClosed: { _ in false })
                == .refused(.unsupportedFormat))
        let identity = PendingChange(
            id: 2, change: .identity, origin: .background, deadlineNanoseconds: 0)
        #expect(batcher.add(identity, isClosed: { _ in false }) == .alreadyApplied)
        #expect(batcher.encoded == bytes)
    }

    @Test(
        "P9: A request that preceded only some proposals of a change does not prove its absence",
        arguments: [true, false])
    func reorderedPredecessor(isReordered: Bool) {
        var job = self.declared
        job.lastRequest = Self.nonce(1)
        let (directory, now) = (AcceptorID(high: 0, low: 1), WallTime(milliseconds: 0))
        let host = HostRecord(
            acceptor: directory, status: .member, address: "", since: now,
            lastRequest: Self.nonce(1))
        let drain = HostRecordChange.drain(
            directory, HostRecord.Drain(until: nil), request: Self.nonce(5), at: now)
        let cases: [(RegisterID, [UInt8], RegisterChange)] = [
            (self.register, job.bytes, .key(Self.restart)),
            (.host(name("a")), host.bytes, .host(drain)),
        ]
        for (register, value, change) in cases {
            var pending = PendingChange(change)
            pending.recordProposal(at: Self.ballot(20), marker: .init(lastRequest: Self.nonce(1)))
            pending.recordProposal(
                at: Self.ballot(30), marker: .init(lastRequest: Self.nonce(isReordered ? 2 : 1)))
            var batcher = RegisterChangeBatcher(
                register: register, found: Accepted(ballot: Self.ballot(40), value: value),
                isChosen: true, ballot: Self.ballot(50))
            #expect(
                batcher.add(pending, isClosed: { _ in false })
                    == (isReordered ? .deferred : .applied))
        }
    }
}
