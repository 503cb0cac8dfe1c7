extension JobDocument {
    /// Fields that may hold passwords, or where to find them; `number` may have a command.
    private static let secrets = [
        JobField.command, .shell, .env, .number, .onFailure, .onRecovery,
    ].map(\.rawValue)

    /// The user that the job runs as, by name or number; `nil`: the agent's.
    package var user: String? {
        guard case .mapping(let pairs) = self.root.content else { return nil }
        for pair in pairs where Self.name(pair) == JobField.user.rawValue {
            if case .scalar(let text, _) = pair.value.content { return text }
        }
        return nil
    }

    /// The document without its secrets, and the names of the fields left out.
    package func withoutSecrets() -> (document: JobDocument, withheld: [String]) {
        guard case .mapping(let pairs) = self.root.content else { return (self, []) }
        let withheld = pairs.compactMap(Self.name).filter(Self.secrets.contains)
        let rest = pairs.filter { Self.name($0).map { !withheld.contains($0) } ?? true }
        return (
            JobDocument(root: YAMLNode(.mapping(rest), at: self.root.position), paths: self.paths),
            withheld
        )
    }

    private static func name(_ pair: YAMLNode.Pair) -> String? {
        guard case .scalar(let name, _) = pair.key.content else { return nil }
        return name
    }
}
