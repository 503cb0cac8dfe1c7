import HoldfastCalendar
package import HoldfastCore
import HoldfastGuardCore
import HoldfastPaxos
package import HoldfastRecords
import HoldfastSessions

/// Runs schedules: determines when a key's next tick is due and which host proposes its outcome
/// (C7).
///
/// Each key has one timer, set to its next tick. Every matching host sets that timer, each slightly
/// later than the host that ranks before it (C6). A tick is therefore decided even if the first
/// host is down. Until a minute before its tick, a key is *dormant*: it is neither ranked nor offered.
extension Node {
    /// The additional delay for each position in the order in which hosts try to decide a tick.
    private static let tickRankDelay = Duration.milliseconds(60)
    /// The maximum delay of a tick timer.
    ///
    /// A later tick is recomputed from the cluster time when the timer fires.
    static let maximumTickDelay = Duration.seconds(86_400)

    /// How long before its tick a key is ranked and offered.
    private static let wakeUpLead = Duration.seconds(60)

    /// Updates a key's tick calendar after its record was learned.
    mutating func updateSchedule(_ key: Key, _ record: KeyRecord) {
        let spec = record.job?.spec
        if !self.clock.isEstablished, let state = record.schedule {
            self.clock.recordPast(state.decidedThrough)
        }
        if spec?.kind == .scheduled, self.calendars.isEmpty { self.startClockExchange() }
        self.calendars.setSchedule(key, of: spec, &self.outbox)
    }

    /// Handles the driver's result of loading a time zone.
    mutating func didLoadZone(_ name: String, _ rules: TimeZoneRules?, failure: String?) {
        guard self.calendars.didLoadZone(name, rules, failure: failure, &self.outbox) else {
            return
        }
        // A tick may wait for a dependency whose calendar was unknown.
        self.placementVersion += 1
        self.startScan(of: .schedules)
    }

    /// Returns the tick calendar of a key, or `nil` if this host cannot compute it.
    package func calendar(of key: Key) -> TickCalendar? { self.calendars[key] }

    // MARK: Cluster time

    /// Requests the clocks of the other hosts, and starts broadcasting the local clock.
    mutating func startClockExchange() {
        self.clock.requestClocks(self.calendars.zoneFingerprints, self.gossipPeers, &self.outbox)
        self.outbox.setTimer(.clockBroadcast, after: .zero)
    }

    var wall: WallTime { self.clock.wall(at: self.now) }

    var isClusterTimeKnown: Bool { self.clock.isKnown(voterCount: self.voterCount, at: self.now) }

    /// Recomputes the cluster time from the known clocks.
    private mutating func updateClusterTime() {
        guard self.configuration != nil else { return }
        self.clock.timekeeper = self.timekeeper
        self.clock.isIdle = self.calendars.isEmpty && !self.outbox.timers.isSet(.drainExpiry)
        var census = ClusterClock.Census(
            voterCount: self.voterCount, isVoter: self.isVoter, hasPeers: self.hosts.count > 1,
            expectedCount: 1,
            knowsRecords: false)
        if !self.clock.isEstablished {
            census.expectedCount += self.otherVoters.count { !self.isDown($0) }
            // A sole voter compares its clock with those of the non-voters.
            if self.voterCount == 1 {
                census.expectedCount = min(self.hosts.count, self.isVoter ? 3 : 2)
            }
            census.knowsRecords = self.isVoter && self.isCacheComplete
        }
        self.clock.update(census, at: self.now)
    }

    /// Asks a host that has just been heard from for its clock, until the cluster time is established.
    mutating func requestClockIfNeeded(of host: HostName) {
        guard !self.clock.isEstablished, host != self.settings.host else { return }
        self.clock.requestClocks(self.calendars.zoneFingerprints, [host], &self.outbox)
    }

