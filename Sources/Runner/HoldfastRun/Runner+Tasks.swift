import CHoldfastLinux
import CHoldfastRun
import Glibc
import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux
import HoldfastRunCore

/// The hooks, probes and commands of a run.
extension Runner {
    func start(_ task: RunTask) {
        switch task {
        case .preStart(let index):
            let hook = self.run.plan.job.preStart[index]
            self.startHelper(hook.command, for: task, asRoot: hook.runsAsRoot)
        case .listenerCheck:
            let failure = self.run.plan.listeners.compactMap(self.ownership.failure(at:)).first
            if failure == nil { ListenerOwnershipCheck.admitProxy(self.run.plan) }
            self.answers.append(
                .taskFinished(task, failure ?? ListenerOwnershipCheck.accessFailure(self.run.plan)))
        case .readinessProbe(let probe), .healthProbe(let probe):
            switch probe {
            case .command(let command): self.startHelper(command, for: task)
            case .http(let path, let port, let namesLocalhost):
                self.startProbe(
                    task, port: port, http: HTTPProbe(path: path, namesLocalhost: namesLocalhost))
            case .tcp(let port): self.startProbe(task, port: port, http: nil)
            }
        case .reload(let command), .stop(let command):
            do {
                for path in try self.run.rereadEnvironmentFiles() {
                    self.log.append(
                        message:
                            "cannot read env_file \(path) again, so its earlier values are used")
                }
                let socket = self.run.notifySocket.map { ["NOTIFY_SOCKET=" + $0.address] }
                self.startHelper(command, for: task, adding: socket ?? [])
            } catch {
                self.answers.append(.taskFinished(task, error))
            }
        }
    }

    func cancel(_ task: RunTask) {
        if let probe = self.probe, probe.task == task {
            self.unwatch(probe.descriptor)
            self.probe = nil
        }
        guard let helper = self.helpers.first(where: { $0.task == task }) else { return }
        if task.isProbe { helper.killDescendants() }
        helper.signal(SIGKILL)
        self.retire(helper, sparingGroup: false)
    }

    // MARK: - Sockets

    private var ownership: ListenerOwnershipCheck {
        ListenerOwnershipCheck(membership: self.membership, environment: self.run.environment)
    }

    private func startProbe(_ task: RunTask, port: UInt16?, http: HTTPProbe?) {
        guard let target = port.map({ .port($0) }) ?? self.run.plan.listener else {
            let failure = RunStepFailure(
                "the probe names no port, and the job has no 'port' or 'socket'")
            return self.answers.append(.taskFinished(task, failure))
        }
        let address = port.flatMap {
            self.ownership.address(ofPort: $0, among: self.run.spec.addresses)
        }
        if case .readinessProbe = task, port != nil, address == nil,
            let failure = self.ownership.failure(at: target)
        {
            return self.answers.append(.taskFinished(task, failure))
        }
        self.probe = SocketProbe(
            task, to: target, at: address, http: http,
            hasProxyHeader: self.run.plan.expectsProxyHeader(at: target))
        self.advanceProbe()
    }

    func advanceProbe() {
        guard let probe = self.probe else { return }
        switch probe.advance() {
        case .awaitingReadable: self.watch(probe.descriptor)
        case .awaitingWritable:
            holdfast_epoll_set_writing(self.epoll, probe.descriptor, UInt64(probe.descriptor), true)
        case .finished(let failure):
            self.probe = nil
            self.answers.append(.taskFinished(probe.task, failure))
        }
    }

    // MARK: - Commands

    private func startHelper(
        _ arguments: [String], for task: RunTask, adding entries: [String] = [],
        asRoot: Bool = false
    ) {
        let extra = entries + (self.machine.mainProcessID.map { ["MAINPID=\($0)"] } ?? [])
        let command = RunnableCommand(arguments, self.run, adding: extra, asRoot: asRoot)
        do {
            let helper = try RunnerChild(command, for: task, in: self.run)
            self.helpers.append(helper)
            if let fd = helper.output { self.watch(fd) }
        } catch {
            self.answers.append(.taskFinished(task, error))
        }
    }

    /// Reads one chunk of output, and returns whether there was any.
    ///
    /// The output of probes is not logged, because it would repeat at every interval.
    @discardableResult
    func readOutput(of helper: RunnerChild) -> Bool {
        guard let fd = helper.output, let chunk = System.read(fd, upTo: 4096) else { return false }
        guard !chunk.isEmpty else {
            self.closeOutput(of: helper)
            return false
        }
        helper.lastLine.append(chunk)
        guard helper.task?.isProbe != true else { return true }
        self.log.append(chunk)
        if self.log.isBlocked {
            helper.isOutputPaused = true
            self.unwatch(fd)
        }
        return true
    }

    private func closeOutput(of helper: RunnerChild) {
        guard let fd = helper.output else { return }
        self.unwatch(fd)
        close(fd)
        helper.output = nil
    }

    /// Reports the result of a helper that has been reaped.
    func finish(_ helper: RunnerChild, _ status: RunExit.Status) {
        guard let task = helper.task else { return }
        var failure = helper.takeStartFailure()
        // A reload command may start the job's next main process.
        var sparesGroup = false
        if case .reload = task { sparesGroup = true }
        self.retire(helper, sparingGroup: sparesGroup)
        if failure == nil, status != .exited(code: 0) {
            let line = helper.lastLine
            failure = RunStepFailure(
                "the command " + RunStepFailure.describe(status),
                lastLine: self.run.environment.masked(line.bytes, isCut: line.isCut), status: status
            )
        }
        if failure == nil, case .preStart = task {
            self.run.startAlarm()
            do { _ = try self.run.rereadEnvironmentFiles() } catch { failure = error }
            holdfast_run_set_alarm(0)
        }
        self.handle(.taskFinished(task, failure))
    }

    private func retire(_ helper: RunnerChild, sparingGroup: Bool) {
        helper.release(sparingGroup: sparingGroup)
        _ = helper.takeStartFailure()
        // A pipe holds 16 chunks. Processes that the helper left may keep writing.
        for _ in 0..<17 where !self.readOutput(of: helper) { break }
        self.helpers.removeAll { $0 === helper }
        if sparingGroup, helper.output != nil {
            // The remaining processes would die of SIGPIPE if the pipe had no reader.
            return self.exitedHelpers = self.exitedHelpers.filter { $0.output != nil } + [helper]
        }
        self.closeOutput(of: helper)
        self.dyingGroups.removeAll { kill(-$0, 0) < 0 && kill($0, 0) < 0 }
        if !sparingGroup { self.dyingGroups.append(helper.processID) }
    }

    /// Waits briefly for killed helpers, which would otherwise count as the job's leftovers.
    func awaitDyingGroups() {
        var patienceMilliseconds = 200
        for group in self.dyingGroups {
            for target in [group, -group] {
                while patienceMilliseconds > 0, case let result = waitpid(target, nil, WNOHANG),
                    result >= 0
                {
                    guard result == 0 else { continue }
                    usleep(1000)
                    patienceMilliseconds -= 1
                }
            }
        }
    }
}

extension RunTask {
    var isProbe: Bool {
        switch self {
        case .readinessProbe, .healthProbe, .listenerCheck: true
        case .preStart, .reload, .stop: false
        }
    }
}
