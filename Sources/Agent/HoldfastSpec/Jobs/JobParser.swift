package import HoldfastCore
package import HoldfastRecords

/// Parses one job definition by applying the fields of a YAML mapping to a default `JobSpec`.
struct JobParser {
    var spec = JobSpec.allDefaults
    /// The position of the value of `command` or `shell`, or `nil` if the job has neither.
    var commandPosition: SourcePosition?
    var schedule: ParsedSchedule?
    /// The checks that `unchecked` names, including those that do not apply.
    var unchecked: LaunchChecks = []
    /// Whether `restart` sets more than `move_after`.
    var hasRestartPolicy = false
    /// Whether `restart` sets `policy`.
    var hasRestartCondition = false
    /// Whether `extra_ports` lists a port.
    var hasExtraPorts = false
    /// Whether this definition is the `defaults` section.
    var isDefaults = false
    /// The source position of each field that is set.
    var fieldPositions: [JobField: SourcePosition] = [:]
    /// The commands and variables that YAML reads differently from how they look.
    private(set) var misreadValues: [MisreadValue] = []
    /// The job, template and defaults that were merged to form this definition, each already
    /// validated.
    ///
    /// Empty if the definition was not merged.
    let layers: [JobParser]
    /// Whether the definition was parsed without errors.
    private(set) var isValid = true

    /// Parses the job definition in `tree`.
    ///
    /// `subject` names the definition in error messages, such as "a job".
    init(
        _ tree: YAMLNode, of subject: String, from layers: [JobParser] = [],
        _ diagnostics: inout DiagnosticCollector
    ) {
        let initialErrorCount = diagnostics.count
        self.layers = layers
        let table = YAMLFieldTable(
            tree, of: subject, known: JobField.names, rejected: JobField.rejectedFields,
            &diagnostics)
        for field in JobField.allCases {
            guard let node = table[field.rawValue] else { continue }
            self.fieldPositions[field] = node.position
            field.codec.read(node, &self, &diagnostics)
            self.misreadValues += MisreadValue.all(in: node, of: field)
        }
        if let key = self.schedule?.after, !self.spec.dependencies.contains(key) {
            self.spec.dependencies = (self.spec.dependencies + [key]).sorted()
            self.fieldPositions[.dependsOn] =
                self.fieldPositions[.dependsOn] ?? self.fieldPositions[.schedule]
        }
        // Skip this check after merging. An inherited default that does not apply to the job is
        // ignored.
        if layers.isEmpty { self.checkConflicts(table, &diagnostics) }
        for field in JobFieldCodec.disallowedInQueues where self.spec.queue != nil {
            guard let position = self.fieldPositions[field] else { continue }
            diagnostics.report(
                position,
                "a queue cannot have '\(field.rawValue)': "
                    + (field == .runtimeDirectory
                        ? "each task would empty it while others run; use 'protect: [tmp]'"
                        : "it runs the tasks added with 'holdfast queue add'"))
        }
        if self.spec.maxInstances != nil { self.checkTemplate(&diagnostics) }
        self.isValid = diagnostics.count == initialErrorCount
    }

    /// Reports the fields that a stored template cannot have.
    private func checkTemplate(_ diagnostics: inout DiagnosticCollector) {
        let subject = "a template with 'max_instances' cannot have"
        for field in JobFieldCodec.disallowedInTemplates {
            guard let position = self.fieldPositions[field] else { continue }
            diagnostics.report(
                position,
                "\(subject) '\(field.rawValue)': callers start its keys, which exist only while they run"
            )
        }
        if self.layers.isEmpty, self.hasRestartCondition || self.spec.restart.limit != nil,
            let position = self.fieldPositions[.restart]
        {
            diagnostics.report(
                position,
                "\(subject) a restart 'policy' or 'limit': a key starts again for its next caller; "
                    + "set only 'delay' and 'max_delay'")
        }
    }

    /// Returns whether the job has a field only because the `defaults` section sets it.
    func inheritsFromDefaults(_ field: JobField) -> Bool {
        !self.layers.isEmpty
            && self.layers.allSatisfy { $0.isDefaults || $0.fieldPositions[field] == nil }
    }

