import HoldfastAPI
import HoldfastAPISupport
import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions
import HoldfastSpec
import Synchronization
import TestSupport
import Testing

@testable import HoldfastDaemon

@Suite("API services")
struct APIServicesTests {
    @Test(
        "At the limit of waiters for a key, a new waiter evicts the oldest", .gateOnly
    )
    func waiterLimit() throws {
        let host = try SingleHostCluster()
        let key = try Key("job")
        let job = JobSpec(command: ["/bin/true"], start: .onDemand)
        let responded: [Int] = try host.run { client, promise in
            let service = host.services(of: client)
            var responded: [Int] = []
            client.request(.change(key, .declare(job))) { _ in
                for number in 0..<(KeyStateWaiters.maxWaiters + 10) {

                    service.jobs.whereis(key, wait: .seconds(3600)) { _ in responded.append(number)
                    }
                }
                // After one read, all waiters are registered. Evicted waiters get their responses
                // before the second read completes.
                client.request(.read(key)) { _ in
                    client.request(.read(key)) { _ in promise.succeed(responded) }
                }
            }
        }
        #expect(responded == Array(0..<10))
        try host.shutDown()
    }

    @Test("Canceled waiters do not count toward the limit of waiters", .gateOnly)
    func canceledWaiters() throws {
        let host = try SingleHostCluster()
        let key = try Key("job")
        let job = JobSpec(command: ["/bin/true"], start: .onDemand)
        let responded: [Int] = try host.run { client, promise in
            let service = host.services(of: client)

            var responded: [Int] = []
            func waitAndCancel(_ rounds: Int) {
                guard rounds > 0 else { return promise.succeed(responded) }
                let cancel = (0..<(KeyStateWaiters.maxWaiters / 2 + 1)).map { number in
                    service.jobs.whereis(key, wait: .seconds(3600)) { _ in responded.append(number)
                    }
                }
                // After one read, all waiters are registered.
                client.request(.read(key)) { _ in
                    for cancel in cancel { cancel() }
                    waitAndCancel(rounds - 1)
                }
                // Cancel one more waiter before it is registered.
                service.jobs.whereis(key, wait: .seconds(3600)) { _ in responded.append(-2) }()
            }
            client.request(.change(key, .declare(job))) { _ in
                service.jobs.whereis(key, wait: .seconds(3600)) { _ in responded.append(-1) }
                waitAndCancel(2)
            }
        }
        #expect(responded == [])
        try host.shutDown()
    }

    @Test("Starting a scheduled job returns the time of its next tick")
    func startScheduled() throws {
        let host = try SingleHostCluster()
        let key = try Key("nightly")
        let job = JobSpec(command: ["/bin/true"], schedule: JobSchedule(.cron(["30 2 * * *"])))
        let document: KeyDocument = try host.run { client, promise in
            let service = host.services(of: client)
            func start() {
                service.jobs.start(key, wait: .seconds(3600)) { result in
                    if case .success(let document) = result, document.nextTickSeconds == nil {
                        // The job's time zone is still loading, so try again.
                        client.request(.read(key)) { _ in start() }
                    } else {
                        promise.completeWith(result.mapError { $0 as any Error })
                    }
                }
            }
            client.request(.change(key, .declare(job))) { _ in
                service.jobs.stop(key, wait: nil) { _ in start() }
            }
        }
        #expect(document.state == .scheduled)
        #expect(try (0...86_400).contains(#require(document.nextTickSeconds)))
        try host.shutDown()
    }

    @Test("An apply of more jobs than its concurrency limit creates and reports each job")
    func largeApply() throws {
        let host = try SingleHostCluster(fakeGuard: FakeGuard())
        let job = JobSpec(command: ["/bin/true"], start: .onDemand)
        let jobs = try (0..<300).map { (try Key("job-\($0)"), job) }
        let (rows, listed): ([ApplyResult.JobResult], Int) = try host.run { client, promise in
            let service = host.services(of: client)
            service.apply(jobs) { result in
                service.jobs.list(KeyPageBounds(limit: 1000)) { list in
                    promise.completeWith(
                        result.flatMap { applied in list.map { (applied.results, $0.keys.count) } }
                            .mapError { $0 as any Error })
                }
            }
        }
        #expect(rows.map(\.key) == jobs.map(\.0.text))
        #expect(rows.allSatisfy { $0.outcome == .created })
        #expect(listed == jobs.count)
        try host.shutDown()
    }

