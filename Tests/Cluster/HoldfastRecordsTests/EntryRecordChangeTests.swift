import HoldfastCore
import HoldfastRecords
import Testing

@Suite("Changes to entry records")
struct EntryRecordChangeTests {
    private static func nonce(_ number: UInt64) -> Nonce { Nonce(high: 1, low: number) }
    private static let time = WallTime(milliseconds: 5)
    private static let session: SessionID = {
        guard let host = try? HostName("h1") else { preconditionFailure("a host's name") }
        return SessionID(host: host, epoch: 3)
    }()

    private func apply(
        _ change: EntryRecordChange, _ record: EntryRecord?, counter: UInt64 = 100,
        closed: Set<SessionID> = [], over: Set<EntryBoundKeyHolding> = []
    ) -> EntryRecordChange.Result {
        change.apply(
            to: record, counter: counter, isClosed: { closed.contains($0) },
            hasEnded: { over.contains($0) })
    }

    private func put(
        _ value: String, _ condition: EntryCondition = .absent, fence: Token? = nil,
        _ bindings: EntryLifetimeBindings = EntryLifetimeBindings(), request: UInt64 = 1
    ) -> EntryRecordChange {
        .put(
            EntryPut(
                value: Array(value.utf8), bindings: bindings, condition: condition, fence: fence,
                at: Self.time), request: Self.nonce(request))
    }

    private func delete(
        _ condition: EntryCondition = .present, fence: Token? = nil, request: UInt64 = 2
    ) -> EntryRecordChange {
        .delete(
            EntryDeletion(condition: condition, fence: fence, at: Self.time),
            request: Self.nonce(request))
    }

    private func record(
        _ value: String?, token: Token = 7,
        _ bindings: EntryLifetimeBindings = EntryLifetimeBindings(),
        fence: Token = 0
    ) -> EntryRecord {
        var record = EntryRecord()
        record.token = token
        record.version = 4
        record.value = value.map { Array($0.utf8) }
        record.bindings = bindings
        record.fence = fence
        return record
    }

    @Test("P1: The first write wins, and an absent entry can be written")
    func firstWriteWins() throws {
        #expect(self.apply(self.put("a"), self.record("b")) == .keep(.exists))
        for record in [nil, self.record(nil)] {
            guard case .write(let next, nil) = self.apply(self.put("a"), record) else {
                Issue.record("not written")
                return
            }
            #expect(next.value == Array("a".utf8))
            #expect(next.version == (record?.version ?? 0) + 1)
            #expect(next.lastRequest == Self.nonce(1))
        }
    }

    @Test("Each condition permits exactly the writes that it specifies")
    func conditions() {
        let refusals: [(EntryCondition, EntryRecordChange.Refusal?, EntryRecordChange.Refusal?)] = [
            (.absent, .exists, nil), (.present, nil, .absent), (.any, nil, nil),
            (.token(7), nil, .absent), (.token(8), .otherToken, .absent),
        ]
        for (condition, ifPresent, ifAbsent) in refusals {
            for (record, refusal) in [(self.record("b"), ifPresent), (self.record(nil), ifAbsent)] {
                for change in [self.put("a", condition), self.delete(condition)] {
                    let result = self.apply(change, record)
                    if let refusal {
                        #expect(result == .keep(refusal), "\(condition)")
                    } else if case .write(_, nil) = result {
                        continue
                    } else {
                        Issue.record("\(condition): \(result)")
                    }
                }
            }
        }
    }

    @Test("P12: Every change of the value increases the token, including a deletion")
    func tokensIncrease() {
        let old = self.record("b", token: 7)
        for change in [self.put("a", .any), self.delete()] {
            #expect(self.apply(change, old, counter: 7) == .needsCounter(above: 7))
            guard case .write(let next, nil) = self.apply(change, old, counter: 8) else {
                Issue.record("not written")
                return
            }
            #expect(next.token == 8)
        }
    }

    @Test("A fencing token is rejected if any earlier write presented a higher one")
    func rejectsStaleFence() {
        let seen = self.record("b", fence: 5)
        #expect(self.apply(self.put("a", .any, fence: 4), seen) == .keep(.staleFence))
        #expect(self.apply(self.delete(fence: 4), seen) == .keep(.staleFence))
        guard case .write(let equal, nil) = self.apply(self.put("a", .any, fence: 5), seen) else {
            Issue.record("an equal one was refused")
            return
        }
        #expect(equal.fence == 5)
        // The write is rejected because the entry exists, but its fencing token is recorded.
        guard case .write(let raised, .exists) = self.apply(self.put("a", fence: 9), seen) else {
            Issue.record("it was not noted")
            return
        }
        #expect(raised.fence == 9 && raised.value == seen.value && raised.token == seen.token)
        #expect(self.apply(self.put("a", .any, fence: 8), raised) == .keep(.staleFence))
    }

