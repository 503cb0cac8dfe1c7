import HoldfastCore
import HoldfastNode
import HoldfastRecords

/// The progress of the operators of the `ticks` profile.
struct OperatorWorkload: Sendable {
    enum Suspension: Sendable { case pause, stop }

    /// The pauses and stops by name that no request will end, and that await their response.
    var pending: [(id: RequestID, key: Key, kind: Suspension)] = []
    /// Those that have been acknowledged.
    var lasting: [(key: Key, kind: Suspension)] = []
    /// The jobs that anyone has ever tried to pause or stop by name.
    var named: Set<Key> = []
    var startedAt: VirtualTime?
    /// When each key began to wait for its decided tick without a reason.
    var waits: [Key: (since: VirtualTime, token: Token)] = [:]
}

/// Operators who run a chain of schedules by hand, and pause, stop and drain it.
extension Simulation {
    /// The argument that only a client with the operator's role passes.
    static let operatorArgument = "by-operator"

    /// The part of the fault phase that has passed.
    private var operatorProgress: Double {
        (self.now - (self.operators.startedAt ?? self.now)) / self.settings.faultPhase
    }

    mutating func sendOperatorRequest() {
        let (host, index) = (
            self.random.below(self.hosts.count), self.random.below(self.keys.count)
        )
        let key = self.keys[index]
        // From then on, no request that could end a job's own pause or stop is in flight.
        let (mayRelease, isLasting) = (self.operatorProgress < 0.5, self.operatorProgress > 0.7)
        switch self.random.below(24) {
        case 0: self.request(.change(key, .declare(self.drawLink(index))), on: host)
        case 1..<9: self.request(.change(key, .schedule(self.drawManualRun(key))), on: host)
        case 9, 10:
            let kind = self.random.pick([OperatorWorkload.Suspension.pause, .stop])
            let change: RequestedJobChange =
                kind == .stop ? .stop : .schedule(.pause(for: nil, note: ""))
            self.operators.named.insert(key)
            if let id = self.request(.change(key, change), on: host), isLasting {
                self.operators.pending.append((id, key, kind))
            }
        case 11..<14 where mayRelease:
            self.request(.change(key, .schedule(.resume)), on: host)
            self.request(.change(key, .start), on: host)
        case 14 where mayRelease && self.random.chance(0.3):
            self.request(.change(key, .remove), on: host)
        case 15, 16:
            let now = self.clusterTime
            let end = WallTime(milliseconds: now.milliseconds + Int64(self.random.below(50_000)))
            let pause = SchedulePause(since: now, until: self.random.pick([nil, end]), note: "")
            self.changeWindow(self.random.pick([.pause(pause), .pause(pause), .stop]), on: host)
        case 17..<22:
            for change in [WindowChange.resume, .start] { self.changeWindow(change, on: host) }
        default:
            // One host always accepts jobs.
            let name = self.names[1 + self.random.below(self.names.count - 1)]
            self.request(.drain(name, self.random.chance(0.6) ? .init(until: nil) : nil), on: host)
        }
    }

    private mutating func changeWindow(_ change: WindowChange, on host: Int) {
        for key in self.keys { self.request(.change(key, .window(change)), on: host) }
    }

    mutating func drawManualRun(_ key: Key) -> RequestedScheduleChange {
        let (calendar, decided) = (
            self.calendar(of: key), self.chosen(key)?.schedule?.decidedThrough
        )
        let latest = decided.flatMap { calendar?.latestTick(through: $0) }
        let earlier = latest.flatMap { calendar?.schedule.previous(before: $0) }
        let role = self.random.pick(JobRole.allCases)
        let argument = role == .operator ? Self.operatorArgument : "by-administrator"
        return .runNow(
            at: nil,
            self.random.pick([
                nil, ManualRun(tick: latest), ManualRun(tick: earlier, isBackfill: true),
                ManualRun(arguments: [argument], role: role),
            ]))
    }

