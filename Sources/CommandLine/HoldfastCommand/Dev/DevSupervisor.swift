internal import Glibc
internal import HoldfastCore
internal import HoldfastProcesses
internal import HoldfastSystem

/// Keeps the agents and guards of a development cluster running, and shuts them down on a
/// termination signal.
///
/// The supervisor runs on the main thread. It waits in sigtimedwait(2) for a child to exit, a
/// termination signal or the next scheduled restart.
struct DevSupervisor {
    /// How long a guard has during shutdown to stop its jobs and report their exits.
    private static let guardTimeoutSeconds = 20.0
    private static let agentTimeoutSeconds = 5.0
    private static let formationTimeoutSeconds = 60.0

    private var children: [DevClusterChildProcess]
    private let signals = MainThreadSignals.block([SIGINT, SIGTERM, SIGHUP, SIGCHLD])
    private let report: (_ host: String, _ text: String) -> Void

    /// Creates a supervisor, and blocks the signals that it handles in this thread and in all
    /// threads started later.
    ///
    /// `report` is called with one line for each start, exit or failure of a process.
    init(
        _ programs: [DevProcessSpec], report: @escaping (_ host: String, _ text: String) -> Void
    ) {
        self.children = programs.map(DevClusterChildProcess.init)
        self.report = report
    }

    /// Starts all processes and supervises them until a termination signal arrives or the cluster
    /// cannot be started.
    ///
    /// - Returns: The reason why the cluster cannot be started, or `nil` after a signal.
    mutating func run(forming bootstrap: DevBootstrap) -> CommandFailure? {
        let deadline = Self.nowSeconds() + Self.formationTimeoutSeconds
        while true {
            self.startDueChildren()
            let wakeUp = self.nextStart ?? (bootstrap.obstacle == nil ? nil : deadline)
            switch self.waitForSignal(until: wakeUp) {
            case SIGCHLD, 0: self.reap(isShuttingDown: false)
            default:
                self.shutDown()
                return nil
            }
            self.reportCrashLoops()
            guard
                let failure = self.startupFailure(bootstrap, isLate: Self.nowSeconds() >= deadline)
            else { continue }
            self.shutDown()
            return failure
        }
    }

    /// Returns the error to report if the cluster does not form, or if the store or a process of
    /// every host is in a crash loop.
    private func startupFailure(_ bootstrap: DevBootstrap, isLate: Bool) -> CommandFailure? {
        let obstacle = bootstrap.obstacle
        let crashLooping = self.children.filter(\.isCrashLooping)
        let hosts = Set(self.children.filter { $0.program.role != .store }.map(\.program.host))
        let isHopeless =
            Set(crashLooping.map(\.program.host)) == hosts || bootstrap.isNew && obstacle != nil
        if let child = crashLooping.first(where: { isHopeless || $0.program.role == .store }) {
            return child.failure
        }
        guard isLate, let obstacle else { return nil }
        return self.children.lazy.compactMap(\.failure).first
            ?? CommandFailure(
                summary: "the cluster did not form in \(Int(Self.formationTimeoutSeconds)) seconds",
                why: obstacle,
                next:
                    "run 'holdfast doctor'. To keep the logs, use 'holdfast dev --directory PATH'",
                exitStatus: .unavailable)
    }

    /// Reports each new crash loop once.
    ///
    /// The other hosts keep running.
    private mutating func reportCrashLoops() {
        for index in self.children.indices where self.children[index].needsCrashLoopReport {
            let child = self.children[index]
            self.children[index].isCrashLoopReported = true
            self.log(
                child.program,
                "keeps failing to start, so this host is down: \(child.failure?.why ?? ""). Retrying "
                    + "in the background; see \(child.program.logPath)")
        }
    }

    // MARK: - Supervision

