import CHoldfastLinux
import CHoldfastRun
import Glibc
import HoldfastCore
import HoldfastGuardCore
import HoldfastRunCore

/// The job's command, or that of a hook or probe, ready to be executed under the host's rules.
struct RunnableCommand {
    /// A path, or a name to look up in the command's PATH.
    private let program: String
    private let arguments: [String]
    private let environment: [String]
    private let runsAsRoot: Bool
    /// Whether this is the job's own command, which messages call "its command".
    private let isMain: Bool

    /// Creates the command of a hook or probe.
    init(_ arguments: [String], _ run: PreparedRun, adding extra: [String], asRoot: Bool = false) {
        self.program = arguments[0]
        self.runsAsRoot = asRoot
        self.isMain = false
        self.environment = run.environment.entries(
            adding: extra, isRootHook: asRoot && run.spec.userID != 0)
        self.arguments = RunEnvironment.command(arguments, expanding: self.environment)
    }

    /// Creates the job's own command.
    init(mainOf run: PreparedRun) {
        var extra: [String] = []
        if let socket = run.notifySocket { extra.append("NOTIFY_SOCKET=" + socket.address) }
        if let period = run.plan.job.health?.watchdog {
            extra.append("WATCHDOG_USEC=\(period.wholeNanoseconds / 1000)")
        }
        self.program = run.spec.executable
        self.runsAsRoot = false
        self.isMain = true
        self.environment = run.environment.entries(adding: extra)
        self.arguments = RunEnvironment.command(run.spec.arguments, expanding: self.environment)
    }

    /// Replaces this process with the command.
    ///
    /// - Parameters:
    ///   - run: The run, which gives the user, directory, limits and rules.
    ///   - parent: The process whose death must kill this one.
    ///   - willExecute: Called when only the check of the program and the exec remain.
    /// - Returns: The failure, because a successful exec does not return.
    func execute(in run: PreparedRun, parent: Int32, willExecute: () -> Void = {}) -> RunStepFailure
    {
        var launch = self.launch(in: run)
        let path: String
        do throws(RunStepFailure) {
            try self.assumeUser(of: run, parent: parent)
            if self.needsEmptyDirectory(in: run) {
                try RunnerDirectory.enterEmptyDirectory(for: run.spec)
            } else {
                try self.enterDirectory(of: run)
            }
            path = try self.findProgram()
            try run.ulimits.apply()
        } catch {
            return error
        }
        launch.executable = UnsafePointer(strdup(path))
        // This also meets a hanging file system before the exec is announced.
        let exists = access(path, F_OK) == 0
        willExecute()
        holdfast_run_block_signals(false)
        holdfast_launch_execute(&launch)
        var failure = self.failure(of: launch, "")
        if launch.error == ENOENT, exists {
            failure.message += "; the program exists, but its interpreter does not"
        }
        failure.lastLine = self.displayName
        return failure
    }

    private func launch(in run: PreparedRun) -> holdfast_launch {
        var launch = holdfast_launch()
        launch.report = -1
        launch.allowed_directories = Self.vector(run.spec.programRules.directories)
        launch.forbidden_programs = Self.vector(run.spec.programRules.shells)
        launch.arguments = Self.vector(self.arguments)
        launch.environment = Self.vector(self.environment)
        // The main process of a container is holdfast-run, which the guard has checked.
        launch.needs_root_control =
            (self.runsAsRoot || run.spec.userID == 0) && !(self.isMain && run.plan.isContainer)
        return launch
    }

    func assumeUser(of run: PreparedRun, parent: Int32) throws(RunStepFailure) {
        var identity = run.identity
        if self.runsAsRoot {
            try System.checkErrno(setgroups(0, nil), "set its groups")
            try System.check(holdfast_run_set_user(0, 0), "switch to user root")
        } else {
            try identity.assume(parent: parent)
        }
        JobCredentials.tie(to: parent)
    }

    /// Returns whether root must stay out of the job's directory, from which interpreters and tools load files.
    func needsEmptyDirectory(in run: PreparedRun) -> Bool {
        self.runsAsRoot && run.spec.userID != 0 && !holdfast_is_root_controlled(run.directory)
    }

    func enterDirectory(of run: PreparedRun) throws(RunStepFailure) {
        var launch = holdfast_launch()
        launch.report = -1
        launch.allowed_directories = Self.vector(run.spec.programRules.directories)
        launch.directory = UnsafePointer(strdup(run.directory))
        guard holdfast_launch_enter_directory(&launch) < 0 else { return }
        let user = self.runsAsRoot ? "root" : run.identity.userName
        let isRule = launch.failed_step == HOLDFAST_STEP_DIRECTORY_RULE.rawValue
        throw self.failure(of: launch, isRule ? "" : " \(run.directory) as user \(user)")
    }

    /// Applies the host's rules to the program that `findProgram` has found, as `execute` would.
    func checkRules(for path: String, in run: PreparedRun) throws(RunStepFailure) {
        var launch = self.launch(in: run)
        launch.executable = UnsafePointer(strdup(path))
        guard holdfast_launch_check_program(&launch) < 0 else { return }
        var failure = self.failure(of: launch, "")
        failure.lastLine = self.displayName
        throw failure
    }

    /// The paths at which the program could be, in the order in which they are tried.
    var candidates: [String] {
        guard self.usesSearchPath else { return [self.program] }
        return self.environment.flatMap {
            $0.suffix(after: "PATH=")?.fields(separatedBy: ":") ?? []
        }
        .map { $0 + "/" + self.program }
    }

    var usesSearchPath: Bool { !self.program.utf8.contains(UInt8(ascii: "/")) }

    /// The name of the program, which omits any directory that came from PATH.
    private var displayName: String { RunDetails.truncated(self.arguments[0]) }

    private func failure(of launch: holdfast_launch, _ detail: String) -> RunStepFailure {
        let step = LaunchStep(rawValue: UInt8(truncatingIfNeeded: launch.failed_step)) ?? .execute
        let reason = step == .execute || step == .directory ? ": " + System.text(launch.error) : ""
        let action = step == .execute && !self.isMain ? "execute the command" : step.description
        let isRule = step == .programRule || step == .shellRule || step == .directoryRule
        return RunStepFailure(
            "cannot " + action + detail + reason,
            cause: step == .execute && !self.isMain ? nil : step.failureCause,
            obstacle: isRule ? .forbidden : LaunchObstacle(errorNumber: launch.error))
    }

    func findProgram() throws(RunStepFailure) -> String {
        guard self.usesSearchPath else { return self.program }
        var obstacle = LaunchObstacle.missing
        for path in self.candidates {
            var status = stat()
            if stat(path, &status) < 0 {
                if errno == EACCES { obstacle = .denied }
            } else if status.type == S_IFREG, status.st_mode & 0o111 != 0 {
                return path
            }
        }
        throw RunStepFailure(
            "\(self.isMain ? "its" : "the") program was not found in PATH",
            lastLine: self.displayName, cause: self.isMain ? .program : nil, obstacle: obstacle)
    }

    /// Returns a null-terminated array of C strings, which lives until the exec or the exit.
    private static func vector(_ strings: [String]) -> UnsafePointer<UnsafeMutablePointer<CChar>?> {
        let vector = UnsafeMutablePointer<UnsafeMutablePointer<CChar>?>.allocate(
            capacity: strings.count + 1)
        for (index, text) in strings.enumerated() {
            // A null pointer would end a list of rules early.
            guard let copy = strdup(text) else { _exit(127) }
            vector[index] = copy
        }
        vector[strings.count] = nil
        return UnsafePointer(vector)
    }
}
