package import HoldfastCore
package import HoldfastGuardCore
import HoldfastNode

/// The simulated job processes, which execute, exit, and are signaled, frozen, thawed and killed.
extension Simulation {
    /// Starts the process of a run, and checks that its launch is allowed.
    ///
    /// - Parameters:
    ///   - host: The index of the host.
    ///   - spec: The launch request.
    ///   - slot: The guard's slot for the run.
    ///   - wasPaused: Whether the machine was paused after the guard's last clock check.
    mutating func startProcess(
        _ host: Int, _ spec: LaunchSpec, _ slot: Int, wasPaused: Bool
    ) {
        let name = spec.name
        self.statistics.launches += 1
        let isShort = self.random.chance(self.plan.spontaneousExits) && !self.haveFaultsEnded
        let lifetime = self.random.duration(upTo: self.plan.maximumLifetime)
        var tickLifetime = Self.drawTickLifetime(spec, &self.random)
        if self.settings.hasOperators, self.random.chance(0.25) {
            tickLifetime = self.random.duration(upTo: .seconds(90))
        }
        self.hosts[host].children[name] = SimulatedProcess(
            name: name, slot: slot, guardIncarnation: self.hosts[host].guardIncarnation,
            epoch: spec.epoch,
            ignoresStop: self.random.chance(self.plan.ignoredStopSignals),
            exitCode: self.random.chance(1 - self.plan.failedExits) ? 0 : 1,
            hasSurvivor: self.random.chance(self.plan.ignoredStopSignals / 2),
            remainingLifetime: tickLifetime ?? (isShort ? lifetime : nil), status: .exited(code: 0))
        self.log(host, "child", "\(name) executes")
        self.startTask(host, name)
        self.startControlledJob(host, name)
        if self.settings.hasSupervision || self.settings.hasDeployments || self.settings.hasSets
            || self.settings.hasAddresses || self.settings.hasStoredTemplate
            || self.settings.hasBusiness
        {
            self.startJob(host, spec)
        }
        // A guard cannot detect a pause between its last clock check and the exec.
        if !wasPaused { self.checkLease(host, spec) }
        let execution = InvariantChecker.Execution(host: host, name: name, epoch: spec.epoch)
        if wasPaused {
            self.resumeStale(execution)
        } else if self.hasUndetectedPause(host) {
            self.checker.fail(
                .launchRequiresClaim,
                "\(name) is launched on \(self.names[host]), whose machine was paused before")
        } else {
            self.checker.recordExecutionStart(execution, isLaunch: true)
        }
        self.countFailover(host, name)
        self.scheduleExit(host, name)
    }

    /// Checks that no process is launched at or after the soft deadline (I8).
    ///
    /// The check uses the host's current clock readings, not the readings that the guard used.
    private mutating func checkLease(_ host: Int, _ spec: LaunchSpec) {
        let now = self.hosts[host].clock.read(at: self.now).clocks
        guard let limit = self.hosts[host].launchDeadline, limit.epoch == spec.epoch,
            !now.hasReached(limit.soft)
        else {
            self.checker.fail(
                .launchRequiresClaim,
                "\(spec.name) is launched on \(self.names[host]) without a lease")
            return
        }
    }

    private mutating func countFailover(_ host: Int, _ name: RunID) {
        guard let last = self.lastEnd.removeValue(forKey: name.key), last.host != host else {
            return
        }
        self.statistics.failovers += 1
        self.statistics.worstFailover = max(self.statistics.worstFailover, self.now - last.time)
    }

    mutating func scheduleExit(_ host: Int, _ name: RunID) {
        guard var child = self.hosts[host].children[name], let remaining = child.remainingLifetime
        else {
            return
        }
        child.timerID += 1
        child.endsAt = self.now + remaining
        if !child.isStopping { child.status = .exited(code: child.exitCode) }
        self.hosts[host].children[name] = child
        self.queue.add(.childEnds(host, name, timerID: child.timerID), at: self.now + remaining)
    }

    /// Makes a process exit within a second, if it would eventually exit spontaneously.
    mutating func shortenLifetime(_ host: Int, _ name: RunID) {
        guard let child = self.hosts[host].children[name], child.remainingLifetime != nil else {
            return
        }
        self.hosts[host].children[name]?.remainingLifetime = self.random.duration(upTo: .seconds(1))
        if !child.isFrozen { self.scheduleExit(host, name) }
    }

