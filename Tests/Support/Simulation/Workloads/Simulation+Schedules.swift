import HoldfastCalendar
package import HoldfastCore
import HoldfastGuardCore
import HoldfastNode
import HoldfastRecords

/// The workload and environment of scheduled jobs.
extension Simulation {
    /// Responds to a node's request for a time zone.
    ///
    /// The zone is always UTC, because the calendar has its own tests.
    mutating func readZone(_ name: String, on host: Int) {
        let incarnation = self.hosts[host].agentIncarnation
        self.queue.add(
            .agentReceives(
                host, incarnation: incarnation, .timeZoneLoaded(name, .utc, failure: nil)),
            at: self.now + .milliseconds(1))
    }

    /// Returns a random lifetime for the run of a tick, or `nil` for other runs.
    static func drawTickLifetime(_ spec: LaunchSpec, _ random: inout SeededRandom) -> Duration? {
        guard spec.environment.contains(where: { $0.hasPrefix("HOLDFAST_TICK=") }) else {
            return nil
        }
        return random.duration(upTo: random.chance(0.3) ? .seconds(8) : .milliseconds(900))
    }

    mutating func drawSchedule() -> JobSchedule {
        let random = self.random.pick([1, 1, 2, 5, 10])
        var schedule = JobSchedule(
            self.random.chance(0.2)
                ? .cron(["*/\(random == 10 ? 5 : random) * * * * *"])
                : .every(.seconds(random), anchor: WallTime(milliseconds: 0)), historyLimit: 1000)
        let run = self.random.pick(MissedTickPolicy.Run.allCases)
        schedule.missed = MissedTickPolicy(
            run: run, within: self.random.pick([.seconds(40), .seconds(7200)]), maximumCount: 5)
        schedule.overlap = self.random.pick([
            .skip, .skip, .queue(count: 2, maximumAge: nil),
            .queue(count: 1, maximumAge: .seconds(3)), .replace,
        ])
        schedule.onLost = self.random.pick([.skip, .hold, .retry(2)])
        schedule.retries = RetryPolicy(
            count: UInt32(self.random.below(3)), delay: .milliseconds(500),
            maximumDelay: .seconds(2))
        schedule.timeout = self.random.pick([nil, .seconds(2)])
        schedule.jitter = self.random.pick([.zero, .zero, .milliseconds(700)])
        return schedule
    }

    mutating func drawScheduleChange() -> RequestedScheduleChange {
        switch self.random.below(6) {
        case 0: .pause(for: self.random.pick([nil, .seconds(5)]), note: "")
        case 1, 2: .resume
        case 3: .runNow(at: nil)
        default: .acknowledge(again: self.random.chance(0.5))
        }
    }

    /// Returns a description of an overdue, undecided tick of `key`, or `nil` if there is none.
    func tickConvergenceProblem(_ key: Key, _ record: KeyRecord) -> String? {
        guard let state = record.schedule, let schedule = record.job?.spec.schedule,
            record.job?.isWanted == true, state.pause == nil,
            let calendar = try? TickCalendar(schedule, key: key, zone: .utc),
            let next = calendar.next(after: state.decidedThrough)
        else { return nil }
        if self.settings.hasOperators || self.settings.hasBusiness,
            record.window != nil || self.waitsForDependency(key, record, tick: next)
                || self.waitsForDependency(
                    key, record, tick: calendar.latestTick(through: self.clusterTime))
        {
            return nil
        }
        // The limit exceeds any delay from placement order, a retry or a slow guard.
        let limitMilliseconds: Int64 = 8000
        let late = self.clusterTime.milliseconds - calendar.due(next).milliseconds
        if late > limitMilliseconds {
            return "tick \(next) of \(key) is \(late) ms late, and not decided"
        }
        return nil
    }

    /// The cluster time, which is the lower median of the wall clocks of all running members.
    package var clusterTime: WallTime {
        let clocks = self.originalHosts.filter { $0.node != nil && self.isInCluster($0) }.map {
            $0.clock.read(at: self.now).wall.milliseconds
        }.sorted()
        return WallTime(milliseconds: clocks.isEmpty ? 0 : clocks[(clocks.count - 1) / 2])
    }
}
