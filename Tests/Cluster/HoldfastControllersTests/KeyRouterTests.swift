import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastSessions
import Testing

@Suite("Key router")
struct KeyRouterTests {
    @Test("C39: After a restart, a run keeps its port while its record is unknown, until it exits")
    func unknownRecordKeepsPort() throws {
        let now = EventTime(
            clocks: ClockReading(boot: 0, monotonic: 0, raw: 0), wall: WallTime(milliseconds: 0))
        let (host, key) = (try HostName("a"), try Key("tenant@1"))
        let node = Node(
            settings: NodeSettings(
                host: host, incarnation: 1, labels: [], address: "", lease: .defaults()),
            durable: DurableAcceptorState(acceptor: Identifier128(high: 1, low: 1)),
            randomness: SeededRandom(seed: 1), now: now)
        let cache = ClusterCache(host: host, health: node.health(at: now))
        var router = KeyRouter(randomness: SeededRandom(seed: 1))
        for event in [KeyRouter.Event.guardHasRuns([key: 7]), .clientsWait(key, mayStart: true)] {
            router.receive(event)
            #expect(!router.reconcile(cache, at: now).contains(.releasePorts(key, 7)))
        }
        router.receive(.runExited(key, 7))
        #expect(router.reconcile(cache, at: now).contains(.releasePorts(key, 7)))
    }
}
