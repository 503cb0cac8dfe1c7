import HoldfastCore
import HoldfastRecords
import Testing

/// Checks the life cycle of a key.
///
/// Each row gives a record, a change and the expected result.
@Suite("Changes to key records")
struct KeyRecordChangeTests {
    private typealias Make = Fixture

    struct Row: Sendable, CustomTestStringConvertible {
        var title: String
        var before: KeyRecord?
        var change: KeyRecordChange
        var counter: UInt64 = 100
        /// The sessions whose closure is chosen.
        var closed: Set<SessionID> = []
        var result: KeyRecordChange.Result
        var testDescription: String { self.title }
    }

    private static let request = Nonce(high: 9, low: 9)
    private static let claim = KeyRecordChange.claim(
        session: Fixture.session("b", 2), nonce: Fixture.nonce(2), at: Fixture.time(500))
    private static let start = KeyRecordChange.start(request: request, at: Fixture.time(500))
    private static let restart = KeyRecordChange.restart(request: request, at: Fixture.time(500))

    @Test(
        "Each change produces the expected result",
        arguments: claims + startsAndExits + operatorRequests + definitions)
    func producesExpectedResult(row: Row) {
        let result = row.change.apply(
            to: row.before, counter: row.counter, isClosed: { row.closed.contains($0) })
        #expect(result == row.result)
    }

