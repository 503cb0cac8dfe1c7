import HoldfastCore
import HoldfastGuardCore
import HoldfastPaxos
package import HoldfastRecords
import HoldfastSessions

/// Decides which keys to claim, launches their jobs, and frees the keys when the runs end.
extension Node {
    /// The additional delay for each position in the order in which hosts try to claim a key (C6).
    static let rankDelay = Duration.milliseconds(60)
    /// The additional delay of a host that must leave a key to a better host if that one responds.
    ///
    /// A busy host can take longer than `rankDelay` to claim a key.
    private static let yieldDelay = Duration.seconds(1)
    /// The minimum time between two writes of a run's status that do not change its readiness.
    private static let statusInterval = Duration.seconds(1)
    /// The time from the claim of a restart until its start is written (C20).
    ///
    /// The threads of a ballot have real-time priority, and would preempt the loading program.
    private static let restartStatusDelay = Duration.milliseconds(10)
    /// How long the process of a template's key stays unrecorded while it is not ready.
    private static let keyStatusDelay = Duration.milliseconds(250)
    /// The maximum stored length of a launch failure's reason.
    ///
    /// A truncated character can expand to three bytes.
    private static let maximumReasonBytes = 1000

    // MARK: Reconciling a key

    /// Compares a key's chosen record with the local state, and acts on the differences.
    ///
    /// The cached record is only a hint. A claim is decided by the record that its ballot finds
    /// (P10).
    mutating func reconcile(_ key: Key) {
        self.visitCount += 1
        guard let cached = self.learner.keys[key] else { return self.activeKeys.remove(key) }
        guard let session = self.localSessionID else { return self.activeKeys.insert(key) }
        self.reconcile(key, cached, in: session)
        if self.isSettled(key) { self.activeKeys.remove(key) } else { self.activeKeys.insert(key) }
    }

    /// Returns whether only a new record, the close of its holder's session, or its tick timer can
    /// give this host work for a key.
    private func isSettled(_ key: Key) -> Bool {
        guard let record = self.learner.keys[key]?.record else { return true }
        guard record.lock == nil, !self.locks.hasAttempts(for: key), self.runs[key] == nil,
            self.runs.claim(of: key) == nil, !record.isIdleSlot,
            !record.isScheduled || self.calendars.isDormant(key)
        else { return false }
        guard let holder = record.holder else { return !record.shouldRun }
        return holder.session.host != self.settings.host && !self.isOver(holder.session)
    }

    private mutating func reconcile(
        _ key: Key, _ cached: Learner.Chosen<KeyRecord>, in session: SessionID
    ) {
        let record = cached.record
        if record.lock != nil || self.locks.hasAttempts(for: key)
            || self.outbox.timers.isSet(.advanceLock(key))
        {
            self.reconcileLock(key, cached)
        }
        self.runs.revokeIfSuperseded(key, cached, in: session, &self.outbox)
        if record.isScheduled { self.reconcileSchedule(key, cached) }
        guard let holder = record.holder else {
            self.scheduleClaim(key, cached, last: record.lastOutcome)
            if record.isIdleSlot { self.takeTask(in: key) }
            return
        }
        if holder.session == session {
            self.outbox.timers.cancel(.claim(key))
            self.reconcileRun(key, record, holder)
        } else if self.isOver(holder.session) {
            self.scheduleClaim(key, cached, last: self.lostRun(of: record))
        } else {
            self.outbox.timers.cancel(.claim(key))
        }
    }

    /// Returns the outcome that a claim would record for the run of the key's holder.
    func lostRun(of record: KeyRecord) -> RunOutcome? {
        record.holder.map {
            RunOutcome(
                token: record.token, session: $0.session, termination: .lost, cause: .fenced,
                endedAt: self.now.wall, duration: .zero)
        }
    }

