internal import HoldfastCore
internal import HoldfastRecords

/// The codec for a job's `number` field.
///
/// The value is a sequence name, as in `number: workers`, or a mapping that also sets the action to
/// take when the host is renumbered.
extension JobFieldCodec {
    static var number: Self {
        Self(
            read: { node, job, diagnostics in
                if case .scalar = node.content {
                    job.spec.number = diagnostics.parseSequenceName(node, of: "number")
                        .map(Self.withDefaultKind)
                    return
                }
                let number = YAMLFieldTable(
                    node, of: "number", known: ["of", "agreed", "renumbered"], &diagnostics)
                guard let of = number["of"] else {
                    diagnostics.report(
                        node.position, "'number' requires 'of', the name of the sequence")
                    return
                }
                guard let sequence = diagnostics.parseSequenceName(of, of: "of") else { return }
                // Only a free number can be renumbered, so either field chooses the kind.
                guard number["agreed"] != nil || number["renumbered"] != nil else {
                    return job.spec.number = Self.withDefaultKind(sequence)
                }
                let isAgreed =
                    number["agreed"].flatMap { diagnostics.parseBool($0, of: "agreed") } ?? false
                if isAgreed, let response = number["renumbered"] {
                    diagnostics.report(
                        response.position, "an agreed number never changes; remove 'renumbered'")
                }
                job.spec.number = HostSequenceNumberSetting(
                    of: sequence, isAgreed: isAgreed,
                    onRenumber: number["renumbered"].flatMap {
                        Self.parseRenumberAction($0, &diagnostics)
                    }
                        ?? .restart)
            },
            write: { spec, _ in spec.number?.yaml }, expandsInstance: true, shorthandKey: "of")
    }

    private static func withDefaultKind(_ sequence: IDSequenceName) -> HostSequenceNumberSetting {
        var number = HostSequenceNumberSetting(of: sequence, isAgreed: true)
        number.hasDefaultKind = true
        return number
    }

    private static func parseRenumberAction(
        _ node: YAMLNode, _ diagnostics: inout DiagnosticCollector
    ) -> HostSequenceNumberSetting.RenumberAction? {
        if case .sequence = node.content {
            let words = Self.parseArguments(
                node, of: "renumbered", atMost: Limits.hookArgumentCount, &diagnostics)
            return words.map { words in
                Self.checkProgram(words[0], of: "renumbered", &diagnostics)
                return .run(words.map { ByteEqualString($0.value) })
            }
        }
        if case .scalar("restart", _) = node.content { return .restart }
        return diagnostics.parseSignal(node, of: "renumbered").map { .signal($0) }
    }
}

extension HostSequenceNumberSetting {
    fileprivate var yaml: YAMLNode {
        let name = YAMLNode.string(self.sequence.text)
        let response: YAMLNode
        switch self.onRenumber {
        case .restart where self.hasDefaultKind: return name
        case .restart: return .mapping([("of", name), ("agreed", .plain("\(self.isAgreed)"))])
        case .signal(let signal): response = .plain(SignalName.text(signal))
        case .run(let command): response = .list(command.map { .string($0.text) })
        }
        return .mapping([("of", name), ("renumbered", response)])
    }
}

extension DiagnosticCollector {
    fileprivate mutating func parseSequenceName(_ node: YAMLNode, of field: String)
        -> IDSequenceName?
    {
        guard let text = self.parseString(node, of: field) else { return nil }
        do {
            return try IDSequenceName(text.value)
        } catch {
            self.report(text.position, "'\(field)' is \(quoted(text.value)): \(error.reason)")
            return nil
        }
    }
}