    private mutating func startDueChildren() {
        let now = Self.nowSeconds()
        for index in self.children.indices {
            guard case .waiting(let time) = self.children[index].state, time <= now else {
                continue
            }
            let isFirst = self.children[index].startCount == 0
            let program = self.children[index].program
            let text: String
            do {
                let process = try self.children[index].start(at: now)
                text = "\(isFirst ? "started" : "restarted") (pid \(process.processID))"
            } catch {
                text = "cannot be started: \(program.executable): \(error.fragment)"
            }
            if !self.children[index].isCrashLoopReported { self.log(program, text) }
        }
    }

    private var nextStart: Double? {
        self.children.compactMap {
            if case .waiting(let time) = $0.state { time } else { nil }
        }.min()
    }

    private mutating func reap(isShuttingDown: Bool) {
        for index in self.children.indices {
            guard let exit = self.children[index].process?.exit else { continue }
            let program = self.children[index].program
            let exitText =
                switch exit {
                case .exited(let status): "exited \(status)"
                case .signaled(let signal): "killed by signal \(signal)"
                }
            guard !isShuttingDown else {
                self.children[index].recordFinalExit()
                self.log(program, exitText)
                continue
            }
            let wasReported = self.children[index].isCrashLoopReported
            let delay = self.children[index].recordExit(
                exit, at: Self.nowSeconds())
            guard !wasReported else { continue }
            let last = self.children[index].failure.map { " (\($0.why))" }
            self.log(
                program, "\(exitText), restarting in \(Formatting.duration(delay))\(last ?? "")")
        }
    }

    // MARK: - Shutdown

    /// Stops all processes.
    ///
    /// A second termination signal cuts the wait short. Guards are stopped first, so that they can
    /// stop their jobs and report the exits to their agents.
    private mutating func shutDown() {
        self.report("", "shutting down: stopping jobs first")
        for index in self.children.indices { self.children[index].cancelRestart() }
        for (role, timeout) in [
            (DevProcessSpec.Role.guardProcess, Self.guardTimeoutSeconds),
            (.agent, Self.agentTimeoutSeconds), (.store, Self.agentTimeoutSeconds),
        ] {
            self.signal(role, SIGTERM)
            // A stopped process does not handle SIGTERM until it is continued.
            self.signal(role, SIGCONT)
            self.waitForExit(of: role, until: Self.nowSeconds() + timeout)
            self.signal(role, SIGKILL)
            self.waitForExit(of: role, until: Self.nowSeconds() + Self.agentTimeoutSeconds)
        }
    }

    private mutating func waitForExit(of role: DevProcessSpec.Role, until deadline: Double) {
        while self.children.contains(where: { $0.program.role == role && $0.process != nil }) {
            switch self.waitForSignal(until: deadline) {
            case SIGCHLD: self.reap(isShuttingDown: true)
            case 0:
                self.reap(isShuttingDown: true)
                if Self.nowSeconds() >= deadline { return }
            default:
                self.report("", "shutting down immediately")
                return
            }
        }
    }

    private func signal(_ role: DevProcessSpec.Role, _ number: CInt) {
        for child in self.children where child.program.role == role {
            child.process?.send(signal: number)
        }
    }

    // MARK: - Waiting

    /// Waits for a signal and returns its number, or returns 0 on timeout.
    private func waitForSignal(until time: Double?) -> CInt {
        var signals = self.signals
        guard let time else {
            let number = sigwaitinfo(&signals, nil)
            return number < 0 ? 0 : number
        }
        let seconds = max(0, time - Self.nowSeconds())
        var timeout = timespec(
            tv_sec: Int(seconds), tv_nsec: Int((seconds - seconds.rounded(.down)) * 1_000_000_000))
        let number = sigtimedwait(&signals, nil, &timeout)
        return number < 0 ? 0 : number
    }

    private func log(_ program: DevProcessSpec, _ text: String) {
        self.report(program.host, "\(program.role.rawValue) \(text)")
    }

    private static func nowSeconds() -> Double {
        var time = timespec()
        clock_gettime(CLOCK_MONOTONIC, &time)
        return Double(time.tv_sec) + Double(time.tv_nsec) * 1e-9
    }
}
