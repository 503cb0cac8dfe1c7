import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions
import Testing

@Suite("Records as bytes")
struct RecordTests {
    @Test("every record of a key comes back as it was", arguments: Samples.keyRecords)
    func key(record: KeyRecord) throws {
        let bytes = record.bytes
        #expect(try KeyRecord(bytes: bytes) == record)
        Self.damage(bytes) { (bytes) throws(MalformedBytes) in
            (try KeyRecord(bytes: bytes)).bytes
        }
    }

    @Test("every record of a session comes back as it was", arguments: Samples.sessionRecords)
    func session(record: SessionRecord) throws {
        let bytes = record.bytes
        #expect(try SessionRecord(bytes: bytes) == record)
        Self.damage(bytes) { (bytes) throws(MalformedBytes) in
            (try SessionRecord(bytes: bytes)).bytes
        }
    }

    @Test("every record of an entry comes back as it was", arguments: Samples.entryRecords)
    func entry(record: EntryRecord) throws {
        let bytes = record.bytes
        #expect(try EntryRecord(bytes: bytes) == record)
        guard bytes.count < 1000 else { return }
        Self.damage(bytes) { (bytes) throws(MalformedBytes) in
            (try EntryRecord(bytes: bytes)).bytes
        }
    }

    @Test("a value beyond its bound is refused")
    func tooLarge() {
        var record = EntryRecord()
        record.value = [UInt8](repeating: 1, count: Limits.entryBytes + 1)
        let bytes = record.bytes
        #expect(throws: MalformedBytes.tooLarge) { try EntryRecord(bytes: bytes) }
    }

