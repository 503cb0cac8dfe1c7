internal import HoldfastCore
internal import HoldfastRecords

/// Parses one jobs file, applies templates and defaults, and checks for conflicts between jobs.
struct JobsFileParser {
    private struct JobBlock {
        var key: Key
        var position: SourcePosition
        var body: YAMLNode

        /// Whether the block is a template that the cluster stores, instead of one that jobs inherit from.
        var isStoredTemplate: Bool {
            guard case .mapping(let fields) = self.body.content else { return false }
            return fields.contains { $0.field == .maxInstances } && JobsFile.isTemplate(self.key)
        }
    }

    /// A template or the `defaults` section, from which jobs inherit fields.
    private struct InheritedBlock {
        var block: YAMLNode
        var job: JobParser
    }

    private(set) var jobs: [JobsFile.Definition] = []
    private(set) var warnings: [Diagnostic] = []
    private(set) var countedTemplates: [Key: String] = [:]
    private(set) var set: String?
    private var addresses: [[UInt8]: Key] = [:]
    private var seenWarnings: Set<Diagnostic> = []
    private var defaults: InheritedBlock?
    /// The templates by name, including the trailing `@`.
    private var templates: [ByteEqualString: InheritedBlock] = [:]
    private var commandBytes = 0
    private var ports: [ByteEqualString: Key] = [:]
    /// The first job that uses each sequence.
    private var sequences: [IDSequenceName: (key: Key, isAgreed: Bool)] = [:]

    mutating func parse(_ bytes: [UInt8], _ diagnostics: inout DiagnosticCollector) {
        guard let root = YAMLParser.parse(bytes, suggestedFirstLine: "version: 1", &diagnostics)
        else {
            return
        }
        guard case .mapping = root.content else {
            diagnostics.report(
                root.position, "a jobs file must be a mapping that begins with 'version: 1'")
            return
        }
        guard HostConfigurationParser.recognizes(root) != true else {
            return diagnostics.report(
                root.position,
                "this is a host configuration, not a jobs file; it takes effect when the agent "
                    + "of its host restarts")
        }
        let table = YAMLFieldTable(
            root, of: "a jobs file",
            known: ["version", "set", "defaults", "jobs", "queues", "cluster_alerts"], &diagnostics)
        guard Self.checkVersion(table["version"], root: root, &diagnostics) else { return }
        if let name = table["set"].flatMap({ diagnostics.parseString($0, of: "set") }) {
            self.set = name.value
            if let why = JobRevisionInfo.validationError(forChosenSet: name.value) {
                diagnostics.report(name.position, why)
            }
        }
        if let node = table["defaults"] {
            var job = JobParser(node, of: "defaults", &diagnostics)
            job.isDefaults = true
            self.defaults = InheritedBlock(block: node, job: job)
        }
        defer {
            if let node = table["queues"] { self.parseQueues(node, &diagnostics) }
            if let node = table["cluster_alerts"] { self.parseClusterAlerts(node, &diagnostics) }
        }
        guard let node = table["jobs"] else {
            if table.isValid, table["queues"] == nil, table["cluster_alerts"] == nil {
                diagnostics.report(root.position, "'jobs' is missing, so the file defines nothing")
            }
            return
        }
        self.parseJobs(node, &diagnostics)
    }

    /// Checks the `version` field, and returns whether parsing can continue.
    private static func checkVersion(
        _ node: YAMLNode?, root: YAMLNode, _ diagnostics: inout DiagnosticCollector
    ) -> Bool {
        guard let node else {
            diagnostics.report(
                root.position, "'version' is missing; begin the file with 'version: 1'")
            return true
        }
        guard let text = diagnostics.parseString(node, of: "version"), text.value != "1" else {
            return true
        }
        diagnostics.report(
            node.position,
            "unsupported version \(quoted(text.value)); this release supports version 1")
        return Int(text.value) == nil
    }

