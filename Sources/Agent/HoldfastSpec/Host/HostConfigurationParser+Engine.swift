internal import HoldfastCore
internal import HoldfastStoreSettings

/// Parses the `engine` section. No error quotes a value, because it may contain a password.
extension HostConfigurationParser {
    private static let endpointLimit = 16

    func engine(_ node: YAMLNode, _ diagnostics: inout DiagnosticCollector) -> StoreSettings? {
        if case .scalar(let name, _) = node.content, !node.isNull {
            guard name != "builtin" else { return nil }
            diagnostics.report(
                node.position,
                "'engine' must be 'builtin', or a mapping such as {etcd: {endpoints: [URL]}} or "
                    + "{postgresql: {url: URL}}")
            return nil
        }
        let engine = YAMLFieldTable(
            node, of: "engine", known: ["etcd", "postgresql"],
            rejected: [
                "endpoints": .belongs(under: "etcd"), "url": .belongs(under: "postgresql"),
                "postgres": .synonymFor("postgresql"),
            ], &diagnostics)
        switch (engine["etcd"], engine["postgresql"]) {
        case (let etcd?, nil): return self.etcd(etcd, &diagnostics).map(StoreSettings.etcd)
        case (nil, let database?):
            return self.postgresql(database, &diagnostics).map(StoreSettings.postgresql)
        default:
            // Otherwise a half-written section would silently select the built-in engine.
            if engine.isValid {
                diagnostics.report(
                    node.position, "'engine' requires 'etcd' or 'postgresql', but not both")
            }
            return nil
        }
    }

    private func postgresql(_ node: YAMLNode, _ diagnostics: inout DiagnosticCollector)
        -> PostgreSQLSettings?
    {
        let table = YAMLFieldTable(
            node, of: "postgresql", known: ["url", "password_file", "durable_storage"],
            rejected: ["password": .notApplicable("put it into a file, and set 'password_file'")],
            &diagnostics)
        let example = "such as postgresql://holdfast@db/ops"
        guard let url = table["url"].flatMap({ diagnostics.parseString($0, of: "url") }) else {
            if table.isValid, table["url"] == nil {
                diagnostics.report(node.position, "'postgresql' requires 'url', \(example)")
            }
            return nil
        }
        let scheme = ["postgresql://", "postgres://"].first(where: url.value.hasPrefix)
        let rest = url.value.dropFirst(scheme?.count ?? 0)
        let user = rest.prefix { $0 != "?" }.lastIndex(of: "@").map { rest[..<$0] }
        if user?.contains(":") == true || rest.contains("password=") {
            diagnostics.report(url.position, "'url' cannot contain a password; set 'password_file'")
        } else if scheme == nil || hasControlCharacters(url.value) {
            diagnostics.report(url.position, "'url' must be a connection URI, \(example)")
        }
        var settings = PostgreSQLSettings(
            url: url.value,
            passwordFile: table["password_file"].flatMap {
                self.path($0, of: "password_file", &diagnostics)
            })
        settings.hasDurableStorage =
            table["durable_storage"].flatMap { diagnostics.parseBool($0, of: "durable_storage") }
            ?? false
        return settings
    }

    private func etcd(_ etcd: YAMLNode, _ diagnostics: inout DiagnosticCollector) -> EtcdSettings? {
        let table = YAMLFieldTable(
            etcd, of: "etcd",
            known: ["endpoints", "ca", "certificate", "key", "user", "password_file", "prefix"],
            rejected: [
                "password": .notApplicable("put it into a file, and set 'password_file'"),
                "cert": .synonymFor("certificate"), "cacert": .synonymFor("ca"),
                "username": .synonymFor("user"),
            ], &diagnostics)
        let items =
            table["endpoints"].map {
                diagnostics.parseList($0, of: "endpoints", atMost: Self.endpointLimit)
            } ?? []
        if items.isEmpty, table.isValid {
            diagnostics.report(
                etcd.position, "'etcd' requires 'endpoints', such as [https://e1:2379]")
        }
        var settings = EtcdSettings(endpoints: items.compactMap { Self.endpoint($0, &diagnostics) })
        func path(_ field: String) -> String? {
            table[field].flatMap { self.path($0, of: field, &diagnostics) }
        }
        (settings.ca, settings.certificate, settings.key) = (
            path("ca"), path("certificate"), path("key")
        )
        settings.passwordFile = path("password_file")
        settings.user = table["user"].flatMap { diagnostics.parseString($0, of: "user")?.value }
        if let prefix = table["prefix"].flatMap({ diagnostics.parseString($0, of: "prefix") }) {
            settings.prefix = prefix.value
            // Hints put the prefix into shell commands.
            let isPlain = prefix.value.allSatisfy {
                $0.isASCII && ($0.isLetter || $0.isNumber || "/._-:@".contains($0))
            }
            if !(1...Limits.keyBytes).contains(prefix.value.utf8.count) || !isPlain
                || prefix.value.hasPrefix("-")
            {
                diagnostics.report(
                    prefix.position,
                    "'prefix' must be a key such as /holdfast/prod/, of letters, digits and '/._-:@'"
                )
            }
        }
        for (first, second) in [("certificate", "key"), ("user", "password_file")] {
            for (field, other) in [(first, second), (second, first)] where table[other] == nil {
                guard let node = table[field], table.isValid else { continue }
                diagnostics.report(node.position, "'\(field)' requires '\(other)'")
            }
        }
        if let node = table["ca"] ?? table["certificate"],
            let plain = settings.endpoints.first(where: { !$0.usesTLS })
        {
            diagnostics.report(
                node.position, "certificates have no effect on \(plain); use 'https://'")
        }
        return settings.endpoints.isEmpty ? nil : settings
    }

    private static func endpoint(_ node: YAMLNode, _ diagnostics: inout DiagnosticCollector)
        -> EtcdSettings.Endpoint?
    {
        guard let text = diagnostics.parseString(node, of: "endpoints") else { return nil }
        if let endpoint = EtcdSettings.Endpoint(text.value), !hasControlCharacters(text.value) {
            return endpoint
        }
        diagnostics.report(
            text.position,
            text.value.contains("@")
                ? "an endpoint cannot contain credentials; set 'user' and 'password_file'"
                : "an endpoint must be a URL with a port, such as https://e1:2379")
        return nil
    }
}
