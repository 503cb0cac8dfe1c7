import HoldfastCore
import HoldfastRecords
import Testing

@Suite("Moving a service to another host")
struct MoveTests {
    private static func result(_ change: KeyRecordChange, _ record: KeyRecord) -> KeyRecord? {
        guard
            case .write(let next) = change.apply(to: record, counter: 100, isClosed: { _ in false })
        else { return nil }
        return next
    }

    @Test("C9: The destination ranks first, the last host ranks last, and a claim ends the move")
    func destinationRanksFirst() throws {
        let (key, to) = (try Key("k"), Fixture.host("c"))
        let held = Fixture.held(token: 7) { $0.restarts = 3 }
        let moving = try #require(Self.result(.move(to: to, 7), held))
        #expect(Self.result(.move(to: to, 7), moving) == nil, "once is enough")
        let free = try #require(
            Self.result(
                .free(
                    nonce: Fixture.nonce(1),
                    Fixture.exitReport(.signalled(15, dumpedCore: false), .moved)), moving))
        #expect(free.delay == .zero)
        #expect(free.restarts == 3, "neither a success nor a failure")
        #expect(free.shouldRun)
        let hosts = ["a", "b", "c", "d"].map {
            PlacementOrder.Candidate(host: Fixture.host($0), labels: [])
        }
        let order = PlacementOrder.order(
            hosts, for: key, placement: Placement(), lastOutcome: free.lastOutcome,
            destination: free.destination)
        #expect(order.first == to)
        #expect(order.last == Fixture.host("a"))
        let claim = KeyRecordChange.claim(
            session: Fixture.session("c", 1), nonce: Fixture.nonce(2), at: Fixture.time(1))
        #expect(Self.result(claim, free)?.destination == nil)
    }

    @Test("C9: A move applies only to the named holding of a service, and a stop cancels it")
    func rejectedMoves() {
        let (b, held) = (Fixture.host("b"), Fixture.held(token: 7))
        #expect(Self.result(.move(to: b, 6), held) == nil, "another holding")
        #expect(Self.result(.move(to: Fixture.host("a"), 7), held) == nil, "it is there")
        #expect(Self.result(.move(to: b, 7), Fixture.defined(token: 7))?.destination == b)
        #expect(Self.result(.move(to: b, 6), Fixture.defined(token: 7)) == nil, "a later run")
        let once = Fixture.held(token: 7) { $0.job?.spec.restart.condition = .never }
        #expect(Self.result(.move(to: b, 7), once) == nil, "no other run would follow")
        let moving = Self.result(.move(to: b, 7), held)
        let stopped = moving.flatMap { Self.result(.stop(request: Fixture.nonce(3)), $0) }
        #expect(stopped?.destination == nil)
    }
}