    /// Schedules a claim of the key according to this host's rank, if the key needs one (C6).
    private mutating func scheduleClaim(
        _ key: Key, _ cached: Learner.Chosen<KeyRecord>, last: RunOutcome?
    ) {
        let record = cached.record
        let isHeld = record.holder != nil
        guard record.shouldRun || isHeld, self.runs[key] == nil else {
            self.outbox.timers.cancel(.claim(key))
            return
        }
        // C17: a change of a dependency reconciles the key again. A non-voter checks in `claim`.
        if !isHeld, self.isVoter,
            self.checkDependencies(of: key, record, retry: .claim(key))?.isEmpty != true
        {
            self.outbox.timers.cancel(.claim(key))
            return
        }
        // The key became claimable when the close of its holder's session was learned.
        let closedAt = record.holder.flatMap { self.learner.sessions[$0.session.host]?.learnedAt }
        let waited = self.now.clocks.holderElapsed(since: closedAt ?? cached.learnedAt)
        // mutant c3BackOff: .zero
        let delay = isHeld ? .zero : record.delay
        let order = self.claimOrder(for: key, record, last: last)
        let mayBegin = isHeld || record.canStart(at: self.wall)
        if self.mayOffer(key)
            || (mayBegin && self.takesOverOffer(key, claimableFor: waited - delay))
        {
            self.offer(
                key, to: order, claimableFor: mayBegin ? waited - delay : .zero, waited: waited)
            if mayBegin { self.offerAgain(key, to: order, after: delay - waited) }
        }
        guard order.hosts.contains(self.settings.host) else {
            self.outbox.timers.cancel(.claim(key))
            return
        }
        let rank = self.rank(among: order.hosts)
        // mutant c6RankDelay: 0
        let cappedRank = min(self.claimShares.offered[key]?.rank ?? rank, Self.rankLimit)
        var due = delay - waited
        if !isHeld, !record.canStart(at: self.wall) {
            guard !record.isScheduleEnding, let end = record.pause(at: self.wall)?.until else {
                self.outbox.timers.cancel(.claim(key))
                return
            }
            self.clock.recordTimer(at: self.now)
            let remaining = Duration.milliseconds(end.milliseconds - self.wall.milliseconds)
            due = max(due, min(remaining, Self.maximumTickDelay))
        }
        // V11: the claim of the first host needs two replies, which another claim would preempt.
        let claimTime =
            cappedRank > 0 ? min(self.replyDelay * 2, self.settings.lease.leaseDuration) : .zero
        let wait =
            Self.rankDelay * cappedRank + claimTime + self.yieldDelay(in: order.hosts, record)
            + self.noticeDelay(of: order.hosts, count: cappedRank)
        if due < .zero, record.job?.spec.dependencies.isEmpty == false {
            // The record may be old, so the hosts take their turns from the first reconciliation
            // that found the dependencies met.
            self.outbox.setTimer(.claim(key), within: wait)
        } else {
            self.outbox.setTimer(.claim(key), after: due + wait)
        }
    }

    /// Returns the time until this host would notice the claims of the first `count` other hosts in `order`.
    ///
    /// A voter notices a claim by its prepare request, and a non-voter only once it is chosen.
    private func noticeDelay(of order: [HostName], count: Int) -> Duration {
        var delay = Duration.zero
        var remaining = count
        for host in order where host != self.settings.host {
            guard remaining > 0 else { break }
            guard !self.isUnresponsive(host) else { continue }
            remaining -= 1
            let distance = self.failureDetector.distance(to: host)
            if !self.isVoter {
                delay += self.failureDetector.turnDuration(of: host)
            } else {
                // A non-voter learns of the key from an offer, which takes another hop.
                delay += self.configuration?.voter(host) == nil ? distance * 2 : distance * 5 / 4
            }
        }
        return delay
    }

    /// Notes that a distant host has started a ballot for a key that this host is about to claim.
    mutating func recordRivalBallot(for register: RegisterID, by host: HostName) {
        let distance = self.failureDetector.quorumDistance(of: host)
        guard distance > Self.rankDelay / 8, register.bucket == RegisterID.keyBucket,
            let key = try? Key(register.key), self.outbox.timers.isSet(.claim(key)),
            self.claimShares.rivalDeadlines[key] == nil
        else { return }
        self.claimShares.rivalDeadlines[key] = self.outbox.deadline(
            after: Self.rankDelay + distance * 3)
    }

