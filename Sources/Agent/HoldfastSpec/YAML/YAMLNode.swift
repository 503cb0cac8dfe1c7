/// A value in a YAML or JSON document, with its source position.
///
/// Scalars are untyped: `5` remains text until a field parses it as a number.
struct YAMLNode: Sendable {
    enum Content: Sendable {
        /// A scalar.
        ///
        /// `isString` is set for a quoted or block scalar, which is never null.
        case scalar(String, isString: Bool)
        case sequence([YAMLNode])
        case mapping([Pair])
    }

    struct Pair: Sendable {
        var key: YAMLNode
        var value: YAMLNode
    }

    /// A way in which YAML changes an unquoted scalar.
    enum Misreading: Sendable {
        /// A leading `!` is a tag.
        case droppedBang
        /// A `#word` follows it, which is a comment.
        case cutAtHash
        /// It has several lines, and begins below its field's name, unlike a line that a generator has wrapped.
        case joinedLines
        /// It begins or ends with a no-break space, which is part of it.
        case noBreakSpace
    }

    var content: Content
    var position: SourcePosition
    var misreading: Misreading?

    init(_ content: Content, at position: SourcePosition) {
        self.content = content
        self.position = position
    }

    var isNull: Bool {
        guard case .scalar(let text, isString: false) = self.content else { return false }
        return ["", "~", "null", "Null", "NULL"].contains(text)
    }

    /// Whether this is an unquoted scalar that YAML reads as a number or Boolean.
    var isNumberOrBool: Bool {
        guard case .scalar(let text, isString: false) = self.content else { return false }
        return Double(text) != nil || ["true", "false"].contains(text.lowercased())
    }

    /// Whether this is the keyword `none`, which removes an inherited setting.
    var isNone: Bool {
        if case .scalar("none", _) = self.content { true } else { false }
    }

    /// The items of a list, nothing for a null node, or else the node itself.
    var asList: [YAMLNode] {
        if case .sequence(let items) = self.content { return items }
        return self.isNull ? [] : [self]
    }

    /// A description of the node's type for error messages, such as "a list".
    var kind: String {
        switch self.content {
        case .scalar: self.isNull ? "nothing" : "a single value"
        case .sequence: "a list"
        case .mapping: "a mapping"
        }
    }
}
