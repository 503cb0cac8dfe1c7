internal import HoldfastCore
package import HoldfastRecords
package import HoldfastRunCore

/// The part of a job that decides whether a host can launch it (G34).
///
/// It has no name and no arguments, so that one rehearsal serves all jobs of a program.
package struct RehearsedLaunch: Codable, Hashable, Sendable {
    /// A program that must be in place before the launch.
    package struct Program: Codable, Hashable, Sendable {
        package var name: String
        package var use: RehearsalPlan.Program.Use
        package var field: JobField
        /// Whether no run can succeed without the program.
        package var isRequired = true
    }

    /// The command of a launch whose program is not rehearsed.
    package static let absentCommand = ["/"]

    private let job: [UInt8]
    private let usedStateDirectories: [String]
    package let programs: [Program]

    package init(_ job: JobSpec) {
        let program = Self.mainProgram(of: job)
        var spec = JobSpec(
            command: program.map { [$0] } ?? Self.absentCommand,
            environment: job.environment.map(Self.withoutSecret), directory: job.directory,
            user: job.user, group: job.group, attributes: job.attributes)
        spec.role = job.role
        spec.needsListedAccount = job.needsListedAccount
        spec.checks = job.checks
        // The commands of the cluster's alerts always get this check.
        if job.kind == .clusterAlerts, job.user == nil { spec.checks.insert(.environmentFile) }
        spec.container = job.container
        spec.container?.command = []
        var plan = job.plan
        plan.ready = nil
        plan.health = nil
        plan.stopCommand = []
        plan.preStart = plan.preStart.map {
            .init(command: [$0.command[0]], runsAsRoot: $0.runsAsRoot)
        }
        spec.plan = plan
        self.job = spec.plainBytes
        self.usedStateDirectories = job.usedStateDirectories
        self.programs = Self.programs(of: job, main: program)
    }

    /// A job with this launch, or `nil` if only a later release can read it.
    package var spec: JobSpec? {
        var spec = try? JobSpec(plainBytes: self.job)
        spec?.usedStateDirectories = self.usedStateDirectories
        return spec
    }

    /// The absolute paths that the launch names.
    package var paths: [String] {
        guard let spec = self.spec else { return [] }
        let searchPath = spec.environment.last { $0.name == "PATH" }?.value ?? ""
        var paths = self.programs.map(\.name) + searchPath.split(separator: ":").map(String.init)
        paths += spec.plan.environmentFiles.map(\.path) + [spec.directory ?? ""]
        paths += spec.plan.directories.map { $0.kind.names.parent + "/" + $0.name }
        paths += (spec.container?.volumes ?? []).map(\.source)
        return paths.filter { $0.hasPrefix("/") }
    }

    /// The size of the launch in bytes, without its small fields.
    package var byteCount: Int {
        self.programs.reduce(self.job.count) { $0 + $1.name.utf8.count }
    }

    /// Removes the value of a variable, unless a launch examines it.
    private static func withoutSecret(_ variable: EnvironmentVariable) -> EnvironmentVariable {
        let name = variable.name
        let isExamined =
            ["PATH", "LIB", "HOME"].contains(where: name.hasSuffix) || name.hasPrefix("LD_")
            || ["BASH_ENV", "SHELL", "LANG", "HOLDFAST_SOCKET"].contains(name)
        return isExamined ? variable : EnvironmentVariable(name: name, value: "")
    }

    /// Returns the program of the job's runs, unless tasks or alerts choose it.
    private static func mainProgram(of job: JobSpec) -> String? {
        guard job.container == nil else { return JobContainer.hostCommand.first }
        return job.kind.needsCommand || job.taskProgram != nil ? job.command.first : nil
    }

    private static func programs(of job: JobSpec, main: String?) -> [Program] {
        var programs: [Program] = []
        func add(_ command: [String], _ field: JobField, isRequired: Bool) {
            guard let name = command.first else { return }
            programs.append(Program(name: name, use: .helper, field: field, isRequired: isRequired))
        }
        let plan = job.plan
        if let hook = plan.preStart.first {
            // The hook may install or mount all other programs of the run.
            let use: RehearsalPlan.Program.Use = hook.runsAsRoot ? .rootHook : .helper
            programs.append(Program(name: hook.command[0], use: use, field: .preStart))
        } else {
            if let main { programs.append(Program(name: main, use: .main, field: .command)) }
            if let program = Self.firstProgram(ofShell: job.command) { programs.append(program) }
            // A service may build its own probe, and its deployment sees a probe that fails.
            let isUnwatched = job.kind.waitsForWork
            if case .command(let command)? = plan.ready?.probe {
                add(command, .ready, isRequired: isUnwatched)
            }
            if case .command(let command)? = plan.health?.probe {
                add(command, .health, isRequired: isUnwatched)
            }
            if case .command(let command)? = job.reload { add(command, .reload, isRequired: false) }
            add(plan.stopCommand, .stop, isRequired: false)
        }
        add(job.alertHooks.onFailure, .onFailure, isRequired: false)
        add(job.alertHooks.onRecovery, .onRecovery, isRequired: false)
        return programs
    }

    /// Returns the program with which a `shell` line begins, if that is a literal absolute path.
    private static func firstProgram(ofShell command: [String]) -> Program? {
        guard command.count >= 3, command.starts(with: ["/bin/sh", "-c"]) else { return nil }
        let line = command[2]
        let words = line.split(maxSplits: 2, whereSeparator: \.isWhitespace)
        guard let word = words.first == "exec" ? words.dropFirst().first : words.first,
            word.hasPrefix("/"), !line.contains("||"),
            word.allSatisfy({ $0.isLetter || $0.isNumber || "/._-+@".contains($0) })
        else { return nil }
        // The shell continues after a failed command, unless `&&` follows it.
        let rest = line.replacing("&&", with: "").replacing(">&", with: "").split(separator: "\n")
        let isAlone = rest.count == 1 && !rest[0].contains { ";|&(`".contains($0) }
        return Program(name: String(word), use: .shell, field: .command, isRequired: isAlone)
    }
}
