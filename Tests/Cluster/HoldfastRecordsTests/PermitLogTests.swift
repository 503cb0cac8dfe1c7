import HoldfastCore
import HoldfastRecords
import Testing

@Suite("Permit logs (C27)")
struct PermitLogTests {
    @Test("No period has more permits than the limit, and few are wasted", arguments: [1, 7, 500])
    func slidingWindow(count: UInt32) throws {
        let limit = RateLimit(count: count, period: .seconds(1))
        var (log, times, random) = (PermitLog(), [Int64](), SeededRandom(seed: 1))
        for time in stride(from: Int64(0), to: 10_000, by: 7) {
            let now = WallTime(milliseconds: time)
            let available = log.availableCount(limit, at: now)
            #expect((available == 0) == (log.nextPermit(limit, at: now).map { $0 > now } ?? false))
            guard available > 0 else { continue }
            let taken = min(available, 1 + Int(random.next() % 12))
            log.take(taken, limit, at: now)
            log = try PermitLog(bytes: log.bytes)
            times += Array(repeating: time, count: taken)
        }
        #expect(zip(times, times.dropFirst(Int(count))).allSatisfy { $1 - $0 >= 1000 })
        #expect(times.count >= 9 * count && log.bytes.count < 512)
    }

    @Test("After the clock steps back, a permit counts only if it is less than a period ahead")
    func clockStepsBack() {
        let limit = RateLimit(count: 1, period: .seconds(1))
        var log = PermitLog()
        log.take(1, limit, at: WallTime(milliseconds: 1_000_000))
        let times = [0, 999_000, 999_001].map { WallTime(milliseconds: $0) }
        #expect(times.map { log.availableCount(limit, at: $0) } == [1, 1, 0])
        #expect(times.map { log.nextPermit(limit, at: $0)?.milliseconds } == [nil, nil, 1_001_000])
    }
}
