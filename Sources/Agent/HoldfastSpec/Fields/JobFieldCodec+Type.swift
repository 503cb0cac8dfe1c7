internal import HoldfastCore
internal import HoldfastRecords

/// The codec for `type`.
extension JobFieldCodec {
    /// What to write for each value of systemd's `Type=`.
    private static let systemdTypes: [String: String] = [
        "simple": "type: service", "exec": "type: service", "idle": "type: service",
        "oneshot": "type: once", "notify": "ready: notify", "forking": "pid_file: PATH",
    ]

    static var type: Self {
        Self(
            read: { node, job, diagnostics in
                if case .scalar(let word, _) = node.content, let field = Self.systemdTypes[word] {
                    return diagnostics.report(
                        node.position,
                        "'type' is 'service' or 'once'; for Type=\(word), write '\(field)'")
                }
                let words = JobType.allCases.map { ($0.keyword, $0) }
                job.spec.type = diagnostics.parseChoice(node, of: "type", among: words)
            },
            write: { spec, _ in spec.type.map { .plain($0.keyword) } })
    }
}