    /// Reports fields of one definition that are mutually exclusive.
    private func checkConflicts(_ table: YAMLFieldTable, _ diagnostics: inout DiagnosticCollector) {
        if table[JobField.command.rawValue] != nil, let shell = table[JobField.shell.rawValue] {
            diagnostics.report(shell.position, "a job cannot have both 'command' and 'shell'")
        }
        guard table[JobField.schedule.rawValue] != nil else { return }
        if let restart = table[JobField.restart.rawValue], self.hasRestartPolicy {
            diagnostics.report(
                restart.position,
                "a scheduled job cannot have 'restart'; to retry failed runs, set "
                    + "'retries' under 'schedule'")
        }
        if let start = table[JobField.start.rawValue], self.spec.start == .onDemand {
            diagnostics.report(
                start.position, "a scheduled job cannot have 'start: on-demand'")
        }
    }

    /// Runs the final checks and returns the job spec, or `nil` if an error was reported.
    ///
    /// Errors about missing fields are reported at `position`, the position of the job's key.
    func finish(at position: SourcePosition, _ diagnostics: inout DiagnosticCollector) -> JobSpec? {
        let initialErrorCount = diagnostics.count
        let isTemplate = self.spec.maxInstances != nil
        if isTemplate, self.isValid, self.spec.port?.hasListener != false {
            diagnostics.report(
                self.fieldPositions[.port] ?? self.fieldPositions[.socket] ?? position,
                "a template with 'max_instances' needs a 'socket' without 'path' or a 'port' without 'listen', such as "
                    + "'socket: {idle_timeout: 10m}', because callers connect by key")
        }
        if self.hasExtraPorts, self.spec.port?.hasListener == false, !isTemplate {
            diagnostics.report(
                self.fieldPositions[.extraPorts] ?? position,
                "a job with 'extra_ports' must set 'listen' under 'port', or 'path' under 'socket'")
        }
        if self.spec.port?.idleTimeout != nil, self.spec.start != .onDemand, !isTemplate {
            diagnostics.report(position, "a job with 'idle_timeout' must have 'start: on-demand'")
        }
        if let field = self.fieldPositions[.address], self.spec.schedule != nil {
            diagnostics.report(field, "a scheduled job cannot have 'address'")
        } else if let field = self.fieldPositions[.address], self.spec.placement.addresses.isEmpty,
            self.isValid
        {
            diagnostics.report(field, "only a template can have '%i' in its 'address'")
        }
        if self.hasExtraPorts, self.spec.port == nil, self.isValid {
            diagnostics.report(
                self.fieldPositions[.extraPorts] ?? position,
                "a job with 'extra_ports' must have 'port' or 'socket'; make one of the ports its "
                    + "'port'")
        }
        if self.commandPosition == nil, self.spec.kind.needsCommand,
            self.spec.container == nil,
            self.isValid
        {
            diagnostics.report(position, "the job requires 'command' or 'shell'")
        }
        if self.isValid { self.checkCompanion(at: position, &diagnostics) }
        if self.spec.kind == .clusterAlerts { self.checkClusterAlerts(at: position, &diagnostics) }
        self.checkSizeLimits(at: position, &diagnostics)
        guard self.isValid else { return nil }
        var spec = self.spec
        self.checkContainer(at: position, &diagnostics)
        spec.moveCommandIntoContainer()
        self.finishProbes(of: &spec, &diagnostics)
        self.settleType(of: &spec, &diagnostics)
        self.checkSocketPath(at: position, &diagnostics)
        guard diagnostics.count == initialErrorCount else { return nil }
        if isTemplate {
            spec.restart.condition = RestartPolicy().condition
            spec.restart.limit = nil
        } else if !spec.kind.hasOwnProcess, spec.command.isEmpty || spec.container != nil {
            spec.command = QueuePolicy.placeholderCommand
        }
        if spec.schedule != nil {
            spec.start = .automatic
            spec.restart = RestartPolicy()
            spec.restart.moveAfter = self.spec.restart.moveAfter
        }
        // `defaults` can give `with: none` to jobs that follow nothing anyway.
        if spec.schedule == nil || spec.dependencies.isEmpty {
            spec.placement.companion = .automatic
        }
        if spec.kind == .oneTime, spec.restart.condition == .never { spec.restart.limit = nil }
        spec = self.fillingInDefaults(of: spec)
        // A proposer applies the same check (P1). It also covers fields that have no individual
        // limit.
        guard spec.isStorable else {
            diagnostics.report(
                position,
                "the job cannot be stored: one field is too long, or all fields together exceed "
                    + "\(Limits.jobBytes / 1024) KiB")
            return nil
        }
        return spec
    }

