internal import HoldfastAPI
import HoldfastAddresses
internal import HoldfastCore
internal import HoldfastRecords
internal import HoldfastSessions

/// Parses and validates a host configuration file.
struct HostConfigurationParser {
    private static let fields = [
        "name", "labels", "data", "logs", "socket", "guard_socket", "listen", "advertise", "http",
        "discover", "users", "user", "allow", "access", "api", "ports", "lease", "audit", "engine",
    ]
    private static let rejectedFields: [String: YAMLFieldRejection] = [
        "cluster": .notApplicable(
            "remove it, then run 'holdfast init NAME' and 'holdfast invite' on the first "
                + "host, and 'holdfast join' on the others"),
        "size": .notApplicable("voters are assigned automatically; see 'holdfast voters'"),
        "hosts": .notApplicable("add hosts with 'holdfast join'"),
        "term": .belongs(under: "lease"), "heartbeat": .belongs(under: "lease"),
        "fence": .belongs(under: "lease"),
        "tls": .notApplicable(
            "connections between hosts always use TLS and are authenticated by host keys"),
        "etcd": .belongs(under: "engine"), "postgresql": .belongs(under: "engine"),
        "discovery": .synonymFor("discover"),
        "root": .belongs(under: "allow"), "shell": .belongs(under: "allow"),
        "directories": .belongs(under: "allow"), "addresses": .belongs(under: "allow"),
        "others": .belongs(under: "access"), "group": .belongs(under: "access"),
        "metrics": .synonymFor("http"), "advertise_addr": .synonymFor("advertise"),
        "host": .synonymFor("name"), "address": .synonymFor("listen"),
        "data_directory": .synonymFor("data"),
    ]

    private let root: YAMLNode
    private let table: YAMLFieldTable
    private let baseDirectory: String
    private let machineName: String?

    /// Returns whether a file has the top-level fields of a host configuration, or `nil` if it has
    /// neither those nor the fields of a jobs file.
    static func recognizes(_ bytes: [UInt8]) -> Bool? {
        // Reading the starts of lines is enough for block style, and works for invalid YAML.
        let names = bytes.split(separator: 0x0A).map { line in
            String(decoding: line.prefix(32).prefix { $0 != UInt8(ascii: ":") }, as: UTF8.self)
        }
        var ignored = DiagnosticCollector(file: "")
        return Self.recognizes(fields: names)
            ?? YAMLParser.parse(bytes, suggestedFirstLine: "", &ignored).flatMap(Self.recognizes)
    }

    static func recognizes(_ root: YAMLNode) -> Bool? {
        guard case .mapping(let pairs) = root.content else { return nil }
        return Self.recognizes(
            fields: pairs.compactMap {
                if case .scalar(let name, _) = $0.key.content { name } else { nil }
            })
    }

    private static func recognizes(fields names: [String]) -> Bool? {
        // A job that was pasted without its `jobs:` line can have a `user` or a `socket`.
        let jobFields = ["jobs", "queues", "defaults", "command"]
        if names.contains(where: jobFields.contains) { return false }
        let count = names.count(where: Self.fields.contains)
        if names.contains("version") { return count > 1 }
        return count > 0 ? true : nil
    }

    /// Returns `access` and `api` of a file that may have errors elsewhere, each only if it is certainly as meant.
    static func accessRules(in bytes: [UInt8], file: String) -> (
        access: HostConfiguration.AccessControl?, api: HostConfiguration.RemoteAPI?
    ) {
        var diagnostics = DiagnosticCollector(file: file)
        guard let root = YAMLParser.parse(bytes, suggestedFirstLine: "", &diagnostics),
            case .mapping(let pairs) = root.content
        else { return (nil, nil) }
        let table = YAMLFieldTable(root, of: "", known: Self.fields, &diagnostics)
        let parser = Self(
            root: root, table: table, baseDirectory: Self.directory(of: file), machineName: nil)
        func section<Value>(_ name: String, _ parse: (inout DiagnosticCollector) -> Value?)
            -> Value?
        {
            var own = DiagnosticCollector(file: file)
            let value = parse(&own)
            return own.count == 0 && pairs.count { $0.name == name } <= 1 ? value : nil
        }
        // A field that has lost its indentation is missing from the section.
        let isMisplaced = pairs.contains {
            HostConfiguration.AccessControl.fields.contains($0.name) && $0.name != "http"
        }
        return (
            isMisplaced
                ? nil : section("access") { $0.parseAccess(table["access"] ?? .mapping([])) },
            section("api") { parser.api(&$0) }
        )
    }

