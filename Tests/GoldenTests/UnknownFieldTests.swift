import HoldfastCore
import HoldfastJSON
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions
import TestSupport
import Testing

@testable import HoldfastControllers
@testable import HoldfastNode

@Suite("Records of a later release")
struct UnknownFieldTests {
    private let samples: RecordSamples

    init() throws { self.samples = try RecordSamples() }

    /// Checks that `rewrite`, which decodes, changes and encodes a record, keeps an ignorable field and
    /// rejects any other.
    private func check(
        _ samples: [EncodedSample], sourceLocation: SourceLocation = #_sourceLocation,
        _ rewrite: ([UInt8]) throws -> [UInt8]
    ) throws {
        for sample in samples {
            let rewritten = try rewrite(sample.bytes + LaterFields.ignorable)
            #expect(
                try rewritten == rewrite(sample.bytes) + LaterFields.ignorable, "\(sample.name)",
                sourceLocation: sourceLocation)
            #expect(throws: WireFormatError.unknown, sourceLocation: sourceLocation) {
                try rewrite(sample.bytes + LaterFields.required)
            }
        }
    }

    @Test(
        "A change of a key, an entry, a host, a session or the configuration keeps unknown fields")
    func registers() throws {
        let (nonce, time) = (Nonce(high: 9, low: 9), self.samples.time(99))
        try self.check(self.samples.keys()) {
            var record = try KeyRecord(bytes: $0)
            (record.destination, record.queuePause, record.holder) = (nil, nil, nil)
            return record.bytes
        }
        try self.check(self.samples.entries()) {
            var record = try EntryRecord(bytes: $0)
            record.value = [1, 2]
            return record.bytes
        }
        try self.check(self.samples.hosts().filter { $0.name != "removed" }) {
            let record = try HostRecord(bytes: $0)
            guard
                case .write(let next) = HostRecordChange.remove(
                    record.acceptor, request: nonce, at: time
                ).apply(to: record)
            else { throw CancellationError() }
            return next.bytes
        }
        try self.check(self.samples.sessions().filter { $0.name == "open" }) {
            let record = try SessionRecord(bytes: $0)
            let change = SessionChange.close(epoch: record.epoch, nonce: record.nonce, .expired)
            guard case .write(let next) = change.apply(to: record, isChosen: true) else {
                throw CancellationError()
            }
            return next.bytes
        }
        try self.check(self.samples.configurations()) {
            try ClusterConfiguration(bytes: $0).next(leaseDuration: .seconds(2)).bytes
        }
    }

    @Test("So does a change of a value that the cluster keeps for itself")
    func values() throws {
        try self.check(self.samples.tasks()) {
            var task = try QueuedTask(bytes: $0)
            task.phase = .done
            return task.bytes
        }
        try self.check(self.samples.revisionHistories()) { try RevisionHistory(bytes: $0).bytes }
        try self.check(self.samples.ledgers()) { try DeploymentLedger(bytes: $0).bytes }
        try self.check(self.samples.permitLogs()) { try PermitLog(bytes: $0).bytes }
        try self.check(self.samples.invitations()) { try InvitationRecord(bytes: $0).bytes }
        try self.check(self.samples.storeHeads()) { try StoreHead(bytes: $0).bytes }
        try self.check(self.samples.runHistories()) {
            var history = try RunHistoryRecord(bytes: $0)
            history.add([self.samples.runOutcome(token: 99)])
            return history.bytes
        }
    }

    @Test("So does a change of a JSON value, which still removes the fields that it knows")
    func jsonValues() throws {
        var record = EntryRecord()
        record.value = Array(
            #"{"at":1,"count":1,"isOver":false,"kind":1,"later":[7],"reason":"","token":1,"unsent":"x"}"#
                .utf8)
        var state = try #require(record.decodeValue(AlertState.self))
        state.unsent = nil
        let alert = try JSON(parsing: try #require(EntryRecord.encode(state, replacing: record)))
        #expect(alert["later"] == .array([.integer(7)]) && alert["unsent"] == nil)
    }
}
