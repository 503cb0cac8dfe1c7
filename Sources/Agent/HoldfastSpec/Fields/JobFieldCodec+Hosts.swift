internal import HoldfastCore
internal import HoldfastRecords

/// The codecs for `hosts`, such as `{require: {zone: eu}, spread: host}`, and for `address`.
extension JobFieldCodec {
    static var hosts: Self {
        Self(
            read: Self.readHosts, write: { spec, _ in Self.yaml(of: spec.placement) },
            expandsInstance: true)
    }

    static var address: Self {
        Self(
            read: { node, job, diagnostics in
                let items = if case .sequence(let items) = node.content { items } else { [node] }
                guard (1...Limits.jobAddressCount).contains(items.count) else {
                    return diagnostics.report(
                        node.position, "'address' must have 1 to \(Limits.jobAddressCount) entries")
                }
                let texts = items.compactMap { diagnostics.parseString($0, of: "address") }
                // Each instance of a template is checked by itself.
                guard !texts.contains(where: { $0.value.contains("%i") }) else { return }
                var addresses: [IPPrefix] = []
                for text in texts {
                    guard let address = IPPrefix(text.value), address.isHostAddress else {
                        return diagnostics.report(
                            text.position,
                            "'address' must be the IP address of a host with the prefix length of its "
                                + "subnet, such as 192.0.2.10/24, not \(quoted(text.value))")
                    }
                    guard !addresses.contains(where: { $0.bytes == address.bytes }) else {
                        return diagnostics.report(
                            text.position, "'address' has \(address.host) twice")
                    }
                    addresses.append(address)
                }
                job.spec.placement.addresses = addresses.sorted()
            },
            write: { spec, _ in
                spec.placement.addresses.isEmpty
                    ? nil : .list(spec.placement.addresses.map { .string("\($0)") })
            },
            expandsInstance: true)
    }

    private static func readHosts(
        _ node: YAMLNode, _ job: inout JobParser, _ diagnostics: inout DiagnosticCollector
    ) {
        if case .sequence = node.content {
            return diagnostics.report(
                node.position, "'hosts' must be a mapping, not a list",
                didYouMean: "'hosts: {require: {host: [NAME, …]}}'")
        }
        let hosts = YAMLFieldTable(
            node, of: "hosts", known: ["require", "prefer", "spread", "with"], &diagnostics)
        func labels(_ name: String) -> [Label] {
            let labels = diagnostics.parseLabels(hosts[name], of: name, allowsHostList: true)
            for label in labels { diagnostics.checkLabelValue(label) }
            return labels.map(\.value)
        }
        (job.spec.placement.require, job.spec.placement.prefer) = (
            labels("require"), labels("prefer")
        )
        job.spec.placement.companion =
            hosts["with"].flatMap { Self.companion($0, &diagnostics) } ?? .automatic
        job.spec.placement.spread = .none
        if let node = hosts["spread"] {
            let choices = Placement.Spread.allCases.map { ("\($0)", $0) }
            job.spec.placement.spread =
                diagnostics.parseChoice(node, of: "spread", among: choices) ?? .none
        }
    }

    private static func companion(_ node: YAMLNode, _ diagnostics: inout DiagnosticCollector)
        -> Placement.Companion?
    {
        guard let name = diagnostics.parseString(node, of: "with") else { return nil }
        guard name.value != "none" else { return .nobody }
        guard let key = try? Key(name.value) else {
            diagnostics.report(name.position, "'with' must be a job in 'depends_on', or 'none'")
            return nil
        }
        return .job(key)
    }

    private static func yaml(of placement: Placement) -> YAMLNode? {
        let companion: YAMLNode? =
            switch placement.companion {
            case .automatic: nil
            case .nobody: .plain("none")
            case .job(let key): .string(key.text)
            }
        func mapping(_ labels: [Label]) -> YAMLNode? {
            let groups = Dictionary(grouping: labels, by: \.name).sorted { $0.key < $1.key }
            let pairs = groups.map { name, labels -> (String, YAMLNode) in
                let values = labels.map { YAMLNode.string($0.value) }
                return (name, values.count > 1 ? .list(values) : values[0])
            }
            return pairs.isEmpty ? nil : .mapping(pairs)
        }
        return .mapping(omittingNil: [
            ("require", mapping(placement.require)), ("prefer", mapping(placement.prefer)),
            ("spread", placement.spread == .none ? nil : .plain("\(placement.spread)")),
            ("with", companion),
        ])
    }
}

extension Placement {
    /// Removes the settings that cannot affect where a job runs, and describes one of them.
    ///
    /// - Parameters:
    ///   - key: The name of the job or template.
    ///   - isService: Whether the job is neither scheduled nor a queue.
    /// - Returns: `nil` if every setting has an effect.
    mutating func removeIneffectiveSettings(of key: Key, isService: Bool) -> String? {
        var problem: String?
        var required = Set(self.require.map(\.name))
        if self.requiredHosts.count > 1 { required.remove("host") }
        if let label = self.prefer.first(where: {
            required.contains("host") || required.contains($0.name)
        }) {
            problem =
                "preferring \(quoted(label.name)) has no effect, because 'require' sets "
                + quoted(required.contains("host") ? "host" : label.name)
            self.prefer.removeAll { required.contains("host") || required.contains($0.name) }
        }
        guard self.spread != .none else { return problem }
        if key.template == nil {
            problem =
                "'spread' has no effect, because \(quoted(key.text)) is not a template or an instance"
        } else if !isService {
            problem = "'spread' has no effect on a scheduled job, a queue or a stored template"
        } else if key.template == key, required.contains("host") {
            problem = "'spread' has no effect, because 'require' sets 'host'"
        } else {
            return problem
        }
        self.spread = .none
        return problem
    }
}
