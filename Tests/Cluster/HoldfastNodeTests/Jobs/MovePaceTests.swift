import HoldfastCore
import Testing

@testable import HoldfastNode

@Suite("C18: The pace of moves")
struct MovePaceTests {
    @Test("However many services there are, at most 128 moves are unproven")
    func limit() throws {
        let key = try Key("web")
        let pace = MovePace(serviceCount: 10_000, provenGroups: [key])
        let keys = try (0..<128).map { try Key("job\($0)") }
        let inFlight = Dictionary(uniqueKeysWithValues: keys.map { ($0, true) })
        #expect(pace.admits(key, beside: inFlight.filter { $0.key != keys[0] }))
        #expect(!pace.admits(key, beside: inFlight))
    }
}
