import HoldfastExploration
import HoldfastSessions
import Testing

/// Every state of the small worlds, in which the real cores must keep every promise.
///
/// The numbers of states and their greatest depth are asserted: a world that has silently become
/// smaller would otherwise prove less than it says. They change with whatever gives a core other
/// states or a world other steps. Then look at which of both it was, and where a number has
/// fallen, say in the commit why nothing is lost; the new numbers are in the failure.
@Suite("Small worlds")
struct SmallWorldTests {
    struct Size: Equatable, CustomStringConvertible {
        let states: Int
        let depth: Int

        var description: String { "\(self.states) states, depth \(self.depth)" }
    }

    private static func search<World: SmallWorld>(_ world: World) -> Size {
        var explorer = Explorer(world)
        let found = explorer.search(stateLimit: 1_000_000)
        #expect(found.breach == nil)
        #expect(found.isComplete)
        return Size(states: found.states, depth: found.depth)
    }

    private static func breach<World: SmallWorld>(_ world: World) -> Exploration.Breach? {
        var explorer = Explorer(world)
        return explorer.search(stateLimit: 1_000_000).breach
    }

    @Test("registers keep I3, I4 and I5 whatever is lost, repeated or restarted")
    func registers() {
        let sizes = RegisterWorld.Bounds.small.map { Self.search(RegisterWorld($0.bounds)) }
        #expect(sizes == [Size(states: 60_131, depth: 25), Size(states: 138_105, depth: 29)])
    }

    @Test("successions keep I3 and I4 whoever is late or restarts in a change of the voters")
    func successions() {
        let sizes = SuccessionWorld.Bounds.small.map { Self.search(SuccessionWorld($0.bounds)) }
        #expect(
            sizes == [
                Size(states: 16_807, depth: 16), Size(states: 55_079, depth: 29),
                Size(states: 3831, depth: 14), Size(states: 41_311, depth: 16),
            ])
    }

    @Test("sessions keep I6 and I7 whatever is late, closed, healed or forgotten")
    func sessions() {
        let sizes = SessionWorld.Bounds.small.map { Self.search(SessionWorld($0.bounds)) }
        #expect(
            sizes == [
                Size(states: 64_653, depth: 20), Size(states: 76_904, depth: 24),
                Size(states: 74_046, depth: 20),
            ])
    }

    @Test("claims keep I1, I2, I6 and I8 whatever is late, closed or restarted")
    func claims() {
        let sizes = ClaimWorld.Bounds.small.map { Self.search(ClaimWorld($0.bounds)) }
        #expect(sizes == [Size(states: 128_467, depth: 32), Size(states: 13_786, depth: 25)])
    }

    @Test("views keep N3, N4 and N6 however three hosts part and meet")
    func views() {
        #expect(Self.search(ViewWorld.split) == Size(states: 148_153, depth: 32))
    }

    // MARK: - What must be found

    @Test("P2: two proposers of one incarnation are found out")
    func incarnation() {
        var bounds = RegisterWorld.Bounds(ballots: 2)
        bounds.incarnations = [1, 1]
        let breach = Self.breach(RegisterWorld(bounds))
        #expect(breach?.promise == "I3: two values at ballot 1.1")
        // Both prepare, each is promised by two, each proposes, one voter takes in both.
        #expect(breach?.schedule.count == 8)
    }

    /// What the node does about it, the world of successions has copied.
    @Test("M4, M7: a sealed voter that answers, and versions that count together, are found out")
    func versions() {
        let ballots = SuccessionWorld.Bounds.ballots(2, 0)
        var sealed = SuccessionWorld.Bounds(["abc", "abd"], ballots: ballots)
        sealed.answersWhileSealed = true
        #expect(Self.breach(SuccessionWorld(sealed))?.promise.hasPrefix("I4: ") == true)
        var together = SuccessionWorld.Bounds(["abc", "abd"], ballots: ballots)
        together.countsVersionsTogether = true
        #expect(Self.breach(SuccessionWorld(together))?.promise.hasPrefix("I4: ") == true)
    }

    @Test("S6: a fence later than the inequality allows is found out")
    func fence() {
        var bounds = SessionWorld.Bounds(ticks: 3, closers: [[3]])
        #expect(Self.breach(SessionWorld(bounds)) == nil)
        bounds.extraFence = .seconds(1)
        let breach = Self.breach(SessionWorld(bounds))
        #expect(
            breach?.promise == "I6: epoch 1 is chosen closed, and its processes execute")
        #expect(breach?.schedule.count == 12)
    }

    /// No clock is slewed in these worlds: they need no room for that.
    @Test("the spans of the worlds are those that S6 would allow", arguments: 2...5)
    func spans(term: Int) {
        let inequality = "fence + wake_up + kill"
        let mistakes = SessionTime(term: term).settings.check()
        #expect(!mistakes.contains { $0.message.contains(inequality) })
        let unsafe = SessionTime(term: term, extraFence: .seconds(1)).settings.check()
        #expect(unsafe.contains { $0.field == .fence && $0.message.contains(inequality) })
    }
}
