import HoldfastCore
import HoldfastGuardCore
import HoldfastNode

/// The simulated guards: their life cycle, their connections to agents, and their kernel timers.
extension Simulation {
    mutating func startGuard(_ host: Int) {
        guard self.hosts[host].guardProcess == nil else { return }
        // A new guard first kills the processes that its predecessor left (G8).
        let isEmpty = self.hosts[host].children.values.allSatisfy(\.isUntracked)
        // mutant g8OrphansAreKilled: true
        guard isEmpty else { return self.killOrphans(host) }
        self.hosts[host].guardIncarnation += 1
        self.hosts[host].guardProcess = GuardStateMachine(
            GuardStateMachine.Settings(
                incarnation: self.random.next(), containment: .cgroup, allowedUsers: .any),
            rememberedKeyCount: self.settings.rememberedKeyCount)
        if self.settings.hasOperators { self.hosts[host].guardProcess?.launchLimit = 1 }
        self.hosts[host].preparing = [:]
        self.hosts[host].guardObserver = GuardObserver()
        self.hosts[host].slots = [:]
        self.hosts[host].attachedPIDs = [:]
        self.hosts[host].guardDisruptionMarker = self.hosts[host].disruptionMarker
        self.hosts[host].guardGeneration = self.hosts[host].generation
        self.log(host, "guard", "starts")
        self.scheduleConnect(host)
    }

    /// Kills the processes of an earlier guard, and retries the start of the new guard until they
    /// are gone (G8).
    private mutating func killOrphans(_ host: Int) {
        self.killReachableChildren(host)
        self.restartGuard(host, after: .milliseconds(5))
    }

    private mutating func killReachableChildren(_ host: Int) {
        for (name, child) in self.hosts[host].children.sorted(by: { $0.key < $1.key })
        where !child.isKilled && !child.isUntracked {
            self.kill(host, name)
        }
    }

    package mutating func restartGuard(_ host: Int, after delay: Duration = .zero) {
        self.queue.add(.guardStarts(host), at: self.now + delay)
    }

    /// Kills the guard with SIGKILL, after which the sentinel kills all jobs and lock holders
    /// (G10).
    ///
    /// Every simulated job has descendants outside its process group, which the kernel does not
    /// kill with the guard.
    package mutating func killGuard(_ host: Int) {
        guard self.hosts[host].guardProcess != nil else { return }
        self.log(host, "guard", "is killed")
        self.endGuard(host)
        // mutant g10SentinelKills: ()
        self.killReachableChildren(host)
    }

    /// Kills the guard and its sentinel at the same instant.
    ///
    /// Jobs execute until the agent or the next guard kills them. Lock holders are assumed to have
    /// no cgroup, so no guard finds them, and they execute for another second.
    package mutating func killGuardAndSentinel(_ host: Int) {
        guard self.hosts[host].guardProcess != nil else { return }
        for (name, child) in self.hosts[host].children.sorted(by: { $0.key < $1.key })
        where child.isAttachment {
            self.hosts[host].children[name]?.isUntracked = true
            self.hosts[host].children[name]?.remainingLifetime = .seconds(1)
            self.scheduleExit(host, name)
        }
        self.log(host, "guard", "is killed with its sentinel")
        self.endGuard(host)
    }

    /// Makes the agent that saw its guard die kill the jobs, and verify that none is left (G10,
    /// S10).
    mutating func checkDeadGuard(_ host: Int, _ agentIncarnation: UInt64) {
        guard self.hosts[host].agentIncarnation == agentIncarnation,
            self.hosts[host].agentCheckingDeadGuard == agentIncarnation
        else { return }
        if !self.hosts[host].isHung {
            // mutant g10AgentKills: ()
            self.killReachableChildren(host)
            let isEmpty = self.hosts[host].children.values.allSatisfy(\.isUntracked)
            // mutant s10ProofIsAwaited: true
            if isEmpty { return self.reportEmptied(host) }
        }
        self.queue.add(
            .deadGuardChecked(host, agentIncarnation: agentIncarnation),
            at: self.now + .milliseconds(20))
    }

    private mutating func reportEmptied(_ host: Int) {
        guard self.hosts[host].agentCheckingDeadGuard == self.hosts[host].agentIncarnation else {
            return
        }
        self.hosts[host].agentCheckingDeadGuard = nil
        self.log(host, "agent", "finds no process of its dead guard")
        self.deliverToAgent(host, .deadGuardProcessesExited)
    }