    /// Returns how much longer this host waits because another host in `order` suits the job better.
    ///
    /// That is its destination (C9), or a host that is not down and that the job prefers (C6) or does
    /// not avoid (C15).
    func yieldDelay(in order: [HostName], _ record: KeyRecord) -> Duration {
        let local = self.settings.host
        guard record.destination != local else { return .zero }
        var better = record.destination.flatMap { order.contains($0) ? $0 : nil }
        // A task prefers the host that it was assigned to, and waits here only after that host was slow.
        let placement = record.kind == .task ? nil : record.job?.spec.placement
        let isAvoided = record.hostFailures.avoids(local)
        if better == nil,
            isAvoided || placement?.prefer.isEmpty == false || self.session.reportsFailedDisk
        {
            var preferred: Set<HostName> = []
            if let placement, !isAvoided {
                preferred = PlacementOrder.hosts(
                    preferredTo: local, among: self.liveHosts, placement)
            }
            for host in order where (isAvoided || preferred.contains(host)) && better == nil {
                let isUp = !self.isDown(host) || self.outbox.brokenLinks[host] != nil
                if isUp, !record.hostFailures.avoids(host) { better = host }
            }
        }
        return better.map { Self.yieldDelay + self.failureDetector.turnDuration(of: $0) } ?? .zero
    }

    /// Returns the hosts that should try to claim a key, best first.
    private func claimOrder(for key: Key, _ record: KeyRecord, last: RunOutcome? = nil)
        -> ClaimOrder
    {
        // Any host can free a key whose holder was lost, regardless of where the next run may be
        // placed.
        guard self.needsClaim(record) else {
            return ClaimOrder(
                hosts: PlacementOrder.order(
                    self.liveHosts, for: key, placement: Placement(), lastOutcome: last,
                    destination: record.destination, limit: Self.shortlistLength))
        }
        return self.evenOrder(for: key, record, last: last)
    }

    /// Returns whether the next run should be claimed immediately.
    ///
    /// Otherwise a lost run is only recorded, for example because no host matches.
    private func needsClaim(_ record: KeyRecord) -> Bool {
        guard record.shouldRun, let placement = record.job?.spec.placement else { return false }
        guard record.holder != nil else { return true }
        // C38: after a loss, only a caller starts the key of a template, and only its queue a task.
        guard record.kind?.isCopy != true else { return false }
        // C17: the loss is recorded even if the next run must wait for a dependency.
        guard record.job?.spec.dependencies.isEmpty == true else { return false }
        // C12: of two concurrent claims, the second would skip the backoff that the first has set.
        return !record.mayBackOffAfterLoss
            && (placement.admitsAll(self.liveHosts)
                || self.liveHosts.contains { PlacementOrder.isEligible($0, placement) })
    }

    /// The members whose session is known to be open, with their labels, except for witnesses.
    var liveHosts: [PlacementOrder.Candidate] { self.membership.liveHosts }

    /// The members that have an open session and are not drained, and can therefore be assigned
    /// jobs.
    package var candidates: [PlacementOrder.Candidate] {
        let drained = self.drainedHosts
        return drained.isEmpty
            ? self.liveHosts : self.liveHosts.filter { !drained.contains($0.host) }
    }

    /// Retries freeing a key whose run has ended, and then reconciles the key.
    mutating func retryReconcile(_ key: Key) {
        if self.runs[key] != nil, self.learner.unreadable.contains(.key(key)) {
            return self.outbox.setTimer(.reconcile(key), after: Runs.retryDelay)
        }
        let outputs = self.runs.free(key)
        self.route(outputs)
        self.reconcile(key)
    }

    // MARK: Claiming

    mutating func claim(_ key: Key) {
        guard let session = self.localSessionID, let cached = self.learner.keys[key],
            self.runs.claim(of: key) == nil, self.runs[key] == nil
        else { return }
        guard self.mayLaunch else {
            // The release of a hold reconciles every key.
            if !self.mayBeOnHold { self.outbox.setTimer(.reconcile(key), after: Runs.retryDelay) }
            return
        }
        if let deadline = self.claimShares.rivalDeadlines[key] {
            guard self.outbox.hasExpired(deadline) else {
                return self.outbox.timers.set(.claim(key), dueNanoseconds: deadline)
            }
            self.claimShares.rivalDeadlines[key] = nil
        }
        guard self.needsClaim(cached.record) else {
            guard cached.record.holder != nil else { return }
            self.submit(
                .key(.reap(at: self.wall)), to: .key(key), for: .reap(key),
                within: .seconds(2))
            return
        }
        guard self.checkDependencies(of: key, cached.record, retry: .claim(key))?.isEmpty == true
        else { return }
        // A non-voter may only just have learned where the dependency has run.
        guard self.chainHost(of: key, cached.record) ?? session.host == session.host else { return }
        guard let job = cached.record.job, self.takesShare(of: key, cached.record) else { return }
        let nonce = self.startClaim(key, of: job.spec)
        self.submit(
            .key(.claim(session: session, nonce: nonce, at: self.wall)), to: .key(key),
            for: .claim(key, nonce), within: .seconds(2))
    }

