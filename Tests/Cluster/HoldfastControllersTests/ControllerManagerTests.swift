import HoldfastControllers
import HoldfastCore
import HoldfastJSON
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions
import Testing

@Suite("Controller manager")
struct ControllerManagerTests {
    /// A manager with an empty cache, whose requests the test answers by hand.
    private struct Driver {
        static let now = EventTime(
            clocks: ClockReading(boot: 0, monotonic: 0, raw: 0), wall: WallTime(milliseconds: 0))

        var cache: ClusterCache
        var manager = ControllerManager(
            .init(hookPrefix: "alerts/"), randomness: SeededRandom(seed: 1))
        var requests: [(id: RequestID, request: NodeRequest)] = []
        var replies: [ControllerOperationID: ControllerOperationResult] = [:]

        init() throws {
            let host = try HostName("a")
            let node = Node(
                settings: NodeSettings(
                    host: host, incarnation: 1, labels: [], address: "", lease: .defaults()),
                durable: DurableAcceptorState(acceptor: Identifier128(high: 1, low: 1)),
                randomness: SeededRandom(seed: 1), now: Self.now)
            self.cache = ClusterCache(host: host, health: node.health(at: Self.now))
        }

        /// The record that the oldest outstanding request would write, or `nil` if it is a read.
        var proposed: EntryRecord? {
            guard case .changeEntry(_, .put(let put), _)? = self.requests.first?.request else {
                return nil
            }
            var record = EntryRecord()
            (record.token, record.value) = (self.requests[0].id, put.value)
            return record
        }

        mutating func submit(_ work: [ControllerOperationID: ControllerOperation]) {
            for (id, work) in work.sorted(by: { $0.key < $1.key }) {
                self.manager.submit(work, id: id)
            }
            self.reconcile()
        }

        mutating func respond(_ response: NodeResponse) {
            self.manager.receive(response, for: self.requests.removeFirst().id, at: Self.now)
            self.reconcile()
        }

        private mutating func reconcile() {
            #expect(self.manager.nextWakeUp(after: Self.now) == .zero)
            for effect in self.manager.reconcile(self.cache, at: Self.now) {
                if case .send(let id, let request) = effect { self.requests.append((id, request)) }
                if case .reply(let id, let result) = effect { self.replies[id] = result }
            }
            #expect(self.manager.nextWakeUp(after: Self.now) == .seconds(60))
        }
    }

    private let name: IDSequenceName

    init() throws { self.name = try IDSequenceName("orders") }

    @Test("Work that arrives during a write shares the next write")
    func batching() throws {
        var driver = try Driver()
        driver.submit([1: .allocate(self.name, count: 2)])
        driver.submit([2: .allocate(self.name, count: 1), 3: .hostNumber(self.name)])
        #expect(driver.requests.count == 1)
        let first = driver.proposed
        driver.respond(.entry(first, nil))
        // The cache is stale, so the second write is rejected once.
        driver.respond(.entry(first, .exists))
        driver.respond(.entry(driver.proposed, nil))
        #expect(driver.replies == [1: .numbers(1...2), 2: .numbers(3...3), 3: .numbers(4...4)])
        #expect(driver.requests.isEmpty)
    }

    @Test("A read resolves an unknown outcome without skipping a number", arguments: [false, true])
    func unknownOutcome(wasChosen: Bool) throws {
        var driver = try Driver()
        driver.submit([1: .allocate(self.name, count: 1)])
        let proposed = driver.proposed
        driver.respond(.unknown)
        #expect(driver.proposed == nil)
        driver.respond(.entry(wasChosen ? proposed : nil, nil))
        if !wasChosen {
            #expect(driver.proposed?.value == proposed?.value)
            driver.respond(.entry(proposed, nil))
        }
        #expect(driver.replies == [1: .numbers(1...1)])
    }

    @Test("An outcome stays unknown if the read that would resolve it fails")
    func unresolvedOutcome() throws {
        var driver = try Driver()
        driver.submit([1: .allocate(self.name, count: 1)])
        driver.respond(.unknown)
        driver.respond(.noQuorum)
        #expect(driver.replies == [1: .failed(.unknown)])
    }

    @Test("A held sequence issues no numbers until it is resumed")
    func heldSequence() throws {
        var (driver, held) = (try Driver(), EntryRecord())
        driver.submit([1: .allocate(self.name, count: 7)])
        held.fence = 1
        held.value = Array(#"{"last":7,"owners":{}}"#.utf8)
        driver.respond(.entry(held, .staleFence))
        driver.submit([2: .resumeSequence(self.name, after: 9)])
        driver.respond(.entry(held, .exists))
        driver.respond(.entry(driver.proposed, nil))
        #expect(driver.replies == [1: .sequenceHeld(last: 7), 2: .numbers(9...9)])
    }

    @Test("A revision that another host saved at the same time is kept")
    func concurrentRevisions() throws {
        let key = try Key("job")
        let revisions = [1, 2].map {
            JobRevision(
                .init(number: $0, set: nil, appliedAt: Driver.now.wall), status: .good,
                spec: JobSpec(command: ["\($0)"]))
        }
        var (first, second) = (try Driver(), try Driver())
        first.submit([1: .saveRevision(key, revisions[0])])
        second.submit([1: .saveRevision(key, revisions[1])])
        second.respond(.entry(first.proposed, .exists))
        #expect(RevisionHistory(in: second.proposed).revisions == revisions.reversed())
    }

    @Test("A host with an incomplete cache forgets an evicted job that has alert hooks")
    func evictedJob() throws {
        var (driver, record) = (try Driver(), KeyRecord())
        driver.cache.health.isCacheComplete = false
        var spec = JobSpec(command: ["/a"])
        spec.alertHooks = AlertHooks(onFailure: ["/page"])
        record.job = JobDefinition(spec: spec, generation: 1, isWanted: true, isTransient: false)
        let chosen = Learner.Chosen(
            record: record, ballot: Ballot(counter: 1, incarnation: 1), learnedAt: Driver.now.clocks
        )
        driver.manager.observe(.key(try Key("job"), before: nil, now: chosen))
        #expect(driver.manager.nextWakeUp(after: Driver.now) == .seconds(1))
        let second: Int64 = 1_000_000_000
        let later = EventTime(
            clocks: ClockReading(boot: second, monotonic: second, raw: second),
            wall: Driver.now.wall)
        #expect(driver.manager.reconcile(driver.cache, at: later).isEmpty)
        #expect(driver.manager.nextWakeUp(after: later) == .seconds(59))
    }

    @Test("A guest is not rejected on the evidence of the cache alone")
    func staleInvitation() throws {
        var driver = try Driver()
        let guest = InvitationRecord.AdmittedHost(
            key: Identifier128(high: 0, low: 1), host: driver.cache.host,
            admittedAt: Driver.now.wall)
        driver.submit([1: .useInvitation(1, guest)])
        #expect(driver.replies.isEmpty && driver.proposed == nil)
        driver.respond(.entry(nil, nil))
        #expect(driver.replies == [1: .unknownInvitation])
    }
}
