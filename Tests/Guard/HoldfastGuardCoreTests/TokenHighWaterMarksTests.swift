import HoldfastCore
import Testing

@testable import HoldfastGuardCore

@Suite("Token high-water marks")
struct TokenHighWaterMarksTests {
    @Test("C8: A used token stays used, and so does every lower token of its key")
    func usedTokenCoversLowerTokens() {
        var marks = TokenHighWaterMarks()
        marks.markUsed(RunID(key: "a", token: 5))
        marks.markUsed(RunID(key: "a", token: 3))
        #expect(marks.isUsed(RunID(key: "a", token: 5)))
        #expect(marks.isUsed(RunID(key: "a", token: 1)))
        #expect(!marks.isUsed(RunID(key: "a", token: 6)))
        #expect(!marks.isUsed(RunID(key: "b", token: 1)))
    }

    @Test("C8: Unicode-equivalent keys are distinct, also after an encoding round trip")
    func equivalentUnicodeKeysAreDistinct() throws {
        var marks = TokenHighWaterMarks()
        marks.markUsed(RunID(key: "caf\u{E9}", token: 5))
        #expect(!marks.isUsed(RunID(key: "cafe\u{301}", token: 1)))
        marks.markUsed(RunID(key: "cafe\u{301}", token: 2))
        var writer = ByteWriter()
        try marks.encode(into: &writer)
        var reader = ByteReader(writer.bytes)
        marks = try TokenHighWaterMarks(from: &reader)
        #expect(marks.isUsed(RunID(key: "caf\u{E9}", token: 5)))
        #expect(!marks.isUsed(RunID(key: "cafe\u{301}", token: 3)))
    }

    @Test("C8: A launch that is rejected because of other keys' tokens is told the token floor")
    func rejectionReportsFloor() {
        var machine = SimulatedGuard.leased().machine
        machine.tokens = TokenHighWaterMarks(limit: 2)
        for (key, token) in [("a", Token(50_000)), ("b", 50_000), ("c", 50_001)] {
            _ = machine.receive(
                .request(.revoke(RunID(key: key, token: token))),
                at: GuardSamples.clockReading(milliseconds: 1_000_000))
        }
        let name = RunID(key: "d", token: 3)
        let effects = machine.receive(
            .request(.launch(GuardSamples.launchSpec(name))),
            at: GuardSamples.clockReading(milliseconds: 1_000_000))
        #expect(
            effects == [
                .report(.revoked(RunID(key: "d", token: 50_000))),
                .report(.refused(name, .staleToken)),
            ])
    }

    @Test("C8: A full table rejects unused tokens rather than forget used ones")
    func fullTableRejectsConservatively() {
        var marks = TokenHighWaterMarks(limit: 2)
        marks.markUsed(RunID(key: "a", token: 10))
        marks.markUsed(RunID(key: "b", token: 20))
        marks.markUsed(RunID(key: "c", token: 15))
        #expect(marks.isUsed(RunID(key: "c", token: 15)))
        #expect(!marks.isUsed(RunID(key: "c", token: 16)))
        #expect(marks.isUsed(RunID(key: "never seen", token: 10)))
        #expect(!marks.isUsed(RunID(key: "never seen", token: 11)))
        #expect(marks.isUsed(RunID(key: "a", token: 10)))
        #expect(!marks.isUsed(RunID(key: "a", token: 11)))
        #expect(marks.isUsed(RunID(key: "b", token: 20)))
    }

    @Test("Many new keys that a full table rejects are all accepted above the reported floor")
    func rejectedKeysSucceedAboveFloor() throws {
        var marks = TokenHighWaterMarks(limit: 1600)
        for number in 0..<1600 {
            marks.markUsed(RunID(key: "old \(number)", token: Token(10 * number)))
        }
        let keys = (0..<100).map { number in "new \(number)" }
        for key in keys { marks.markUsed(RunID(key: key, token: 1)) }
        let floor = try #require(marks.floor(of: "new 99"))
        let refused = keys.filter { key in
            let name = RunID(key: key, token: floor + 2)
            defer { marks.markUsed(name) }
            return marks.isUsed(name)
        }
        #expect(refused.isEmpty)
        let forgotten = keys.filter { key in !marks.isUsed(RunID(key: key, token: floor + 2)) }
        #expect(forgotten.isEmpty)
    }
}
