internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastRecords
internal import HoldfastSpec

/// The job whose surroundings `holdfast run --like` copies.
struct JobModel {
    private let key: Key
    private let spec: JobSpec
    /// The host of the job's present or last run.
    private let host: String?

    /// Reads the job.
    ///
    /// - Throws: `CommandFailure` if it has no definition, or the user may not see all of it.
    init(_ key: Key, _ client: HoldfastClient) throws {
        let document = try client.send(EndpointRequest(.getKey, key.text))
        guard let job = document.job, document.withheld?.isEmpty != false else {
            throw CommandFailure(
                summary: "cannot run a command like '\(key)'",
                why: document.job == nil
                    ? "it is not a job" : "you may not see its command and its variables",
                next: document.job == nil
                    ? "run 'holdfast ps' to list the jobs"
                    : "run the command as the job's user, or as root",
                exitStatus: document.job == nil ? .badData : .notPermitted)
        }
        self.key = key
        self.spec = try job.storedSpec(of: key)
        self.host = document.host ?? document.last?.host
    }

    /// Returns a job that runs `command` as the model would, with `options` in place of its settings.
    func job(
        _ command: [String], _ options: JobOptions, _ placement: Placement
    ) throws -> JobDocument {
        var words = command
        if words[0].contains("/"), !words[0].hasPrefix("/"), options.directory == nil,
            let directory = self.spec.directory
        {
            words[0] = directory + "/" + words[0].trimmingPrefix("./")
        }
        var job = try options.makeJob(words, placement).spec()
        try self.copyAccount(to: &job)
        self.copySettings(to: &job)
        if var container = self.spec.container {
            container.command = command
            container.ports = []
            job.container = container
            job.command = JobContainer.hostCommand
            if options.leftovers == nil { job.leftovers = job.defaultLeftovers }
        }
        var lifted = self.spec.liftedChecks
        if job.plan.environmentFiles != self.spec.plan.environmentFiles {
            lifted.remove(.environmentFile)
        }
        job.checks = job.applicableChecks.subtracting(lifted)
        return JobDocument(try JobDocument(job).spec())
    }

    private func copyAccount(to job: inout JobSpec) throws(CommandFailure) {
        // A start empties the runtime directory, which the model may be using.
        job.plan.directories = self.spec.plan.directories.filter { $0.kind != .runtime }
        job.user = job.user ?? self.spec.user
        job.group = job.group ?? self.spec.group
        guard
            job.plan.directories.isEmpty
                || (job.user, job.group) == (self.spec.user, self.spec.group)
        else {
            throw CommandFailure(
                summary: "cannot run a command like '\(self.key)' as another user or group",
                why: "Holdfast manages directories for that job, which belong to its account",
                next: "omit --user and --group", exitStatus: .badData)
        }
    }

    private func copySettings(to job: inout JobSpec) {
        let model = self.spec
        let plan = self.spec.plan
        let names = Set(job.environment.map { ByteEqualString($0.name) })
        job.environment += model.environment.filter { !names.contains(ByteEqualString($0.name)) }
        job.environment.sort { ByteEqualString($0.name) < ByteEqualString($1.name) }
        job.directory = job.directory ?? model.directory
        job.attributes.merge(model.attributes) { own, _ in own }
        job.plan.environmentFiles = plan.environmentFiles + job.plan.environmentFiles
        job.plan.limits = RunPlan.ResourceLimits(
            memoryBytes: job.plan.limits.memoryBytes ?? plan.limits.memoryBytes,
            milliCPUs: job.plan.limits.milliCPUs ?? plan.limits.milliCPUs, pids: plan.limits.pids)
        if !model.refusesOutsideWork { job.refusesOutsideWork = false }
        job.isLiteral = model.isLiteral
        job.plan.ulimits = plan.ulimits
        job.plan.capabilities = plan.capabilities
        job.plan.protections = plan.protections
        let labels = Set(job.placement.require.map(\.name))
        job.placement.require += model.placement.require.filter { !labels.contains($0.name) }
        // Without that check, the job may keep its state on the disk of whichever host runs it.
        if model.liftedChecks.contains(.stateDirectory), job.hasMovableState, let host = self.host {
            job.placement.require.removeAll { $0.name == "host" }
            job.placement.require.append(Label(name: "host", value: host))
        }
        job.placement.require.sort()
        guard job.placement.prefer.isEmpty else { return }
        job.placement.prefer =
            self.host.map { [Label(name: "host", value: $0)] } ?? model.placement.prefer
    }
}
