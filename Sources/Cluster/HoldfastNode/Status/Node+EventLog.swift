import HoldfastCore
import HoldfastGuardCore
import HoldfastRecords
import HoldfastSessions

/// Converts the difference between two chosen records into events for `holdfast events`.
extension Node {
    mutating func emitEvents(_ key: Key, _ before: KeyRecord?, _ now: KeyRecord) {
        // Routine task events would push all other events out of the log. Each task's record has
        // its own history.
        if now.kind == .task {
            if now.lastOutcome?.termination == .lost { self.emitEndEvent(key, before, now) }
            return
        }
        // So would those of a template's keys. The commands of users have audit records.
        if now.isTemplateKey || (!now.isInUse && before?.isTemplateKey == true) {
            if now.isFailedTemplateKey { self.emitEndEvent(key, before, now) }
            return
        }
        self.emitDefinitionEvents(key, before, now)
        self.emitLockEvents(key, before?.lock, now.lock)
        self.emitEndEvent(key, before, now)
        if let move = now.move, move != before?.move,
            move.phase == .blocked || move.phase == .refused
        {
            self.outbox.logEvent(
                .moveBlocked, key: key, host: move.origin, token: now.token,
                "cannot move off \(move.drain == nil ? "" : "draining host ")\(move.origin): \(move.reason ?? "")"
            )
        }
        let previous = now.token == before?.token ? before?.holder : nil
        if let holder = now.holder,
            previous == nil || (previous?.status == nil && holder.status != nil)
        {
            switch holder.phase {
            case .starting:
                self.outbox.logEvent(
                    .claimed, key: key, host: holder.session.host, token: now.token, "starting")
            case .running(let processID):
                self.outbox.logEvent(
                    .started, key: key, host: holder.session.host, token: now.token,
                    "running as process \(processID)")
                self.emitMoveEvent(key, now, to: holder)
            }
        }
        if let holder = now.holder, holder.isReady, previous?.isReady != true,
            now.job?.spec.needsRunner == true
        {
            self.outbox.logEvent(
                .ready, key: key, host: holder.session.host, token: now.token, "ready")
        }
        self.emitTickEvents(key, before?.schedule, now)
        if let ticks = now.mark?.givenUp, before != nil, ticks != before?.mark?.givenUp {
            self.emitEvent(aboutGivenUp: ticks, of: key, now)
        }
        guard now.idleReason != before?.idleReason ?? .none else { return }
        switch now.idleReason {
        case .none: break
        case .finished: self.outbox.logEvent(.finished, key: key, token: now.token, "finished")
        case .held: self.outbox.logEvent(.held, key: key, token: now.token, JobIdleReason.heldText)
        case .gaveUp:
            self.outbox.logEvent(
                .restartLimitReached, key: key, token: now.token,
                (now.hasFailedAsLoop ? "not restarted in a loop" : "restart limit reached")
                    + "; run 'holdfast start \(shell: key)' to try again")
        }
    }

    private mutating func emitEndEvent(_ key: Key, _ before: KeyRecord?, _ now: KeyRecord) {
        guard let last = now.lastOutcome, last != before?.lastOutcome else { return }
        let kind: ClusterEventLogEntry.Kind =
            last.termination == .lost ? .lost : last.status == .failed ? .runFailed : .ended
        self.outbox.logEvent(
            kind, key: key, host: last.session.host, token: last.token,
            Self.text(of: last, delay: now))
    }

    private mutating func emitMoveEvent(_ key: Key, _ now: KeyRecord, to holder: Holder) {
        guard let last = now.lastOutcome, last.session.host != holder.session.host else { return }
        let hosts = "\(last.session.host) → \(holder.session.host)"
        if last.status == .failed, let failures = now.hostFailures[last.session.host] {
            let reason =
                last.failedBeforeCommand
                ? "failed to start"
                : failures.count == 1 ? "failed" : "failed \(failures.count) times in a row"
            var event = ClusterEventLogEntry(
                kind: .moved, key: key, host: holder.session.host, token: now.token,
                text: "\(hosts), because it \(reason) on \(last.session.host)")
            event.from = last.session.host
            return self.outbox.add(.logEvent(event))
        }
        guard last.cause == .moved else { return }
        let downtime = Duration.milliseconds(
            max(0, holder.since.milliseconds - last.endedAt.milliseconds))
        let tenths = (downtime.wholeNanoseconds / 1_000_000 + 50) / 100
        var event = ClusterEventLogEntry(
            kind: .moved, key: key, host: holder.session.host, token: now.token,
            text: "\(hosts), down for \(tenths / 10).\(tenths % 10) s")
        event.from = last.session.host
        event.downtime = downtime
        self.outbox.add(.logEvent(event))
    }

