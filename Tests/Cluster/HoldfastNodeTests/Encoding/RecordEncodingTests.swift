import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions
import Testing

@Suite("Binary encoding of records")
struct RecordEncodingTests {
    @Test(
        "Every key record is unchanged after encoding and decoding",
        arguments: EncodingSamples.keyRecords)
    func keyRecordRoundTrip(record: KeyRecord) throws {
        let bytes = record.bytes
        #expect(try KeyRecord(bytes: bytes) == record)
        Self.checkCorruption(bytes) { (bytes) throws(WireFormatError) in
            (try KeyRecord(bytes: bytes)).bytes
        }
    }

    @Test(
        "Every session record is unchanged after encoding and decoding",
        arguments: EncodingSamples.sessionRecords)
    func sessionRecordRoundTrip(record: SessionRecord) throws {
        let bytes = record.bytes
        #expect(try SessionRecord(bytes: bytes) == record)
        Self.checkCorruption(bytes) { (bytes) throws(WireFormatError) in
            (try SessionRecord(bytes: bytes)).bytes
        }
    }

    @Test(
        "Every entry record is unchanged after encoding and decoding",
        arguments: EncodingSamples.entryRecords)
    func entryRecordRoundTrip(record: EntryRecord) throws {
        let bytes = record.bytes
        #expect(try EntryRecord(bytes: bytes) == record)
        guard bytes.count < 1000 else { return }
        Self.checkCorruption(bytes) { (bytes) throws(WireFormatError) in
            (try EntryRecord(bytes: bytes)).bytes
        }
    }

    @Test("An entry with an oversized value is rejected")
    func rejectsOversizedValue() {
        var record = EntryRecord()
        record.value = [UInt8](repeating: 1, count: Limits.revisionHistoryBytes + 1)
        let bytes = record.bytes
        #expect(throws: WireFormatError.tooLarge) { try EntryRecord(bytes: bytes) }
    }