    private mutating func endGuard(_ host: Int) {
        self.hosts[host].guardProcess = nil
        // The proof of the guard's death includes that its addresses are gone (G30).
        self.hosts[host].interface.expiries = [:]
        self.updateAddresses(host)
        self.hosts[host].attachedPIDs = [:]
        self.hosts[host].guardIncarnation += 1
        self.hosts[host].guardStoppedUntil = nil
        self.hosts[host].guardInbox = []
        self.hosts[host].guardWakesAt = nil
        self.hosts[host].guardTimerID += 1
        self.hosts[host].kernelTimerID += 1
        self.hosts[host].kernelDeadline = nil
        self.hosts[host].slowLaunch = nil
        self.hosts[host].guardConnection = nil
        if let connection = self.hosts[host].connection {
            self.scheduleAfterReports(
                host, .connectionEnds(host, connection: connection, isDead: true))
        }
    }

    /// Sends SIGTERM to the guard, which shuts the host down gracefully.
    package mutating func terminateGuard(_ host: Int) {
        guard self.hosts[host].guardProcess != nil else { return }
        self.log(host, "guard", "receives SIGTERM")
        self.deliverToGuard(host, .event(.terminated))
    }

    /// Stops the guard with SIGSTOP, and continues it after `duration` unless the kernel timer
    /// kills it first.
    package mutating func stopGuard(_ host: Int, for duration: Duration) {
        guard self.hosts[host].guardProcess != nil, !self.hosts[host].isGuardStopped else {
            return
        }
        self.log(host, "guard", "is stopped for \(duration)")
        self.extendDetectionDeadline(host)
        self.hosts[host].guardStoppedUntil = self.now + duration
        self.queue.add(
            .guardContinues(host, incarnation: self.hosts[host].guardIncarnation),
            at: self.now + duration)
    }

    mutating func continueGuard(_ host: Int, _ incarnation: UInt64) {
        guard self.hosts[host].guardIncarnation == incarnation, self.hosts[host].isGuardStopped
        else { return }
        self.log(host, "guard", "resumes")
        self.hosts[host].guardStoppedUntil = nil
        let inputs = self.hosts[host].guardInbox
        self.hosts[host].guardInbox = []
        let resumedIncarnation = self.hosts[host].guardIncarnation
        self.finishSlowLaunch(host)
        // The kernel may deliver overdue timers before the queued inputs or after the first one.
        if self.random.chance(0.5) { self.deliverToGuard(host, .event(.enforced)) }
        for input in inputs where self.hosts[host].guardIncarnation == resumedIncarnation {
            self.deliverToGuard(host, input)
        }
        if self.hosts[host].guardIncarnation == resumedIncarnation {
            self.deliverToGuard(host, .event(.enforced))
        }
    }

    /// Kills the guard because its watchdog timer has expired (G4).
    mutating func fireKernelTimer(_ host: Int, _ incarnation: UInt64, _ timerID: UInt64) {
        guard self.hosts[host].guardIncarnation == incarnation,
            self.hosts[host].kernelTimerID == timerID
        else {
            return
        }
        self.statistics.guardsKilledByTimer += 1
        if self.hosts[host].guardProcess?.liveCount == 0 {
            self.checker.fail(
                .defect, "the kernel kills the guard of \(self.names[host]), which holds nothing")
        }
        self.log(host, "kernel", "the guard's watchdog timer expires")
        self.killGuard(host)
        self.restartGuard(host, after: self.restartDelay())
    }

    // MARK: Connections

    mutating func scheduleConnect(_ host: Int) {
        guard self.hosts[host].node != nil, self.hosts[host].guardProcess != nil,
            self.hosts[host].connection == nil
        else { return }
        self.queue.add(
            .connects(
                host, agentIncarnation: self.hosts[host].agentIncarnation,
                guardIncarnation: self.hosts[host].guardIncarnation),
            at: self.now + self.random.duration(upTo: .milliseconds(20)))
    }

