import NIOCore
import Testing

@testable import HoldfastDaemon

@Suite("The pace at which a job's pipe is read")
struct PipePaceTests {
    /// Returns the sizes of the chunks in which ten seconds of evenly spaced lines are read.
    private func chunks(linesPerSecond: Int64, lineBytes: Int64 = 100) -> [Int64] {
        let interval = 1_000_000_000 / linesPerSecond
        var (pace, now, readLines, sizes) = (PipePace(), Int64(0), Int64(0), [Int64]())
        while now < 10_000_000_000 {
            now = max(now + 100_000, (readLines + 1) * interval)
            let size = (now / interval - readLines) * lineBytes
            readLines = now / interval
            sizes.append(size)
            let time = NIODeadline.uptimeNanoseconds(UInt64(1_000_000_000 + now))
            now += pace.pause(afterChunkOf: Int(size), at: time)?.nanoseconds ?? 0
        }
        return sizes
    }

    @Test("The first lines and rare lines are read at once, and a trickle in batches")
    func batches() {
        #expect(self.chunks(linesPerSecond: 5).allSatisfy { $0 == 100 })
        let trickle = self.chunks(linesPerSecond: 100)
        #expect(trickle.prefix(8).allSatisfy { $0 == 100 })
        #expect((190...220).contains(trickle.count))
    }

    @Test(
        "No pause lets a pipe fill",
        arguments: [1000, 10_000, 50_000, 200_000, 1_000_000] as [Int64])
    func neverFills(rate: Int64) {
        #expect(self.chunks(linesPerSecond: rate).allSatisfy { $0 <= 24 * 1024 })
    }

    @Test("The pauses end when a job begins to fill its pipe, even the smallest one")
    func smallPipe() {
        var (pace, now) = (PipePace(), NIODeadline.uptimeNanoseconds(1_000_000_000))
        var pause: TimeAmount?
        for size in Array(repeating: 100, count: 20) + Array(repeating: 2049, count: 8) {
            pause = pace.pause(afterChunkOf: size, at: now)
            now = now + (pause ?? .zero) + .microseconds(100)
        }
        #expect(pause == nil)
    }
}