    /// Compares the clocks occasionally while no broadcast is scheduled, so that a wrong one is reported.
    mutating func broadcastClockIfDue() {
        guard self.clock.isIdleBroadcastDue(at: self.now),
            !self.outbox.timers.isSet(.clockBroadcast)
        else { return }
        self.broadcastClock()
    }

    /// Returns the cluster time at `now`, extrapolated from the last step, for display.
    package func clusterTime(at now: EventTime) -> WallTime {
        let since = now.clocks.monotonicNanoseconds - self.now.clocks.monotonicNanoseconds
        return WallTime(milliseconds: self.wall.milliseconds + max(0, since) / 1_000_000)
    }

    mutating func handleClock(
        _ wall: WallTime, clusterTime: WallTime?, _ zones: [TimeZoneFingerprint],
        wantsResponse: Bool,
        from host: HostName
    ) {
        self.clock.timekeeper = self.timekeeper
        self.calendars.recordZones(zones, of: host)
        let voters = self.otherVoters
        if voters.contains(host) || self.clock.makeRoom(for: host, keeping: voters, at: self.now) {
            let delay = (self.failureDetector.roundTrip(to: host)?.shortest ?? .zero) / 2
            self.clock.record(
                wall, clusterTime: clusterTime, delay: delay, zones, from: host, at: self.now)
            self.updateClusterTime()
        }
        if wantsResponse {
            self.clock.sendClock(
                self.calendars.zoneFingerprints, [host], wantsResponse: false, &self.outbox)
        }
        self.processDeferredRequests()
    }

    /// Broadcasts the local clock, and reschedules timers if the cluster time has changed.
    mutating func broadcastClock() {
        self.updateClusterTime()
        self.processDeferredRequests()
        // Most non-voters need no current cluster time, so those that do ask for it.
        var hosts = self.otherVoters
        if self.isVoter {
            let replica = self.replicaHost.map { [$0] } ?? []
            hosts = self.clock.isFullBroadcastDue ? self.hosts : hosts + replica
        }
        var sources = self.isVoter ? self.clockSources : self.otherVoters
        // After a suspension, the old samples of the other clocks are as wrong as the local one was.
        if self.isVoter, !self.clock.isEstablished || self.clock.wasStepped(at: self.now) {
            sources += self.otherVoters + (self.replicaHost.map { [$0] } ?? [])
        }
        guard
            self.clock.broadcast(
                self.calendars.zoneFingerprints, hosts, asking: sources, &self.outbox)
        else { return }
        self.updateDrains()
        self.startScan(of: .schedules)
    }

    /// Declares a scheduled job once the cluster time is known.
    ///
    /// Its ticks count from that time.
    mutating func declareScheduled(_ change: RequestedJobChange, _ key: Key, _ id: RequestID) {
        self.submitWhenTimeKnown(.init(id: id, action: .schedule(key, change)))
    }

    /// Processes a request as soon as the cluster time is known.
    mutating func submitWhenTimeKnown(_ request: ClusterClock.DeferredRequest) {
        self.clock.enqueue(request)
        self.updateClusterTime()
        guard !self.isClusterTimeKnown else { return self.processDeferredRequests() }
        self.clock.requestClocks(self.calendars.zoneFingerprints, self.gossipPeers, &self.outbox)
        self.clock.startResponseTimer(&self.outbox)
    }

    private mutating func processDeferredRequests() {
        guard self.isClusterTimeKnown else { return }
        for request in self.clock.popRequests(&self.outbox) {
            switch request.action {
            case .schedule(let key, let change): self.submit(change, of: key, for: request.id)
            case .time: self.outbox.add(.respond(request.id, .synced))
            case .drain(let host, let duration):
                let until = self.wall.milliseconds + duration.wholeNanoseconds / 1_000_000
                self.submit(
                    HostRecord.Drain(until: WallTime(milliseconds: until)), of: host,
                    for: request.id)
            }
        }
    }

