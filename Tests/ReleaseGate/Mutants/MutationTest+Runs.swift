import HoldfastCalendar
import HoldfastCore
import HoldfastGuardCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastSimulation

/// Mutation tests for restarts (C20), ticks (C21) and tasks (C22) that save ballots.
extension MutationTest {
    static var runTests: [MutationTest] {
        [
            Self.unit(.c20DelayIsObeyed, "an exit sets a delay", .restartPolicy) {
                var record = KeyRecord()
                record.job = JobDefinition(
                    spec: JobSpec(command: ["job"]), generation: 1, isWanted: true,
                    isTransient: false)
                record.delay = .seconds(1)
                let claim = KeyRecordChange.claimWithoutDelay(
                    session: Self.session, nonce: Self.nonce(1), at: WallTime(milliseconds: 0))
                return claim.apply(to: record, counter: 1) { _ in false } == .keep(.notWanted)
            },
            Self.unit(.c21LaunchesComeFirst, "a tick ends while another launches", .liveness) {
                let host = SoleVoter.endingTickDuringLaunch()
                return host.record("first")?.holder?.phase == .starting
            },
            Self.unit(.c21WaitIsBounded, "the launch of a tick hangs", .liveness) {
                var host = SoleVoter.endingTickDuringLaunch()
                host.run(milliseconds: 150)
                return host.record("first")?.lastOutcome?.status == .succeeded
            },
            Self.unit(.c21EndPrecedesNextTick, "a run ends just before a tick", .oneOutcomePerTick)
            {
                var host = SoleVoter.endingTickDuringLaunch(endsAfterMilliseconds: 950)
                host.run(milliseconds: 60)
                return host.launches.count { $0.key == "first" } == 2
            },
            Self.unit(.c22StoppedQueueStartsNothing, "a queue is stopped", .queuePolicy) {
                [.start, .stop].map(SoleVoter.takesTask) == [true, false]
            },
            Self.unit(.c26HostObeysPause, "a queue is paused", .queuePolicy) {
                let pause = SchedulePause(since: WallTime(milliseconds: 0), until: nil, note: "")
                return [.pauseQueue(nil), .pauseQueue(pause)].map(SoleVoter.takesTask)
                    == [true, false]
            },
        ]
    }
}

/// A cluster of one node, whose disk responds at once and whose guard only keeps the lease.
private struct SoleVoter {
    private(set) var launches: [RunID] = []
    private var node = MutationTest.node(DurableAcceptorState(acceptor: MutationTest.acceptor(0)))
    private var milliseconds: Int64 = 0

    init() {
        self.receive(.started)
        self.receive(.guardReported(.hello(MutationTest.hello(nil))))
        self.receive(.requested(1, .createCluster(name: "sole")))
        self.run(milliseconds: 2500)
    }

    func record(_ name: String) -> KeyRecord? {
        (try? Key(name)).flatMap { self.node.value.cache.keys[$0]?.record }
    }

    mutating func run(milliseconds: Int64) {
        for _ in 0..<milliseconds / 10 {
            self.milliseconds += 10
            self.receive(.timerFired)
        }
    }

    private mutating func change(_ name: String, _ change: RequestedJobChange) {
        if let key = try? Key(name) { self.receive(.requested(2, .change(key, change))) }
    }

    private mutating func receive(_ event: NodeEvent) {
        for effect in self.node.value.receive(event, at: MutationTest.now(self.milliseconds)) {
            switch effect {
            case .write(_, let number): self.receive(.persisted(through: number))
            case .launch(let name, _, _): self.launches.append(name)
            case .loadTimeZone(let name): self.receive(.timeZoneLoaded(name, .utc, failure: nil))
            case .sendToGuard(.adopt(let session)):
                self.receive(.guardReported(.adopted(epoch: session.epoch)))
            case .sendToGuard(.renew(let epoch, let sequence, _)):
                self.receive(
                    .guardReported(.renewed(epoch: epoch, sequence: sequence, isFenced: false)))
            default: break
            }
        }
    }

    /// Returns a node on which the tick of `first` has just ended, while that of `second` launches.
    ///
    /// Both jobs tick every second.
    static func endingTickDuringLaunch(endsAfterMilliseconds: Int64 = 0) -> SoleVoter {
        var host = SoleVoter()
        let schedule = JobSchedule(.every(.seconds(1), anchor: WallTime(milliseconds: 0)))
        for name in ["first", "second"] {
            host.change(name, .declare(JobSpec(command: ["tick"], schedule: schedule)))
        }
        host.run(milliseconds: 500)
        guard let run = host.launches.first(where: { $0.key == "first" }) else { return host }
        host.receive(.guardReported(.launched(run, processID: 7)))
        host.run(milliseconds: endsAfterMilliseconds)
        let exit = RunExit(status: .exited(code: 0), cause: .natural, duration: .zero)
        host.receive(.guardReported(.exited(run, exit)))
        return host
    }

    /// Returns whether the node launches a task that is assigned to it after `change` to its queue.
    static func takesTask(after change: RequestedJobChange) -> Bool {
        var host = SoleVoter()
        var spec = JobSpec(command: QueuePolicy.placeholderCommand)
        spec.queue = QueuePolicy()
        host.change(MutationTest.key.text, .declare(spec))
        host.change(MutationTest.key.text, change)
        let now = WallTime(milliseconds: 0)
        var task = QueuedTask(command: ["task"], added: now)
        task.phase = .assigned(.init(slot: 1, turn: 1, entryToken: 1), isDeleted: false)
        task.assignedHost = MutationTest.hostNames[0]
        guard let name = QueuedTaskID(MutationTest.key, in: MutationTest.key) else { return false }
        let put = EntryPut(value: task.bytes, condition: .absent, at: now)
        host.receive(.requested(3, .changeEntry(name.entry, .put(put), within: nil)))
        return !host.launches.isEmpty
    }
}
