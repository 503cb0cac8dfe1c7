import HoldfastCore
import HoldfastRecords
import Testing

@Suite("Maintenance windows (C40)")
struct MaintenanceWindowTests {
    private static let now = Fixture.time(2000)
    private static let pause = SchedulePause(since: Self.now, until: nil, note: "window")
    private var key = ScheduleRegister()

    init() { self.key.define(JobSchedule(.cron(["* * * * *"])), at: 1000) }

    private mutating func request() -> Nonce {
        self.key.nonce += 1
        return Fixture.nonce(self.key.nonce)
    }

    private mutating func window(_ change: WindowChange) {
        let request = self.request()
        self.key.apply(.window(change, request: request, at: Self.now))
    }

    enum OwnChange: CaseIterable { case none, before, during }

    @Test("A window leaves a job's own pause", arguments: OwnChange.allCases)
    mutating func ownPause(own: OwnChange) {
        let pause = KeyRecordChange.schedule(
            .pause(until: nil, note: "own", request: self.request(), at: Self.now))
        if own == .before { self.key.apply(pause) }
        self.window(.pause(Self.pause))
        #expect(self.key.decide([3000]) == .already)
        if own == .during { self.key.apply(pause) }
        self.window(.resume)
        #expect(self.key.record?.pause(at: Self.now)?.note == (own == .none ? nil : "own"))
        #expect(self.key.record?.window == nil)
    }

    @Test("A window leaves a job's own stop", arguments: OwnChange.allCases)
    mutating func ownStop(own: OwnChange) {
        let stop = KeyRecordChange.stop(request: self.request())
        if own == .before { self.key.apply(stop) }
        self.window(.stop)
        #expect(self.key.record?.job?.isWanted == false)
        if own == .during { self.key.apply(stop) }
        self.window(.start)
        #expect(self.key.record?.job?.isWanted == (own == .none))
        #expect(self.key.record?.window == nil)
    }

    @Test("'resume JOB' ends both pauses")
    mutating func resumeByName() {
        let (first, second) = (self.request(), self.request())
        self.key.apply(.schedule(.pause(until: nil, note: "", request: first, at: Self.now)))
        self.window(.pause(Self.pause))
        self.key.apply(.schedule(.resume(request: second, at: Self.now)))
        #expect(self.key.record?.pause(at: Self.now) == nil)
    }

    @Test(
        "A change of the window voids the reading of a job that is about to be created",
        arguments: [true, false])
    func reading(isChanged: Bool) throws {
        func apply(_ change: KeyRecordChange, to record: KeyRecord) -> KeyRecord? {
            guard
                case .write(let next) = change.apply(
                    to: record, counter: 1, isClosed: { _ in false })
            else { return nil }
            return next
        }
        let target = DeploymentTarget(JobSpec(command: ["web"]))
        var record = try #require(
            apply(.deploy(.init(1, .stage(target, .init())), at: Self.now), to: KeyRecord()))
        var promotion = DeploymentStep.Promotion()
        promotion.local.window = WindowReading(WindowEntry(stops: true), after: record.lastRequest)
        if isChanged {
            record = try #require(
                apply(.window(.resume, request: Fixture.nonce(1), at: Self.now), to: record))
        }
        let step = KeyRecordChange.deploy(.init(1, .promote(promotion)), at: Self.now)
        #expect(!step.isForwardable)
        #expect(apply(step, to: record)?.isStoppedByWindow == (isChanged ? nil : true))
    }

    @Test("Only a new schedule joins a window", arguments: [true, false])
    mutating func joining(isNew: Bool) {
        if isNew { self.key.record = nil }
        let spec = JobSpec(command: ["/bin/two"], schedule: JobSchedule(.cron(["@daily"])))
        let change = ScheduleChange.declare(spec, request: self.request(), at: Self.now)
        #expect(
            self.key.apply(.joiningWindow(.schedule(change), WindowEntry(pause: Self.pause))) == nil
        )
        #expect(self.key.record?.pause(at: Self.now) == (isNew ? Self.pause : nil))
    }

    @Test("A job on demand that was idle is idle again")
    mutating func onDemand() {
        self.key.record = nil
        let request = self.request()
        self.key.apply(.declare(Fixture.onDemand, request: request))
        self.window(.stop)
        #expect(self.key.record?.job?.canStartOnDemand == false)
        self.window(.start)
        #expect(self.key.record?.job?.canStartOnDemand == true)
        #expect(self.key.record?.job?.isWanted == false)
    }
}