    @Test("A configuration is unchanged after encoding and decoding")
    func configurationRoundTrip() throws {
        let bytes = EncodingSamples.configuration.bytes
        #expect(try ClusterConfiguration(bytes: bytes) == EncodingSamples.configuration)
        Self.checkCorruption(bytes) { (bytes) throws(WireFormatError) in
            (try ClusterConfiguration(bytes: bytes)).bytes
        }
        // The fuzzer found that a configuration without voters could be decoded, but not after it
        // was encoded again.
        var withoutVoters = EncodingSamples.configuration
        withoutVoters.voters = []
        withoutVoters.desiredVoterCount = 1
        let decodingError = #expect(throws: WireFormatError.self) {
            try ClusterConfiguration(bytes: withoutVoters.bytes)
        }
        #expect(decodingError == .unknown)
    }

    /// Checks that the decoder handles corrupted copies of `bytes` safely.
    ///
    /// Truncated or extended input must be rejected. Input with a modified byte must be rejected,
    /// or `body` must encode it back to the same bytes.
    private static func checkCorruption(
        _ bytes: [UInt8], _ body: ([UInt8]) throws(WireFormatError) -> [UInt8]
    ) {
        func reencode(_ bytes: [UInt8]) -> [UInt8]? {
            do throws(WireFormatError) { return try body(bytes) } catch { return nil }
        }
        for count in bytes.indices { #expect(reencode(Array(bytes.prefix(count))) == nil) }
        #expect(reencode(bytes + [0]) == nil)
        for index in bytes.indices {
            for flip in [UInt8(1), 0x80, 0xFF] {
                var damaged = bytes
                damaged[index] ^= flip
                if let encoded = reencode(damaged) { #expect(encoded == damaged) }
            }
        }
    }

    @Test("A lock with the maximum number of holders and waiters fits in a record")
    func largestLockFitsInRecord() throws {
        let bytes = EncodingSamples.largestLock.bytes
        #expect(bytes.count < Limits.recordBytes)
        #expect(try KeyRecord(bytes: bytes) == EncodingSamples.largestLock)
    }

    @Test("A record with 1,000 tick outcomes needs less than 15 bytes for each")
    func packedTickOutcomesAreCompact() throws {
        let record = ScheduleSamples.record(ScheduleSamples.minutelyOutcomes(1000))
        let bytes = record.bytes
        #expect(bytes.count < 15_000)
        #expect(try KeyRecord(bytes: bytes) == record)
    }

    @Test("Packed times and tokens that are out of range are rejected")
    func rejectsOutOfRangePackedNumbers() throws {
        let changes: [(inout TickRunResult) -> Void] = [
            { $0.startedAt = WallTime(milliseconds: .min) },
            { $0.endedAt = WallTime(milliseconds: .max) },
            { $0.token = .max },
        ]
        for change in changes {
            var tickOutcomes = ScheduleSamples.minutelyOutcomes(60)
            guard case .ended(var runResult) = tickOutcomes[7].kind else { continue }
            change(&runResult)
            tickOutcomes[7].kind = .ended(runResult)
            let bytes = ScheduleSamples.record(tickOutcomes).bytes
            #expect(throws: WireFormatError.tooLarge) { try KeyRecord(bytes: bytes) }
        }
        for tick in [Int64.min, .max, 1 << 51] {
            var tickOutcomes = ScheduleSamples.minutelyOutcomes(60)
            tickOutcomes[7].first = WallTime(milliseconds: tick)
            let bytes = ScheduleSamples.record(tickOutcomes).bytes
            #expect(throws: WireFormatError.tooLarge) { try KeyRecord(bytes: bytes) }
        }
    }

    @Test("A record with an unknown format version is rejected")
    func rejectsUnknownFormatVersion() {
        for record in [
            KeyRecord().bytes, EncodingSamples.configuration.bytes,
        ] {
            var bytes = record
            bytes[0] = .max
            #expect(throws: WireFormatError.unknown) { try KeyRecord(bytes: bytes) }
            #expect(throws: WireFormatError.unknown) { try SessionRecord(bytes: bytes) }
            #expect(throws: WireFormatError.unknown) { try ClusterConfiguration(bytes: bytes) }
        }
    }

    @Test("A key record with numbers that would cause an overflow later is rejected")
    func rejectsKeyRecordOverflow() {
        let changes: [(inout KeyRecord) -> Void] = [
            { $0.restarts = .max },
            { $0.delay = .seconds(-1) },
            { $0.delay = .nanoseconds(Int64.max) },
            { $0.token = .max },
            { $0.job?.generation = .max },
            { $0.holder?.generation = .max },
            { $0.holder?.session.epoch = .max },
            { $0.holder?.since = WallTime(milliseconds: .min) },
            { $0.recentExitTimes = [WallTime(milliseconds: .min)] },
            { $0.recentExitTimes = [WallTime](repeating: EncodingSamples.time, count: 101) },
        ]
        for change in changes {
            var record = EncodingSamples.keyRecords[1]
            change(&record)
            let bytes = record.bytes
            #expect(throws: WireFormatError.self) { try KeyRecord(bytes: bytes) }
        }
    }

    @Test("S1, S2: A session record with the maximum epoch or an excessive lease is rejected")
    func rejectsOutOfRangeEpochAndLease() {
        var record = EncodingSamples.sessionRecords[1]
        record.epoch = .max
        let maximumEpochBytes = record.bytes
        #expect(throws: WireFormatError.tooLarge) { try SessionRecord(bytes: maximumEpochBytes) }
        record = EncodingSamples.sessionRecords[0]
        record.phase = .open(
            SessionHostMetadata(labels: [], address: "", leaseDuration: .seconds(1_000_000_000)))
        let longLeaseBytes = record.bytes
        #expect(throws: WireFormatError.tooLarge) { try SessionRecord(bytes: longLeaseBytes) }
    }
}
