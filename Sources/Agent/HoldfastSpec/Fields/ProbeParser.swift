internal import HoldfastCore

/// Parses and serializes the probe in a job's `ready` or `health` field.
enum ProbeParser {
    /// The subfields that define a probe.
    static let kinds = ["command", "http", "tcp"]
    /// The names that other tools use for the same subfields.
    static let foreignFields = [String: YAMLFieldRejection](groups: [
        "test exec shell script cmd": .synonymFor("command"),
        "httpget url": .synonymFor("http"),
        "tcpsocket": .synonymFor("tcp"),
        "path": .belongs(under: "http"),
        "port": .notApplicable("write 'tcp: PORT' or 'http: {path: …, port: PORT}'"),
        "https grpc": .notApplicable("use 'command' with a client such as curl"),
    ])
    private static let loopbackHosts: [Substring] = ["localhost", "127.0.0.1"]

    /// Parses the probe among the subfields of `field`.
    ///
    /// - Returns: The probe, or `nil` if there is none or an error was reported.
    static func parse(
        _ table: YAMLFieldTable, of field: String, _ diagnostics: inout DiagnosticCollector
    ) -> Probe? {
        let given = Self.kinds.compactMap { kind in table[kind].map { (kind: kind, node: $0) } }
        guard let (kind, node) = given.first else { return nil }
        guard given.count == 1 else {
            diagnostics.report(
                given[1].node.position,
                "'\(field)' cannot have both '\(kind)' and '\(given[1].kind)'; remove one")
            return nil
        }
        switch kind {
        case "http": return Self.parseHTTP(node, &diagnostics)
        case "tcp": return Self.parseTCP(node, &diagnostics)
        default:
            guard let words = diagnostics.parseCommand(node, of: "\(field).command") else {
                return nil
            }
            guard ["CMD", "CMD-SHELL"].contains(words[0]) else { return .command(words) }
            diagnostics.report(
                node.position,
                "'\(words[0])' is Compose syntax; give only the list of arguments, or one string "
                    + "for a shell command")
            return nil
        }
    }

    /// Returns the subfield that defines a probe.
    static func field(for probe: Probe) -> (String, YAMLNode?) {
        switch probe {
        case .command(let words): ("command", .command(words))
        case .http(let path, let port, namesLocalhost: true):
            ("http", .string("http://localhost:\(port.map { "\($0)" } ?? "$PORT")\(path)"))
        case .http(let path, nil, _): ("http", .string(path))
        case .http(let path, let port?, _):
            ("http", .mapping([("path", .string(path)), ("port", .plain("\(port)"))]))
        case .tcp(let port): ("tcp", .plain(port.map { "\($0)" } ?? "true"))
        }
    }

    private static func parseTCP(_ node: YAMLNode, _ diagnostics: inout DiagnosticCollector)
        -> Probe?
    {
        if case .scalar(let text, _) = node.content {
            if text == "true" { return .tcp(port: nil) }
            let parts = text.split(separator: ":", omittingEmptySubsequences: false)
            if parts.count == 1 || parts.count == 2 && Self.loopbackHosts.contains(parts[0]),
                let port = UInt16(parts[parts.count - 1]), port > 0
            {
                return .tcp(port: port)
            }
        }
        diagnostics.report(
            node.position,
            "'tcp' must be a port on 127.0.0.1, from 1 to 65535, or 'true' for the job's own "
                + "'port' or 'socket'")
        return nil
    }

    private static func parseHTTP(_ node: YAMLNode, _ diagnostics: inout DiagnosticCollector)
        -> Probe?
    {
        guard case .mapping = node.content else {
            guard let text = diagnostics.parseString(node, of: "http") else { return nil }
            return text.value.hasPrefix("http://") || text.value.hasPrefix("https://")
                ? Self.parseURL(text, &diagnostics) : Self.request(text, port: nil, &diagnostics)
        }
        let table = YAMLFieldTable(
            node, of: "http", known: ["path", "port"],
            rejected: .init(groups: [
                "host scheme headers httpheaders method": .notApplicable(
                    "the probe is a plain GET request to 127.0.0.1; for more, use 'command'")
            ]), &diagnostics)
        let port = table["port"].flatMap {
            diagnostics.parseInteger($0, of: "port", in: 1...65_535)
        }
        let path = table["path"].flatMap { diagnostics.parseString($0, of: "path") }
        return Self.request(
            path ?? Located(value: "/", position: node.position), port: port.map { UInt16($0) },
            &diagnostics)
    }

    private static func parseURL(_ url: Located<String>, _ diagnostics: inout DiagnosticCollector)
        -> Probe?
    {
        let rest = url.value.dropFirst("http://".count)
        let authority = rest.prefix { $0 != "/" && $0 != "?" }
        let parts = authority.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
        guard url.value.hasPrefix("http://"), Self.loopbackHosts.contains(parts[0]) else {
            diagnostics.report(
                url.position,
                "'http' is \(quoted(url.value)), but the probe only sends plain HTTP to "
                    + "127.0.0.1; for any other URL, use 'command' with a client such as curl")
            return nil
        }
        let portText = parts.count == 2 ? parts[1] : "80"
        guard UInt16(portText) ?? 0 > 0 || portText == "$PORT" || portText == "${PORT}" else {
            diagnostics.report(
                url.position, "the port in \(quoted(url.value)) is not a number from 1 to 65535")
            return nil
        }
        let path = String(rest.dropFirst(authority.count))
        return Self.request(
            Located(value: path.hasPrefix("/") ? path : "/" + path, position: url.position),
            port: UInt16(portText), namesLocalhost: parts[0] == "localhost", &diagnostics)
    }

    private static func request(
        _ path: Located<String>, port: UInt16?, namesLocalhost: Bool = false,
        _ diagnostics: inout DiagnosticCollector
    ) -> Probe? {
        guard path.value.hasPrefix("/") else {
            diagnostics.report(
                path.position,
                "'http' is \(quoted(path.value)), which is not a path such as /health or a URL "
                    + "such as http://localhost:8080/health")
            return nil
        }
        // The path is copied into the request line.
        guard path.value.utf8.count < Limits.textBytes,
            path.value.utf8.allSatisfy({ (0x21...0x7E).contains($0) })
        else {
            diagnostics.report(
                path.position,
                "the path \(quoted(path.value)) must have fewer than \(Limits.textBytes) ASCII "
                    + "characters and no spaces; percent-encode the others, as in %20")
            return nil
        }
        return .http(path: path.value, port: port, namesLocalhost: namesLocalhost)
    }
}
