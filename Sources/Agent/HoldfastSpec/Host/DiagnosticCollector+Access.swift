internal import HoldfastAPI
internal import HoldfastCore

/// Parses the `access` section of a host configuration.
extension DiagnosticCollector {
    mutating func parseAccess(_ node: YAMLNode) -> HostConfiguration.AccessControl {
        var access = HostConfiguration.AccessControl()
        let table = YAMLFieldTable(
            node, of: "access",
            known: HostConfiguration.AccessControl.fields,
            &self)
        let words = HostConfiguration.AccessControl.Visibility.allCases.map { ($0.rawValue, $0) }
        if let node = table["others"] {
            access.others = self.parseChoice(node, of: "others", among: words) ?? access.others
        }
        if access.others == .nothing { access.http = .nothing }
        if let node = table["http"] {
            access.http = self.parseChoice(node, of: "http", among: words) ?? access.http
        }
        access.group = self.parseAccessAccount("group", in: table)
        access.operators = self.parseAccessAccount("operators", in: table)
        for item in table["operator_users"]?.asList ?? [] {
            guard let name = self.parseString(item, of: "operator_users") else { continue }
            self.checkAccount(name, of: "operator_users")
            access.operatorUsers.append(name.value)
        }
        access.locks = table["locks"].map { self.parsePatterns($0, of: "lock") }
        if let node = table["grants"] {
            access.grants = self.parseList(node, of: "grants", atMost: 1000).compactMap {
                self.parseGrant($0)
            }
        }
        if let node = table["quota"] {
            let quota = YAMLFieldTable(node, of: "quota", known: ["stored", "written"], &self)
            func size(_ field: String) -> Int? {
                quota[field].flatMap { self.parseSize($0, of: field, in: 1 << 20...1 << 40) }
                    .map { Int($0) }
            }
            access.quota.storedBytes = size("stored") ?? access.quota.storedBytes
            access.quota.writtenBytes = size("written")
        }
        return access
    }

    private mutating func parseGrant(_ node: YAMLNode) -> HostConfiguration.AccessControl.Grant? {
        let table = YAMLFieldTable(
            node, of: "a grant",
            known: ["user", "group", "buckets", "queues", "locks", "sequences", "jobs"], &self)
        var names: [GrantedAccess: [String]] = [:]
        for (access, noun) in [
            (GrantedAccess.queue, "queue"), (.lock, "lock"), (.sequence, "sequence"),
            (.job, "job"),
        ] {
            names[access] = table[noun + "s"].map { self.parsePatterns($0, of: noun) }
        }
        let levels: [(String, [GrantedAccess])] = [
            ("read", [.readBucket]), ("write", [.readBucket, .writeBucket]),
        ]
        for (name, level) in self.parseMapping(table["buckets"] ?? .mapping([]), of: "buckets") {
            self.checkPattern(name, of: "bucket", isValid: (try? BucketName(name.value)) != nil)
            for access in self.parseChoice(level, of: name.value, among: levels) ?? [] {
                names[access, default: []].append(name.value)
            }
        }
        let isGroup = table["group"] != nil
        if table.isValid, isGroup == (table["user"] != nil) {
            self.report(node.position, "a grant requires either 'user' or 'group'")
        }
        return self.parseAccessAccount(isGroup ? "group" : "user", in: table).map {
            .init(account: $0, isGroup: isGroup, names: names)
        }
    }

    private mutating func parseAccessAccount(_ field: String, in table: YAMLFieldTable) -> String? {
        guard let text = table[field].flatMap({ self.parseString($0, of: field) }) else {
            return nil
        }
        self.checkAccount(text, of: field)
        return text.value
    }

    /// Parses a list of names, each of which may end in `*`.
    private mutating func parsePatterns(_ node: YAMLNode, of noun: String) -> [String] {
        guard case .sequence(let items) = node.content else {
            self.report(
                node.position,
                "'\(noun)s' must be a list of \(noun) names, such as [reports, users/*]")
            return []
        }
        return items.enumerated().compactMap { index, item in
            guard let text = self.parseString(item, of: "\(noun)s[\(index)]") else { return nil }
            self.checkPattern(text, of: noun, isValid: (try? Key(text.value)) != nil)
            return text.value
        }
    }

    private mutating func checkPattern(_ text: Located<String>, of noun: String, isValid: Bool) {
        guard !isValid || text.value.utf8.dropLast().contains(UInt8(ascii: "*")) else { return }
        self.report(
            text.position,
            "\(quoted(text.value)) is not a \(noun) name, or a prefix followed by one '*'")
    }
}