    /// Registers a new claim, and returns its nonce.
    ///
    /// The job's user is looked up while the ballot is in flight.
    mutating func startClaim(_ key: Key, of spec: JobSpec) -> Nonce {
        let nonce = self.outbox.randomness.nextIdentifier()
        self.runs.startClaim(key, nonce)
        // A service keeps its groups for as long as it runs, so it gets a lookup of its own.
        let mayReuse = spec.kind.runsInTurns
        self.outbox.add(.lookUpAccount(user: spec.user, group: spec.group, mayReuse: mayReuse))
        return nonce
    }

    /// Claims a key in the same ballot as the changes that are queued for it (C20).
    ///
    /// If `spec` runs a task, the ballot first hands that task to the slot (C22).
    mutating func claimWithoutDelay(_ key: Key, for spec: JobSpec) {
        guard let session = self.localSessionID else { return self.propose(to: .key(key)) }
        if spec.kind == .task {
            self.enqueue(
                .key(.run(spec, request: self.outbox.randomness.nextIdentifier())), to: .key(key),
                for: .background, within: .seconds(2))
            self.taskEnds.didStart(key, at: self.now.clocks)
        }
        let nonce = self.startClaim(key, of: spec)
        self.submit(
            .key(.claimWithoutDelay(session: session, nonce: nonce, at: self.wall)), to: .key(key),
            for: .claim(key, nonce), within: .seconds(2))
    }

    /// Returns the job that this host would claim as soon as `free` has freed the key (C20).
    private mutating func nextJob(of key: Key, after free: KeyRecordChange) -> JobSpec? {
        guard self.mayLaunch, self.runs.claim(of: key) == nil,
            let record = self.learner.keys[key]?.record, !record.isScheduled,
            record.holder?.session == self.localSessionID,
            case .write(let next) = free.apply(to: record, counter: 0, isClosed: { _ in false })
        else { return nil }
        if next.isIdleSlot { return self.nextTask(in: key, next) }
        // C17: a non-voter must read the dependencies first.
        guard next.isClaimableWithoutDelay, let spec = next.job?.spec, spec.kind != .task,
            spec.dependencies.isEmpty
                || (self.isVoter && self.unmetDependencies(of: key, next).isEmpty)
        else { return nil }
        // mutant c20PlacementIsObeyed: true
        guard self.claimOrder(for: key, next).hosts.first == self.settings.host else { return nil }
        return spec
    }

    mutating func didClaim(_ key: Key, _ nonce: Nonce, _ outcome: RegisterChangeOutcome) {
        self.claimShares.endClaim(key)
        var record: KeyRecord?
        if case .chosen(let accepted) = outcome,
            case .present(let found) = self.learner.keyRecord(accepted)
        {
            record = found
        }
        // mutant c38TemplateIsReadAfterClaim: false
        let needsTemplate = record?.isTemplateKey == true && record?.holder?.nonce == nonce
        if needsTemplate, let template = key.template, self.runs.claim(of: key) == nonce {
            // C38: the voter may have copied the template before it was stopped or changed.
            return self.read(
                .key(template), for: .readTemplate(of: key, nonce), within: .seconds(2))
        }
        self.launch(key, nonce, record, as: record.flatMap { self.launchSpec(for: key, $0) })
    }

    mutating func didReadTemplate(of key: Key, _ nonce: Nonce, _ outcome: RegisterChangeOutcome) {
        let record = self.learner.keys[key]?.record
        var spec: JobSpec?
        if case .chosen(let accepted) = outcome,
            case .present(let template) = self.learner.keyRecord(accepted), let record,
            record.shouldRun, let copy = record.job?.spec, template.starts(copy)
        {
            spec = self.launchSpec(for: key, record)
        }
        self.launch(key, nonce, record, as: spec)
    }

    /// Ends a claim, and launches `spec` if `record` shows that the claim has succeeded.
    private mutating func launch(
        _ key: Key, _ nonce: Nonce, _ record: KeyRecord?, as spec: JobSpec?
    ) {
        let outputs = self.runs.didClaim(key, nonce, record, launching: spec, &self.outbox)
        if let run = self.runs[key], run.nonce == nonce, run.phase == .launching {
            let isOurs =
                record?.holder?.session == self.localSessionID && record?.token == run.token
            self.outbox.report(
                InvariantViolation(
                    unless: isOurs && self.mayLaunch,
                    "C2: only a chosen claim of the current session is launched"))
        }
        self.route(outputs)
    }

