internal import HoldfastCore
internal import HoldfastRecords

/// The codec for `stop`, such as `{signal: INT, grace: 30s}`.
extension JobFieldCodec {
    static var stop: Self {
        Self(read: Self.readStop, write: Self.writeStop, expandsInstance: true)
    }

    private static func readStop(
        _ node: YAMLNode, _ job: inout JobParser, _ diagnostics: inout DiagnosticCollector
    ) {
        let stop = YAMLFieldTable(
            node, of: "stop", known: ["signal", "processes", "command", "grace"],
            rejected: ["timeout": .synonymFor("grace"), "shell": .synonymFor("command")],
            &diagnostics)
        if let node = stop["command"], !node.isNone {
            job.spec.plan.stopCommand = diagnostics.parseCommand(node, of: "stop.command") ?? []
        }
        if let node = stop["signal"], let signal = diagnostics.parseSignal(node, of: "signal") {
            job.spec.stop.signal = signal
        }
        if let node = stop["processes"] {
            let choices = [("main", false), ("all", true)]
            job.spec.plan.stopsAllProcesses =
                diagnostics.parseChoice(node, of: "processes", among: choices) ?? false
        }
        if let node = stop["grace"], let grace = diagnostics.parseDuration(node, of: "grace") {
            job.spec.stop.grace = grace.value
        }
    }

    private static func writeStop(_ spec: JobSpec, includeDefaults: Bool) -> YAMLNode? {
        let (command, stopsAll) = (spec.plan.stopCommand, spec.plan.stopsAllProcesses)
        let isDefault = spec.stop == StopPolicy() && command.isEmpty && !stopsAll
        guard includeDefaults || !isDefault else { return nil }
        return .mapping(omittingNil: [
            ("signal", .plain(SignalName.text(spec.stop.signal))),
            ("processes", stopsAll ? .plain("all") : nil),
            ("command", command.isEmpty ? nil : .command(command)),
            ("grace", .duration(spec.stop.grace)),
        ])
    }
}
