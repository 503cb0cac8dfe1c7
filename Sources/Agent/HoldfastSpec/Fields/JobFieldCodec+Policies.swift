internal import HoldfastCore
internal import HoldfastRecords

/// The codecs for a job's `hosts`, `restart`, `stop` and `logs` fields, each of which has
/// subfields.
extension JobFieldCodec {
    static var hosts: Self {
        Self(
            read: { node, job, diagnostics in
                let hosts = YAMLFieldTable(
                    node, of: "hosts", known: ["require", "prefer", "spread"], &diagnostics)
                func labels(_ part: String) -> [Label] {
                    let labels = diagnostics.parseLabels(hosts[part], of: part)
                    for label in labels { diagnostics.checkLabelValue(label) }
                    return labels.map(\.value)
                }
                let spread = hosts["spread"].flatMap { node in
                    diagnostics.parseChoice(
                        node, of: "spread", among: Placement.Spread.allCases.map { ("\($0)", $0) })
                }
                job.spec.placement = Placement(
                    require: labels("require"), prefer: labels("prefer"), spread: spread ?? .none)
            },
            write: { spec, _ in
                let labels = [
                    ("require", spec.placement.require), ("prefer", spec.placement.prefer),
                ].filter { !$0.1.isEmpty }
                let spread = spec.placement.spread
                return .mapping(
                    omittingNil: labels.map { name, labels in
                        (name, .mapping(labels.map { ($0.name, .string($0.value)) }))
                    } + [("spread", spread == .none ? nil : .plain("\(spread)"))])
            },
            expandsInstance: true)
    }

    static var restart: Self {
        Self(
            read: { node, job, diagnostics in
                let words = RestartPolicy.Condition.allCases.map { ($0.keyword, $0) }
                func condition(_ node: YAMLNode, of field: String) {
                    guard let word = diagnostics.parseChoice(node, of: field, among: words) else {
                        return
                    }
                    job.spec.restart.condition = word
                }
                job.hasRestartPolicy = true
                if case .scalar = node.content { return condition(node, of: "restart") }
                let restart = YAMLFieldTable(
                    node, of: "restart", known: Self.restartPolicySubfields + ["move_after"],
                    &diagnostics)
                if let policy = restart["policy"] { condition(policy, of: "policy") }
                Self.parseDelays(restart, &job, &diagnostics)
                job.spec.restart.limit = restart["limit"].flatMap {
                    diagnostics.parseRestartLimit($0)
                }
                if let node = restart["move_after"] {
                    job.spec.restart.moveAfter = Self.parseMoveAfter(node, &diagnostics)
                }
                job.hasRestartPolicy = Self.restartPolicySubfields.contains { restart[$0] != nil }
            },
            write: { spec, includeDefaults in
                var policy = spec.restart
                let defaults = RestartPolicy()
                let moveAfter: YAMLNode? =
                    policy.moveAfter == defaults.moveAfter
                    ? nil : .plain(policy.moveAfter.map { "\($0)" } ?? "never")
                policy.moveAfter = defaults.moveAfter
                let hasPolicy = spec.schedule == nil && (includeDefaults || policy != defaults)
                return .mapping(
                    omittingNil: (hasPolicy ? policy.subfields : []) + [("move_after", moveAfter)])
            },
            shorthandKey: "policy")
    }

    /// The subfields of `restart` that do not apply to a scheduled job.
    private static let restartPolicySubfields = ["policy", "delay", "max_delay", "limit"]

    /// Parses `move_after`, and returns `nil` for `never` or after reporting an error.
    private static func parseMoveAfter(_ node: YAMLNode, _ diagnostics: inout DiagnosticCollector)
        -> UInt32?
    {
        guard let text = diagnostics.parseString(node, of: "move_after"), text.value != "never"
        else { return nil }
        if let count = UInt32(text.value), (1...100).contains(count) { return count }
        diagnostics.report(
            text.position,
            "'move_after' is \(quoted(text.value)), which is not 'never' or a number of failures "
                + "from 1 to 100")
        return nil
    }

