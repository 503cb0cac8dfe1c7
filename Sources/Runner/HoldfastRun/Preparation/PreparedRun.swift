import CHoldfastLinux
import CHoldfastRun
import Glibc
import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux
import HoldfastRunCore

/// A run whose limits, directories, environment and mounts are in place.
///
/// The runner still has the guard's rights, and the plan is hostile input (G16). Every step that
/// would give the job more than its user has therefore requires `LaunchSpec.allowsRoot`.
struct PreparedRun {
    let spec: LaunchSpec
    let plan: RunnerPlan
    /// The directory of the run's cgroup, or `nil` if it has none.
    let cgroup: Int32?
    /// Whether the guard tracks only the runner's process group, which no child may then leave.
    let sharesProcessGroup: Bool
    let ulimits: JobUlimits
    var identity: JobCredentials
    private(set) var directory: String
    private(set) var environment: RunEnvironment
    private(set) var notifySocket: NotifySocket?

    /// Checks the credentials of a run, and changes nothing outside this process.
    init(
        unprepared spec: LaunchSpec, _ plan: RunnerPlan, cgroup: Int32? = nil,
        sharesProcessGroup: Bool = false
    ) throws(RunStepFailure) {
        self.spec = spec
        self.plan = plan
        self.cgroup = cgroup
        self.sharesProcessGroup = sharesProcessGroup
        self.directory = spec.directory
        self.identity = try JobCredentials(spec, plan)
        self.ulimits = JobUlimits(plan.job.ulimits, mayRaise: spec.allowsRoot)
        self.environment = RunEnvironment(
            spec.environment, defaultCount: Int(plan.defaultVariableCount))
        self.environment.isInert = plan.job.hasContainerVariables
        // The guard finds the run's processes by the tag, which is the runner's whole environment.
        if let tag = getenv("HOLDFAST_GUARD_RUN") {
            self.environment.runnerEntries.append("HOLDFAST_GUARD_RUN=" + String(cString: tag))
        }
        if plan.job.preStart.contains(where: { $0.runsAsRoot }) {
            try self.identity.requireRoot(for: "a 'pre_start' hook with 'user: root'")
        }
    }

    init(
        _ spec: LaunchSpec, _ plan: RunnerPlan, cgroup: Int32?, sharesProcessGroup: Bool
    ) throws(RunStepFailure) {
        try self.init(
            unprepared: spec, plan, cgroup: cgroup, sharesProcessGroup: sharesProcessGroup)
        self.startAlarm()
        defer { holdfast_run_set_alarm(0) }
        try CgroupLimits.apply(plan.job.limits, to: cgroup)
        try self.makeDirectories()
        if let path = plan.job.pidFile {
            try self.identity.withFileAccess { PIDFile.removeIfStale(path) }
        }
        for file in plan.job.environmentFiles { try self.read(file) }
        let files = plan.job.environmentFiles
        if !files.isEmpty,
            let text = self.environment.completeAlertText(lastChange: {
                files.reduce(.min) { max($0, EnvironmentFileReader.lastChange(of: $1.path)) }
            }),
            case let error = holdfast_run_set_input(text, text.utf8.count), error < 0
        {
            throw RunStepFailure("cannot pass the alert's text: " + System.text(-error))
        }
        if spec.arguments.starts(with: ["/bin/sh", "-c"]),
            let variable = self.environment.files.flatMap(\.contents.variables)
                .first(where: { !JobVariable.isShellName($0.name) })
        {
            JobLogPipeWriter.write(
                "/bin/sh can drop the variable on line \(variable.line) of an env_file, because of its "
                    + "name; use 'command' with a list of arguments instead of 'shell'")
        }
        if plan.usesNotifications { self.notifySocket = try NotifySocket(spec, plan) }
        try Sandbox.enter(plan, self.identity)
    }

    /// Makes the kernel kill the runner if a file system blocks it for the ready timeout.
    ///
    /// The guard reports a death by SIGALRM as a failed setup.
    func startAlarm() {
        holdfast_run_set_alarm(UInt32(clamping: max(5, self.plan.readyTimeout.components.seconds)))
    }

    /// Adds the variables of the next `env_file`.
    mutating func read(_ file: RunPlan.EnvironmentFile) throws(RunStepFailure) {
        let contents = try self.reader(of: file).read()
        self.environment.files.append(contents)
    }

    private func reader(of file: RunPlan.EnvironmentFile) -> EnvironmentFileReader {
        EnvironmentFileReader(
            file: file, identity: self.identity, rules: self.spec.programRules,
            isInert: self.environment.isInert, isStrict: self.plan.refusesUnclearVariables,
            sharesAccount: self.plan.sharesAccount)
    }

    private mutating func makeDirectories() throws(RunStepFailure) {
        for kind in RunPlan.Directory.Kind.allCases {
            var paths: [String] = []
            for directory in self.plan.job.directories where directory.kind == kind {
                paths.append(try ManagedDirectory(directory, self.plan, self.identity).prepare())
            }
            for path in paths { try self.requireNetwork(for: kind, at: path) }
            self.adopt(paths, as: kind)
        }
    }

    /// Throws if a state directory must be on a network file system, and is not.
    func requireNetwork(for kind: RunPlan.Directory.Kind, at path: String) throws(RunStepFailure) {
        guard kind == .state, self.plan.needsNetworkState else { return }
        let isOnNetwork = MountTable.isOnNetwork(path)
        guard isOnNetwork != true else { return }
        throw RunStepFailure(
            "the state_directory \(path) is on a local disk; pin the job with 'hosts.require', mount "
                + "a network file system there, or use 'cache_directory'",
            obstacle: isOnNetwork == nil ? .denied : .localDisk)
    }

    /// Tells the job where its directories of one kind are.
    mutating func adopt(_ paths: [String], as kind: RunPlan.Directory.Kind) {
        guard let first = paths.first else { return }
        self.environment.runnerEntries.append(
            kind.names.variable + "=" + paths.joined(separator: ":"))
        if kind == .state, self.plan.startsInStateDirectory { self.directory = first }
    }

    /// Reads the environment files again, because a hook or an operator may have changed them.
    ///
    /// - Returns: The paths of the files that keep their earlier variables, because they are gone,
    ///   `protect` hides them, or the runner no longer has the rights to read them.
    mutating func rereadEnvironmentFiles() throws(RunStepFailure) -> [String] {
        var unreadable: [String] = []
        for (index, file) in self.plan.job.environmentFiles.enumerated() {
            if let contents = try self.reader(of: file).reread() {
                self.environment.replaceFile(at: index, with: contents)
            } else if !self.environment.files[index].contents.variables.isEmpty {
                unreadable.append(file.path)
            }
        }
        return unreadable
    }
}
