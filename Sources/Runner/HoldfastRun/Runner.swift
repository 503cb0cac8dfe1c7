import CHoldfastLinux
import CHoldfastRun
import Glibc
import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux
import HoldfastRunCore

/// The event loop of `holdfast-run`, which executes the effects of `RunStateMachine`.
///
/// It has one thread, and sleeps until a descriptor or the machine's next deadline wakes it.
final class Runner {
    var run: PreparedRun
    var machine: RunStateMachine
    var log = JobLogPipeWriter()
    let membership: RunOwnershipCheck
    let epoll: Int32
    private let guardID = getppid()
    private let childSignals: Int32
    /// The answers to effects, which the machine gets after the effects of the current event.
    var answers: [RunEvent] = []
    private var isLogWatched = false

    /// The process that executes the job's command.
    ///
    /// It is kept after its exit for its kill switch.
    private var command: RunnerChild?
    /// The main process, and its pidfd if that could be opened.
    private var main: (processID: Int32, pidfd: Int32)?
    /// The running hooks and command probes.
    var helpers: [RunnerChild] = []
    /// The reload commands that have exited, but whose output pipe another process still holds.
    var exitedHelpers: [RunnerChild] = []
    var probe: SocketProbe?
    /// The process groups of killed helpers that may still have members.
    var dyingGroups: [Int32] = []
    /// The children that `pre_start` hooks left behind, which never stand for the job.
    private var bystanders: [Int32] = []
    /// The server of the job's pipes, if the run is attached to a client.
    private var attachment: AttachServer?
    /// Whether the guard has asked the runner to stop the job.
    private var isStopRequested = false
    /// Whether every process has had the stop signal.
    ///
    /// The guard would send it again to those that outlive the runner, and many programs take a
    /// second one as a request to exit without cleaning up.
    private var hasSignaledAll = false
    /// Whether the job has ended, and the runner only waits for its remaining processes.
    private var isLingering = false
    /// Whether the runner has reported itself as the run's process, because the job has exited.
    private var hasReplacedMain = false

    init(_ run: PreparedRun) throws(RunStepFailure) {
        self.run = run
        self.machine = RunStateMachine(
            run.plan, stopSignal: run.spec.stopSignal, processID: getpid(),
            waitsForOrphans: run.spec.waitsForOrphans)
        self.membership = RunOwnershipCheck(cgroup: run.cgroup)
        self.epoll = try System.check(holdfast_epoll_create(), "wait for events")
        self.childSignals = try System.check(holdfast_run_child_signalfd(), "wait for processes")
        // An exec would pass this setting on to the job.
        if run.plan.needsKeeper { try System.check(holdfast_become_subreaper(), "adopt orphans") }
        for fd in [self.childSignals, RunnerRequest.channelDescriptor] {
            try System.check(self.watch(fd), "wait for events")
        }
        if let secret = run.plan.job.attachSecret {
            let name = AttachSocketName(secret: secret, token: run.spec.name.token)
            self.attachment = try AttachServer(name, for: run, epoll: self.epoll, at: Self.now)
        }
    }

    private static var now: Duration {
        var time = timespec()
        clock_gettime(CLOCK_MONOTONIC, &time)
        return .nanoseconds(time.tv_sec * 1_000_000_000 + time.tv_nsec)
    }

    @discardableResult
    func watch(_ fd: Int32) -> Int32 { holdfast_epoll_add(self.epoll, fd, UInt64(fd), false) }

    /// Stops watching a descriptor.
    ///
    /// Closing it is not enough while a forked child has a copy.
    func unwatch(_ fd: Int32) { holdfast_epoll_remove(self.epoll, fd) }

    func supervise() -> Never {
        if self.attachment == nil {
            self.handle(.start)
        } else {
            // The run starts when its client has connected, which needs a reported process.
            RunnerProgram.send(.status(RunStatus(processID: getpid(), isReady: false)))
        }
        var event = holdfast_event()
        while true {
            self.serveAttachment()
            self.watchLog()
            var wakeUp = self.machine.nextWakeUp
            if let due = self.attachment?.nextWakeUp { wakeUp = min(wakeUp ?? due, due) }
            let remaining = wakeUp.map { ($0 - Self.now).wholeNanoseconds }
            let timeout = remaining.map { Int32(clamping: (max(0, $0) + 999_999) / 1_000_000) }
            // An attached run has no deadline while it moves data.
            if timeout ?? .max >= 1000, self.attachment == nil {
                holdfast_run_release_unused_memory()
            }
            // One event at a time, because handling it may close the descriptor of the next.
            let count = holdfast_epoll_wait(self.epoll, &event, 1, timeout ?? -1)
            if count == -EINTR {
                // All signals are blocked, so only a freeze or a stop interrupts the wait.
                self.handle(.thawed)
            } else if count > 0 {
                self.handleReady(Int32(truncatingIfNeeded: event.data))
            }
            if let due = self.machine.nextWakeUp, Self.now >= due {
                // A result or a thaw that has already arrived prevents a timeout.
                for _ in 0..<8 where holdfast_epoll_wait(self.epoll, &event, 1, 0) > 0 {
                    self.handleReady(Int32(truncatingIfNeeded: event.data))
                }
                self.handle(.timer)
            }
        }
    }