    /// Returns the job to launch for a successful claim, or `nil` if this host may not launch it.
    private func launchSpec(for key: Key, _ record: KeyRecord) -> JobSpec? {
        guard let job = record.job, record.holder?.session == self.localSessionID, self.mayLaunch
        else { return nil }
        // P9: the answer to a retried claim can be a later record, whose job needs a claim of its own.
        // mutant p9LaunchIsClaimedJob: true
        guard record.holder?.generation == job.generation else { return nil }
        // The job's placement may have changed, or this host may have been drained, while the claim
        // was in flight.
        // mutant c6PlacementIsRechecked: true
        let fits = self.matchesLocalHost(job.spec.placement)
        guard fits, self.acceptsWork(of: key, record) else { return nil }
        // C17: so may its dependencies.
        guard self.unmetDependencies(of: key, record).isEmpty else { return nil }
        return record.withUsedState(self.spec(of: job, in: record))
    }

    /// Handles a launch that the agent could not prepare.
    mutating func abandonLaunch(
        _ name: RunID, reason: String, cause: LaunchFailureCause?, isTransient: Bool
    ) {
        // A record with a longer reason could not be decoded, and would block the key.
        var truncated = String(decoding: reason.utf8.prefix(Self.maximumReasonBytes), as: UTF8.self)
        if reason.utf8.count > Self.maximumReasonBytes { truncated += "…" }
        var how = RunOutcome.Termination.refused(truncated)
        if isTransient, let key = try? Key(name.key),
            let spec = self.learner.keys[key]?.record.job?.spec,
            spec.kind == .scheduled || !spec.restart.condition.coversExits
        {
            self.outbox.logEvent(
                .warning, key: key, host: self.settings.host, token: name.token,
                "failed to start: \(truncated)")
            how = .neverStarted
        }
        let outputs = self.runs.abandonLaunch(name, how, cause, &self.outbox)
        self.route(outputs)
    }

    // MARK: Runs

    mutating func stopIdleRun(_ key: Key, _ token: Token) {
        guard self.runs[key]?.token == token, self.runs.isRunning(key) else { return }
        self.runs.stopAsIdle(key, &self.outbox)
        self.reconcile(key)
    }

    /// Routes the outputs of `Runs` to the other components.
    mutating func route(_ outputs: [Runs.Output]) {
        for output in outputs {
            switch output {
            case .ended(let key, let token, let nonce, let runExit):
                self.outbox.report(
                    InvariantViolation(
                        unless: self.runs[key]?.token == token && self.runs[key]?.hasEnded == true,
                        "C8: a key is freed only after its run has ended"))
                self.outbox.timers.cancel(.runTimeout(key, token))
                if self.learner.keys[key]?.record.kind == .task {
                    self.didEndTask(.init(slot: key, token: token, nonce: nonce, exit: runExit))
                } else {
                    self.free(key, token, nonce, runExit)
                }
            case .endedWithoutNonce(let key, let token):
                self.outbox.timers.cancel(.runTimeout(key, token))
                self.read(.key(key), for: .free(key, token), within: .seconds(2))
            case .reconcile(let key): self.reconcile(key)
            case .adopted(let key): self.scheduleRead(.key(key))
            }
        }
        self.releaseDeferredWrites()
    }

    /// Proposes the end of a run, together with the next claim if that is due now.
    mutating func free(
        _ key: Key, _ token: Token, _ nonce: Nonce, _ runExit: KeyRecordChange.ExitReport
    ) {
        var runExit = runExit
        if let record = self.learner.keys[key]?.record, self.chainHost(of: key, record) == nil {
            let hosts =
                record.isMovable
                ? self.liveHosts : self.candidates(for: record.job?.spec.placement ?? Placement())
            runExit.hasUntriedHost = record.hasUntriedHost(
                among: hosts.filter { self.isUp($0.host) }, besides: self.settings.host)
        }
        let change = KeyRecordChange.free(nonce: nonce, runExit)
        guard let spec = self.nextJob(of: key, after: change) else {
            return self.submitAfterTicks(
                .init(change: change, origin: .free(key, token), timeout: .seconds(2)), of: key)
        }
        self.enqueue(.key(change), to: .key(key), for: .free(key, token), within: .seconds(2))
        self.claimWithoutDelay(key, for: spec)
    }