    /// Ends the wait for the clocks of the other hosts.
    ///
    /// The deferred requests fail if the clocks of a majority are unknown, because no majority
    /// would accept them either.
    mutating func handleClockTimeout() {
        self.updateClusterTime()
        guard !self.isClusterTimeKnown else { return self.processDeferredRequests() }
        for request in self.clock.popAllRequests() {
            switch request.action {
            case .schedule, .time: self.outbox.add(.respond(request.id, .noQuorum))
            case .drain: self.outbox.add(.respond(request.id, .membership(.noQuorum)))
            }
        }
    }

    /// The hosts whose clocks differ from the cluster time, each with a description and advice.
    var wrongClocks: [(host: HostName, text: String)] {
        guard self.clock.isEstablished else { return [] }
        let skews = self.clock.skews(at: self.now)
        // No clock is outvoted while only one or two are known.
        let doubt =
            switch skews.count {
            case 1: " If it is right, restart the agent."
            case 2: " If it is right, correct the other host's clock."
            default: ""
            }
        return skews.filter { abs($0.milliseconds) > ClusterClock.skewLimitMilliseconds }.map {
            let seconds = abs($0.milliseconds) / 1000
            let size =
                seconds < 120
                ? "\(Double(abs($0.milliseconds) / 100) / 10) s"
                : seconds < 172_800
                    ? DurationFormat.format(.seconds((seconds + 30) / 60 * 60))
                    : "\((seconds + 43_200) / 86_400) days"
            return (
                $0.host,
                "the clock of \($0.host) is \(size) \($0.milliseconds < 0 ? "behind" : "ahead of") "
                    + "the cluster time, which schedules use. Correct it there with 'chronyc makestep'.\(doubt)"
            )
        }
    }

    /// Warnings for operators about clock skew and about missing or differing time zone rules.
    package var scheduleWarnings: [String] {
        var warnings = self.wrongClocks.map(\.text)
        guard !self.calendars.isEmpty else { return warnings }
        warnings += self.calendars.warnings
        let others = self.clock.zoneMismatches { self.calendars.rules(of: $0)?.fingerprint }
        warnings += others.map { host, zone in
            "\(host) and this host have different rules for time zone \(zone). Install "
                + "the same tzdata version on both"
        }
        return warnings
    }

    // MARK: Waiting for a tick

    /// Offers a scheduled key to non-voters, and sets the timer for its next tick if needed.
    mutating func reconcileSchedule(_ key: Key, _ cached: Learner.Chosen<KeyRecord>) {
        let isDormant = self.dormancy(of: key, cached.record) != nil
        if !isDormant {
            let isForced = self.calendars.isDormant(key) || self.isOfferUrgent(key, cached.record)
            self.offerTicks(key, cached.record, isForced: isForced)
        }
        let inputs = TickCalendars.TimerInputs(
            ballot: cached.ballot, placementVersion: isDormant ? nil : self.placementVersion,
            clockVersion: self.clock.changeCount)
        // Keys are reconciled frequently, and few of them have changed.
        guard self.calendars.record(inputs, of: key) || !self.outbox.timers.isSet(.tick(key)) else {
            return
        }
        self.setTickTimer(key, cached.record)
    }

    /// Returns whether the tick of a key that was dormant is too close to risk a lost offer.
    private func isOfferUrgent(_ key: Key, _ record: KeyRecord) -> Bool {
        guard let decided = record.schedule?.decidedThrough,
            .milliseconds(self.wall.milliseconds - decided.milliseconds) > Self.wakeUpLead / 2
        else { return false }
        return self.timeUntilTick(key, record).map { $0 <= Self.wakeUpLead / 3 } ?? false
    }

    /// Returns the time until a key's next tick is due, or `nil` if none is.
    private func timeUntilTick(_ key: Key, _ record: KeyRecord) -> Duration? {
        guard let calendar = self.calendar(of: key), let state = record.schedule,
            record.job?.isWanted == true, !record.isScheduleEnding,
            let next = calendar.next(after: state.decidedThrough)
        else { return nil }
        var due = calendar.due(next)
        if let pause = record.pause(at: self.wall) {
            guard let until = pause.until else { return nil }
            due = max(due, until)
        }
        return .milliseconds(max(0, due.milliseconds - self.wall.milliseconds))
    }