    private mutating func emitDefinitionEvents(
        _ key: Key, _ before: KeyRecord?, _ now: KeyRecord
    ) {
        switch (before?.job, now.job) {
        case (nil, nil): break
        case (nil, _?): self.outbox.logEvent(.applied, key: key, "job created")
        case (_?, nil): self.outbox.logEvent(.deleted, key: key, "job deleted")
        case (let old?, let new?):
            if old.spec != new.spec { self.outbox.logEvent(.applied, key: key, "job updated") }
            guard old.isWanted != new.isWanted else { return }
            let stop = new.canStartOnDemand ? "stopping until it is needed" : "stop requested"
            self.outbox.logEvent(
                new.isWanted ? .startRequested : .stopRequested, key: key,
                new.isWanted ? "start requested" : stop)
        }
    }

    private static func text(of last: RunOutcome, delay record: KeyRecord) -> String {
        let how =
            switch last.termination {
            case .exited(let code): "exited with status \(code)"
            case .signalled(let signal, let dumpedCore):
                "killed by signal \(signal)" + (dumpedCore ? ", core dumped" : "")
            case .launchFailed(let step, let errorNumber):
                "failed to start: cannot "
                    + (LaunchStep(rawValue: step)?.description ?? "complete launch step \(step)")
                    + ": " + ErrnoText.text(errorNumber)
            case .refused(let reason): "failed to start: \(reason)"
            case .lost: "lost because its host failed or did not renew its lease in time"
            case .neverStarted where last.cause == .spontaneous && last.explanation == nil:
                "not started: the guard has a newer or still active run of this job"
            case .neverStarted: "assigned to a host but never started"
            }
        let cause = last.explanation.map { ", \($0)" } ?? ""
        let restart =
            record.holder == nil && record.shouldRun && record.delay > .zero
                && record.canStart(at: last.endedAt)
            ? "; restarting in \(Self.seconds(record.delay))" : ""
        return how + cause + OrphanProcessPolicy.text(stopped: last.details.orphanCount) + restart
    }

    private static func seconds(_ duration: Duration) -> String {
        let milliseconds = duration.wholeNanoseconds / 1_000_000
        return milliseconds % 1000 == 0 ? "\(milliseconds / 1000) s" : "\(milliseconds) ms"
    }

    mutating func emitEvents(_ host: HostName, _ before: SessionRecord?, _ now: SessionRecord) {
        // A write-back of the same session produces no event.
        guard before?.epoch != now.epoch || before?.isOpen != now.isOpen else { return }
        switch now.phase {
        case .open:
            self.outbox.logEvent(.hostJoined, host: host, "lease \(now.epoch) acquired")
        case .closed(.expired):
            self.outbox.logEvent(
                .hostDown, host: host, "lease \(now.epoch) expired; its jobs can fail over")
        case .closed(.byHolder):
            self.outbox.logEvent(.hostLeft, host: host, "lease \(now.epoch) released")
        }
    }
}

/// Converts changes of a lock's holders and waiters into events.
extension Node {
    mutating func emitLockEvents(_ key: Key, _ before: LockState?, _ now: LockState?) {
        guard before != now else { return }
        let isContended = before?.waiters.isEmpty == false || now?.waiters.isEmpty == false
        func log(_ kind: ClusterEventLogEntry.Kind, _ holder: LockHolder, _ text: String) {
            let session = holder.queueEntry.session
            var event = ClusterEventLogEntry(
                kind: kind, key: key, host: session.host, token: holder.token, text: text)
            event.isArchived =
                isContended || session.host == self.settings.host || self.isOver(session)
            self.outbox.add(.logEvent(event))
        }
        for holder in before?.holders ?? []
        where now?.holder(holder.queueEntry.nonce)?.token != holder.token {
            let isLost = self.isOver(holder.queueEntry.session)
            log(
                .unlocked, holder,
                (isLost ? "lock lost because its host failed" : "lock released")
                    + " (user \(holder.queueEntry.owner.name))")
        }
        for holder in now?.holders ?? []
        where before?.holder(holder.queueEntry.nonce)?.token != holder.token {
            let entry = holder.queueEntry
            log(.locked, holder, "locked by process \(entry.processID) of user \(entry.owner.name)")
        }
        guard isContended else { return }
        let known = Set((before?.waiters ?? []).map(\.nonce))
        for (ahead, waiter) in (now?.waiters ?? []).enumerated() where !known.contains(waiter.nonce)
        {
            self.outbox.logEvent(
                .queued, key: key, host: waiter.session.host,
                "process \(waiter.processID) of user \(waiter.owner.name) is waiting for "
                    + "the lock (\(ahead) ahead in the queue)")
        }
    }
}