    @Test("An apply that is canceled before its commit changes no job")
    func canceledApply() throws {
        let host = try SingleHostCluster(fakeGuard: FakeGuard())
        func jobs(_ command: String) throws -> [(Key, JobSpec)] {
            try (0..<300).map {
                (try Key("job-\($0)"), JobSpec(command: [command], start: .onDemand))
            }
        }
        let (old, new) = (try jobs("/bin/false"), try jobs("/bin/true"))
        let rows: [ApplyResult.JobResult] = try host.run { client, promise in
            let service = host.services(of: client)
            service.apply(old) { _ in }()
            service.apply(new) { result in
                promise.completeWith(result.map(\.results).mapError { $0 as any Error })
            }
        }
        #expect(rows.count == 300 && rows.allSatisfy { $0.outcome == .created })
        try host.shutDown()
    }

    @Test("One list request finds the few keys in a given state among many keys")
    func filterByState() throws {
        let host = try SingleHostCluster(fakeGuard: FakeGuard())
        let others = try (0..<200).map {
            (try Key("job-\($0)"), JobSpec(command: ["/bin/true"]))
        }
        let stopped = (try Key("last"), JobSpec(command: ["/bin/true"], start: .onDemand))
        let list: KeyList = try host.run { client, promise in
            let service = host.services(of: client)
            service.apply(others + [stopped]) { _ in
                service.jobs.list(KeyPageBounds(limit: 1), states: [.stopped]) {
                    promise.completeWith($0.mapError { $0 as any Error })
                }
            }
        }
        #expect(list.keys.map(\.key) == ["last"] && list.next == nil)
        try host.shutDown()
    }

    @Test("A canceled schedule audit does not complete")
    func canceledAudit() throws {
        let host = try SingleHostCluster()
        let didRespond: Bool = try host.run { client, promise in
            let service = host.services(of: client)
            var didRespond = false
            service.schedules.audit(since: nil) { _ in didRespond = true }()
            service.schedules.audit(since: nil) { _ in promise.succeed(didRespond) }
        }
        #expect(!didRespond)
        try host.shutDown()
    }

    @Test("Following a job's log ends when the job is assigned to another user")
    func followEndsOnUserChange() throws {
        let host = try SingleHostCluster()
        let key = try Key("job")
        func job(of user: String) -> JobSpec {
            var job = JobSpec(command: ["/bin/true"], start: .onDemand)
            job.user = user
            return job
        }
        let (ownJob, other) = (job(of: "app"), job(of: "root"))
        let events: [String] = try host.run { client, promise in
            let service = host.services(of: client)
            var events: [String] = []
            func follow() {
                _ = service.jobs.logs(
                    key, LogQuery(lines: 1, follow: true),
                    refusal: { $0 == "app" ? nil : .unknownKey(key) }
                ) { signal in
                    switch signal {
                    case .opened: events.append("opened")
                    case .element, .backlog: break
                    case .ended(let failure): events.append(failure == nil ? "ended" : "cut short")
                    }
                    if events.count == 3 { promise.succeed(events) }
                }
            }
            client.request(.change(key, .declare(ownJob))) { _ in
                follow()
                client.request(.change(key, .start)) { _ in
                    events.append("started")
                    client.request(.change(key, .declare(other))) { _ in }
                }
            }
        }
        #expect(events == ["opened", "started", "cut short"])
        try host.shutDown()
    }