    /// Returns for how long a key stays dormant, up to a day, or `nil` if it is not dormant.
    private func dormancy(of key: Key, _ record: KeyRecord) -> Duration? {
        // A voter that lacks the time zone keeps offering the key to hosts that have it.
        guard self.calendar(of: key) != nil else { return nil }
        guard let wait = self.timeUntilTick(key, record) else { return Self.maximumTickDelay }
        return wait > Self.wakeUpLead ? min(wait - Self.wakeUpLead, Self.maximumTickDelay) : nil
    }

    private mutating func setTickTimer(_ key: Key, _ record: KeyRecord) {
        let delay: Duration
        if let dormancy = self.dormancy(of: key, record) {
            delay = dormancy
        } else if let wait = self.timeUntilTick(key, record), let rank = self.tickDelay(key, record)
        {
            delay = wait + rank
        } else if let tick = self.chainTick(key, record), let calendar = self.calendar(of: key),
            let next = calendar.next(after: tick).map(calendar.due), next > self.wall
        {
            // If this tick is still undecided then, the next one may belong to another host.
            let wait = Duration.milliseconds(next.milliseconds - self.wall.milliseconds + 1)
            delay = min(wait, Self.maximumTickDelay)
        } else {
            self.outbox.timers.cancel(.tick(key))
            return
        }
        self.clock.recordTimer(at: self.now)
        self.outbox.setTimer(.tick(key), after: delay)
    }

    /// Offers a scheduled key to the non-voters that should decide its next ticks.
    mutating func offerTicks(_ key: Key, _ record: KeyRecord, isForced: Bool = false) {
        guard let job = record.job, job.isWanted, self.mayOffer(key),
            // The offer is repeated occasionally, because a message may be lost.
            isForced || !self.observerFeed.isOffered(key) || self.outbox.randomness.next() % 8 == 0
        else { return }
        let order = ClaimOrder(hosts: self.tickOrder(key, record))
        self.offer(key, to: order, claimableFor: .zero, waited: .zero)
    }

    /// Returns the hosts that decide a job's ticks, best first.
    ///
    /// If all eligible hosts are drained, they record the ticks that are missed for that reason (C9).
    /// They also do so while the host of a chain is down.
    private func tickOrder(_ key: Key, _ record: KeyRecord) -> [HostName] {
        let hosts = self.candidates(for: key, record, forTick: self.chainTick(key, record))
        let order = record.placementOrder(hosts, for: key)
        return order.isEmpty ? record.placementOrder(self.liveHosts, for: key) : order
    }

    /// Returns the undecided tick whose dependency places the next decision of a step in a chain.
    private func chainTick(_ key: Key, _ record: KeyRecord) -> WallTime? {
        guard record.job?.spec.mayFollowDependency == true, let state = record.schedule else {
            return nil
        }
        return self.calendar(of: key)?.tickToDecide(in: state, at: self.wall)
    }

    /// Returns how long this host leaves the next tick to higher-ranked hosts, or `nil` if this
    /// host does not try to decide it.
    ///
    /// The key's holder ranks first.
    private func tickDelay(_ key: Key, _ record: KeyRecord) -> Duration? {
        var order = self.tickOrder(key, record).filter {
            !self.isDown($0) || self.outbox.brokenLinks[$0] != nil
        }
        guard order.contains(self.settings.host) else { return nil }
        // mutant c6RankDelay: return .zero
        var delay = Duration.zero
        if let holder = record.holder, !self.isOver(holder.session),
            let index = order.firstIndex(of: holder.session.host)
        {
            order.insert(order.remove(at: index), at: 0)
        } else {
            delay = self.yieldDelay(in: order, record)
        }
        for host in order.prefix(Self.rankLimit) {
            guard host != self.settings.host else { break }
            delay += Self.tickRankDelay + self.failureDetector.turnDuration(of: host)
        }
        return delay
    }