    mutating func connect(_ host: Int, _ agentIncarnation: UInt64, _ guardIncarnation: UInt64) {
        guard self.hosts[host].agentIncarnation == agentIncarnation,
            self.hosts[host].guardIncarnation == guardIncarnation,
            self.hosts[host].connection == nil
        else { return }
        self.deliverToGuard(host, .connect(agentIncarnation: agentIncarnation))
    }

    mutating func endConnection(_ host: Int, _ connection: UInt64, isDead: Bool) {
        guard self.hosts[host].connection == connection else { return }
        self.hosts[host].connection = nil
        self.deliverToAgent(host, .guardLost(isDead: isDead))
        if isDead {
            self.hosts[host].agentCheckingDeadGuard = self.hosts[host].agentIncarnation
            self.checkDeadGuard(host, self.hosts[host].agentIncarnation)
        }
        self.scheduleConnect(host)
    }

    package mutating func disconnectGuard(_ host: Int) {
        guard let connection = self.hosts[host].connection else { return }
        self.log(host, "guard", "its connection to the agent breaks")
        self.hosts[host].guardConnection = nil
        self.endConnection(host, connection, isDead: false)
    }

    /// Sends a request from the agent to the guard.
    ///
    /// Requests on one socket arrive in order.
    mutating func sendToGuard(_ host: Int, _ request: GuardRequest, after delay: Duration) {
        self.log(host, "agent", "sends to its guard: \(request.summary)")
        guard let connection = self.hosts[host].connection else { return }
        if case .retire(let epoch) = request {
            self.hosts[host].lastRetirement = (connection, epoch)
        }
        if case .renew(let epoch, _, let deadlines) = request {
            self.hosts[host].launchDeadline = LaunchDeadline(epoch: epoch, soft: deadlines.soft)
        }
        let arrival = max(
            self.hosts[host].lastRequestArrival,
            self.now + delay + self.random.duration(upTo: .milliseconds(1)))
        // A launch is prepared on another thread, so later requests may overtake it.
        if delay == .zero { self.hosts[host].lastRequestArrival = arrival }
        self.queue.add(
            .requestArrives(
                host, request, connection: connection,
                guardIncarnation: self.hosts[host].guardIncarnation),
            at: arrival)
    }

    /// Schedules an event after all reports that are in flight from the guard.
    private mutating func scheduleAfterReports(_ host: Int, _ event: SimulationEvent) {
        let arrival = max(
            self.hosts[host].lastReportArrival,
            self.now + self.random.duration(upTo: .milliseconds(1)))
        self.hosts[host].lastReportArrival = arrival
        self.queue.add(event, at: arrival)
    }

    // MARK: Guard input

    mutating func deliverToGuard(_ host: Int, _ input: GuardInput) {
        guard self.hosts[host].guardProcess != nil else { return }
        if self.hosts[host].isGuardStopped {
            self.hosts[host].guardInbox.append(input)
            return
        }
        self.readVMClock(host)
        switch input {
        case .connect(let incarnation):
            guard self.hosts[host].agentIncarnation == incarnation,
                self.hosts[host].connection == nil
            else {
                return
            }
            // G8: a new guard has emptied the cgroups before it sends its hello.
            self.reportEmptied(host)
            self.hosts[host].connectionCount += 1
            self.hosts[host].connection = self.hosts[host].connectionCount
            self.hosts[host].guardConnection = self.hosts[host].connectionCount
            self.step(host, .agentConnected)
        case .request(let request, let connection):
            // The guard obeys only the connection of the newest agent (S11).
            guard self.hosts[host].guardConnection == connection else { return }
            if case .renew = request { self.reloadGuard(on: host) }
            self.step(host, .request(request))
        case .event(let event): self.step(host, event)
        }
    }

    /// Delivers one event to the guard, executes its effects, and then enforces any due deadlines.
    mutating func step(_ host: Int, _ event: GuardEvent) {
        let incarnation = self.hosts[host].guardIncarnation
        let now = self.hosts[host].clock.read(at: self.now).clocks
        let effects = self.hosts[host].guardProcess?.receive(event, at: now) ?? []
        self.checkGuard(after: event, effects, on: host)
        for effect in effects where self.hosts[host].guardIncarnation == incarnation {
            self.execute(effect, host)
        }
        guard self.hosts[host].guardIncarnation == incarnation, !self.hosts[host].isGuardStopped
        else { return }
        self.enforce(host)
        if self.hosts[host].guardProcess?.isLaunchDue(at: now) == true {
            self.step(host, .launchTurn)
        }
    }