    private mutating func parseJobs(_ node: YAMLNode, _ diagnostics: inout DiagnosticCollector) {
        if node.isNull {
            diagnostics.report(
                node.position, "'jobs' is empty; to define no jobs, write 'jobs: {}'")
            return
        }
        let pairs = diagnostics.parseMapping(node, of: "jobs")
        guard pairs.count <= Limits.jobsPerFile else {
            diagnostics.report(
                node.position, "more than \(Limits.jobsPerFile) jobs in one file; split the file")
            return
        }
        let written = pairs.compactMap { name, body in
            Self.parseKey(name, &diagnostics).map {
                JobBlock(key: $0, position: name.position, body: body)
            }
        }
        let blocks = self.expandInstances(of: written, &diagnostics)
        let stored = Set(blocks.filter(\.isStoredTemplate).map(\.key))
        self.parseTemplates(blocks.filter { !stored.contains($0.key) }, &diagnostics)
        for block in blocks {
            guard let template = block.key.template, stored.contains(template) else { continue }
            if template != block.key {
                diagnostics.report(
                    block.position,
                    "\(quoted(template.text)) has 'max_instances', so callers start its keys; "
                        + "remove the instance \(quoted(block.key.text))")
            } else if let position = block.body.positionOfInstanceSpecifier {
                diagnostics.report(
                    position,
                    "a template with 'max_instances' cannot have '%i', because callers choose the "
                        + "name; read $HOLDFAST_KEY in the program instead")
            }
        }
        for block in blocks where self.templates[ByteEqualString(block.key.text)] == nil {
            self.addJob(block, &diagnostics)
        }
    }

    /// Replaces the `instances` field of each template by the jobs that are not written out.
    private mutating func expandInstances(
        of written: [JobBlock], _ diagnostics: inout DiagnosticCollector
    ) -> [JobBlock] {
        let keys = Set(written.map(\.key))
        var room = Limits.jobsPerFile - written.count { !JobsFile.isTemplate($0.key) }
        return written.flatMap { block -> [JobBlock] in
            guard JobsFile.isTemplate(block.key), case .mapping(var fields) = block.body.content,
                let index = fields.firstIndex(where: { $0.name == "instances" })
            else { return [block] }
            let node = fields.remove(at: index).value
            self.countedTemplates[block.key] = diagnostics.file
            var template = block
            template.body.content = .mapping(fields)
            let count = diagnostics.parseInteger(node, of: "instances", in: 0...Int64(room)) ?? 0
            let body = YAMLNode(.mapping([]), at: block.position)
            var instances: [JobBlock] = []
            for number in 0..<count {
                let name = Located(
                    value: block.key.text + String(number + 1), position: block.position)
                guard let key = Self.parseKey(name, &diagnostics) else { break }
                guard !keys.contains(key) else { continue }
                instances.append(JobBlock(key: key, position: block.position, body: body))
            }
            room -= instances.count
            return [template] + instances
        }
    }

    private mutating func parseQueues(_ node: YAMLNode, _ diagnostics: inout DiagnosticCollector) {
        let jobs = Set(self.jobs.map(\.key))
        for (name, body) in diagnostics.parseMapping(node, of: "queues") {
            guard let key = Self.parseKey(name, &diagnostics),
                let body = body.queueAsJob(&diagnostics)
            else { continue }
            if jobs.contains(key) {
                diagnostics.report(name.position, "a job with the same name is already defined")
            }
            self.addJob(JobBlock(key: key, position: name.position, body: body), &diagnostics)
        }
    }

    private mutating func parseClusterAlerts(
        _ node: YAMLNode, _ diagnostics: inout DiagnosticCollector
    ) {
        guard let body = node.clusterAlertsAsJob(&diagnostics) else { return }
        if self.jobs.contains(where: { $0.spec.kind == .clusterAlerts }) {
            diagnostics.report(node.position, "'cluster_alerts' is already set in a job")
        }
        self.addJob(
            JobBlock(key: ClusterAlerts.key, position: node.position, body: body), &diagnostics)
    }

    private static func parseKey(_ name: Located<String>, _ diagnostics: inout DiagnosticCollector)
        -> Key?
    {
        do throws(InvalidName) {
            return try Key(name.value)
        } catch {
            diagnostics.report(name.position, "invalid name \(quoted(name.value)): \(error.reason)")
            return nil
        }
    }

