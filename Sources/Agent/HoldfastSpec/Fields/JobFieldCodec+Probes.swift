internal import HoldfastCore
internal import HoldfastRecords

/// The codecs for a job's `ready` and `health` fields.
extension JobFieldCodec {
    /// The allowed intervals and timeouts of readiness and health checks.
    private static let checkDurations = Duration.milliseconds(10)...Limits.jobDuration

    private static let foreignReadyFields = [String: YAMLFieldRejection](groups: [
        "within start_period": .synonymFor("timeout"),
        "startsecs delay initialdelayseconds": .synonymFor("after"),
        "interval periodseconds retries failurethreshold": .notApplicable(
            "the probe repeats until it succeeds or 'timeout' has passed"),
        "watchdog": .belongs(under: "health"),
    ])
    private static let foreignHealthFields = [String: YAMLFieldRejection](groups: [
        "start_period start_interval initialdelayseconds after": .notApplicable(
            "health checks begin when the job is ready; set 'ready' instead"),
        "periodseconds period every": .synonymFor("interval"),
        "timeoutseconds within": .synonymFor("timeout"),
        "failurethreshold": .synonymFor("retries"),
        "notify": .synonymFor("watchdog"),
        "disable": .notApplicable("write 'health: none'"),
    ])

    static var ready: Self {
        Self(
            read: { node, job, diagnostics in
                if case .scalar = node.content {
                    guard !node.isNone, !node.isNull else { return }
                    guard case .scalar("notify", _) = node.content else {
                        return diagnostics.report(
                            node.position,
                            "'ready' must be 'notify' or a mapping such as {http: /health}, "
                                + "{tcp: 5432}, {command: …} or {after: 10s}")
                    }
                    job.spec.plan.ready = ReadinessCheck(waitsForNotification: true)
                    return
                }
                let table = YAMLFieldTable(
                    node, of: "ready",
                    known: ["notify"] + ProbeParser.kinds + ["after", "timeout"],
                    rejected: Self.foreignReadyFields.merging(ProbeParser.foreignFields) { $1 },
                    &diagnostics)
                var check = ReadinessCheck()
                check.waitsForNotification =
                    table["notify"].flatMap { diagnostics.parseBool($0, of: "notify") } ?? false
                check.probe = ProbeParser.parse(table, of: "ready", &diagnostics)
                check.after = table["after"].flatMap {
                    diagnostics.parseDuration($0, of: "after")?.value
                }
                if check.after == .zero { check.after = nil }
                check.timeout = Self.duration("timeout", in: table, &diagnostics)
                job.spec.plan.ready = check == ReadinessCheck() ? nil : check
            },
            write: { spec, _ in
                guard let check = spec.plan.ready else { return nil }
                if check == ReadinessCheck(waitsForNotification: true) { return .plain("notify") }
                var fields: [(String, YAMLNode?)] = []
                if check.waitsForNotification { fields.append(("notify", .plain("true"))) }
                if let probe = check.probe { fields.append(ProbeParser.field(for: probe)) }
                fields.append(("after", check.after.map(YAMLNode.duration)))
                fields.append(("timeout", check.timeout.map(YAMLNode.duration)))
                return .mapping(omittingNil: fields)
            }, expandsInstance: true, alternatives: ["notify"] + ProbeParser.kinds)
    }

    static var health: Self {
        Self(
            read: { node, job, diagnostics in
                guard !node.isNone, !node.isNull else { return }
                guard case .mapping = node.content else {
                    return diagnostics.report(
                        node.position,
                        "'health' must be a mapping such as {http: /health}, {tcp: 5432}, "
                            + "{command: …} or {watchdog: 30s}")
                }
                job.spec.plan.health = Self.parseHealth(
                    node, isMerged: !job.layers.isEmpty, &diagnostics)
            },
            write: { spec, _ in
                guard let check = spec.plan.health else { return nil }
                var fields: [(String, YAMLNode?)] = []
                if let probe = check.probe {
                    fields.append(ProbeParser.field(for: probe))
                    fields.append(("interval", .duration(check.interval)))
                    fields.append(("timeout", .duration(check.timeout)))
                    fields.append(("retries", .plain("\(check.retries)")))
                }
                fields.append(("watchdog", check.watchdog.map(YAMLNode.duration)))
                return .mapping(omittingNil: fields)
            }, expandsInstance: true, alternatives: ["watchdog"] + ProbeParser.kinds)
    }

