import HoldfastCalendar
import HoldfastCore
import Testing

@testable import HoldfastRecords

/// Tests the representations that keep the records of a large cluster small.
@Suite("Storage of records")
struct RecordStorageTests {
    @Test(
        "An entry's fields are read back at every size of the value",
        arguments: [nil, 0, 127, 128, 16_384])
    func entryFields(size: Int?) throws {
        for isBound in [false, true] {
            let value = size.map { [UInt8](repeating: 0x81, count: $0) }
            let bindings = EntryLifetimeBindings(timeToLive: isBound ? .seconds(3) : nil)
            let cause: EntryDeletionCause? = isBound ? .until : nil
            let requests = [Nonce(high: 1, low: 2), Nonce(high: .max, low: 4)]
            let encoded = EntryRecord(
                EntryRecord.Fields(
                    token: 5, version: 6, value: value, bindings: bindings, fence: .max,
                    modifiedAt: WallTime(milliseconds: 8), deletionCause: cause,
                    recentRequests: requests))
            for record in [encoded, try EntryRecord(bytes: encoded.bytes)] {
                #expect([record.token, record.version, record.fence] == [5, 6, .max])
                #expect(record.value == value)
                #expect(record.valueSize == size ?? 0)
                #expect(record.bindings == bindings)
                #expect(record.hasBindings == isBound)
                #expect(record.modifiedAt.milliseconds == 8)
                #expect(record.deletionCause == cause)
                #expect(record.recentRequests == requests)
                #expect(record.lastRequest == requests[0])
            }
        }
    }

    @Test("The types that a host stores for each key or value stay small")
    func sizes() {
        #expect(MemoryLayout<EntryRecord>.stride <= 16)
        #expect(MemoryLayout<KeyRecord>.stride <= 128)
        #expect(MemoryLayout<JobDefinition>.stride <= 32)
        #expect(MemoryLayout<ScheduleState>.stride <= 96)
        #expect(MemoryLayout<TickCalendar>.stride <= 16)
    }

    private static func bytes(command: String, token: Token = 1) -> [UInt8] {
        var record = KeyRecord()
        record.token = token
        record.job = JobDefinition(
            spec: JobSpec(command: [command], user: "bin"), generation: 1, isWanted: true,
            isTransient: false)
        return record.bytes
    }

    @Test("Records share a specification only if it is equal")
    func sharedSpecs() throws {
        var decoder = KeyRecordDecoder()
        let first = try decoder.decodeAndCache(Self.bytes(command: "a"))
        let other = try decoder.decodeAndCache(Self.bytes(command: "b"))
        let second = try decoder.decode(Self.bytes(command: "a", token: 2))
        #expect(other.job?.spec.command == ["b"])
        #expect(second.token == 2)
        #expect(second.job?.encodedSpec === first.job?.encodedSpec)
    }

    @Test("The cache of specifications is bounded in count and in bytes", arguments: [1, 90_000])
    func boundedCache(size: Int) throws {
        var decoder = KeyRecordDecoder()
        let limit = min(KeyRecordDecoder.specLimit, KeyRecordDecoder.byteLimit / size)
        for index in 0...limit {
            let command = "\(index)" + String(repeating: "x", count: size)
            _ = try decoder.decodeAndCache(Self.bytes(command: command))
        }
        #expect(decoder.specs.count <= limit)
    }

    @Test("Calendars that share storage keep the ticks and the jitter of their own keys")
    func sharedCalendars() throws {
        for rule in ["H H * * *", "0 3 * * *"] {
            let schedule = JobSchedule(.cron([rule]), jitter: .seconds(600))
            let first = try TickCalendar(schedule, key: try Key("one"), zone: .utc)
            let second = try TickCalendar(schedule, key: try Key("two"), zone: .utc)
            var shared = second
            shared.shareStorage(with: first)
            #expect(shared == second)
            #expect(shared != first)
        }
    }
}