    /// Returns a job of the chain, whose ticks and dependencies depend only on the seed.
    private mutating func drawLink(_ index: Int) -> JobSpec {
        var fixed = SeededRandom(seed: self.settings.seed &* 8 &+ UInt64(index))
        let period = self.settings.seed % 3 == 0 ? fixed.pick([10, 20, 100]) : 100
        var schedule = self.drawSchedule()
        schedule.rule = .every(.seconds(period), anchor: WallTime(milliseconds: 0))
        schedule.timeout = nil
        if self.random.chance(0.8) { schedule.missed = MissedTickPolicy() }
        if self.random.chance(0.7) { schedule.onLost = .skip }
        self.uniqueCounter += 1
        var spec = JobSpec(command: ["job", "\(self.uniqueCounter)"], schedule: schedule)
        spec.stop.grace = .seconds(1)
        guard index > 0 else { return spec }
        spec.dependencies = fixed.chance(0.3) ? Array(self.keys[..<index]) : [self.keys[index - 1]]
        if spec.dependencies.count > 1 {
            spec.placement.companion = .job(fixed.pick(spec.dependencies))
        }
        if fixed.chance(0.15) { spec.placement.companion = .nobody }
        if fixed.chance(0.15) {
            spec.placement.require = [Label(name: "host", value: self.names[0].text)]
        }
        return spec
    }

    mutating func stepOperators() {
        guard self.settings.hasOperators, self.plan != .faultFree || self.haveFaultsEnded else {
            return
        }
        self.operators.startedAt = self.operators.startedAt ?? self.now
        self.checkOwnSuspensions()
        guard self.random.chance(0.25) else { return }
        let host = self.random.below(self.hosts.count)
        for (index, key) in self.keys.enumerated() {
            guard let record = self.chosen(key), record.job != nil else {
                self.request(.change(key, .declare(self.drawLink(index))), on: host)
                continue
            }
            guard self.haveFaultsEnded else { continue }
            if let window = record.window {
                self.request(.change(key, .window(window.stop == nil ? .resume : .start)), on: host)
            }
            self.checkDecidedTickStarts(key, record)
        }
    }

    /// Checks that a window ends no pause or stop that a user has asked for by name (I87).
    private mutating func checkOwnSuspensions() {
        for request in self.operators.pending {
            switch self.responses[request.id] {
            case .changed?, .refused(.already, _)?:
                self.operators.lasting.append((request.key, request.kind))
            default: break
            }
        }
        self.operators.pending.removeAll { [responses] in responses[$0.id] != nil }
        for (key, kind) in self.operators.lasting {
            let record = self.chosen(key)
            let holds =
                kind == .stop
                ? record?.job?.isWanted == false
                : record?.schedule?.pause.map { $0.until == nil } == true
            if !holds { self.checker.fail(.windowKeepsOwnState, "the \(kind) of \(key) has ended") }
        }
    }

    /// Requires that the closed windows have left no job paused or stopped (I87).
    mutating func requireClosedWindows() {
        guard self.settings.hasOperators, self.violation == nil else { return }
        for key in self.keys where !self.operators.named.contains(key) {
            guard let record = self.chosen(key),
                record.job?.isWanted != true || record.isPaused(at: self.clusterTime)
            else { continue }
            self.checker.fail(.windowKeepsOwnState, "\(key) has not left its window")
        }
    }

    /// Checks that a decided tick starts, even if the host of its chain is drained (I39).
    private mutating func checkDecidedTickStarts(_ key: Key, _ record: KeyRecord) {
        guard record.shouldRun, record.holder == nil, record.canStart(at: self.clusterTime),
            !self.waitsForDependency(key, record, tick: nil)
        else { return self.operators.waits[key] = nil }
        guard let wait = self.operators.waits[key], wait.token == record.token else {
            return self.operators.waits[key] = (self.now, record.token)
        }
        guard self.now - wait.since > .seconds(25) else { return }
        self.checker.fail(.dueWorkRuns, "a tick of \(key) is decided, but does not run")
    }

    /// Returns whether a dependency keeps a tick from starting, or has until a moment ago.
    func waitsForDependency(_ key: Key, _ record: KeyRecord, tick: WallTime?) -> Bool {
        guard record.unmetDependencies(of: key, forTick: tick, in: self).isEmpty else {
            return true
        }
        let end = record.tickDecision(of: key, at: self.clusterTime, in: self)?.waitedUntil
        let last = (record.job?.spec.dependencies ?? []).compactMap {
            self.chosen($0)?.schedule?.lastRun?.endedAt
        }
        return (last + [end].compactMap(\.self)).contains {
            self.clusterTime.milliseconds - $0.milliseconds < 8000
        }
    }
}