    /// Returns the job with the default of each field that the definition does not name.
    private func fillingInDefaults(of named: JobSpec) -> JobSpec {
        var spec = named.withDefaults()
        if self.fieldPositions[.leftovers] != nil { spec.leftovers = named.leftovers }
        if self.fieldPositions[.freezeLimit] != nil { spec.freezeLimit = named.freezeLimit }
        if self.fieldPositions[.outsideWork] != nil {
            spec.refusesOutsideWork = named.refusesOutsideWork
        }
        spec.checks.subtract(self.unchecked)
        return spec
    }

    private func checkCompanion(
        at position: SourcePosition, _ diagnostics: inout DiagnosticCollector
    ) {
        guard case .job(let key) = self.spec.placement.companion else { return }
        let field = self.fieldPositions[.hosts] ?? position
        if self.spec.schedule == nil {
            diagnostics.report(
                field,
                "only a scheduled job can have 'with'; to keep other jobs together, give them the "
                    + "same 'hosts: {require: {host: NAME}}'")
        } else if !self.spec.dependencies.contains(key) {
            diagnostics.report(
                field, "'with' names \(quoted(key.text)), so add that job to 'depends_on'")
        }
    }

    private func checkClusterAlerts(
        at position: SourcePosition, _ diagnostics: inout DiagnosticCollector
    ) {
        let allowed = JobFieldCodec.allowedInClusterAlerts
        if let field = JobField.allCases.first(where: {
            self.fieldPositions[$0] != nil && !allowed.contains($0)
        }) {
            diagnostics.report(
                self.fieldPositions[.clusterAlerts] ?? position,
                "'cluster_alerts' cannot be combined with '\(field.rawValue)'; move it to the top "
                    + "level of the jobs file")
        } else if self.isValid, self.spec.alertHooks.onFailure.isEmpty {
            diagnostics.report(position, "'cluster_alerts' requires 'on_failure'")
        }
    }

    /// Reports a socket that the agent could not find or reach.
    private func checkSocketPath(
        at position: SourcePosition, _ diagnostics: inout DiagnosticCollector
    ) {
        guard case .socket(let socket)? = self.spec.port?.endpoint else { return }
        let position = self.fieldPositions[.socket] ?? position
        let plan = self.spec.plan
        let isAbsolute = socket.text.hasPrefix("/")
        let path = isAbsolute ? socket.text : "\(self.spec.directory ?? "")/\(socket.text)"
        if !isAbsolute, self.spec.directory == nil, !plan[.state].isEmpty {
            diagnostics.report(
                position,
                "the socket cannot be relative to 'state_directory', whose path depends on the "
                    + "host; use an absolute path, or set 'directory'")
        } else if plan.protections.contains(.tmp),
            ["/tmp/", "/var/tmp/"].contains(where: path.hasPrefix)
        {
            diagnostics.report(
                position,
                "'protect: [tmp]' hides the socket from the agent; put the socket elsewhere, such "
                    + "as in a 'runtime_directory'")
        }
    }

