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

    private static func move(to host: HostName?, _ token: Token, needsTurn: Bool = false)
        -> KeyRecordChange
    {
        .move(
            JobMove(
                after: Fixture.held(token: token), from: Fixture.host("a"), to: host,
                needsTurn: needsTurn), token)
    }

    @Test("C32: Only a ready run waits for a turn, and a withdrawn move cannot be started")
    func turn() throws {
        let request = Self.move(to: nil, 7, needsTurn: true)
        let starting = Fixture.held(token: 7) { $0.holder?.isAwaitingReadiness = true }
        #expect(Self.result(request, starting)?.isLeaving == true)
        let ready = Fixture.held(token: 7) { $0.holder?.phase = .running(processID: 2) }
        let waiting = try #require(Self.result(request, ready))
        let move = try #require(waiting.move)
        #expect(waiting.isServing)
        let (start, withdraw): (KeyRecordChange, KeyRecordChange) = (
            .move(move.advanced(to: .started), 7), .move(move.advanced(to: .done), 7)
        )
        let withdrawn = try #require(Self.result(withdraw, waiting))
        #expect(Self.result(start, withdrawn) == nil && Self.result(request, withdrawn) == nil)
        let started = try #require(Self.result(start, waiting))
        #expect(started.isLeaving && Self.result(withdraw, started) == nil)
    }

    @Test("C9: The destination ranks first, the last host ranks last, and a claim ends the move")
    func destinationRanksFirst() throws {
        let (key, to) = (try Key("k"), Fixture.host("c"))
        let held = Fixture.held(token: 7) { $0.restarts = 3 }
        let moving = try #require(Self.result(Self.move(to: to, 7), held))
        #expect(Self.result(Self.move(to: to, 7), moving) == nil, "once is enough")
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
        #expect(Self.result(Self.move(to: b, 6), held) == nil, "another holding")
        #expect(Self.result(Self.move(to: b, 7), Fixture.defined(token: 7))?.destination == b)
        #expect(Self.result(Self.move(to: b, 6), Fixture.defined(token: 7)) == nil, "a later run")
        let once = Fixture.held(token: 7) { $0.job?.spec.restart.condition = .never }
        #expect(Self.result(Self.move(to: b, 7), once) == nil, "no other run would follow")
        let moving = Self.result(Self.move(to: b, 7), held)
        let stopped = moving.flatMap { Self.result(.stop(request: Fixture.nonce(3)), $0) }
        #expect(stopped?.destination == nil)
    }
}
