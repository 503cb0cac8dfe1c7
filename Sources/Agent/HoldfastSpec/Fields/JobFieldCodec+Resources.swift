internal import HoldfastCore
internal import HoldfastRecords

/// The codecs for a job's `ulimits` and `limits` fields.
extension JobFieldCodec {
    /// The words for "no limit" in a jobs file, systemd, cgroups and Compose.
    private static let unlimitedWords = ["unlimited", "infinity", "max", "-1"]
    private static let unlimitedPIDs = RunPlan.ResourceLimits.unlimitedPIDs

    private static func isUnlimited(_ node: YAMLNode) -> Bool {
        guard case .scalar(let text, _) = node.content else { return false }
        return Self.unlimitedWords.contains(text)
    }

    // MARK: Per-process limits

    static var ulimits: Self {
        Self(
            read: { node, job, diagnostics in
                guard !node.isNone else { return }
                let resources = RunPlan.Ulimit.Resource.allCases
                let table = YAMLFieldTable(
                    node, of: "ulimits", known: resources.map(\.keyword),
                    rejected: .init(groups: [
                        "memory cpus pids": .belongs(under: "limits"),
                        "as cpu data fsize locks msgqueue nice rss rtprio rttime sigpending stack":
                            .notApplicable(
                                "only nofile, memlock, core and nproc are supported; for other "
                                    + "limits, start the program with prlimit(1)"),
                    ]), &diagnostics)
                job.spec.plan.ulimits = resources.compactMap { resource in
                    table[resource.keyword].flatMap { Self.parseUlimit($0, resource, &diagnostics) }
                }
            },
            write: { spec, _ in
                .mapping(omittingNil: spec.plan.ulimits.map { ($0.resource.keyword, $0.yaml) })
            })
    }

    /// Parses `N`, `SOFT:HARD` or `{soft: N, hard: N}`.
    private static func parseUlimit(
        _ node: YAMLNode, _ resource: RunPlan.Ulimit.Resource,
        _ diagnostics: inout DiagnosticCollector
    ) -> RunPlan.Ulimit? {
        let name = resource.keyword
        var nodes = [node]
        if case .mapping = node.content {
            let table = YAMLFieldTable(node, of: name, known: ["soft", "hard"], &diagnostics)
            guard let soft = table["soft"], let hard = table["hard"] else {
                diagnostics.report(node.position, "'\(name)' requires both 'soft' and 'hard'")
                return nil
            }
            nodes = [soft, hard]
        } else if case .scalar(let text, _) = node.content, text.contains(":") {
            nodes = text.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false).map {
                YAMLNode(.scalar(String($0), isString: true), at: node.position)
            }
        }
        let values = nodes.compactMap { node -> UInt64? in
            guard !Self.isUnlimited(node) else { return .max }
            guard let text = diagnostics.parseString(node, of: name)?.value else { return nil }
            let value = resource.isSize ? ByteSizeFormat.parse(text) : UInt64(text)
            if let value, value <= Int64.max { return value }
            diagnostics.report(
                node.position,
                "'\(name)' is \(quoted(text)), which is not "
                    + "\(resource.isSize ? "a size such as 64M" : "a whole number"), 'unlimited' "
                    + "or SOFT:HARD")
            return nil
        }
        guard values.count == nodes.count, let soft = values.first, let hard = values.last else {
            return nil
        }
        if soft > hard {
            diagnostics.report(
                node.position, "the soft limit of '\(name)' exceeds its hard limit; write SOFT:HARD"
            )
        }
        return RunPlan.Ulimit(resource, soft: soft, hard: hard)
    }

    // MARK: Limits of the whole run

    static var limits: Self {
        Self(
            read: { node, job, diagnostics in
                guard !node.isNone else { return }
                let table = YAMLFieldTable(
                    node, of: "limits", known: ["memory", "cpus", "pids"],
                    rejected: .init(groups: [
                        "mem memorymax": .synonymFor("memory"), "cpu cpuquota": .synonymFor("cpus"),
                        "tasks tasksmax processes": .synonymFor("pids"),
                        "nofile memlock core nproc": .belongs(under: "ulimits"),
                    ]), &diagnostics)
                var limits = RunPlan.ResourceLimits()
                if let node = table["memory"], !Self.isUnlimited(node) {
                    limits.memoryBytes = diagnostics.parseSize(
                        node, of: "memory", in: (1 << 20)...(1 << 50))
                }
                if let node = table["cpus"], !Self.isUnlimited(node) {
                    limits.milliCPUs = Self.parseCPUs(node, &diagnostics)
                }
                if let node = table["pids"] {
                    limits.pids =
                        Self.isUnlimited(node)
                        ? Self.unlimitedPIDs
                        : diagnostics.parseInteger(
                            node, of: "pids", in: 1...Int64(Self.unlimitedPIDs)
                        )
                        .map { UInt32($0) }
                }
                job.spec.plan.limits = limits
            },
            write: { spec, _ in
                let limits = spec.plan.limits
                let texts: [(String, String?)] = [
                    ("memory", limits.memoryBytes.map(ByteSizeFormat.format)),
                    ("cpus", limits.milliCPUs.map(Self.formatCPUs)),
                    ("pids", limits.pids.map { $0 == Self.unlimitedPIDs ? "unlimited" : "\($0)" }),
                ]
                return .mapping(omittingNil: texts.map { ($0, $1.map(YAMLNode.plain)) })
            })
    }

    /// Parses a number of cores, and returns it in thousandths.
    private static func parseCPUs(_ node: YAMLNode, _ diagnostics: inout DiagnosticCollector)
        -> UInt32?
    {
        guard let text = diagnostics.parseString(node, of: "cpus")?.value else { return nil }
        func thousandths(_ digits: Substring, times factor: Double) -> UInt32? {
            // The kernel needs at least 1 ms of each period of 100 ms.
            guard digits.allSatisfy({ $0.isNumber || $0 == "." }), let number = Double(digits),
                (10...10_000_000).contains(number * factor)
            else { return nil }
            return UInt32((number * factor).rounded())
        }
        if let value = thousandths(text[...], times: 1000) { return value }
        // systemd writes half a core as 50%, and Kubernetes as 500m.
        let factor: Double? = text.hasSuffix("%") ? 10 : text.hasSuffix("m") ? 1 : nil
        diagnostics.report(
            node.position,
            "'cpus' is \(quoted(text)), which is not a number of cores from 0.01 to 10000",
            didYouMean: factor.flatMap { thousandths(text.dropLast(), times: $0) }
                .map { "'\(Self.formatCPUs($0))'" })
        return nil
    }

    private static func formatCPUs(_ thousandths: UInt32) -> String {
        thousandths.isMultiple(of: 1000) ? "\(thousandths / 1000)" : "\(Double(thousandths) / 1000)"
    }
}

extension RunPlan.Ulimit.Resource {
    /// Whether the limit is a number of bytes.
    fileprivate var isSize: Bool { self == .memlock || self == .core }
}

extension RunPlan.Ulimit {
    fileprivate var yaml: YAMLNode {
        func text(_ value: UInt64) -> String {
            guard value != .max else { return "unlimited" }
            return self.resource.isSize ? ByteSizeFormat.format(value) : "\(value)"
        }
        // YAML 1.1 reads an unquoted 10:20 as a number in base 60.
        return self.soft == self.hard
            ? .plain(text(self.soft)) : .string("\(text(self.soft)):\(text(self.hard))")
    }
}