    @Test("a configuration comes back as it was")
    func configuration() throws {
        let bytes = Samples.configuration.bytes
        #expect(try ClusterConfiguration(bytes: bytes) == Samples.configuration)
        Self.damage(bytes) { (bytes) throws(MalformedBytes) in
            (try ClusterConfiguration(bytes: bytes)).bytes
        }
        // Found by Tests/fuzz: it was read, and not when written again.
        var nobody = Samples.configuration
        nobody.voters = []
        nobody.seats = 1
        let flaw = #expect(throws: MalformedBytes.self) {
            try ClusterConfiguration(bytes: nobody.bytes)
        }
        #expect(flaw == .unknown)
    }

    /// Cut, lengthened or flipped, it is refused or reads as exactly what it says.
    private static func damage(
        _ bytes: [UInt8], _ body: ([UInt8]) throws(MalformedBytes) -> [UInt8]
    ) {
        func reads(_ bytes: [UInt8]) -> [UInt8]? {
            do throws(MalformedBytes) { return try body(bytes) } catch { return nil }
        }
        for count in bytes.indices { #expect(reads(Array(bytes.prefix(count))) == nil) }
        #expect(reads(bytes + [0]) == nil)
        for index in bytes.indices {
            for flip in [UInt8(1), 0x80, 0xFF] {
                var damaged = bytes
                damaged[index] ^= flip
                if let again = reads(damaged) { #expect(again == damaged) }
            }
        }
    }

    @Test("a lock with as many holders and waiters as there may be fits into a record")
    func crowded() throws {
        let bytes = Samples.crowded.bytes
        #expect(bytes.count < Limits.recordBytes)
        #expect(try KeyRecord(bytes: bytes) == Samples.crowded)
    }

    @Test("a record that keeps a thousand fates takes no more than 15 bytes for each")
    func packedFates() throws {
        let record = ScheduleSamples.record(ScheduleSamples.minutes(1000))
        let bytes = record.bytes
        #expect(bytes.count < 15_000)
        #expect(try KeyRecord(bytes: bytes) == record)
    }

    @Test("packed numbers that would overflow later, or are none of a clock's, are refused")
    func packedOverflow() throws {
        let changes: [(inout TickEnding) -> Void] = [
            { $0.started = WallTime(milliseconds: .min) },
            { $0.ended = WallTime(milliseconds: .max) },
            { $0.token = .max },
        ]
        for change in changes {
            var fates = ScheduleSamples.minutes(60)
            guard case .ended(var ending) = fates[7].how else { continue }
            change(&ending)
            fates[7].how = .ended(ending)
            let bytes = ScheduleSamples.record(fates).bytes
            #expect(throws: MalformedBytes.tooLarge) { try KeyRecord(bytes: bytes) }
        }
        for tick in [Int64.min, .max, 1 << 51] {
            var fates = ScheduleSamples.minutes(60)
            fates[7].first = WallTime(milliseconds: tick)
            let bytes = ScheduleSamples.record(fates).bytes
            #expect(throws: MalformedBytes.tooLarge) { try KeyRecord(bytes: bytes) }
        }
    }

    @Test("a record of another version is not guessed at")
    func version() {
        for record in [
            KeyRecord().bytes, Samples.configuration.bytes,
        ] {
            var bytes = record
            bytes[0] = .max
            #expect(throws: MalformedBytes.unknown) { try KeyRecord(bytes: bytes) }
            #expect(throws: MalformedBytes.unknown) { try SessionRecord(bytes: bytes) }
            #expect(throws: MalformedBytes.unknown) { try ClusterConfiguration(bytes: bytes) }
        }
    }

    @Test("attributes are in a record only if there are any, and one that is not known is refused")
    func attributes() throws {
        var record = KeyRecord()
        record.job = Declaration(
            spec: Samples.plain, generation: 1, isWanted: true, isTransient: false)
        let plain = record.bytes
        record.job?.spec.attributes = [.umask: 0o27]
        let bytes = record.bytes
        #expect(try KeyRecord(bytes: bytes) == record)
        // The flag, then one attribute: its number and its value.
        let place = try #require(zip(plain, bytes).enumerated().first { $1.0 != $1.1 }?.offset)
        #expect(Array(bytes[place...].prefix(7)) == [0x81, 1, 1, 0o27, 0, 0, 0])
        for (offset, value) in [(1, 0), (2, 0), (2, 99), (5, 1)] as [(Int, UInt8)] {
            var changed = bytes
            changed[place + offset] = value
            #expect(throws: MalformedBytes.self) { try KeyRecord(bytes: changed) }
        }
    }

    @Test("who is told of failures is in a record only if somebody is")
    func watch() throws {
        var record = KeyRecord()
        record.job = Declaration(
            spec: Samples.plain, generation: 1, isWanted: true, isTransient: false)
        let plain = record.bytes
        record.job?.spec.watch = JobWatch(onFailure: ["/a", "b"], expectedEvery: .seconds(5))
        record.job?.spec.leftOvers = .wait
        let bytes = record.bytes
        #expect(try KeyRecord(bytes: bytes) == record)
        let place = try #require(zip(plain, bytes).enumerated().first { $1.0 != $1.1 }?.offset)
        // Both flags beside the action, which stays as it was.
        #expect(bytes[place] == plain[place] | 0xC0)
        record.job?.spec.leftOvers = nil
        #expect(try KeyRecord(bytes: record.bytes) == record)
        #expect(record.bytes[place] == plain[place] | 0x40)
    }

    @Test("numbers of a key's record that would overflow later are refused")
    func overflow() {
        let changes: [(inout KeyRecord) -> Void] = [
            { $0.restarts = .max },
            { $0.delay = .seconds(-1) },
            { $0.delay = .nanoseconds(Int64.max) },
            { $0.token = .max },
            { $0.job?.generation = .max },
            { $0.holder?.generation = .max },
            { $0.holder?.session.epoch = .max },
            { $0.holder?.since = WallTime(milliseconds: .min) },
            { $0.recentEnds = [WallTime(milliseconds: .min)] },
            { $0.recentEnds = [WallTime](repeating: Samples.time, count: 101) },
        ]
        for change in changes {
            var record = Samples.keyRecords[1]
            change(&record)
            let bytes = record.bytes
            #expect(throws: MalformedBytes.self) { try KeyRecord(bytes: bytes) }
        }
    }

    @Test("S1, S2: an epoch that has no successor and a lease that never ends are refused")
    func session() {
        var record = Samples.sessionRecords[1]
        record.epoch = .max
        let epoch = record.bytes
        #expect(throws: MalformedBytes.tooLarge) { try SessionRecord(bytes: epoch) }
        record = Samples.sessionRecords[0]
        record.phase = .open(
            SessionDetails(labels: [], address: "", term: .seconds(1_000_000_000)))
        let term = record.bytes
        #expect(throws: MalformedBytes.tooLarge) { try SessionRecord(bytes: term) }
    }
}