    @Test(
        "A user cannot read output from a job's previous user or from before its deletion",
        arguments: [false, true], [false, true])
    func previousOutputIsHidden(isDeleted: Bool, follow: Bool) throws {
        let (logs, key) = (try LogFixture(), try Key("job"))
        for (token, text) in [(5, "hidden\n"), (9, "shown\n")] as [(UInt64, String)] {
            try logs.write(text, to: try logs.startRun(token))
        }
        let host = try SingleHostCluster(directory: logs.path, fakeGuard: FakeGuard())
        var record: KeyRecord?
        func apply(_ change: KeyRecordChange, counter: UInt64 = 0) {
            let result = change.apply(to: record, counter: counter) { _ in false }
            if case .write(let next) = result { record = next }
        }
        let (session, time) = (
            SessionID(host: SingleHostCluster.host, epoch: 1), WallTime(milliseconds: 1)
        )
        func run(_ token: UInt64, of user: String) {
            var job = JobSpec(command: ["/bin/true"])
            job.user = user
            apply(.declare(job, request: Nonce(high: 0, low: token)))
            let nonce = Nonce(high: 1, low: token)
            apply(.claim(session: session, nonce: nonce, at: time), counter: token)
            let exit = KeyRecordChange.ExitReport(
                termination: .exited(code: 0), cause: .stopped, endedAt: time, duration: .zero)
            apply(.free(nonce: nonce, exit))
        }
        run(5, of: isDeleted ? "app" : "other")
        if isDeleted { apply(.remove(request: Nonce(high: 0, low: 1))) }
        run(9, of: "app")
        let chosen = Learner.Chosen(
            record: try #require(record), ballot: Ballot(counter: 9, incarnation: 1),
            learnedAt: NodeDriver.now().clocks)
        #expect(chosen.record.token == 9 && chosen.record.lastOutcome?.token == 9)
        let text: String = try host.run { client, promise in
            client.receive(.learned(.key(key, before: nil, now: chosen)))
            let service = APIServices(
                node: client, hostInfo: SingleHostCluster.info,
                configuration: HostConfiguration(
                    name: client.host, dataDirectory: "", logsDirectory: "",
                    socket: "/nonexistent/holdfast.sock",
                    guardSocket: "", listen: nil, users: .any),
                sequences: IDSequenceAllocatorClient(commands: Mailbox(to: client.loop)))
            var text: [UInt8] = []
            _ = service.jobs.logs(
                key, LogQuery(lines: 10, follow: follow),
                refusal: { $0 == "app" ? nil : .unknownKey(key) }
            ) { signal in
                if case .backlog(let next) = signal {
                    while let piece = next() { text += piece.bytes }
                }
                if text.count >= 6 { promise.succeed(String(decoding: text, as: UTF8.self)) }
            }
        }
        #expect(text == "shown\n")
        try host.shutDown()
        try logs.shutDown()
    }

    @Test("A schedule audit reads every key and yields to other work on the event loop")
    func auditYields() throws {
        let host = try SingleHostCluster()
        let count = 300
        let schedule = JobSchedule(.every(.seconds(1), anchor: WallTime(milliseconds: 0)))
        let job = JobSpec(command: ["/bin/true"], schedule: schedule)
        let keys = try (0..<count).map { try Key("job-\($0)") }
        let iterations = Mutex(0)
        let document: ScheduleAuditDocument = try host.run { client, promise in
            let service = host.services(of: client)
            // Create the jobs one at a time, so that the test does not depend on disk speed.
            func declare(_ keys: ArraySlice<Key>) {
                guard let key = keys.first else { return audit() }
                client.request(.change(key, .declare(job))) { _ in declare(keys.dropFirst()) }
            }
            func audit() {
                // Count how often the event loop runs another task during the audit.
                let task = client.loop.scheduleRepeatedTask(
                    initialDelay: .zero, delay: .zero
                ) { _ in iterations.withLock { $0 += 1 } }
                service.schedules.audit(since: nil) { result in
                    task.cancel()
                    promise.completeWith(result.mapError { $0 as any Error })
                }
            }
            declare(keys[...])
        }
        #expect(document.schedules == count)
        #expect(document.findings.isEmpty, "\(document.findings)")
        #expect(iterations.withLock { $0 } > 2)
        try host.shutDown()
    }
}