    private mutating func enforce(_ host: Int) {
        let now = self.hosts[host].clock.read(at: self.now).clocks
        var actions: [(LeaseDeadlineEffect, Int)] = []
        let hasActed = self.hosts[host].guardProcess?.enforce(at: now) { actions.append(($0, $1)) }
        for (action, slot) in actions {
            guard let name = self.hosts[host].slots[slot] else { continue }
            switch action {
            case .signal: self.requestStop(host, name, isFenced: true)
            case .freeze: self.requestFreeze(host, name)
            case .kill: self.kill(host, name)
            }
        }
        if hasActed == true {
            self.step(host, .enforced)
        } else {
            var next = 0
            while let slot = self.hosts[host].guardProcess?.unverifiedKill(from: next) {
                next = slot + 1
                guard let name = self.hosts[host].slots[slot],
                    self.hosts[host].children[name]?.isKilled != false
                else { continue }
                self.log(host, "guard", "finds that \(name) is slow to die")
                let effects = self.hosts[host].guardProcess?.receive(.halted(slot: slot), at: now)
                for effect in effects ?? [] { self.execute(effect, host) }
            }
            self.checkKernelTimer(on: host)
            self.scheduleGuard(host, now)
            self.updateAddresses(host)
        }
    }

    mutating func wakeGuard(_ host: Int, _ timerID: UInt64) {
        guard self.hosts[host].guardTimerID == timerID else { return }
        self.hosts[host].guardWakesAt = nil
        guard !self.hosts[host].isGuardStopped, self.hosts[host].guardProcess != nil else { return }
        self.readVMClock(host)
        self.enforce(host)
    }

    /// Schedules a guard's next wake-up.
    ///
    /// The wake-up is normally less than G/2 late. After that, the kernel timer fires (G4).
    mutating func scheduleGuard(_ host: Int, _ now: HoldfastCore.ClockReading) {
        guard let duration = self.hosts[host].guardProcess?.nextWakeUp(after: now) else {
            self.hosts[host].guardWakesAt = nil
            self.hosts[host].guardTimerID += 1
            return
        }
        let due = self.now + self.hosts[host].clock.realDuration(of: duration)
        // Keep the scheduled wake-up if its delay is still within the limit.
        if let planned = self.hosts[host].guardWakesAt {
            let gap = planned - due
            if gap >= .zero, gap < self.maximumWakeUpDelay { return }
        }
        let wakes = due + self.drawWakeUpDelay()
        self.hosts[host].guardWakesAt = wakes
        self.hosts[host].guardTimerID += 1
        self.queue.add(.guardWakes(host, timerID: self.hosts[host].guardTimerID), at: wakes)
    }

    private mutating func execute(_ effect: GuardEffect, _ host: Int) {
        switch effect {
        case .report(let report):
            self.log(host, "guard", "reports \(report.summary)")
            if case .exited(let name, let exit) = report {
                self.checkLink(atExitOf: name, exit, on: host)
            }
            guard let connection = self.hosts[host].guardConnection else { return }
            let event = SimulationEvent.reportArrives(host, report, connection: connection)
            if case .attachment(.endOfList) = report {
                // The list is written and read together with the hello.
                self.queue.add(event, at: max(self.hosts[host].lastReportArrival, self.now))
            } else {
                self.scheduleAfterReports(host, event)
            }
        case .disconnectAgent:
            self.log(host, "guard", "closes the connection")
            guard let connection = self.hosts[host].guardConnection else { return }
            self.hosts[host].guardConnection = nil
            self.scheduleAfterReports(
                host, .connectionEnds(host, connection: connection, isDead: false))
        case .launch(let spec, let slot, let deadline): self.launch(host, spec, slot, deadline)
        case .runner(let slot, .stop(let isFenced)):
            guard let name = self.hosts[host].slots[slot] else { return }
            self.requestStop(host, name, isFenced: isFenced)
        case .signal(let slot) where self.hosts[host].preparing[slot] != nil,
            .kill(let slot) where self.hosts[host].preparing[slot] != nil:
            self.hosts[host].preparing[slot]?.isEnded = true
        case .signal(let slot):
            if let name = self.hosts[host].slots[slot] { self.signal(host, name) }
        case .kill(let slot):
            if let name = self.hosts[host].slots[slot] { self.kill(host, name) }
        case .thaw(let slot, let deadline): self.thaw(host, slot, deadline)
        case .release(let slot):
            self.releaseAttachment(host, slot)
            self.hosts[host].slots[slot] = nil
        case .attachment(let effect): self.execute(effect, host)
        case .closeLogPipe, .runner(_, .control), .sendSignal, .freeze, .reportFrozen: break
        case .invariantViolated(let violation):
            self.checker.fail(.defect, "the guard of \(self.names[host]): \(violation)")
        case .armKernelTimer(let moment): self.armKernelTimer(host, moment)
        case .disarmKernelTimer:
            self.hosts[host].kernelTimerID += 1
            self.hosts[host].kernelDeadline = nil
        case .exit:
            self.log(host, "guard", "exits gracefully")
            self.endGuard(host)
            self.restartAll(host)
        }
    }

