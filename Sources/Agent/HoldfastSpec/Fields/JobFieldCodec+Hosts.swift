internal import HoldfastCore
internal import HoldfastRecords

/// The codec for `hosts`, such as `{require: {zone: eu}, spread: host}`.
extension JobFieldCodec {
    static var hosts: Self {
        Self(
            read: Self.readHosts, write: { spec, _ in Self.yaml(of: spec.placement) },
            expandsInstance: true)
    }

    private static func readHosts(
        _ node: YAMLNode, _ job: inout JobParser, _ diagnostics: inout DiagnosticCollector
    ) {
        let hosts = YAMLFieldTable(
            node, of: "hosts", known: ["require", "prefer", "spread"], &diagnostics)
        func labels(_ name: String) -> [Label] {
            let labels = diagnostics.parseLabels(hosts[name], of: name)
            for label in labels { diagnostics.checkLabelValue(label) }
            return labels.map(\.value)
        }
        job.spec.placement = Placement(require: labels("require"), prefer: labels("prefer"))
        if let node = hosts["spread"] {
            let choices = Placement.Spread.allCases.map { ("\($0)", $0) }
            job.spec.placement.spread =
                diagnostics.parseChoice(node, of: "spread", among: choices) ?? .none
        }
    }

    private static func yaml(of placement: Placement) -> YAMLNode? {
        func mapping(_ labels: [Label]) -> YAMLNode? {
            labels.isEmpty ? nil : .mapping(labels.map { ($0.name, .string($0.value)) })
        }
        return .mapping(omittingNil: [
            ("require", mapping(placement.require)), ("prefer", mapping(placement.prefer)),
            ("spread", placement.spread == .none ? nil : .plain("\(placement.spread)")),
        ])
    }
}