    private static func directory(of file: String) -> String {
        file.lastIndex(of: "/").map { String(file[...$0]) } ?? ""
    }

    /// Parses the contents of a host configuration file.
    ///
    /// - Returns: The configuration, or `nil` if an error prevented building it. The caller must
    ///   check for reported errors in either case.
    static func parse(
        _ bytes: [UInt8], machineName: String?, storedName: (String) -> HostName?,
        _ diagnostics: inout DiagnosticCollector
    ) -> HostConfiguration? {
        guard let root = YAMLParser.parse(bytes, suggestedFirstLine: "name: HOST", &diagnostics)
        else {
            return nil
        }
        guard case .mapping = root.content else {
            diagnostics.report(root.position, "the host configuration must be a mapping")
            return nil
        }
        let table = YAMLFieldTable(
            root, of: "the host configuration", known: Self.fields, rejected: Self.rejectedFields,
            &diagnostics)
        let baseDirectory = Self.directory(of: diagnostics.file)
        return Self(
            root: root, table: table, baseDirectory: baseDirectory, machineName: machineName
        )
        .configuration(storedName, &diagnostics)
    }

    private func configuration(
        _ storedName: (String) -> HostName?, _ diagnostics: inout DiagnosticCollector
    ) -> HostConfiguration? {
        let labels = self.labels(&diagnostics)
        let data = self.path("data", default: "data", &diagnostics)
        let name = self.name(stored: data.flatMap(storedName), &diagnostics)
        let logs = self.path("logs", default: "logs", &diagnostics)
        let socket = self.socket("socket", default: "holdfast.sock", &diagnostics)
        let guardSocket = self.socket("guard_socket", default: "guard.sock", &diagnostics)
        let discover = self.discover(&diagnostics)
        let users = self.users(&diagnostics)
        let user = self.user(&diagnostics)
        let allowTable = YAMLFieldTable(
            self.table["allow"] ?? .mapping([]), of: "allow",
            known: ["directories", "env", "root", "shell", "addresses", "without_cgroups"],
            &diagnostics)
        let allow = self.jobRestrictions(allowTable, &diagnostics)
        let access = diagnostics.parseAccess(self.table["access"] ?? .mapping([]))
        let lease = self.lease(&diagnostics)
        let listen = self.table["listen"].flatMap {
            diagnostics.parseAddress($0, of: "listen")
        }
        let advertise = self.advertise(&diagnostics)
        let http = self.table["http"].flatMap { diagnostics.parseAddress($0, of: "http") }
        let api = self.api(&diagnostics)
        let store = self.table["engine"].flatMap { self.engine($0, &diagnostics) }
        let audit = YAMLFieldTable(
            self.table["audit"] ?? .mapping([]), of: "audit", known: ["values"], &diagnostics)
        let auditsValues = audit["values"].flatMap { diagnostics.parseBool($0, of: "values") }
        let ports = self.table["ports"].flatMap { diagnostics.parseString($0, of: "ports") }
        if let ports, IPLiteral(ports.value) == nil {
            diagnostics.report(
                ports.position, "'ports' must be an IP address of this host, such as 127.0.0.1")
        }
        guard let name, let data, let logs, let socket, let guardSocket, let users,
            let lease
        else { return nil }
        self.checkPathsAreDistinct(
            data: data, logs: logs, socket: socket, guardSocket: guardSocket, &diagnostics)
        var configuration = HostConfiguration(
            name: name.value, labels: labels, dataDirectory: data, logsDirectory: logs,
            socket: socket, guardSocket: guardSocket, listen: listen?.value,
            discover: discover, users: users, allow: allow, access: access, lease: lease)
        configuration.hasDefaultName = self.table["name"] == nil
        configuration.advertise = advertise
        configuration.addressRanges =
            allowTable["addresses"].map { self.addressRanges($0, &diagnostics) } ?? []
        configuration.workWithoutCgroups = Self.work(
            in: allowTable["without_cgroups"], &diagnostics)
        configuration.user = user
        configuration.api = api
        configuration.store = store
        configuration.auditsValues = auditsValues ?? false
        configuration.ports = ports?.value ?? configuration.ports
        configuration.http = http?.value
        if let user, users == .agentUser { configuration.users = .only([user]) }
        return configuration
    }