    @Test(
        "Earlier runs are hidden after a job changes its user or is deleted",
        arguments: [
            ("app", "app", false, 3), ("app", "app", true, 7), ("other", "app", false, 7),
            (nil, "app", false, 7), ("app", nil, false, 0), ("app", nil, true, 0),
        ] as [(String?, String?, Bool, Token)], [false, true])
    func visibleRunFloor(row: (String?, String?, Bool, Token), isScheduled: Bool) throws {
        let (before, after, isDeleted, expected) = row
        let record = Fixture.held(token: 7) {
            $0.job?.spec.user = before
            $0.job = $0.job.map {
                JobDefinition(
                    spec: $0.spec, generation: $0.generation, isWanted: $0.isWanted,
                    isTransient: $0.isTransient, visibleRunFloor: 3)
            }
            if isDeleted { $0.job = nil }
        }
        var spec = Fixture.other
        spec.user = after
        if isScheduled { spec.schedule = JobSchedule(.cron(["30 2 * * *"])) }
        let change: KeyRecordChange =
            isScheduled
            ? .schedule(.declare(spec, request: Self.request, at: Fixture.time(500)))
            : .declare(spec, request: Self.request)
        let result = change.apply(to: record, counter: 100) { _ in false }
        guard case .write(let next) = result else { return #expect(Bool(false), "\(result)") }
        #expect(next.job?.visibleRunFloor == expected)
    }

    // MARK: C1, P12

    static let claims: [Row] = [
        Row(
            title: "C1: a free, wanted key is claimed with the ballot's counter as its token",
            before: Fixture.defined(token: 7), change: claim,
            result: .write(
                Fixture.defined(token: 100) {
                    $0.holder = Fixture.holder("b", 2, nonce: 2, since: 500)
                })),
        Row(
            title: "C1: an undefined key is not claimed", before: nil, change: claim,
            result: .keep(.notWanted)),
        Row(
            title: "C1: a key that is not wanted is not claimed",
            before: Fixture.defined { $0.job?.isWanted = false }, change: claim,
            result: .keep(.notWanted)),
        Row(
            title: "C1: a key that has finished is not claimed",
            before: Fixture.defined { $0.idleReason = .finished }, change: claim,
            result: .keep(.notWanted)),
        Row(
            title: "C1: a key that reached its restart limit is not claimed",
            before: Fixture.defined { $0.idleReason = .gaveUp }, change: claim,
            result: .keep(.notWanted)),
        Row(
            title: "C1: a holder that is not known to be closed keeps the key",
            before: Fixture.held(token: 7), change: claim, result: .keep(.held)),
        Row(
            title: "C1: the holder's own session cannot claim the key again",
            before: Fixture.held(token: 7, host: "b", epoch: 2), change: claim,
            result: .keep(.held)),
        Row(
            title: "C1: a closed session cannot claim a key",
            before: Fixture.defined(), change: claim, closed: [Fixture.session("b", 2)],
            result: .keep(.held)),
        Row(
            title: "C1: a holder whose session is chosen closed is replaced and recorded as lost",
            before: Fixture.held(token: 7), change: claim, closed: [Fixture.session("a", 1)],
            result: .write(
                Fixture.defined(token: 100) {
                    $0.holder = Fixture.holder("b", 2, nonce: 2, since: 500)
                    $0.lastOutcome = Fixture.runOutcome(
                        7, .lost, .fenced, at: 500, ran: .milliseconds(400))
                    $0.losses = 1
                    $0.totals = RunTotals(restartCount: 1)
                })),
        Row(
            title: "C1: a lost run with 'restart: never' is not claimed again",
            before: Fixture.held(token: 7) { $0.job?.spec.restart.condition = .never },
            change: claim, closed: [Fixture.session("a", 1)],
            result: .write(
                Fixture.defined(token: 7) {
                    $0.job?.spec.restart.condition = .never
                    $0.idleReason = .finished
                    $0.lastOutcome = Fixture.runOutcome(
                        7, .lost, .fenced, at: 500, ran: .milliseconds(400))
                    $0.totals = RunTotals()
                })),
        Row(
            title: "P12: a counter equal to the token is too low",
            before: Fixture.defined(token: 100), change: claim,
            result: .needsCounter(above: 100)),
        Row(
            title: "P12: a counter below the token is too low",
            before: Fixture.defined(token: 101), change: claim,
            result: .needsCounter(above: 101)),
        Row(
            title: "C1: reaping the closed holder of a stopped job only records the loss",
            before: Fixture.held(token: 7) { $0.job?.isWanted = false },
            change: .reap(at: Fixture.time(500)), closed: [Fixture.session("a", 1)],
            result: .write(
                Fixture.defined(token: 7) {
                    $0.job?.isWanted = false
                    $0.lastOutcome = Fixture.runOutcome(
                        7, .lost, .fenced, at: 500, ran: .milliseconds(400))
                    $0.totals = RunTotals()
                })),
        Row(
            title: "C1: a holder that is not known to be closed is not reaped",
            before: Fixture.held(token: 7), change: .reap(at: Fixture.time(500)),
            result: .keep(.held)),
        Row(
            title: "a free key has no holder to reap", before: Fixture.defined(),
            change: .reap(at: Fixture.time(500)), result: .keep(.already)),
    ]

    // MARK: started, free

    static let startsAndExits: [Row] = [
        Row(
            title: "P12: recording the start of a run keeps the token",
            before: Fixture.held(token: 7),
            change: .started(nonce: Fixture.nonce(1), processID: 44, at: Fixture.time(200)),
            result: .write(
                Fixture.held(token: 7) {
                    $0.holder?.phase = .running(processID: 44)
                    $0.holder?.since = Fixture.time(200)
                })),
        Row(
            title: "a start of another holding is not recorded", before: Fixture.held(token: 7),
            change: .started(nonce: Fixture.nonce(5), processID: 44, at: Fixture.time(200)),
            result: .keep(.already)),
        Row(
            title: "a second start of one holding is not recorded",
            before: Fixture.held(token: 7) { $0.holder?.phase = .running(processID: 44) },
            change: .started(nonce: Fixture.nonce(1), processID: 44, at: Fixture.time(200)),
            result: .keep(.already)),
        Row(
            title: "C16: readiness and a new main process keep the start time",
            before: Fixture.held(token: 7) {
                $0.holder?.phase = .running(processID: 44)
                $0.holder?.isAwaitingReadiness = true
            },
            change: .started(
                nonce: Fixture.nonce(1), processID: 45, at: Fixture.time(200), text: "serving"),
            result: .write(
                Fixture.held(token: 7) {
                    $0.holder?.phase = .running(processID: 45)
                    $0.holder?.statusText = "serving"
                    let launch = $0.holder?.since.milliseconds ?? 0
                    $0.holder?.startupMilliseconds = UInt32(Fixture.time(200).milliseconds - launch)
                })),
        Row(
            title: "C16: a ready run stays ready",
            before: Fixture.held(token: 7) { $0.holder?.phase = .running(processID: 44) },
            change: .started(
                nonce: Fixture.nonce(1), processID: 43, at: Fixture.time(200), isReady: false),
            result: .keep(.already)),
        Row(
            title: "C8: freeing a key requires the nonce of the holding",
            before: Fixture.held(token: 7),
            change: .free(nonce: Fixture.nonce(5), Fixture.exitReport(.exited(code: 0))),
            result: .keep(.already)),
        Row(
            title: "C8: a key is not freed twice", before: Fixture.defined(token: 7),
            change: .free(nonce: Fixture.nonce(1), Fixture.exitReport(.exited(code: 0))),
            result: .keep(.already)),
        Row(
            title: "P12: freeing a removed key keeps the token and only records the outcome",
            before: Fixture.held(token: 7) { $0.job = nil },
            change: .free(nonce: Fixture.nonce(1), Fixture.exitReport(.exited(code: 3))),
            result: .write(
                Fixture.defined(token: 7) {
                    $0.job = nil
                    $0.lastOutcome = Fixture.runOutcome(7, .exited(code: 3), .spontaneous)
                    $0.totals = RunTotals()
                })),
    ]

    // MARK: start, stop, restart, remove

    static let operatorRequests: [Row] = [
        Row(
            title: "start: an unknown key is rejected", before: nil, change: start,
            result: .keep(.unknownKey)),
        Row(
            title: "stop: an unknown key is rejected", before: nil, change: .stop(request: request),
            result: .keep(.unknownKey)),
        Row(
            title: "restart: an unknown key is rejected", before: nil, change: restart,
            result: .keep(.unknownKey)),
        Row(
            title: "remove: an unknown key is rejected", before: nil,
            change: .remove(request: request),
            result: .keep(.unknownKey)),
        Row(
            title: "start: a started job is unchanged", before: Fixture.defined(),
            change: start, result: .keep(.already)),
        Row(
            title: "start: a stopped job is started",
            before: Fixture.defined { $0.job?.isWanted = false },
            change: start,
            result: .write(Fixture.defined { $0.lastRequest = request })),
        Row(
            title: "start: a job that reached its restart limit is reset",
            before: Fixture.defined {
                $0.idleReason = .gaveUp
                $0.restarts = 9
                $0.delay = .seconds(60)
                $0.recentExitTimes = [Fixture.time(1)]
            },
            change: start,
            result: .write(Fixture.defined { $0.lastRequest = request })),
        Row(
            title: "start: a job in its restart delay runs immediately",
            before: Fixture.defined { $0.delay = .seconds(60) },
            change: start,
            result: .write(Fixture.defined { $0.lastRequest = request })),
        Row(
            title: "stop: the holder remains until its host frees the key",
            before: Fixture.held(token: 7),
            change: .stop(request: request),
            result: .write(
                Fixture.held(token: 7) {
                    $0.job?.isWanted = false
                    $0.lastRequest = request
                })),
        Row(
            title: "stop: a stopped job is unchanged",
            before: Fixture.defined { $0.job?.isWanted = false },
            change: .stop(request: request), result: .keep(.already)),
        Row(
            title: "restart: the job's generation advances past the holder's",
            before: Fixture.held(token: 7), change: restart,
            result: .write(
                Fixture.held(token: 7) {
                    $0.job?.generation = 2
                    $0.lastRequest = request
                })),
        Row(
            title: "remove: the holder remains until its host frees the key",
            before: Fixture.held(token: 7),
            change: .remove(request: request),
            result: .write(
                Fixture.held(token: 7) {
                    $0.job = nil
                    $0.lastRequest = request
                })),
    ]

    // MARK: declare, run

    static let definitions: [Row] = [
        Row(
            title: "declare: a new key is wanted", before: nil,
            change: .declare(Fixture.spec, request: request),
            result: .write(Fixture.defined { $0.lastRequest = request })),
        Row(
            title: "declare: a new on-demand key is not wanted", before: nil,
            change: .declare(Fixture.onDemand, request: request),
            result: .write(
                Fixture.defined {
                    $0.job?.spec = Fixture.onDemand
                    $0.job?.isWanted = false
                    $0.lastRequest = request
                })),
        Row(
            title: "declare: an identical definition changes nothing",
            before: Fixture.held(token: 7),
            change: .declare(Fixture.spec, request: request), result: .keep(.already)),
        Row(
            title: "declare: a different spec starts a new generation",
            before: Fixture.held(token: 7),
            change: .declare(Fixture.other, request: request),
            result: .write(
                Fixture.held(token: 7) {
                    $0.job?.spec = Fixture.other
                    $0.job?.generation = 2
                    ($0.definitionToken, $0.lastRequest) = (7, request)
                })),
        Row(
            title: "declare: a stopped job stays stopped",
            before: Fixture.defined { $0.job?.isWanted = false },
            change: .declare(Fixture.other, request: request),
            result: .write(
                Fixture.defined {
                    $0.job?.spec = Fixture.other
                    $0.job?.isWanted = false
                    $0.job?.generation = 2
                    $0.lastRequest = request
                })),
        Row(
            title: "declare: the remaining run of a removed job has an older generation",
            before: Fixture.held(token: 7) { $0.job = nil },
            change: .declare(Fixture.spec, request: request),
            result: .write(
                Fixture.held(token: 7) {
                    $0.job?.generation = 2
                    ($0.definitionToken, $0.lastRequest) = (7, request)
                })),
        Row(
            title: "declare: the last outcome of a removed job is cleared",
            before: Fixture.defined(token: 7) {
                $0.job = nil
                $0.lastOutcome = Fixture.runOutcome(7, .exited(code: 0), .stopped)
            },
            change: .declare(Fixture.spec, request: request),
            result: .write(
                Fixture.defined(token: 7) { ($0.definitionToken, $0.lastRequest) = (7, request) })),
        Row(
            title: "declare: a new version of a job keeps the last outcome",
            before: Fixture.defined(token: 7) {
                $0.lastOutcome = Fixture.runOutcome(7, .exited(code: 0), .stopped)
            },
            change: .declare(Fixture.other, request: request),
            result: .write(
                Fixture.defined(token: 7) {
                    $0.job?.spec = Fixture.other
                    $0.job?.generation = 2
                    $0.lastOutcome = Fixture.runOutcome(7, .exited(code: 0), .stopped)
                    ($0.definitionToken, $0.lastRequest) = (7, request)
                })),
        Row(
            title: "declare: a transient job becomes a permanent one",
            before: Fixture.held(token: 7) { $0.job?.isTransient = true },
            change: .declare(Fixture.spec, request: request),
            result: .write(Fixture.held(token: 7) { $0.lastRequest = request })),
        Row(
            title: "run: a running job is not replaced", before: Fixture.held(token: 7),
            change: .run(Fixture.other, request: request), result: .keep(.running)),
        Row(
            title: "run: a new key is wanted even on demand", before: nil,
            change: .run(Fixture.onDemand, request: request),
            result: .write(
                Fixture.defined {
                    $0.job?.spec = Fixture.onDemand
                    $0.job?.isTransient = true
                    $0.lastRequest = request
                })),
        Row(
            title: "run: a stopped job from a jobs file is not replaced",
            before: Fixture.defined { $0.job?.isWanted = false },
            change: .run(Fixture.other, request: request), result: .keep(.declared)),
        Row(
            title: "run: an unclaimed job from a jobs file is unchanged",
            before: Fixture.defined(), change: .run(Fixture.other, request: request),
            result: .keep(.already)),
        Row(
            title: "run: an identical request changes nothing before the claim",
            before: Fixture.defined { $0.job?.isTransient = true },
            change: .run(Fixture.spec, request: request), result: .keep(.already)),
        Row(
            title: "run: an identical request keeps the restart delay",
            before: Fixture.defined {
                $0.job?.isTransient = true
                $0.delay = .seconds(5)
                $0.restarts = 3
            },
            change: .run(Fixture.spec, request: request), result: .keep(.already)),
        Row(
            title: "run: an identical request runs a finished job again",
            before: Fixture.defined {
                $0.job?.isTransient = true
                $0.idleReason = .finished
            },
            change: .run(Fixture.spec, request: request),
            result: .write(
                Fixture.defined {
                    $0.job?.isTransient = true
                    $0.lastRequest = request
                })),
    ]

    // MARK: P9

    @Test(
        "P9: An applied change is detected in its result and in no other record",
        arguments: [
            KeyRecordChange.declare(Fixture.other, request: request),
            .run(Fixture.other, request: request),
            .remove(request: request), start, .stop(request: request), restart, claim,
            .started(nonce: Fixture.nonce(1), processID: 44, at: Fixture.time(1)),
        ])
    func detectsAppliedChange(change: KeyRecordChange) {
        let vacant = Fixture.defined(token: 7) { $0.job?.isWanted = false }
        let records = [
            vacant, Fixture.defined(token: 7), Fixture.held(token: 7), Fixture.defined(),
        ]
        #expect(!change.isApplied(in: nil))
        for record in records {
            #expect(!change.isApplied(in: record))
            let result = change.apply(to: record, counter: 100, isClosed: { _ in false })
            if case .write(let next) = result { #expect(change.isApplied(in: next)) }
        }
    }

    @Test("A different Unicode normalization of a field is a new job definition")
    func normalizationFormsDiffer() throws {
        let (composed, decomposed) = ("caf\u{E9}", "cafe\u{301}")
        let edits: [(inout JobSpec, String) -> Void] = [
            { spec, text in spec.command.append(text) },
            { spec, text in spec.environment = [EnvironmentVariable(name: "A", value: text)] },
            { spec, text in spec.directory = "/" + text },
            { spec, text in spec.placement.require = [Label(name: "zone", value: text)] },
        ]
        for edit in edits {
            var (old, new) = (Fixture.spec, Fixture.spec)
            edit(&old, composed)
            edit(&new, decomposed)
            let change = KeyRecordChange.declare(new, request: Self.request)
            let record = Fixture.defined { $0.job?.spec = old }
            let result = change.apply(to: record, counter: 100, isClosed: { _ in false })
            guard case .write(let next) = result else {
                Issue.record("\(result)")
                continue
            }
            #expect(next.job?.spec == new && next.job?.spec != old)
        }
    }

    @Test("P9 °: Only changes that are conditional on one holding are safe to repeat")
    func safeToRepeat() {
        #expect(Self.claim.isSafeToRepeat)
        #expect(
            KeyRecordChange.free(nonce: Fixture.nonce(1), Fixture.exitReport(.lost)).isSafeToRepeat)
        #expect(KeyRecordChange.reap(at: Fixture.time(1)).isSafeToRepeat)
        #expect(!Self.restart.isSafeToRepeat)
        #expect(!KeyRecordChange.stop(request: Self.request).isSafeToRepeat)
        #expect(!KeyRecordChange.declare(Fixture.spec, request: Self.request).isSafeToRepeat)
    }

    /// Checks that no sequence of changes lowers a token or grants a held key to a second session.
    ///
    /// The test applies random changes with increasing counters, and occasionally closes a session.
    @Test(
        "P12, C1: Tokens never decrease, and a holder is replaced only after its session closes",
        arguments: 0..<50)
    func randomChanges(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        var record: KeyRecord?
        var closed: Set<SessionID> = []
        var epochs: [String: UInt64] = ["a": 1, "b": 1, "c": 1]
        var grants: Set<UInt64> = []
        for counter in UInt64(1)...400 {
            let host = ["a", "b", "c"][Int(random.next() % 3)]
            if random.next() % 10 == 0 {
                closed.insert(Fixture.session(host, epochs[host] ?? 1))
                epochs[host, default: 1] += 1
            }
            let session = Fixture.session(host, epochs[host] ?? 1)
            let change = Self.randomChange(&random, session, record)
            let before = record
            guard
                case .write(let next) = change.apply(
                    to: before, counter: counter, isClosed: { closed.contains($0) })
            else { continue }
            record = next
            #expect(next.token >= before?.token ?? 0, "seed \(seed)")
            guard let holder = next.holder, holder.nonce != before?.holder?.nonce else { continue }
            #expect(next.token == counter && grants.insert(counter).inserted, "seed \(seed)")
            if let old = before?.holder { #expect(closed.contains(old.session), "seed \(seed)") }
        }
        #expect(grants.count > 5)
    }

    private static func randomChange(
        _ random: inout SeededRandom, _ session: SessionID, _ record: KeyRecord?
    ) -> KeyRecordChange {
        let nonce = random.nextIdentifier()
        switch random.next() % 8 {
        case 0:
            return .declare(random.next() % 2 == 0 ? Fixture.spec : Fixture.other, request: nonce)
        case 1: return .start(request: nonce, at: Fixture.time(1))
        case 2: return .restart(request: nonce, at: Fixture.time(1))
        case 3:
            let held = record?.holder?.nonce ?? nonce
            return .free(nonce: held, Fixture.exitReport(.exited(code: 1)))
        case 4: return .reap(at: Fixture.time(1))
        default: return .claim(session: session, nonce: nonce, at: Fixture.time(1))
        }
    }
}