    /// Proposes the outcomes of all due ticks of a key when its timer fires.
    mutating func decideDueTicks(_ key: Key) {
        guard !self.calendars.isDormant(key) else { return self.reconcile(key) }
        guard let session = self.localSessionID, let cached = self.learner.keys[key],
            let calendar = self.calendar(of: key), let state = cached.record.schedule,
            let job = cached.record.job, job.isWanted, !self.mayBeOnHold
        else { return }
        guard self.runs.claim(of: key) == nil, self.mayLaunch, self.isClusterTimeKnown else {
            self.outbox.setTimer(.tick(key), after: .milliseconds(300))
            return
        }
        let now = self.wall
        if cached.record.pause(at: now) != nil || cached.record.isScheduleEnding {
            self.setTickTimer(key, cached.record)
            return
        }
        guard calendar.next(after: state.decidedThrough).map({ calendar.due($0) <= now }) == true
        else {
            self.setTickTimer(key, cached.record)
            return
        }
        guard self.knowsDependencies(of: key, cached.record, retry: .tick(key)),
            let decision = cached.record.tickDecision(of: key, at: now, in: self)
        else { return }
        self.startDependencies(among: decision.unmet)
        var plan = decision.plan
        let tick = self.chainTick(key, cached.record)
        let isMisplaced = !self.acceptsWork(of: key, cached.record, forTick: tick)
        if isMisplaced, self.tickDelay(key, cached.record) == nil {
            self.offerTicks(key, cached.record, isForced: true)
            return self.setTickTimer(key, cached.record)
        }
        if isMisplaced || !decision.unmet.isEmpty {
            if plan.missed.isEmpty {
                return self.awaitMissedTick(key, plan, calendar, waitedUntil: decision.waitedUntil)
            }
            // A step follows its dependency even to a drained host.
            let isStep = !decision.unmet.isEmpty && cached.record.followedKey(in: self) != nil
            let isHeldByDrain =
                isMisplaced && !isStep
                && self.chainHost(of: key, cached.record, forTick: tick) == nil
            plan = plan.waiting(
                for: isHeldByDrain ? .drained : decision.unmet.isEmpty ? .noHost : .dependency)
        }
        // C21: the tick must not overlap a run that has ended.
        // mutant c21EndPrecedesNextTick: ()
        self.submitDeferredWrites(of: key)
        let nonce = self.startClaim(key, of: job.spec)
        self.deferredWrites.didStartTick(key)
        self.submit(
            .key(.schedule(.decideTicks(plan, session: session, nonce: nonce, at: now))),
            to: .key(key),
            for: .claim(key, nonce), within: .seconds(2))
    }

    /// Sets the timer of a key whose due ticks wait for a dependency (C17) or for the end of a drain (C9).
    ///
    /// It fires when the oldest of them is too old, or when the next tick is due.
    private mutating func awaitMissedTick(
        _ key: Key, _ plan: DueTickDecisionPlan, _ calendar: TickCalendar, waitedUntil: WallTime?
    ) {
        func wait(until time: WallTime) -> Duration {
            .milliseconds(time.milliseconds - self.wall.milliseconds + 1)
        }
        guard let record = self.learner.keys[key]?.record, let state = record.schedule,
            let oldest = plan.due.first, let rankDelay = self.tickDelay(key, record)
        else { return }
        let untilMissed = wait(
            until: calendar.deadline(of: oldest, in: state, waitedUntil: waitedUntil))
        let untilNext =
            calendar.next(after: calendar.tick(dueAt: self.wall)).map {
                wait(until: calendar.due($0))
            } ?? untilMissed
        self.outbox.setTimer(
            .tick(key), after: min(untilMissed, untilNext, Self.maximumTickDelay) + rankDelay)
    }

    // MARK: Launching before writing (C21)