    private static func parseHealth(
        _ node: YAMLNode, isMerged: Bool, _ diagnostics: inout DiagnosticCollector
    ) -> HealthCheck {
        let probeSettings = ["interval", "timeout", "retries"]
        let table = YAMLFieldTable(
            node, of: "health", known: ProbeParser.kinds + ["watchdog"] + probeSettings,
            rejected: Self.foreignHealthFields.merging(ProbeParser.foreignFields) { $1 },
            &diagnostics)
        var check = HealthCheck(
            probe: ProbeParser.parse(table, of: "health", &diagnostics),
            watchdog: Self.duration("watchdog", in: table, &diagnostics))
        if table["watchdog"] != nil, ProbeParser.kinds.allSatisfy({ table[$0] == nil }) {
            // Inherited settings are meant for the jobs that have a probe.
            for name in probeSettings where !isMerged {
                guard let node = table[name] else { continue }
                diagnostics.report(
                    node.position,
                    "'\(name)' does not apply to a watchdog; remove it, or add 'command', "
                        + "'http' or 'tcp'")
            }
            return check
        }
        check.interval = Self.duration("interval", in: table, &diagnostics) ?? check.interval
        check.timeout = Self.duration("timeout", in: table, &diagnostics) ?? check.timeout
        if let node = table["retries"],
            let count = diagnostics.parseInteger(node, of: "retries", in: 1...100)
        {
            check.retries = UInt32(count)
        }
        return check.probe == nil ? HealthCheck(watchdog: check.watchdog) : check
    }

    private static func duration(
        _ name: String, in table: YAMLFieldTable, _ diagnostics: inout DiagnosticCollector
    ) -> Duration? {
        table[name].flatMap {
            diagnostics.parseDuration($0, of: name, in: Self.checkDurations)?.value
        }
    }
}

extension JobParser {
    /// Checks `ready` and `health` against the job's other fields.
    ///
    /// Settings from `defaults` that do not apply to the job are removed from `spec`.
    func finishProbes(of spec: inout JobSpec, _ diagnostics: inout DiagnosticCollector) {
        if let health = spec.plan.health, let position = self.fieldPositions[.health] {
            if health.probe == nil, health.watchdog == nil {
                spec.plan.health = nil
                if !self.inheritsFromDefaults(.health) {
                    diagnostics.report(
                        position, "'health' requires 'command', 'http', 'tcp' or 'watchdog'")
                }
            }
            self.checkPort(of: health.probe, in: .health, at: position, &diagnostics)
        }
        guard let ready = spec.plan.ready, let position = self.fieldPositions[.ready] else {
            return
        }
        if spec.kind == .queue {
            spec.plan.ready = ready.timeout.map { ReadinessCheck(timeout: $0) }
            guard spec.plan.ready != ready, !self.inheritsFromDefaults(.ready) else { return }
            return diagnostics.report(
                position,
                "nothing waits for a task to be ready; in a queue, 'ready' can only set the "
                    + "'timeout' of 'pre_start'")
        }
        self.checkPort(of: ready.probe, in: .ready, at: position, &diagnostics)
        let timeout = ready.timeout ?? spec.port?.connectTimeout ?? ReadinessCheck.defaultTimeout
        guard let after = ready.after, after >= timeout else { return }
        diagnostics.report(
            position,
            "the job can never be ready, because 'after' is \(DurationFormat.format(after)) and "
                + "the timeout is \(DurationFormat.format(timeout)); set a longer 'timeout' "
                + "under 'ready'")
    }

    private func checkPort(
        of probe: Probe?, in field: JobField, at position: SourcePosition,
        _ diagnostics: inout DiagnosticCollector
    ) {
        let port: UInt16?
        let (explicit, implicit): (String, String)
        switch probe {
        case .http(_, let number, _)?:
            port = number
            explicit = "http: {path: …, port: 8080}"
            implicit = "http: /PATH"
        case .tcp(let number)?:
            port = number
            explicit = "tcp: 8080"
            implicit = "tcp: true"
        case .command?, nil: return
        }
        if port == nil, self.spec.port == nil {
            let removal =
                self.inheritsFromDefaults(field) ? ", or set '\(field.rawValue): none'" : ""
            diagnostics.report(
                position,
                "the probe in '\(field.rawValue)' has no port, and the job has no 'port' or "
                    + "'socket'; name the port, as in '\(explicit)'\(removal)")
        } else if case .port(let listen, _)? = self.spec.port?.endpoint, listen == port {
            diagnostics.report(
                position,
                "the probe in '\(field.rawValue)' would test the agent, which listens on port "
                    + "\(listen); to test the job, write '\(implicit)'")
        } else if let extra = self.spec.port?.extraPorts.first(where: { $0.listen == port }) {
            diagnostics.report(
                position,
                "the probe in '\(field.rawValue)' would test the agent, which listens on port "
                    + "\(extra.listen); to test the job, use the 'target' of '\(extra.name)' in "
                    + "'extra_ports'")
        }
    }
}
