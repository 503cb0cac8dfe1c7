import HoldfastCore
import HoldfastGuardCore
import HoldfastRecords

/// The ticks that the jobs files of the `together` profile have asked for.
struct CalendarCheckerState: Sendable {
    typealias Role = BusinessWorkload.Role
    typealias Times = BusinessWorkload.Times

    /// The ticks of one role, under all of its names.
    struct Account: Sendable {
        /// The times that the role has had since `through`, and `nil` if it had none for a while.
        var calendars: Set<Times?> = [nil]
        /// The time through which the ticks are in `owed`, or are settled.
        var through = WallTime(milliseconds: 0)
        var owed: Set<WallTime> = []
        /// The name under which each tick has started.
        var started: [WallTime: String] = [:]
        /// The time through which a user may have skipped the ticks by name.
        var excusedThrough = WallTime(milliseconds: 0)
        /// The ticks that deployments have listed as given up.
        var givenUp: Set<TickSpan> = []
        /// Whether a recovery has brought back a deleted job beside its successor, which both may run.
        var hasTwins = false
    }

    var records: [Key: KeyRecord] = [:]
    var accounts: [Role: Account] = [:]
    /// The times that each job has had, and when it was last seen with them.
    var recentTimes: [Key: [Times: VirtualTime]] = [:]
    var lastDeployment: UInt64 = 0
    var cluster: ClusterID?
}

/// The checks of ticks across names, releases and windows (I98 to I100).
extension Simulation {
    private typealias Role = BusinessWorkload.Role
    private typealias Times = BusinessWorkload.Times

    /// The most by which the hosts disagree about the time.
    private static let skewMilliseconds: Int64 = 2000

    private var isRecovering: Bool { self.recovery.isBusy || self.isOnHold }

    /// Checks a record that has just been chosen.
    mutating func observeBusiness(_ key: Key, _ record: KeyRecord) {
        guard self.settings.hasBusiness, BusinessWorkload.keys.contains(key) else { return }
        let before = self.business.calendar.records.updateValue(record, forKey: key) ?? KeyRecord()
        if let times = Times(before.job?.spec) {
            self.business.calendar.recentTimes[key, default: [:]][times] = self.now
        }
        let role = Role(of: key)
        if let role {
            self.noteCalendars(of: role)
            if let ticks = record.mark?.givenUp {
                self.business.calendar.accounts[role]?.givenUp.insert(ticks)
            }
        }
        guard !self.isRecovering,
            self.business.calendar.cluster == self.chosenConfiguration?.cluster
        else { return }
        self.checkEndOfSchedule(of: key, record, after: before)
        if record.token > before.token, record.holder != nil {
            self.checkClaimInWindow(of: key, record)
            self.checkClaimBeforeChange(of: key, record, after: before)
        }
    }

    private mutating func noteCalendars(of role: Role) {
        let records = role.keys.compactMap { self.business.calendar.records[$0] }
        if records.count(where: { $0.job != nil }) > 1, self.chosenConfiguration?.origin != nil {
            self.business.calendar.accounts[role, default: .init()].hasTwins = true
        }
        let specs = records.flatMap { [$0.job?.spec, $0.mark?.target?.spec] }.compactMap(\.self)
        self.business.calendar.accounts[role, default: .init()].calendars.formUnion(
            specs.isEmpty ? [nil] : specs.map { Times($0) })
    }

    /// Checks that a deployment lists the attempts that it ends, and gives up no earlier tick unasked (I98).
    private mutating func checkEndOfSchedule(
        of key: Key, _ record: KeyRecord, after before: KeyRecord
    ) {
        guard before.mark?.isPending == true, let mark = record.mark, mark.number == before.fence,
            mark.attempt.phase.isApplied, let state = before.schedule, before.isScheduled,
            !before.isSuspendedByName, let row = self.checker.deployments.ledger[mark.number]
        else { return }
        for tick in record.isScheduled ? [] : state.pendingTicks {
            // 'overlap: replace' has stopped this run for a later tick.
            let isReplaced = state.run?.tick == tick && state.run?.cancellation == .replaced
            guard mark.givenUp?.covers(tick) != true, !isReplaced else { continue }
            self.checker.fail(
                .noTickIsLost, "deployment \(mark.number) ends tick \(tick) of \(key) in silence")
        }
        let wasNamed = Role(of: key).flatMap { self.business.suspendedAt[$0] } != nil
        guard let times = Times(before.job?.spec), times != Times(record.job?.spec), !wasNamed,
            !mark.isRevert, !row.options.skipsTicks, state.unknownThrough == nil,
            times.next(after: state.decidedThrough) <= row.startedAt
        else { return }
        self.checker.fail(
            .noTickIsLost, "deployment \(mark.number) gives up a tick of \(key) unasked")
    }

    /// Checks that nothing starts in a window, except by name (I100).
    private mutating func checkClaimInWindow(of key: Key, _ record: KeyRecord) {
        let window = self.business.window
        let soon = WallTime(milliseconds: self.clusterTime.milliseconds + Self.skewMilliseconds)
        let isPaused = record.isScheduled && window.pause?.lasts(beyond: soon) == true
        guard let openedAt = window.openedAt, isPaused || window.isStopped,
            key != BusinessWorkload.migration, record.schedule?.run?.isManual != true,
            self.business.freedAt[key].map({ $0 + .seconds(10) < openedAt }) ?? true
        else { return }
        self.checker.fail(.windowHolds, "\(key)#\(record.token) starts in the window")
    }