    /// The maximum delay of a guard's wake-up.
    ///
    /// It exceeds G only if the plan has late guards.
    private var maximumWakeUpDelay: Duration {
        let wakeUp = self.settings.lease.wakeUpLatency
        return self.haveFaultsEnded || self.plan.lateGuards == 0 ? wakeUp / 2 : wakeUp * 4
    }

    private mutating func drawWakeUpDelay() -> Duration {
        let wakeUp = self.settings.lease.wakeUpLatency
        guard !self.haveFaultsEnded, self.random.chance(self.plan.lateGuards) else {
            return self.random.duration(upTo: wakeUp / 2)
        }
        self.statistics.lateGuards += 1
        return self.random.duration(upTo: wakeUp * 4)
    }

    /// Starts a slow launch, which blocks the guard until the exec.
    private mutating func launchSlowly(
        _ host: Int, _ spec: LaunchSpec, _ slot: Int, _ deadline: HoldfastCore.ClockReading
    ) {
        let duration = self.random.duration(upTo: self.plan.maximumLaunchDuration)
        self.statistics.slowLaunches += 1
        self.log(host, "guard", "takes \(duration) to launch \(spec.name)")
        self.extendDetectionDeadline(host)
        self.hosts[host].slowLaunch = SlowLaunch(spec: spec, slot: slot, deadline: deadline)
        self.hosts[host].guardStoppedUntil = self.now + duration
        self.queue.add(
            .guardContinues(host, incarnation: self.hosts[host].guardIncarnation),
            at: self.now + duration)
    }

    private mutating func finishSlowLaunch(_ host: Int) {
        guard let slow = self.hosts[host].slowLaunch else { return }
        self.hosts[host].slowLaunch = nil
        if slow.isAllowed {
            self.didLaunch(host, slow.spec, slow.slot, wasPaused: true)
        } else {
            self.finishLaunch(host, slow.spec, slow.slot, slow.deadline)
        }
    }

    private mutating func launch(
        _ host: Int, _ spec: LaunchSpec, _ slot: Int, _ deadline: HoldfastCore.ClockReading
    ) {
        if self.settings.hasOperators, self.random.chance(0.3) {
            self.fork(host, SlowLaunch(spec: spec, slot: slot, deadline: deadline))
        } else if !self.haveFaultsEnded, self.random.chance(self.plan.slowLaunches) {
            self.launchSlowly(host, spec, slot, deadline)
        } else {
            self.finishLaunch(host, spec, slot, deadline)
        }
    }

    /// The timer ID of the event with which a child reaches its exec.
    static let execTimerID = UInt64.max

    /// Forks a child that waits for the CPU, at most until its own timer kills it (G12).
    private mutating func fork(_ host: Int, _ launch: SlowLaunch) {
        self.statistics.slowLaunches += 1
        self.hosts[host].preparing[launch.slot] = launch
        let now = self.hosts[host].clock.read(at: self.now).clocks
        let limit = Duration.nanoseconds(launch.deadline.bootNanoseconds - now.bootNanoseconds)
        let wait = min(self.random.duration(upTo: .seconds(4)), limit + .milliseconds(1))
        self.queue.add(
            .childEnds(host, launch.spec.name, timerID: Self.execTimerID), at: self.now + wait)
        self.step(host, .forked(slot: launch.slot, processID: Int32(100 + launch.slot)))
    }