    private static func work(in node: YAMLNode?, _ diagnostics: inout DiagnosticCollector)
        -> Set<HostConfiguration.Work>
    {
        let words = HostConfiguration.Work.allCases.map { ($0.rawValue, $0) }
        return Set(
            (node?.asList ?? []).compactMap {
                diagnostics.parseChoice($0, of: "without_cgroups", among: words)
            })
    }

    private func addressRanges(
        _ node: YAMLNode, _ diagnostics: inout DiagnosticCollector
    ) -> [IPPrefix] {
        diagnostics.parseList(node, of: "addresses", atMost: Limits.addressRangeCount).compactMap {
            guard let text = diagnostics.parseString($0, of: "addresses") else { return nil }
            guard let range = IPPrefix(text.value) else {
                diagnostics.report(
                    text.position,
                    "\(quoted(text.value)) is not an IP address or a range, such as 192.0.2.8/29")
                return nil
            }
            if range != range.subnet {
                diagnostics.report(
                    text.position,
                    "\(range) is ambiguous; write \(range.host) for one address, or \(range.subnet) for the range"
                )
            }
            return range
        }
    }

    private func advertise(_ diagnostics: inout DiagnosticCollector) -> PeerAddress? {
        guard let node = self.table["advertise"],
            let address = diagnostics.parseAddress(node, of: "advertise")
        else { return nil }
        if address.value.isWildcard {
            diagnostics.report(
                address.position,
                "'advertise' is \(address.value), which other hosts cannot connect to; set "
                    + "the address at which they reach this host, or remove the line")
        } else if self.table["listen"] == nil {
            diagnostics.report(
                address.position, "'advertise' needs 'listen', such as 'listen: 0.0.0.0:7411'")
        }
        return address.value
    }

    private func name(
        stored: @autoclosure () -> HostName?, _ diagnostics: inout DiagnosticCollector
    ) -> Located<HostName>? {
        guard let node = self.table["name"] else {
            if let name = stored() { return Located(value: name, position: self.root.position) }
            // Use the first label of the hostname, such as `db1` for `db1.example.org`. Reject
            // `localhost`, which many machines share.
            let shortName = self.machineName?.split(separator: ".").first.map(String.init)
            if let shortName, shortName != "localhost", let name = try? HostName(shortName) {
                return Located(value: name, position: self.root.position)
            }
            let reason = shortName.map { ", because the hostname '\($0)' cannot be used" } ?? ""
            diagnostics.report(
                self.root.position, "'name' is required\(reason)")
            return nil
        }
        guard let text = diagnostics.parseString(node, of: "name") else { return nil }
        return diagnostics.parseHostName(text).map { Located(value: $0, position: text.position) }
    }

    private func labels(_ diagnostics: inout DiagnosticCollector) -> [Label] {
        let labels = diagnostics.parseLabels(self.table["labels"], of: "labels")
        for label in labels {
            if label.value.name == "host" {
                diagnostics.report(
                    label.position, "the label 'host' is reserved for the name of the host")
            } else if [
                PlacementOrder.Candidate.failedDiskLabel, PlacementOrder.Candidate.noCgroupsLabel,
            ].contains(where: { $0.name == label.value.name }) {
                diagnostics.report(
                    label.position, "the label \(quoted(label.value.name)) is reserved")
            } else if AddressOffer.labelNames.contains(label.value.name) {
                diagnostics.report(
                    label.position,
                    "the label \(quoted(label.value.name)) is reserved; set 'allow.addresses'")
            } else {
                diagnostics.checkLabelValue(label)
            }
        }
        return labels.map(\.value)
    }

    private func path(
        _ field: String, default defaultPath: String, _ diagnostics: inout DiagnosticCollector
    ) -> String? {
        guard let node = self.table[field] else { return self.baseDirectory + defaultPath }
        return self.path(node, of: field, &diagnostics)
    }

    func path(_ node: YAMLNode, of field: String, _ diagnostics: inout DiagnosticCollector)
        -> String?
    {
        guard let text = diagnostics.parseString(node, of: field) else { return nil }
        guard !node.isNumberOrBool else {
            diagnostics.report(
                text.position,
                "'\(field)' is \(text.value), which is not a path",
                didYouMean: "'./\(text.value)'")
            return nil
        }
        guard !text.value.isEmpty, text.value.utf8.count < Limits.textBytes,
            !hasControlCharacters(text.value)
        else {
            diagnostics.report(
                text.position, "'\(field)' is \(quoted(text.value)), which is not a valid path")
            return nil
        }
        return text.value.hasPrefix("/") ? text.value : self.baseDirectory + text.value
    }