    private mutating func parseTemplates(
        _ blocks: [JobBlock], _ diagnostics: inout DiagnosticCollector
    ) {
        var names: [(name: String, position: SourcePosition)] = []
        var instances: [ByteEqualString: String] = [:]
        for block in blocks.reversed() {
            guard let name = JobTemplateSyntax.split(block.key.text), !name.instance.isEmpty else {
                continue
            }
            instances[ByteEqualString(name.template)] = name.instance
        }
        for block in blocks {
            guard JobsFile.isTemplate(block.key) else { continue }
            // A value such as the port `80%i` is valid only after it is expanded.
            let name = ByteEqualString(block.key.text)
            let sample = block.body.instantiated(for: instances[name] ?? "1")
            var ignored = DiagnosticCollector(file: diagnostics.file)
            var job = JobParser(sample, of: "a job", &ignored)
            if !job.isValid { job = JobParser(block.body, of: "a job", &diagnostics) }
            Self.checkPlacement(of: block, job, in: job, &diagnostics)
            self.templates[name] = InheritedBlock(block: block.body, job: job)
            names.append((block.key.text, block.position))
        }
        for (name, position) in names where instances[ByteEqualString(name)] == nil {
            self.warnings.append(
                diagnostics.makeDiagnostic(
                    at: position,
                    "the template \(quoted(name)) has no instance such as '\(name)1', "
                        + "so nothing will run"))
        }
    }

    private mutating func addJob(_ block: JobBlock, _ diagnostics: inout DiagnosticCollector) {
        guard let job = self.mergedJob(block, &diagnostics),
            var spec = job.finish(at: block.position, &diagnostics)
        else { return }
        // A setting of the defaults, or of a template, need not suit every job that inherits it.
        var ignored = DiagnosticCollector(file: diagnostics.file)
        if spec.placement.removeIneffectiveSettings(
            of: block.key, isService: !spec.kind.waitsForWork) != nil
        {
            let own = JobParser(block.body, of: "a job", &ignored)
            Self.checkPlacement(of: block, own, in: job, &diagnostics)
        }
        let scheduleHazards = self.addWarnings(for: job.schedule, of: block.key, &diagnostics)
        if let reason = spec.rejectionReason(for: block.key) {
            diagnostics.report(block.position, reason)
        }
        self.checkPort(of: block.key, job, &diagnostics)
        for address in spec.placement.addresses {
            guard let other = self.addresses.updateValue(block.key, forKey: address.bytes) else {
                continue
            }
            diagnostics.report(
                job.fieldPositions[.address] ?? block.position,
                "\(address.host) is already used by the job \(quoted(other.text))")
        }
        self.checkSequence(of: block.key, job, &diagnostics)
        let bytes = spec.commandBytes
        guard self.commandBytes <= Limits.jobsFileCommandBytes else { return }
        self.commandBytes += bytes
        guard self.commandBytes <= Limits.jobsFileCommandBytes else {
            diagnostics.report(
                block.position,
                "with templates and defaults expanded, the commands in this file exceed "
                    + "\(Limits.jobsFileCommandBytes / 1_048_576) MiB")
            self.jobs = []
            return
        }
        self.jobs.append(
            JobsFile.Definition(
                key: block.key, spec: spec, file: diagnostics.file, position: block.position,
                fieldPositions: job.fieldPositions,
                hasDefaultTimeZone: job.schedule?.hasTimeZone == false,
                sourceHazards: job.misreadValues.map { JobHazard($0, in: block.key) }
                    + scheduleHazards, after: job.schedule?.after))
    }
}

extension JobsFileParser {
    /// Parses a job and merges it with its template and the defaults.
    ///
    /// - Returns: The job, or `nil` if the template or the defaults are invalid, because the job
    ///   may depend on them.
    private func mergedJob(_ block: JobBlock, _ diagnostics: inout DiagnosticCollector)
        -> JobParser?
    {
        let name = JobTemplateSyntax.split(block.key.text)
        let template = name.flatMap { self.templates[ByteEqualString($0.template)] }
        var body = block.body
        if template != nil, let name { body = body.instantiated(for: name.instance) }
        let unmerged = JobParser(body, of: "a job", &diagnostics)
        let layers = [unmerged] + [template, self.defaults].compactMap { $0?.job }
        guard layers.dropFirst().allSatisfy(\.isValid) else { return nil }
        guard unmerged.isValid, layers.count > 1 else { return unmerged }
        var tree = block.body
        if let template, let name {
            tree = tree.inheritingJobFields(from: template.block).instantiated(for: name.instance)
        }
        if let defaults { tree = tree.inheritingJobFields(from: defaults.block) }
        return JobParser(tree, of: "a job", from: layers, &diagnostics)
    }

