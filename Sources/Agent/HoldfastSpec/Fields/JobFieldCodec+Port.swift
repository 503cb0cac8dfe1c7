internal import HoldfastCore
internal import HoldfastRecords

/// The codecs for `port`, `socket` and `extra_ports`, which define where clients connect to a job.
extension JobFieldCodec {
    /// The codec for `port`.
    ///
    /// The value is `8080` or `{listen: 8080, target: 18080, timeout: 30s, proxy: true}`. Without
    /// `listen`, clients connect by the job's key.
    static var port: Self {
        Self.endpoint(.port, subfields: ["listen", "target"]) { primary, table, diagnostics in
            Self.parseNumbers(primary, table, of: "port", &diagnostics).map {
                .port($0.listen, to: $0.target)
            }
        } write: { endpoint in
            guard case .port(let port, let target) = endpoint else { return nil }
            guard endpoint != .byKey else { return [] }
            return [("listen", .plain("\(port)"))]
                + (target.map { [("target", .plain("\($0)"))] } ?? [])
        }
    }

    /// The codec for `extra_ports`.
    ///
    /// The value is `{metrics: 9090, admin: {listen: 9091, target: 19091, proxy: true}}`.
    static var extraPorts: Self {
        Self(
            read: { node, job, diagnostics in
                var ports: [JobPort.TCP] = []
                for (name, value) in diagnostics.parseMapping(node, of: "extra_ports") {
                    if let port = Self.parseExtraPort(name, value, &diagnostics) {
                        ports.append(port)
                    }
                }
                if ports.count > JobPort.extraPortLimit {
                    diagnostics.report(
                        node.position,
                        "'extra_ports' has \(ports.count) ports; the limit is "
                            + "\(JobPort.extraPortLimit)")
                }
                // `port` and `socket` are read first. `JobParser` reports a job that has neither.
                job.spec.port?.extraPorts = ports.sorted { $0.name < $1.name }
                job.hasExtraPorts = !ports.isEmpty
            },
            write: { spec, _ in
                guard let ports = spec.port?.extraPorts, !ports.isEmpty else { return nil }
                return .mapping(ports.map { ($0.name, Self.yaml(of: $0)) })
            }, expandsInstance: true, overrides: [.extraPorts])
    }

    private static func yaml(of port: JobPort.TCP) -> YAMLNode {
        var pairs: [(String, YAMLNode)] = [("listen", .plain("\(port.listen)"))]
        if let target = port.target { pairs.append(("target", .plain("\(target)"))) }
        if port.hasProxyHeader { pairs.append(("proxy", .plain("true"))) }
        return pairs.count == 1 ? pairs[0].1 : .mapping(pairs)
    }

    private static func parseExtraPort(
        _ name: Located<String>, _ node: YAMLNode, _ diagnostics: inout DiagnosticCollector
    ) -> JobPort.TCP? {
        guard JobPort.TCP.isValid(name: name.value) else {
            diagnostics.report(
                name.position,
                "\(quoted(name.value)) is not a valid port name; use up to "
                    + "\(JobPort.TCP.nameBytes) lowercase letters, digits and underscores, and "
                    + "begin with a letter")
            return nil
        }
        let field = "extra_ports.\(name.value)"
        let isShorthand = if case .scalar = node.content { true } else { false }
        let shared = YAMLFieldRejection.notApplicable(
            "set it under 'port' or 'socket', where it applies to all ports of the job")
        let table = YAMLFieldTable(
            isShorthand && !node.isNull ? .mapping([("listen", node)]) : node, of: "'\(field)'",
            known: ["listen", "target", "proxy"],
            rejected: ["timeout": shared, "idle_timeout": shared], &diagnostics)
        guard let listen = table["listen"] else {
            if table.isValid { diagnostics.report(node.position, "'\(field)' requires 'listen'") }
            return nil
        }
        let hasHeader = table["proxy"].flatMap { diagnostics.parseBool($0, of: "proxy") } ?? false
        return Self.parseNumbers(listen, table, of: field, &diagnostics).map {
            JobPort.TCP(
                name: name.value, listen: $0.listen, target: $0.target, hasProxyHeader: hasHeader)
        }
    }

    private static func parseNumbers(
        _ listen: YAMLNode, _ table: YAMLFieldTable, of field: String,
        _ diagnostics: inout DiagnosticCollector
    ) -> (listen: UInt16, target: UInt16?)? {
        guard let port = diagnostics.parseInteger(listen, of: field, in: 1...65_535) else {
            return nil
        }
        let target = table["target"].flatMap {
            diagnostics.parseInteger($0, of: "target", in: 1...65_535)
        }
        if target == port {
            diagnostics.report(
                listen.position,
                "'target' must differ from 'listen', because every agent listens on port \(port)")
        }
        return (UInt16(port), target.map { UInt16($0) })
    }