    private func handleReady(_ fd: Int32) {
        if fd == self.childSignals {
            // The guard sends SIGCONT with each thaw, because a freeze need not interrupt the wait.
            for _ in 0..<2 where holdfast_signalfd_read(fd) == SIGCONT { self.handle(.thawed) }
            self.reapChildren()
        } else if fd == RunnerRequest.channelDescriptor {
            self.receiveRequest()
        } else if fd == self.run.notifySocket?.descriptor {
            self.receiveNotifications()
        } else if fd == self.command?.startPipe {
            self.confirmExec()
        } else if let main = self.main, fd == main.pidfd {
            self.reapChildren()
            if self.main?.processID == main.processID { self.handleExit(of: main.processID, nil) }
        } else if fd == self.probe?.descriptor {
            self.unwatch(fd)
            self.advanceProbe()
        } else if fd == self.log.descriptor {
            self.log.flush()
        } else if let helper = (self.helpers + self.exitedHelpers).first(where: { $0.output == fd })
        {
            self.readOutput(of: helper)
        }
        self.deliverAnswers()
    }

    /// Moves the data of an attached run, and exits once all of its output is delivered.
    private func serveAttachment() {
        guard let attachment = self.attachment else { return }
        while let event = attachment.advance(log: &self.log, at: Self.now) { self.handle(event) }
        if self.isStopRequested { attachment.exitSoon(at: Self.now) }
        if attachment.isFinished(at: Self.now) { self.exit() }
        if attachment.awaitsReconnection, !exchange(&self.hasReplacedMain, with: true) {
            // The agent connects only to a socket of the reported process or of its runner.
            RunnerProgram.send(.status(RunStatus(processID: getpid(), isReady: true)))
        }
    }

    /// Waits for room in the log pipe while it is full, and reads the helpers' output otherwise.
    private func watchLog() {
        guard
            self.isLogWatched || self.log.isBlocked || !self.helpers.isEmpty
                || !self.exitedHelpers.isEmpty
        else { return }
        if self.isLogWatched != self.log.isBlocked {
            self.isLogWatched.toggle()
            let fd = self.log.descriptor
            holdfast_epoll_set_writing(self.epoll, fd, UInt64(fd), self.isLogWatched)
        }
        guard !self.log.isBlocked else { return }
        for helper in self.helpers + self.exitedHelpers where helper.isOutputPaused {
            helper.isOutputPaused = false
            if let fd = helper.output { self.watch(fd) }
        }
    }

    // MARK: - Events and effects

    func handle(_ event: RunEvent) {
        switch event {
        case .thawed: self.attachment?.didThaw(at: Self.now)
        case .executed: self.attachment?.commandDidStart()
        case .request(.stop): self.isStopRequested = true
        default: break
        }
        self.answers.append(event)
        self.deliverAnswers()
    }

    private func deliverAnswers() {
        while !self.answers.isEmpty {
            let event = self.answers.removeFirst()
            switch event {
            case .start, .timer, .taskFinished:
                let addresses = self.run.spec.addresses
                self.machine.hasAddresses =
                    addresses.isEmpty || InterfaceAddress.areFloating(addresses)
            default: break
            }
            for effect in self.machine.receive(event, at: Self.now) {
                self.perform(effect)
            }
        }
    }

    private func perform(_ effect: RunEffect) {
        switch effect {
        case .report(let report): RunnerProgram.send(report)
        case .start(let task): self.start(task)
        case .cancel(let task): self.cancel(task)
        case .terminate(let task):
            for helper in self.helpers where helper.task == task {
                helper.signal(SIGTERM)
                helper.signal(SIGCONT)
            }
        case .startMain: self.startMain()
        case .execute: self.execute()
        case .follow(let processID): self.follow(processID)
        case .signalMain(let number):
            if let main = self.main { holdfast_pidfd_send_signal(main.pidfd, number) }
        case .signalAll(let number):
            let isComplete = self.membership.signalAll(number)
            if number != SIGCONT { self.hasSignaledAll = isComplete }
        case .readPIDFile:
            let path = self.run.plan.job.pidFile ?? ""
            self.answers.append(.pidFileRead(PIDFile.read(path, self.membership)))
        case .listLeftovers:
            let children = RunOwnershipCheck.children(of: getpid())
            var names: [Int32: String] = [:]
            for child in children.prefix(OrphanProcessPolicy.namedProcessLimit) {
                names[child] = ProcStat.name(child)
            }
            self.answers.append(.leftoversListed(names, count: children.count))
        case .log(let message): self.log.append(message: message)
        case .exit:
            self.isLingering = true
            self.exitIfAlone()
        }
    }