    mutating func finishPreparing(_ host: Int, _ name: RunID) {
        guard self.hosts[host].guardProcess != nil,
            let launch = self.hosts[host].preparing.values.first(where: { $0.spec.name == name })
        else { return }
        self.hosts[host].preparing[launch.slot] = nil
        guard !launch.isEnded else { return self.step(host, .launchTooLate(slot: launch.slot)) }
        self.finishLaunch(host, launch.spec, launch.slot, launch.deadline)
    }

    /// Pauses the machine between the guard's last clock check and the exec (S8).
    private mutating func pauseBeforeExec(
        _ host: Int, _ spec: LaunchSpec, _ slot: Int, _ deadline: HoldfastCore.ClockReading
    ) {
        self.statistics.pausesBeforeExec += 1
        self.hosts[host].slowLaunch = SlowLaunch(
            spec: spec, slot: slot, deadline: deadline, isAllowed: true)
        self.hosts[host].guardStoppedUntil = self.now
        self.queue.add(
            .guardContinues(host, incarnation: self.hosts[host].guardIncarnation), at: self.now)
        self.pause(host, for: self.random.duration(upTo: self.plan.maximumPauseDuration))
    }

    private mutating func didLaunch(
        _ host: Int, _ spec: LaunchSpec, _ slot: Int, wasPaused: Bool
    ) {
        self.hosts[host].slots[slot] = spec.name
        self.startProcess(host, spec, slot, wasPaused: wasPaused)
        self.step(host, .launched(slot: slot, processID: Int32(100 + slot)))
    }

    /// Completes a launch, after checking the deadline and the `vmclock` device again before the
    /// exec (G5, S8).
    private mutating func finishLaunch(
        _ host: Int, _ spec: LaunchSpec, _ slot: Int, _ deadline: HoldfastCore.ClockReading
    ) {
        let fails =
            self.random.chance(self.haveFaultsEnded ? 0 : self.plan.failedLaunches)
            || SimulatedJobBehavior(environment: spec.environment)?.defect(on: host) == .launchFails
        let now = self.hosts[host].clock.read(at: self.now).clocks
        // mutant g5RecheckedBeforeExec: false
        let isTooLate = now.hasReached(deadline)
        // mutant s8VMClockCheckedBeforeExec: false
        let isDisrupted = self.hasUndetectedPause(host)
        if isTooLate || isDisrupted {
            self.step(host, .launchTooLate(slot: slot))
        } else if fails {
            self.step(host, .launchFailed(slot: slot, .execute, errorNumber: 2))
        } else if self.plan.pauses > 0, !self.haveFaultsEnded,
            self.random.chance(self.plan.pausesBeforeExec)
        {
            self.pauseBeforeExec(host, spec, slot, deadline)
        } else {
            self.didLaunch(host, spec, slot, wasPaused: false)
        }
    }

    /// Thaws a run if the host's clock has not reached `deadline` (G3 °).
    private mutating func thaw(_ host: Int, _ slot: Int, _ deadline: HoldfastCore.ClockReading) {
        let now = self.hosts[host].clock.read(at: self.now).clocks
        guard let name = self.hosts[host].slots[slot], !now.hasReached(deadline) else { return }
        self.checkAddresses(atThawOf: name, on: host)
        self.thaw(host, name)
    }

    private mutating func armKernelTimer(_ host: Int, _ moment: HoldfastCore.ClockReading) {
        self.hosts[host].kernelDeadline = moment
        self.scheduleKernelTimer(host)
    }

    /// Schedules the expiry of the kernel timer, which uses only BOOTTIME.
    mutating func scheduleKernelTimer(_ host: Int) {
        self.hosts[host].kernelTimerID += 1
        guard let deadline = self.hosts[host].kernelDeadline else { return }
        let now = self.hosts[host].clock.read(at: self.now).clocks
        let duration = self.hosts[host].clock.realDuration(
            of: .nanoseconds(deadline.bootNanoseconds - now.bootNanoseconds))
        self.queue.add(
            .guardKilledByTimer(
                host, incarnation: self.hosts[host].guardIncarnation,
                timerID: self.hosts[host].kernelTimerID),
            at: self.now + duration)
    }
}