    mutating func endChild(_ host: Int, _ name: RunID, _ timerID: UInt64) {
        guard timerID != Self.execTimerID else { return self.finishPreparing(host, name) }
        guard let child = self.hosts[host].children[name], child.timerID == timerID,
            !child.isFrozen, !self.reportMainExit(host, name)
        else { return }
        self.finishChild(host, name)
    }

    /// Makes the main process of `key` exit now with the given status code.
    package mutating func endChild(of key: Key, code: UInt8) {
        for host in self.hosts.indices {
            for name in self.hosts[host].children.keys.sorted() where name.key == key.text {
                self.hosts[host].children[name]?.status = .exited(code: code)
                self.finishChild(host, name)
            }
        }
    }

    /// Makes a lock holder exit now.
    mutating func endLockHolder(_ host: Int, _ name: RunID) { self.finishChild(host, name) }

    /// Ends the main process.
    ///
    /// A surviving descendant keeps executing until it is signaled.
    mutating func finishChild(_ host: Int, _ name: RunID) {
        guard let child = self.hosts[host].children[name] else { return }
        let isEmpty = !child.hasSurvivor || child.isKilled || child.isStopping || child.hasMainEnded
        self.log(
            host, "child",
            "\(name) ends: \(child.status)\(isEmpty ? "" : ", but a descendant survives")")
        self.hosts[host].children[name]?.hasMainEnded = true
        if isEmpty { self.removeChild(host, name) }
        guard child.guardIncarnation == self.hosts[host].guardIncarnation else { return }
        let event: GuardEvent =
            if child.hasMainEnded {
                .emptied(slot: child.slot)
            } else if child.isAttachment {
                .attachment(.mainExited(slot: child.slot, isEmpty: isEmpty))
            } else {
                .mainExited(slot: child.slot, child.status, isEmpty: isEmpty)
            }
        self.deliverToGuard(host, .event(event))
    }

    mutating func removeChild(_ host: Int, _ name: RunID) {
        guard let child = self.hosts[host].children.removeValue(forKey: name) else { return }
        self.checker.recordExecutionEnd(name, on: host)
        self.checker.supervision.taskHosts[name] = nil
        if let nonce = child.lockNonce {
            self.lockHistory.recordLeaving(nonce, at: self.now - .zero)
        }
        if !child.isFrozen { self.lastEnd[name.key] = (host, self.now) }
    }

    mutating func signal(_ host: Int, _ name: RunID) {
        guard var child = self.hosts[host].children[name] else { return }
        self.log(host, "child", "\(name) is signaled\(child.ignoresStop ? " and ignores it" : "")")
        guard !child.ignoresStop else { return }
        child.isStopping = true
        child.status = .signaled(15, dumpedCore: false)
        child.remainingLifetime = self.random.duration(upTo: .milliseconds(200))
        self.hosts[host].children[name] = child
        if !child.isFrozen { self.scheduleExit(host, name) }
    }

    /// Sends SIGKILL to a process, which counts as executing until the signal takes effect.
    mutating func kill(_ host: Int, _ name: RunID) {
        guard let child = self.hosts[host].children[name] else { return }
        if !child.isKilled { self.log(host, "child", "\(name) is being killed") }
        self.hosts[host].children[name]?.isKilled = true
        self.hosts[host].children[name]?.status = .signaled(9, dumpedCore: false)
        let end = self.now + self.drawSignalLatency()
        self.queue.add(.childDies(host, name), at: end)
    }

    /// Returns a random latency for a kill or freeze.
    ///
    /// It is usually a few milliseconds, and exceeds K only if the plan has slow kills.
    private mutating func drawSignalLatency() -> Duration {
        if self.plan.slowKills > 0, !self.haveFaultsEnded, self.random.chance(self.plan.slowKills) {
            self.statistics.slowKills += 1
            return self.plan.slowKillDuration
        }
        let hasOnlyLinkFaults = self.settings.hasAddresses && self.settings.isCalm
        let isSlow = self.random.chance(self.haveFaultsEnded || hasOnlyLinkFaults ? 0 : 0.1)
        return self.random.duration(
            upTo: isSlow ? self.settings.lease.killDuration : .milliseconds(3))
    }

    mutating func completeKill(_ host: Int, _ name: RunID) {
        guard self.hosts[host].children[name]?.isKilled == true else { return }
        self.finishChild(host, name)
    }