    private func exitIfAlone() {
        guard self.isLingering,
            !self.hasSignaledAll || RunOwnershipCheck.children(of: getpid()).isEmpty
        else { return }
        self.isLingering = false
        guard let attachment = self.attachment else { self.exit() }
        attachment.jobDidExit()
    }

    private func exit() -> Never {
        self.command?.release(sparingGroup: true)
        self.awaitDyingGroups()
        self.log.finish()
        self.attachment?.pipes.keepInputOpenAfterExit()
        _exit(0)
    }

    private func receiveRequest() {
        let fd = RunnerRequest.channelDescriptor
        let size = holdfast_seqpacket_next_size(fd)
        guard size != -Int(EAGAIN) else { return }
        // The guard is gone, so nothing would enforce the lease. The kill switches end the job.
        guard size > 0, let bytes = System.read(fd, upTo: size) else { _exit(127) }
        if let request = try? RunnerRequest(bytes: bytes) { self.handle(.request(request)) }
    }

    private func receiveNotifications() {
        guard let command = self.command, let socket = self.run.notifySocket else { return }
        self.confirmExec()
        let notifications = socket.receive(
            self.run, self.membership, commandID: command.processID, mainID: self.main?.processID)
        for notification in notifications { self.handle(.notified(notification)) }
    }

    // MARK: - The job's processes

    private func execute() {
        self.awaitDyingGroups()
        self.log.finish()
        self.run.startAlarm()
        let failure = RunnableCommand(mainOf: self.run).execute(in: self.run, parent: self.guardID)
        {
            RunnerProgram.send(.executing)
        }
        self.answers.append(.setupFailed(failure))
    }

    private func startMain() {
        do throws(RunStepFailure) {
            if !self.run.plan.job.preStart.isEmpty {
                self.bystanders = RunOwnershipCheck.children(of: getpid())
            }
            try self.run.identity.assume(parent: self.guardID)
            let child = try RunnerChild(
                RunnableCommand(mainOf: self.run), for: nil, in: self.run,
                streams: self.attachment?.pipes.jobEnds ?? [])
            self.attachment?.pipes.closeJobEnds()
            self.command = child
            if let fd = child.startPipe { self.watch(fd) }
        } catch {
            self.answers.append(.setupFailed(error))
        }
    }

    /// Tells the machine whether the job's command was executed, once that is decided.
    private func confirmExec() {
        guard let command = self.command, let fd = command.startPipe,
            holdfast_poll_one(fd, 0) > 0
        else { return }
        self.unwatch(fd)
        if let failure = command.takeStartFailure() {
            waitpid(command.processID, nil, 0)
            return self.handle(.setupFailed(failure))
        }
        if let socket = self.run.notifySocket { self.watch(socket.descriptor) }
        self.handle(.executed(processID: command.processID))
    }

    private func follow(_ processID: Int32) {
        self.forgetMain()
        let pidfd = holdfast_pidfd_open(processID)
        self.main = (processID, pidfd)
        // The PID may have been reused since it was checked, unless it is that of a child.
        var information = siginfo_t()
        let isChild = waitid(P_PID, id_t(processID), &information, WEXITED | WNOHANG | WNOWAIT) == 0
        guard pidfd >= 0, isChild || self.membership.contains(processID) == true else {
            self.forgetMain()
            return self.answers.append(.processExited(processID, nil, survivor: self.survivor))
        }
        self.watch(pidfd)
    }

    private func forgetMain() {
        if let fd = self.main?.pidfd, fd >= 0 {
            self.unwatch(fd)
            close(fd)
        }
        self.main = nil
    }

    private func reapChildren() {
        for _ in 0..<256 {
            let processID = holdfast_peek_exited_child()
            guard processID > 0 else { return self.exitIfAlone() }
            // The machine must know what the process did and said before it learns of the exit.
            self.confirmExec()
            if self.machine.observes(processID) { self.receiveNotifications() }
            var raw: Int32 = 0
            guard waitpid(processID, &raw, WNOHANG) == processID else { continue }
            let status: RunExit.Status =
                raw & 0x7F == 0
                ? .exited(code: UInt8(raw >> 8 & 0xFF))
                : .signaled(UInt8(raw & 0x7F), dumpedCore: raw & 0x80 != 0)
            if let helper = self.helpers.first(where: { $0.processID == processID }) {
                self.finish(helper, status)
            } else if self.machine.observes(processID) {
                self.handleExit(of: processID, status)
            }
            self.bystanders.removeAll { $0 == processID }
        }
        // Continue after the other events.
        raise(SIGCHLD)
    }

    private func handleExit(of processID: Int32, _ status: RunExit.Status?) {
        if processID == self.main?.processID { self.forgetMain() }
        self.handle(.processExited(processID, status, survivor: self.survivor))
    }

    /// The oldest child that is neither a helper nor was left behind by one.
    private var survivor: Int32? {
        RunOwnershipCheck.children(of: getpid()).first { child in
            let group = getpgid(child)
            return !self.bystanders.contains(child)
                && !self.dyingGroups.contains { $0 == child || $0 == group }
                && !self.helpers.contains { $0.processID == child }
        }
    }
}