    /// Reports a setting of `hosts` that a block has written itself, and that has no effect on `job`.
    private static func checkPlacement(
        of block: JobBlock, _ written: JobParser, in job: JobParser,
        _ diagnostics: inout DiagnosticCollector
    ) {
        var placement = written.spec.placement
        placement.require = job.spec.placement.require
        let isService = job.schedule == nil && !job.spec.kind.waitsForWork
        guard let problem = placement.removeIneffectiveSettings(of: block.key, isService: isService)
        else { return }
        diagnostics.report(
            written.fieldPositions[.hosts] ?? block.position, problem + "; remove it")
    }

    /// Reports an error if the job and an earlier job use the same sequence with different `agreed`
    /// settings (N12).
    private mutating func checkSequence(
        of key: Key, _ job: JobParser, _ diagnostics: inout DiagnosticCollector
    ) {
        guard let number = job.spec.number, !number.hasDefaultKind,
            let position = job.fieldPositions[.number]
        else {
            return
        }
        let first = self.sequences[number.sequence] ?? (key, number.isAgreed)
        self.sequences[number.sequence] = first
        guard first.isAgreed != number.isAgreed else { return }
        diagnostics.report(
            position,
            "the job \(quoted(first.key.text)) uses the sequence '\(number.sequence)' as "
                + (first.isAgreed ? "agreed" : "not agreed")
                + "; all jobs must use the same 'agreed' setting")
    }

    private mutating func checkPort(
        of key: Key, _ job: JobParser, _ diagnostics: inout DiagnosticCollector
    ) {
        guard let port = job.spec.port, port.hasListener,
            let position = job.fieldPositions[.port] ?? job.fieldPositions[.socket]
        else { return }
        let countBefore = self.ports.count
        for name in port.reservedNames {
            guard let other = self.ports.updateValue(key, forKey: ByteEqualString(name)) else {
                continue
            }
            diagnostics.report(
                job.fieldPositions[job.spec.field(reserving: name)] ?? position,
                other == key
                    ? "the job uses port \(name) twice"
                    : "\(name) is already used by the job \(quoted(other.text))")
        }
        if (countBefore..<self.ports.count).contains(Limits.jobPortCount) {
            diagnostics.report(position, "a cluster can have at most \(Limits.jobPortCount) ports")
        }
        let words = job.spec.command + job.spec.environment.map(\.value)
        for tcp in port.tcpPorts where tcp.target == nil {
            let number = "\(tcp.listen)"
            guard words.contains(where: { $0.split { !$0.isNumber }.contains(number[...]) }) else {
                continue
            }
            self.warnings.append(
                diagnostics.makeDiagnostic(
                    at: job.fieldPositions[job.spec.field(reserving: number)] ?? position,
                    "every agent listens on \(number); the job must listen on $\(tcp.variable), "
                        + "or on the port set as 'target'"))
        }
    }

    /// Adds the warnings for a job's schedule, and returns its hazards.
    ///
    /// Duplicates are dropped, because several jobs can share a schedule.
    private mutating func addWarnings(
        for block: ParsedSchedule?, of key: Key, _ diagnostics: inout DiagnosticCollector
    ) -> [JobHazard] {
        guard let block else { return [] }
        let warnings = block.warnings + (block.validator?.validate(for: key, &diagnostics) ?? [])
        for warning in warnings where !warning.isHazard {
            let diagnostic = diagnostics.makeDiagnostic(
                at: warning.position, warning.text, didYouMean: warning.suggestion)
            if self.seenWarnings.insert(diagnostic).inserted { self.warnings.append(diagnostic) }
        }
        return warnings.filter(\.isHazard).map {
            JobHazard(key: key, field: .schedule, problem: $0.text, remedy: "correct or remove it")
        }
    }
}