    private func checkSizeLimits(
        at position: SourcePosition, _ diagnostics: inout DiagnosticCollector
    ) {
        let bytes = self.spec.commandBytes
        // A queue may use half of each limit. The other half is for the task, so that any task fits
        // any queue.
        let divisor = self.spec.queue == nil ? 1 : 2
        if bytes > Limits.jobCommandBytes / divisor {
            diagnostics.report(
                self.commandPosition ?? position,
                "the commands and 'env' have \(bytes) bytes together; the limit is "
                    + "\(Limits.jobCommandBytes / divisor)")
        }
        if let program = self.spec.taskProgram
            ?? (self.spec.queue == nil ? nil : self.spec.command),
            program.count > QueuePolicy.programWordLimit
        {
            diagnostics.report(
                self.commandPosition ?? position,
                "a queue's command has more than \(QueuePolicy.programWordLimit) words")
        }
        if self.spec.environment.count > Limits.jobEnvironmentCount / divisor {
            diagnostics.report(
                position,
                "the job has more than \(Limits.jobEnvironmentCount / divisor) variables in 'env'")
        }
        let hooks = self.spec.alertHooks
        let alertCommands = [
            (JobField.onFailure, hooks.onFailure), (.onRecovery, hooks.onRecovery),
        ]
        for (field, command) in alertCommands where !command.isEmpty {
            let bytes = self.spec.launchBytes(of: command)
            guard bytes > Limits.alertCommandBytes else { continue }
            diagnostics.report(
                self.fieldPositions[field] ?? position,
                "'\(field.rawValue)' and 'env' have \(bytes) bytes together; "
                    + "the limit is \(Limits.alertCommandBytes)")
        }
    }
}

extension JobSpec {
    /// Returns why no cluster can store this job or queue under `key`, or `nil` if the key is
    /// valid.
    package func rejectionReason(for key: Key) -> String? {
        guard !key.text.hasPrefix(Key.queueSlotPrefix) else {
            return "keys that begin with '\(Key.queueSlotPrefix)' are reserved for queues"
        }
        guard !key.text.utf8.starts(with: "alerts/".utf8) else {
            return "keys that begin with 'alerts/' are reserved for alert deliveries"
        }
        let isClusterAlerts = self.kind == .clusterAlerts
        guard isClusterAlerts ? key == ClusterAlerts.key : !ClusterAlerts.owns(key.text) else {
            return isClusterAlerts
                ? "'cluster_alerts' belongs at the top level of the jobs file"
                : "the name '\(key)' is reserved for 'cluster_alerts'"
        }
        guard self.maxInstances == nil || key.template == key else {
            return "only a template, such as 'worker@', can have 'max_instances'"
        }
        return self.queue.flatMap { _ in QueuePolicy.validationError(forName: key) }
    }

    /// The size that counts toward `Limits.jobCommandBytes`, in bytes.
    ///
    /// It includes the NUL terminator that execve(2) requires after each string, and the encoded
    /// plan, which travels in the same frame to the guard.
    var commandBytes: Int {
        var words = self.command + self.alertHooks.onFailure + self.alertHooks.onRecovery
        if case .run(let command) = self.number?.onRenumber { words += command.map(\.text) }
        words += self.container?.command ?? []
        if case .command(let command) = self.reload { words += command }
        var plan = ByteWriter()
        if self.plan != RunPlan() { ByteCodec.plan.write(&plan, self.plan) }
        return self.launchBytes(of: words) + plan.bytes.count
    }

    /// Returns the size of `words` and the job's environment in bytes, as execve(2) counts it.
    fileprivate func launchBytes(of words: [String]) -> Int {
        self.environment.reduce(words.reduce(0) { $0 + $1.utf8.count + 1 }) {
            sum, variable in sum + variable.name.utf8.count + variable.value.utf8.count + 2
        }
    }

    /// Returns the field that reserves a port number or a socket name.
    func field(reserving name: String) -> JobField {
        for port in self.port?.extraPorts ?? []
        where name == "\(port.listen)" || name == port.target.map({ "\($0)" }) {
            return .extraPorts
        }
        return if case .socket? = self.port?.endpoint { .socket } else { .port }
    }

    /// Serializes the job as a YAML node.
    ///
    /// Fields with default values are included only if `includeDefaults` is set.
    func yaml(includeDefaults: Bool) -> YAMLNode {
        .mapping(
            JobField.allCases.compactMap { field in
                if self.queue != nil, JobFieldCodec.disallowedInQueues.contains(field) {
                    return nil
                }
                if self.maxInstances != nil, JobFieldCodec.disallowedInTemplates.contains(field) {
                    return nil
                }
                if self.kind == .clusterAlerts,
                    !JobFieldCodec.allowedInClusterAlerts.contains(field)
                {
                    return nil
                }
                return field.codec.write(self, includeDefaults).map { (field.rawValue, $0) }
            })
    }
}