    /// The codec for `socket`.
    ///
    /// The value is `app.sock` or `{path: app.sock, mode: 0660, group: web, timeout: 30s, proxy:
    /// true}`. Without `path`, the socket is private.
    static var socket: Self {
        Self.endpoint(.socket, subfields: ["path", "mode", "group"]) { primary, _, diagnostics in
            guard let path = diagnostics.parseString(primary, of: "socket")?.value else {
                return nil
            }
            let name = JobPort(.socket(ByteEqualString(path))).name
            if name.utf8.first ?? 0x2E == 0x2E || hasControlCharacters(path)
                || path.utf8.count > Limits.socketPathBytes
            {
                diagnostics.report(
                    primary.position,
                    "'socket' must be a path of at most \(Limits.socketPathBytes) bytes "
                        + "whose file name does not begin with a dot"
                )
            }
            return .socket(ByteEqualString(path))
        } write: { endpoint in
            guard case .socket(let path) = endpoint else {
                return endpoint == .privateSocket ? [] : nil
            }
            return [("path", .string(path.text))]
        }
    }

    private static func parsePermissions(
        _ table: YAMLFieldTable, into port: inout JobPort, _ diagnostics: inout DiagnosticCollector
    ) {
        if let group = table["group"].flatMap({ diagnostics.parseString($0, of: "group") }) {
            diagnostics.checkAccount(group, of: "group")
            port.group = group.value
        }
        port.mode = JobPort.defaultMode(hasGroup: port.group != nil)
        guard let text = table["mode"].flatMap({ diagnostics.parseString($0, of: "mode") }) else {
            return
        }
        // Require the leading zero, because a YAML 1.1 tool may have converted 0660 to decimal 432.
        guard text.value.hasPrefix("0"), let mode = UInt16(text.value, radix: 8), mode <= 0o777
        else {
            return diagnostics.report(
                text.position,
                "'mode' is \(quoted(text.value)); use an octal number with a leading zero, "
                    + "such as \"0660\"")
        }
        port.mode = mode
    }

    private static func endpoint(
        _ field: JobField, subfields: [String],
        read:
            @escaping (_ primary: YAMLNode, YAMLFieldTable, inout DiagnosticCollector) -> JobPort
            .Endpoint?,
        write: @escaping (JobPort.Endpoint) -> [(String, YAMLNode)]?
    ) -> Self {
        Self(
            read: { node, job, diagnostics in
                if field == .port, case .sequence = node.content {
                    return diagnostics.report(
                        node.position,
                        "'port' cannot be a list; set one port, and add the others as "
                            + "'extra_ports: {NAME: 9090}'")
                }
                let isShorthand = if case .scalar = node.content { true } else { false }
                let table = YAMLFieldTable(
                    isShorthand ? .mapping([(subfields[0], node)]) : node, of: field.rawValue,
                    known: subfields + ["timeout", "idle_timeout", "proxy"],
                    &diagnostics)
                let primary = table[subfields[0]]
                // These describe the listener of every host.
                let dependent = subfields.dropFirst().first { table[$0] != nil }
                guard primary != nil || !isShorthand && dependent == nil else {
                    // Add no second error if a misspelled field was already reported.
                    guard table.isValid else { return }
                    return diagnostics.report(
                        node.position, "'\(dependent ?? field.rawValue)' requires '\(subfields[0])'"
                    )
                }
                guard job.spec.port == nil else {
                    return diagnostics.report(
                        node.position, "a job cannot have both 'port' and 'socket'")
                }
                let endpoint =
                    primary.map { read($0, table, &diagnostics) }
                    ?? .some(field == .port ? .byKey : .privateSocket)
                guard var port = endpoint.map(JobPort.init) else { return }
                let timeout = table["timeout"].flatMap {
                    diagnostics.parseDuration(
                        $0, of: "timeout", in: .milliseconds(100) ... .seconds(3600))
                }
                port.connectTimeout = timeout?.value ?? port.connectTimeout
                port.idleTimeout =
                    table["idle_timeout"].flatMap {
                        diagnostics.parseDuration(
                            $0, of: "idle_timeout", in: .seconds(1) ... .seconds(7 * 86_400))
                    }?.value
                port.hasProxyHeader =
                    table["proxy"].flatMap { diagnostics.parseBool($0, of: "proxy") } ?? false
                if field == .socket { Self.parsePermissions(table, into: &port, &diagnostics) }
                job.spec.port = port
            },
            write: { spec, includeDefaults in
                guard let port = spec.port, var pairs = write(port.endpoint) else { return nil }
                if field == .socket, port.hasListener,
                    includeDefaults || port.mode != JobPort.defaultMode(hasGroup: port.group != nil)
                {
                    pairs.append(("mode", .string("0" + String(port.mode, radix: 8))))
                }
                if let group = port.group { pairs.append(("group", .string(group))) }
                if includeDefaults || port.connectTimeout != JobPort(port.endpoint).connectTimeout {
                    pairs.append(("timeout", .plain(DurationFormat.format(port.connectTimeout))))
                }
                if let timeout = port.idleTimeout {
                    pairs.append(("idle_timeout", .plain(DurationFormat.format(timeout))))
                }
                if port.hasProxyHeader { pairs.append(("proxy", .plain("true"))) }
                return pairs.count == 1 && port.hasListener ? pairs[0].1 : .mapping(pairs)
            }, expandsInstance: true, overrides: [.port, .socket])
    }
}