    /// Proposes the start or the end of a run, after the ticks that this host is launching.
    ///
    /// Only the changes of scheduled jobs wait.
    mutating func submitAfterTicks(_ write: DeferredRunWrites.Write, of key: Key) {
        self.deferredWrites.append(write, of: key)
        // mutant c21LaunchesComeFirst: false
        guard self.isLaunchingTicks(), self.learner.keys[key]?.record.isScheduled == true else {
            return self.submitDeferredWrites(of: key)
        }
        // mutant c21WaitIsBounded: ()
        self.outbox.setTimer(.deferredWrite, within: DeferredRunWrites.maximumDelay)
    }

    /// Starts to propose the deferred changes if no tick is being launched.
    mutating func releaseDeferredWrites() {
        guard !self.isLaunchingTicks(), !self.deferredWrites.isEmpty else { return }
        self.outbox.setTimer(.deferredWrite, within: .zero)
    }

    /// Proposes the changes of one key for each timer event, so that a step stays bounded.
    mutating func submitNextDeferredWrite() {
        guard let key = self.deferredWrites.popOldestKey() else { return }
        self.outbox.setTimer(.deferredWrite, after: .zero)
        self.submitDeferredWrites(of: key)
    }

    private mutating func submitDeferredWrites(of key: Key) {
        for write in self.deferredWrites.remove(key) {
            self.submit(.key(write.change), to: .key(key), for: write.origin, within: write.timeout)
        }
    }

    private mutating func isLaunchingTicks() -> Bool {
        self.deferredWrites.hasStartingTick(in: self.runs) && self.mayLaunch
    }

    // MARK: Scheduled runs

    /// Returns the job to launch, with the tick and the attempt number added to the environment of
    /// a scheduled run.
    func spec(of job: JobDefinition, in record: KeyRecord) -> JobSpec {
        guard let schedule = job.spec.schedule, let run = record.schedule?.run else {
            return job.spec
        }
        var spec = run.request?.job(job.spec) ?? job.spec
        let tick = run.request?.tick ?? run.tick
        let zone = self.calendars.rules(of: schedule.zone) ?? .utc
        spec.environment += [
            EnvironmentVariable(
                name: "HOLDFAST_TICK", value: TimestampFormat.format(tick, zone: zone)),
            EnvironmentVariable(name: "HOLDFAST_ATTEMPT", value: "\(run.attempt)"),
        ]
        return spec
    }

    /// Sets the timeout of the local run of a tick, a task or an alert command.
    mutating func scheduleRunTimeout(_ key: Key, _ record: KeyRecord) {
        let timer = TimerName.runTimeout(key, record.token)
        let run = record.schedule?.run
        guard
            let limit = run?.token == record.token
                ? record.job?.spec.schedule?.timeout : Self.timeout(of: record)
        else {
            self.outbox.timers.cancel(timer)
            return
        }
        guard !self.outbox.timers.isSet(timer) else { return }
        // The time between the claim and the exec does not count.
        let launchedAt = record.holder?.phase == .starting ? nil : record.holder?.since
        let started = (run?.token == record.token ? run?.startedAt : launchedAt) ?? self.wall
        let elapsed = Duration.milliseconds(
            max(0, self.wall.milliseconds - started.milliseconds))
        self.outbox.setTimer(timer, after: max(.zero, limit - elapsed))
    }

    /// Returns the time limit of a task or of an `on_failure` or `on_recovery` command.
    static func timeout(of record: KeyRecord) -> Duration? {
        if let task = record.task { return task.timeout }
        guard record.kind == .hook(.alert), record.job?.isTransient == true else { return nil }
        return AlertJobRules.timeout
    }

    mutating func handleRunTimeout(_ key: Key, _ token: Token) {
        guard self.runs[key]?.token == token, let record = self.learner.keys[key]?.record,
            record.token == token,
            record.schedule?.run?.token == token || Self.timeout(of: record) != nil
        else { return }
        self.runs.stopForTimeout(key, self.settings.host, &self.outbox)
    }
}
