internal import HoldfastCore
internal import HoldfastRecords

/// The codec for `restart`, which is a policy such as `never`, or a mapping with `policy`.
extension JobFieldCodec {
    /// The subfields that do not apply to a scheduled job, which can have only `move_after`.
    private static let policySubfields = ["policy", "delay", "max_delay", "limit"]

    static var restart: Self {
        Self(read: Self.readRestart, write: Self.writeRestart, shorthandKey: "policy")
    }

    // MARK: Reading

    private static func readRestart(
        _ node: YAMLNode, _ job: inout JobParser, _ diagnostics: inout DiagnosticCollector
    ) {
        if case .scalar = node.content {
            job.hasRestartPolicy = true
            return Self.parsePolicy(node, of: "restart", &job, &diagnostics)
        }
        let restart = YAMLFieldTable(
            node, of: "restart", known: Self.policySubfields + ["move_after"], &diagnostics)
        job.hasRestartPolicy = Self.policySubfields.contains { restart[$0] != nil }
        if let node = restart["policy"] { Self.parsePolicy(node, of: "policy", &job, &diagnostics) }
        Self.parseDelays(restart, &job, &diagnostics)
        if let node = restart["limit"] {
            job.spec.restart.limit = diagnostics.parseRestartLimit(node)
        }
        if let node = restart["move_after"] {
            job.spec.restart.moveAfter = Self.parseMoveAfter(node, &diagnostics)
        }
    }

    private static func parsePolicy(
        _ node: YAMLNode, of field: String, _ job: inout JobParser,
        _ diagnostics: inout DiagnosticCollector
    ) {
        let choices = RestartPolicy.Condition.allCases.map { ($0.keyword, $0) }
        guard let condition = diagnostics.parseChoice(node, of: field, among: choices) else {
            return
        }
        job.spec.restart.condition = condition
        job.hasRestartCondition = true
    }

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
        let delayText = DurationFormat.format(delay.value)
        let maximumText = DurationFormat.format(maximum.value)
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

    // MARK: Writing

    private static func writeRestart(_ spec: JobSpec, includeDefaults: Bool) -> YAMLNode? {
        let restart = spec.restart
        var defaults = RestartPolicy()
        let moveAfter =
            restart.moveAfter == defaults.moveAfter
            ? nil : restart.moveAfter?.description ?? "never"
        defaults.moveAfter = restart.moveAfter
        var fields: [(String, YAMLNode?)] = []
        if spec.kind != .scheduled, includeDefaults || restart != defaults {
            let limit = restart.limit.map { "\($0.count) in \(DurationFormat.format($0.within))" }
            fields = [
                ("policy", spec.kind == .template ? nil : .plain(restart.condition.keyword)),
                ("delay", .duration(restart.delay)),
                ("max_delay", .duration(restart.maximumDelay)),
                ("limit", limit.map(YAMLNode.plain)),
            ]
        }
        return .mapping(omittingNil: fields + [("move_after", moveAfter.map(YAMLNode.plain))])
    }
}