    @Test("P9: The recent requests show whether a change was applied, within their limit")
    func recentRequestWindow() throws {
        var record: EntryRecord?
        for number in 1...20 {
            let change = self.put("\(number)", .any, request: UInt64(number))
            guard
                case .write(let next, nil) = self.apply(
                    change, record, counter: UInt64(number) * 10)
            else {
                Issue.record("not written")
                return
            }
            #expect(change.isApplied(in: next))
            record = next
        }
        let last = try #require(record)
        #expect(last.recentRequests.count == EntryRecord.recentRequestLimit)
        #expect(!last.provesNotApplied(Self.nonce(20), since: 19))
        #expect(!last.provesNotApplied(Self.nonce(15), since: 14))
        #expect(last.provesNotApplied(Self.nonce(99), since: 12))
        // The request may have been one of the nine changes since that version.
        #expect(!last.provesNotApplied(Self.nonce(99), since: 11))
        // A record that is older than the base version of the proposal proves nothing.
        #expect(!last.provesNotApplied(Self.nonce(99), since: 21))
    }

    @Test("C5: An expiry requires a chosen cause and deletes only the value that it names")
    func expiry() {
        let key = EntryBoundKeyHolding(key: Self.key, token: 3)
        let mark = ProcessIdentity(bootID: Self.nonce(9), processID: 12, startTicks: 4)
        let process = EntryBoundProcess(session: Self.session, identity: mark)
        let rows: [(EntryDeletionCause, EntryLifetimeBindings)] = [
            (.host, EntryLifetimeBindings(host: Self.session)),
            (.host, EntryLifetimeBindings(process: process)),
            (.process, EntryLifetimeBindings(process: process)),
            (.key, EntryLifetimeBindings(key: key)),
            (.until, EntryLifetimeBindings(timeToLive: .seconds(3))),
        ]
        for (end, bindings) in rows {
            let change = EntryRecordChange.expire(token: 7, end, at: Self.time)
            let bound = self.record("b", bindings)
            let isAssertedByProposer = end == .process || end == .until
            if !isAssertedByProposer {
                #expect(self.apply(change, bound) == .keep(.bindingNotEnded))
            }
            let result = self.apply(
                change, bound, closed: isAssertedByProposer ? [] : [Self.session], over: [key])
            guard case .write(let next, nil) = result else {
                Issue.record("\(end): \(result)")
                return
            }
            #expect(next.value == nil && next.deletionCause == end && next.bindings.isEmpty)
            // The expiry has no effect if the value was replaced or never had this binding.
            let other = self.record("c", token: 8, bindings)
            #expect(self.apply(change, other, closed: [Self.session]) == .keep(.absent))
            #expect(
                self.apply(change, self.record("b"), closed: [Self.session], over: [key])
                    == .keep(.bindingNotEnded))
            #expect(self.apply(change, next) == .keep(.absent))
        }
    }

    @Test("C5: An entry cannot be bound to a session or holding that has ended")
    func rejectsEndedBinding() {
        let key = EntryBoundKeyHolding(key: Self.key, token: 3)
        let toHost = self.put("a", .absent, EntryLifetimeBindings(host: Self.session))
        #expect(self.apply(toHost, nil, closed: [Self.session]) == .keep(.bindingEnded))
        let toKey = self.put("a", .absent, EntryLifetimeBindings(key: key))
        #expect(self.apply(toKey, nil, over: [key]) == .keep(.bindingEnded))
    }

    private static let key: Key = {
        guard let key = try? Key("k") else { preconditionFailure("a key's name") }
        return key
    }()

    @Test(
        "An invalid bucket name is rejected",
        arguments: ["", ".keys", "a/b", "a\u{1}", String(repeating: "b", count: 256)])
    func invalidBucketNames(text: String) {
        #expect(throws: InvalidName.self) { try BucketName(text) }
    }

    @Test("C5: A value that its holder updates ends with the holding, and cannot be brought back")
    func holderUpdatesValue() throws {
        let holding = EntryBoundKeyHolding(key: try Key("leader"), token: 7)
        func write(_ change: EntryRecordChange, over record: EntryRecord?) throws -> EntryRecord {
            var written: EntryRecord?
            let ended: Set = change.request == nil ? [holding] : []
            let counter = (record?.token ?? 0) + 1
            if case .write(let next, nil) = self.apply(
                change, record, counter: counter, over: ended)
            {
                written = next
            }
            return try #require(written)
        }
        let first = try write(
            self.put("a", fence: 7, EntryLifetimeBindings(key: holding)), over: nil)
        let update = self.put("b", .any, fence: 7)
        let second = try write(update, over: first)
        #expect(second.bindings.key == holding)
        #expect(try write(self.put("c", .any, fence: 8), over: second).bindings.isEmpty)
        #expect(self.apply(update, second, over: [holding]) == .keep(.bindingEnded))
        let expired = try write(.expire(token: second.token, .key, at: Self.time), over: second)
        #expect(self.apply(update, expired) == .keep(.staleFence))
    }
}