    private func socket(
        _ field: String, default defaultPath: String, _ diagnostics: inout DiagnosticCollector
    ) -> String? {
        guard let path = self.path(field, default: defaultPath, &diagnostics) else { return nil }
        guard path.utf8.count <= Limits.socketPathBytes else {
            diagnostics.report(
                self.table[field]?.position ?? self.root.position,
                "'\(field)' is \(quoted(path, atMost: 300)), which is \(path.utf8.count) "
                    + "bytes long; the limit for a socket path is \(Limits.socketPathBytes)")
            return nil
        }
        return path
    }

    private func checkPathsAreDistinct(
        data: String, logs: String, socket: String, guardSocket: String,
        _ diagnostics: inout DiagnosticCollector
    ) {
        var seen: [ByteEqualString: String] = [:]
        for (field, path) in [
            ("data", data), ("logs", logs), ("socket", socket), ("guard_socket", guardSocket),
        ] {
            let parts = path.split(separator: "/").filter { $0 != "." }
            if let other = seen.updateValue(
                field, forKey: ByteEqualString(parts.joined(separator: "/")))
            {
                let node = self.table[field] ?? self.table[other] ?? self.root
                diagnostics.report(
                    node.position, "'\(other)' and '\(field)' are both \(quoted(path))")
            }
        }
    }

    private func api(_ diagnostics: inout DiagnosticCollector) -> HostConfiguration.RemoteAPI? {
        guard let node = self.table["api"] else { return nil }
        let files = ["certificate", "key", "client_ca"]
        let fields = ["listen"] + files + ["roles"]
        let table = YAMLFieldTable(node, of: "api", known: fields, &diagnostics)
        for field in fields where table.isValid && table[field] == nil {
            diagnostics.report(node.position, "'api' requires '\(field)'")
        }
        let listen = table["listen"].flatMap { diagnostics.parseAddress($0, of: "listen") }
        let paths = files.compactMap { field in
            table[field].flatMap { self.path($0, of: field, &diagnostics) }
        }
        let words = RemoteClientRole.allCases.map { ($0.rawValue, $0) }
        var roles: [ByteEqualString: RemoteClientRole] = [:]
        for (name, role) in diagnostics.parseMapping(table["roles"] ?? .mapping([]), of: "roles") {
            roles[ByteEqualString(name.value)] = diagnostics.parseChoice(
                role, of: name.value, among: words)
        }
        guard let listen, paths.count == files.count else { return nil }
        return HostConfiguration.RemoteAPI(
            listen: listen.value, certificate: paths[0], key: paths[1], clientCA: paths[2],
            roles: roles)
    }

    private func discover(_ diagnostics: inout DiagnosticCollector) -> HostConfiguration.Discovery?
    {
        guard let node = self.table["discover"] else { return nil }
        let table = YAMLFieldTable(node, of: "discover", known: ["dns", "exec"], &diagnostics)
        switch (table["dns"], table["exec"]) {
        case (let name?, nil):
            return diagnostics.parseString(name, of: "dns").map { .dns($0.value) }
        case (nil, let command?):
            guard case .sequence(let items) = command.content, !items.isEmpty else {
                diagnostics.report(command.position, "'exec' must be a list of arguments")
                return nil
            }
            let words = items.compactMap { diagnostics.parseString($0, of: "exec")?.value }
            return words.count == items.count ? .exec(words) : nil
        default:
            if table.isValid {
                diagnostics.report(
                    node.position, "'discover' requires exactly one of 'dns' and 'exec'")
            }
            return nil
        }
    }

    private func user(_ diagnostics: inout DiagnosticCollector) -> String? {
        guard let text = self.table["user"].flatMap({ diagnostics.parseString($0, of: "user") })
        else {
            return nil
        }
        diagnostics.checkAccount(text, of: "user")
        return text.value
    }