    mutating func requestFreeze(_ host: Int, _ name: RunID) {
        guard let child = self.hosts[host].children[name] else { return }
        let latency = self.drawSignalLatency()
        if latency > self.settings.lease.wakeUpLatency { self.statistics.slowFreezes += 1 }
        self.queue.add(.childFreezes(host, name, timerID: child.timerID), at: self.now + latency)
    }

    mutating func completeFreeze(_ host: Int, _ name: RunID, _ timerID: UInt64) {
        guard var child = self.hosts[host].children[name], child.timerID == timerID,
            !child.isFrozen
        else { return }
        self.statistics.freezes += 1
        self.log(host, "child", "\(name) is frozen")
        child.isFrozen = true
        if let endsAt = child.endsAt { child.remainingLifetime = endsAt - self.now }
        child.endsAt = nil
        child.timerID += 1
        self.hosts[host].children[name] = child
        self.checker.recordExecutionEnd(name, on: host)
        self.freezeRunner(host, name)
        self.lastEnd[name.key] = (host, self.now)
        self.deliverToGuard(host, .event(.frozen(slot: child.slot)))
    }

    mutating func thaw(_ host: Int, _ name: RunID) {
        guard var child = self.hosts[host].children[name] else { return }
        child.timerID += 1
        let wasFrozen = child.isFrozen
        child.isFrozen = false
        if !wasFrozen, let endsAt = child.endsAt { child.remainingLifetime = endsAt - self.now }
        self.hosts[host].children[name] = child
        // A thaw cancels a freeze that has not taken effect, so a stale process is a valid holder
        // again.
        if wasFrozen || self.checker.isStale(name, on: host) {
            self.log(host, "child", "\(name) resumes")
            self.lastEnd[name.key] = nil
            self.checker.recordExecutionStart(
                InvariantChecker.Execution(host: host, name: name, epoch: child.epoch),
                isLaunch: false)
        }
        self.thawRunner(host, name)
        self.scheduleExit(host, name)
    }

    /// Returns the indices of the hosts on which `key` executes, in the order in which the
    /// processes started.
    package func hosts(executing key: Key) -> [Int] {
        self.checker.executing[key.text]?.map(\.host) ?? []
    }

    /// Returns the executing run of `key`, or `nil` unless there is exactly one.
    package func run(executing key: Key) -> RunID? {
        let executing = self.checker.executing[key.text] ?? []
        return executing.count == 1 ? executing[0].name : nil
    }
}

extension GuardRequest {
    var summary: String {
        switch self {
        case .adopt(let session): "adopt \(session.epoch)"
        case .renew(let epoch, let sequence, _): "renew \(epoch) \(sequence)"
        case .launch(let spec): "launch \(spec.name) of \(spec.epoch)"
        case .stop(let name, let immediately): "stop \(name)\(immediately ? " immediately" : "")"
        case .revoke(let name): "revoke \(name)"
        case .acknowledge(let name): "acknowledge \(name)"
        case .retire(let epoch): "retire \(epoch)"
        case .control(let name, _, let control): "control \(name): \(control)"
        case .rehearse: "rehearse"
        case .setDependencies(let name, let hashes): "\(name) has \(hashes.count) dependencies"
        case .attachment(let request): "\(request)"
        }
    }
}

extension GuardReport {
    var summary: String {
        switch self {
        case .hello(let hello):
            "hello, agent \(hello.agentNumber), session \(hello.session?.epoch ?? 0), "
                + "\(hello.runs.count) runs, retired through \(hello.retiredThrough)"
        case .adopted(let epoch): "adopted \(epoch)"
        case .renewed(let epoch, let sequence, let isFenced):
            "renewed \(epoch) \(sequence)\(isFenced ? ", fenced" : "")"
        case .launched(let name, _): "launched \(name)"
        case .refused(let name, let reason): "refused \(name): \(reason)"
        case .launchFailed(let name, let step, _): "launch of \(name) failed: could not \(step)"
        case .exited(let name, let end): "exited \(name), \(end.cause)"
        case .revoked(let name): "revoked \(name)"
        case .retired(let epoch): "retired \(epoch)"
        case .fenced(let epoch): "fenced \(epoch)"
        case .shuttingDown: "ending"
        case .stopping(let name): "stopping \(name)"
        case .rehearsed: "rehearsed"
        case .stuck(let names): "stuck \(names)"
        case .status(let name, let status): "\(name) is \(status.isReady ? "ready" : "starting")"
        case .controlled(let name, _, let result): "controlled \(name): \(result)"
        case .attachment(let report): "\(report)"
        }
    }
}