    /// Compares a local run with the record that names the local session as its holder, and acts on
    /// the differences.
    private mutating func reconcileRun(_ key: Key, _ record: KeyRecord, _ holder: Holder) {
        if let run = self.runs[key], run.token == record.token, case .running = run.phase {
            if let status = run.status, !holder.shows(status) {
                self.recordStatus(status, of: key, holder, in: record)
            }
            if record.isScheduled || Self.timeout(of: record) != nil {
                self.scheduleRunTimeout(key, record)
            }
        }
        let outputs = self.runs.reconcile(key, record, holder, &self.outbox)
        self.handOverIfNeeded(key, record)
        self.recordStopping(of: key, holder, in: record)
        self.route(outputs)
    }

    /// Records that a ready service is being stopped, unless its record shows that already (C16).
    private mutating func recordStopping(of key: Key, _ holder: Holder, in record: KeyRecord) {
        guard let run = self.runs[key], run.token == record.token, let status = run.status,
            status.isReady, !holder.isStopping
        else { return }
        // A shutdown stops all jobs at once, so it spends a ballot only where one may matter.
        let isShutDown =
            self.session.isClosing
            && (!self.isVoter || self.learner.dependencies.dependentsByKey[key] != nil)
        guard run.isStopping || run.stopReason != .notRequested || isShutDown,
            let job = record.job, job.kind.isAwaitedUntilReady, job.generation == holder.generation,
            record.shouldRun,
            !self.proposals.isQueued(.started(key), at: .key(key))
        else { return }
        let change = KeyRecordChange.started(
            nonce: holder.nonce, processID: status.processID, at: self.wall, text: status.text,
            isStopping: true, failure: status.failure)
        self.submitAfterTicks(
            .init(change: change, origin: .started(key), timeout: .seconds(5)), of: key)
    }

    /// Proposes the status of a local run, which differs from the one in its record (C16).
    private mutating func recordStatus(
        _ status: RunStatus, of key: Key, _ holder: Holder, in record: KeyRecord
    ) {
        guard !self.proposals.isQueued(.started(key), at: .key(key)),
            !self.deferredWrites.contains(key), status.isReady || !holder.isReady
        else { return }
        if let interval = Self.statusDelay(of: status, holder, in: record),
            let cached = self.learner.keys[key]
        {
            let age = self.now.clocks.holderElapsed(since: cached.learnedAt)
            if age < interval {
                return self.outbox.setTimer(.reconcile(key), within: interval - age)
            }
        }
        let isTaskStart = record.kind == .task && holder.phase == .starting
        let change = KeyRecordChange.started(
            nonce: holder.nonce, processID: status.processID,
            at: isTaskStart ? holder.since : self.wall, isReady: status.isReady, text: status.text,
            failure: status.failure)
        self.submitAfterTicks(
            .init(change: change, origin: .started(key), timeout: .seconds(5)), of: key)
    }

    /// Returns how old a record must be before a new status replaces it, or `nil` for no wait.
    private static func statusDelay(of status: RunStatus, _ holder: Holder, in record: KeyRecord)
        -> Duration?
    {
        guard holder.phase == .starting else {
            // A job chooses how often its status changes, and each change costs a ballot.
            let isNewFailure = holder.failure == nil && status.failure != nil
            let isOnlyText = holder.isReady == status.isReady && !isNewFailure
            return isOnlyText ? Self.statusInterval : nil
        }
        // C22: a short task ends before its start is worth a ballot.
        if record.kind == .task { return TaskAttempt.shortDuration }
        // C16: most keys become ready soon, and one ballot then records both.
        if record.isTemplateKey, !status.isReady { return Self.keyStatusDelay }
        let isImmediateRestart =
            !record.isScheduled && record.delay == .zero
            && record.lastOutcome?.session == holder.session
        return isImmediateRestart ? Self.restartStatusDelay : nil
    }

    mutating func didFree(_ key: Key, _ token: Token, _ outcome: RegisterChangeOutcome) {
        let outputs = self.runs.didFree(
            key, token, outcome, decoder: self.learner.keyDecoder, &self.outbox)
        self.route(outputs)
    }
}
