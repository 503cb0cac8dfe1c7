internal import HoldfastCore

/// An unquoted value of a job that YAML reads differently from how it looks.
struct MisreadValue {
    private static let commandFields: Set<JobField> = [
        .command, .shell, .preStart, .reload, .onFailure, .onRecovery,
    ]
    /// The nested fields that hold a command.
    private static let commandNames: Set<String> = ["command", "run"]

    var field: JobField
    var misreading: YAMLNode.Misreading
    /// The value as YAML reads it.
    var text: String
    var position: SourcePosition

    /// Finds them in the commands and variables of a field.
    ///
    /// Any other value has a syntax that shows such a slip.
    static func all(in node: YAMLNode, of field: JobField) -> [Self] {
        Self.all(in: node, of: field, isText: field == .env || Self.commandFields.contains(field))
    }

    private static func all(in node: YAMLNode, of field: JobField, isText: Bool) -> [Self] {
        switch node.content {
        case .sequence where isText && node.misreading != nil:
            return [
                Self(field: field, misreading: .droppedBang, text: "[…]", position: node.position)
            ]
        case .scalar(let text, _):
            guard isText, let misreading = node.misreading,
                field != .env || misreading != .joinedLines
            else { return [] }
            return [Self(field: field, misreading: misreading, text: text, position: node.position)]
        case .sequence(let items):
            return items.flatMap { Self.all(in: $0, of: field, isText: isText) }
        case .mapping(let pairs):
            return pairs.flatMap {
                Self.all(
                    in: $0.value, of: field,
                    isText: field == .env || Self.commandNames.contains($0.name))
            }
        }
    }
}

extension JobHazard {
    init(_ value: MisreadValue, in key: Key) {
        // The values of `env` can be secret.
        let shown = value.field == .env ? nil : quoted(value.text)
        let (problem, remedy) =
            switch value.misreading {
            case .droppedBang:
                (
                    "YAML drops the '!' before \(shown ?? "this value")",
                    "put the whole value in quotes, or remove the '!'"
                )
            case .cutAtHash:
                (
                    "YAML takes ' #' for the start of a comment, "
                        + (shown.map { "so the command is only \($0)" } ?? "which cuts the value"),
                    "put the whole value in quotes, or a space after the '#' of a comment"
                )
            case .noBreakSpace:
                (
                    "a no-break space (U+00A0) is part of \(shown ?? "this value")",
                    "replace it with a space, or put the value in quotes"
                )
            case .joinedLines:
                (
                    "YAML joins these lines into one command, \(shown ?? "")",
                    "write '|' after the field's colon to keep the lines, or '>-' to join them"
                )
            }
        self.init(key: key, field: value.field, problem: problem, remedy: remedy)
        self.position = value.position
    }
}