    /// Parses the `delay` and `max_delay` of a restart policy.
    ///
    /// If only one is set, the default of the other is adjusted to fit. If both are set, `delay`
    /// must not exceed `max_delay`.
    private static func parseDelays(
        _ restart: YAMLFieldTable, _ job: inout JobParser, _ diagnostics: inout DiagnosticCollector
    ) {
        let defaults = RestartPolicy()
        let delay = restart["delay"].flatMap { diagnostics.parseDuration($0, of: "delay") }
        let maximum = restart["max_delay"].flatMap {
            diagnostics.parseDuration($0, of: "max_delay")
        }
        job.spec.restart.delay =
            delay?.value ?? min(defaults.delay, maximum?.value ?? defaults.delay)
        job.spec.restart.maximumDelay =
            maximum?.value ?? max(defaults.maximumDelay, job.spec.restart.delay)
        guard let delay, let maximum, delay.value > maximum.value else { return }
        let (delayText, maximumText) = (
            DurationFormat.format(delay.value), DurationFormat.format(maximum.value)
        )
        if job.layers.isEmpty {
            diagnostics.report(
                maximum.position,
                "'max_delay' is \(maximumText), which is less than 'delay', \(delayText)")
        } else {
            diagnostics.report(
                delay.position,
                "'delay' is \(delayText), which is more than 'max_delay', \(maximumText)")
        }
    }

    static var stop: Self {
        Self(
            read: { node, job, diagnostics in
                let stop = YAMLFieldTable(
                    node, of: "stop", known: ["signal", "processes", "command", "grace"],
                    rejected: ["timeout": .synonymFor("grace"), "shell": .synonymFor("command")],
                    &diagnostics)
                if let command = stop["command"], !command.isNone {
                    job.spec.plan.stopCommand =
                        diagnostics.parseCommand(command, of: "stop.command") ?? []
                }
                if let signal = stop["signal"].flatMap({ diagnostics.parseSignal($0, of: "signal") }
                ) {
                    job.spec.stop.signal = signal
                }
                let choices = [("main", false), ("all", true)]
                job.spec.plan.stopsAllProcesses =
                    stop["processes"].flatMap {
                        diagnostics.parseChoice($0, of: "processes", among: choices)
                    } ?? false
                if let grace = stop["grace"].flatMap({ diagnostics.parseDuration($0, of: "grace") })
                {
                    job.spec.stop.grace = grace.value
                }
            },
            write: { spec, includeDefaults in
                let (command, isAll) = (spec.plan.stopCommand, spec.plan.stopsAllProcesses)
                guard includeDefaults || spec.stop != StopPolicy() || !command.isEmpty || isAll
                else {
                    return nil
                }
                return .mapping(omittingNil: [
                    ("signal", .plain(SignalName.text(spec.stop.signal))),
                    ("processes", isAll ? .plain("all") : nil),
                    ("command", command.isEmpty ? nil : .command(command)),
                    ("grace", .duration(spec.stop.grace)),
                ])
            }, expandsInstance: true)
    }

    static var logs: Self {
        Self(
            read: { node, job, diagnostics in
                let logs = YAMLFieldTable(
                    node, of: "logs", known: ["to", "size", "count"], &diagnostics)
                let targets = LogPolicy.Target.allCases.map { ($0.rawValue, $0) }
                job.spec.logs.target =
                    logs["to"].flatMap { diagnostics.parseChoice($0, of: "to", among: targets) }
                    ?? .file
                let size = logs["size"]
                    .flatMap { diagnostics.parseSize($0, of: "size", in: LogPolicy.fileByteRange) }
                let count = logs["count"]
                    .flatMap { diagnostics.parseInteger($0, of: "count", in: 1...100) }
                if let size { job.spec.logs.fileBytes = size }
                if let count { job.spec.logs.fileCount = UInt32(count) }
            },
            write: { spec, includeDefaults in
                guard includeDefaults || spec.logs != LogPolicy() else { return nil }
                return .mapping([
                    ("to", .plain(spec.logs.target.rawValue)),
                    ("size", .plain(ByteSizeFormat.format(spec.logs.fileBytes))),
                    ("count", .plain("\(spec.logs.fileCount)")),
                ])
            })
    }
}

extension LogPolicy {
    /// The allowed sizes of a log file, in bytes.
    ///
    /// A smaller file would be rotated constantly.
    static let fileByteRange: ClosedRange<UInt64> = (4 << 10)...(1 << 40)
}

extension RestartPolicy {
    fileprivate var subfields: [(String, YAMLNode?)] {
        let limit = self.limit.map { "\($0.count) in \(DurationFormat.format($0.within))" }
        return [
            ("policy", .plain(self.condition.keyword)), ("delay", .duration(self.delay)),
            ("max_delay", .duration(self.maximumDelay)), ("limit", limit.map { .plain($0) }),
        ]
    }
}