    /// Checks that a deployment waits for at most one run of a schedule that it ends (I45).
    private mutating func checkClaimBeforeChange(
        of key: Key, _ record: KeyRecord, after before: KeyRecord
    ) {
        guard let times = Times(before.job?.spec), let mark = before.mark, mark.isPending,
            record.mark == mark, [.delete, .replace].contains(mark.attempt.change),
            Times(mark.target?.spec) != times
        else { return }
        self.checker.fail(
            .deploymentsEnd,
            "\(key) starts another run, for which deployment \(mark.number) must wait")
    }

    /// Checks that no tick starts under two names (I99).
    mutating func checkLaunchByCalendar(_ name: RunID) {
        guard self.settings.hasBusiness, let role = (try? Key(name.key)).flatMap(Role.init(of:)),
            let id = self.checker.ticks[name.key]?.claims[name.token]?.id, !id.isManual
        else { return }
        self.statistics.ticks += 1
        let other = self.business.calendar.accounts[role, default: .init()].started.updateValue(
            name.key, forKey: id.tick)
        guard let other, other != name.key, self.business.calendar.accounts[role]?.hasTwins == false
        else { return }
        self.checker.fail(.tickHasOneName, "\(name) runs tick \(id.tick), as \(other) has")
    }

    /// Checks that each tick of the calendars has run, waits, or has a recorded reason (I98).
    mutating func checkCalendar() {
        let now = self.clusterTime
        let ledger = self.checker.deployments.ledger
        let cluster = self.chosenConfiguration?.cluster
        if self.isRecovering || cluster != self.business.calendar.cluster {
            return self.forgetCalendar(at: now, in: cluster)
        }
        let opened = ledger.rows.filter { $0.number > self.business.calendar.lastDeployment }
        self.business.calendar.lastDeployment = ledger.counter
        for role in Role.scheduled {
            var account = self.business.calendar.accounts[role] ?? .init()
            let records = role.keys.compactMap { self.business.calendar.records[$0] }
            let isRecent = self.business.suspendedAt[role].map { self.now < $0 + .seconds(10) }
            if isRecent == true || records.contains(where: \.isSuspendedByName) {
                account.excusedThrough.milliseconds = now.milliseconds + Self.skewMilliseconds
            }
            // During a deployment, a tick is owed only if the files before and after it have it.
            if let start = opened.map(\.startedAt).min(), start < account.through {
                account.through = start
                account.owed = account.owed.filter { $0 <= start }
            }
            if ledger.rows.allSatisfy(\.isSettled) {
                self.settle(&account, of: role, records, at: now)
            }
            self.business.calendar.accounts[role] = account
        }
    }

    /// Starts again, because a recovery loses deployments and leaves the outcome of ticks unknown.
    private mutating func forgetCalendar(at now: WallTime, in cluster: ClusterID?) {
        if self.business.calendar.cluster != nil {
            self.business.window = BusinessWorkload.Window(openedAt: self.now)
        }
        self.business.calendar.cluster = cluster
        self.business.calendar.lastDeployment = 0
        for key in BusinessWorkload.keys { self.business.calendar.records[key] = self.chosen(key) }
        for role in Role.scheduled {
            let started = self.business.calendar.accounts[role]?.started ?? [:]
            self.business.calendar.accounts[role] = .init(
                through: now, started: started,
                excusedThrough: WallTime(milliseconds: now.milliseconds + Self.skewMilliseconds))
        }
    }

    private mutating func settle(
        _ account: inout CalendarCheckerState.Account, of role: Role, _ records: [KeyRecord],
        at now: WallTime
    ) {
        let present = records.first { $0.job != nil }.flatMap { Times($0.job?.spec) }
        if let present, !account.calendars.contains(nil) {
            var tick = present.next(after: account.through)
            while tick <= now {
                if account.calendars.allSatisfy({ $0?.contains(tick) == true }) {
                    account.owed.insert(tick)
                }
                tick = present.next(after: tick)
            }
        }
        if account.calendars != [present] {
            // A slower host may still create the job, with a time that is a little later.
            account.through.milliseconds = now.milliseconds + Self.skewMilliseconds
        }
        account.through = max(account.through, now)
        account.calendars = [present]
        for tick in account.owed.sorted() {
            if account.started[tick] != nil || tick <= account.excusedThrough
                || records.contains(where: { $0.explains(tick) })
                || account.givenUp.contains(where: { $0.covers(tick) })
            {
                account.owed.remove(tick)
            } else if !records.contains(where: { $0.awaits(tick) }) {
                self.checker.fail(.noTickIsLost, "tick \(tick) of \(role) is lost in silence")
            }
        }
    }
}

extension KeyRecord {
    /// Returns whether the history gives a tick an outcome that needs no user's request.
    fileprivate func explains(_ tick: WallTime) -> Bool {
        (self.schedule?.outcomes ?? []).contains {
            !$0.isManual && $0.first <= tick && tick <= $0.last
                && ![.redefined, .skipped(.stopped), .missed(.stopped), .missed(.paused)].contains(
                    $0.kind)
        }
    }

    fileprivate func awaits(_ tick: WallTime) -> Bool {
        guard let times = BusinessWorkload.Times(self.job?.spec), let state = self.schedule else {
            return false
        }
        return state.pendingTicks.contains(tick)
            || (times.contains(tick) && tick > state.decidedThrough)
    }
}

extension TickSpan {
    fileprivate func covers(_ tick: WallTime) -> Bool { self.first <= tick && tick <= self.last }
}
