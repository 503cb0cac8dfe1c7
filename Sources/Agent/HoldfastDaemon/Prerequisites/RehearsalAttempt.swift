import HoldfastCore
import HoldfastGuardCore
import HoldfastRecords
import HoldfastRunCore
import HoldfastSpec

/// One launch on its way through a rehearsal, which names the job's field for each failed step (G34).
struct RehearsalAttempt {
    typealias Problem = PrerequisiteQuery.Problem

    private(set) var spec: JobSpec
    private var programs: [RehearsedLaunch.Program]
    /// The launch for the runner, for as long as its verdict is missing.
    private(set) var order: LaunchSpec?
    var problems: [Problem] = []

    init(_ spec: JobSpec, programs: [RehearsedLaunch.Program]) {
        self.spec = spec
        self.programs = programs
    }

    /// Removes all that the calling user may be unable to get.
    mutating func dropPrivileges() {
        self.spec.user = nil
        self.spec.group = nil
        self.spec.plan.capabilities = nil
        for index in self.spec.plan.preStart.indices {
            self.spec.plan.preStart[index].runsAsRoot = false
        }
        if self.programs.first?.use == .rootHook { self.programs[0].use = .helper }
    }

    /// Makes the order with `build`, which is the agent's part of a real launch.
    mutating func prepare(
        as permission: LaunchSpecBuilder.Permission, asCaller: Bool,
        _ build: (JobSpec) -> Result<LaunchSpec, LaunchPreparationError>
    ) throws(LaunchPreparationError) {
        var result = build(self.spec)
        if case .failure(let error) = result, error.cause == .program {
            let reason = ProgramPathResolver(self.spec).notFoundReason
            self.problems.append(
                Problem(.command, .invalid, "command '\(self.spec.command[0])' \(reason)"))
            // The other steps may have problems too.
            self.spec.command = RehearsedLaunch.absentCommand
            self.programs.removeAll { $0.use == .main }
            result = build(self.spec)
        }
        if case .failure(let error) = result, error.cause == .environmentNotAllowed,
            let variable = self.spec.environment.first(where: {
                !permission.programRules.permits(entry: "\($0.name)=\($0.value)")
            })
        {
            let text = "variable \(variable.name) is not allowed by 'allow.env'"
            return self.problems.append(Problem(.env, .forbidden, text))
        }
        var order = try result.get()
        // The guard itself performs the launch of a job without a plan.
        var plan =
            if let plan = try? RunnerPlan(bytes: order.plan) { plan } else {
                try RunnerPlan(self.spec, permission.account)
            }
        if asCaller {
            plan.userStateDirectory = RunPlan.Directory.Kind.state.names.parent
            plan.userRuntimeDirectory = RunPlan.Directory.Kind.runtime.names.parent
        }
        order.plan =
            RehearsalPlan(plan, programs: self.programs.map { .init($0.name, $0.use) }).bytes
        self.order = order
    }

    /// Notes that the agent would refuse the launch.
    mutating func note(_ error: LaunchPreparationError) {
        let isAccount = error.cause == .accountNotAllowed || error.cause == .operatorNotAllowed
        self.problems.append(
            Problem(isAccount ? .user : self.privilegedField, .forbidden, error.detail))
    }

    mutating func noteRefusalByGuard() {
        self.order = nil
        let text =
            "the guard's own copy of the host configuration, or its option --users, does not allow the job"
        self.problems.append(Problem(.user, .forbidden, text))
    }

    /// Notes the runner's verdict.
    mutating func note(_ findings: [RehearsalVerdict.Finding]) {
        self.order = nil
        self.problems += findings.compactMap(self.problem)
    }

    /// The field that needs more than an account.
    private var privilegedField: JobField {
        if self.spec.plan.preStart.contains(where: \.runsAsRoot) { return .preStart }
        if self.spec.plan.capabilities != nil { return .capabilities }
        return self.spec.container == nil ? .user : .container
    }

    private func problem(_ finding: RehearsalVerdict.Finding) -> Problem? {
        let plan = self.spec.plan
        let index = Int(finding.index)
        var problem = Problem(self.privilegedField, finding.obstacle, finding.text)
        switch finding.step {
        case .credentials: break
        case .container: problem.field = .container
        case .managedDirectory:
            guard let directory = plan.directories.dropFirst(index).first else { return nil }
            problem.field = JobField(rawValue: directory.kind.names.field) ?? .stateDirectory
            problem.directory = directory.name
        case .environmentFile:
            guard let file = plan.environmentFiles.dropFirst(index).first else { return nil }
            problem.field = .envFile
            if problem.isAbsence { problem.text = "file '\(file.path)' does not exist" }
            if problem.obstacle == .sharedAccount {
                problem.text = "the default account may not read the env_file '\(file.path)'"
            }
        case .workingDirectory:
            problem.field = .directory
            if problem.isAbsence, let path = self.spec.directory {
                problem.text = "directory '\(path)' does not exist"
            }
        case .program:
            guard let program = self.programs.dropFirst(index).first else { return nil }
            problem.field = program.field
            problem.isFatal = program.isRequired
        }
        return problem
    }
}