    private func users(_ diagnostics: inout DiagnosticCollector) -> HostConfiguration.AllowedUsers?
    {
        guard let node = self.table["users"] else { return .agentUser }
        guard case .sequence(let items) = node.content else {
            if case .scalar("any", _) = node.content { return .any }
            diagnostics.report(node.position, "'users' must be a list of users, or 'any'")
            return nil
        }
        guard !items.isEmpty else {
            diagnostics.report(
                node.position,
                "'users' is empty, so no job could run; remove it to allow only the agent's user")
            return nil
        }
        var names: [String] = []
        for (index, item) in items.enumerated() {
            guard let text = diagnostics.parseString(item, of: "users[\(index)]") else { continue }
            diagnostics.checkAccount(text, of: "users[\(index)]")
            if names.contains(where: { ByteEqualString($0) == ByteEqualString(text.value) }) {
                diagnostics.report(text.position, "\(quoted(text.value)) is given twice")
            }
            guard names.count < Limits.allowedUserCount else {
                diagnostics.report(
                    text.position, "'users' has more than \(Limits.allowedUserCount) entries")
                return nil
            }
            names.append(text.value)
        }
        return .only(names)
    }

    private func jobRestrictions(
        _ table: YAMLFieldTable, _ diagnostics: inout DiagnosticCollector
    ) -> HostConfiguration.JobRestrictions {
        var allow = HostConfiguration.JobRestrictions()
        if let node = table["root"] {
            allow.root = diagnostics.parseBool(node, of: "root") ?? allow.root
        }
        if let node = table["shell"] {
            allow.shell = diagnostics.parseBool(node, of: "shell") ?? allow.shell
        }
        if let node = table["env"] {
            allow.variables = diagnostics.parseList(node, of: "env", atMost: 200).compactMap {
                guard let text = diagnostics.parseString($0, of: "env") else { return nil }
                let name = text.value.hasSuffix("*") ? text.value.dropLast() : text.value[...]
                guard (1...64).contains(text.value.utf8.count), text.value != "HOME",
                    name.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "_") })
                else {
                    diagnostics.report(
                        text.position,
                        "'env' cannot permit \(quoted(text.value)); list names other than HOME, "
                            + "such as [LANG, APP_*]")
                    return nil
                }
                return text.value
            }
        }
        guard let node = table["directories"] else { return allow }
        guard case .sequence(let items) = node.content, !items.isEmpty else {
            diagnostics.report(
                node.position, "'directories' must be a list of paths, such as [/opt/app]")
            return allow
        }
        allow.directories = items.enumerated().compactMap { index, item in
            guard let text = diagnostics.parseString(item, of: "directories[\(index)]") else {
                return nil
            }
            guard text.value.hasPrefix("/"), !hasControlCharacters(text.value) else {
                diagnostics.report(
                    text.position, "\(quoted(text.value)) is not an absolute path, such as /opt/app"
                )
                return nil
            }
            return text.value
        }
        return allow
    }

    /// Parses the lease settings.
    ///
    /// Omitted settings are derived from the lease duration (`term`).
    private func lease(_ diagnostics: inout DiagnosticCollector) -> LeaseSettings? {
        let node = self.table["lease"]
        let initialErrorCount = diagnostics.count
        let table = YAMLFieldTable(
            node ?? .mapping([]), of: "lease", known: LeaseSettings.Field.allCases.map(\.rawValue),
            &diagnostics)
        func duration(_ field: LeaseSettings.Field) -> Duration? {
            table[field.rawValue].flatMap {
                diagnostics.parseDuration($0, of: field.rawValue)?.value
            }
        }
        var lease = LeaseSettings.defaults(leaseDuration: duration(.term) ?? .seconds(6))
        lease.heartbeatInterval = duration(.heartbeat) ?? lease.heartbeatInterval
        lease.softDeadline = duration(.soft) ?? lease.softDeadline
        lease.hardDeadline = duration(.fence) ?? lease.hardDeadline
        lease.wakeUpLatency = duration(.wakeUp) ?? lease.wakeUpLatency
        lease.killDuration = duration(.kill) ?? lease.killDuration
        if let rate = table[LeaseSettings.Field.clockRateBound.rawValue] {
            lease.clockRateBound =
                diagnostics.parseDecimal(rate, of: LeaseSettings.Field.clockRateBound.rawValue)
                ?? lease.clockRateBound
        }
        guard diagnostics.count == initialErrorCount else { return nil }
        for violation in lease.validate() {
            let source = table[violation.field.rawValue] ?? node ?? self.root
            diagnostics.report(source.position, violation.message)
        }
        return lease
    }
}
