internal import HoldfastJSON

extension YAMLNode {
    /// Converts a JSON value to the tree that the job parser reads.
    ///
    /// The `column` of each node's position is its index in `paths`, so that errors can report its
    /// path.
    init(_ value: JSON, path: Int, in paths: inout JSONPathTable) {
        let content: Content
        switch value {
        case .null: content = .scalar("null", isString: false)
        case .bool(let flag): content = .scalar("\(flag)", isString: false)
        case .number(let digits): content = .scalar(digits, isString: false)
        case .string(let text): content = .scalar(text, isString: true)
        case .array(let items):
            content = .sequence(
                items.enumerated().map { index, item in
                    YAMLNode(item, path: paths.append(parent: path, index: index), in: &paths)
                })
        case .object(let fields):
            content = .mapping(
                fields.map { field in
                    let child = paths.append(parent: path, name: field.name)
                    return Pair(
                        key: YAMLNode(.string(field.name), path: child, in: &paths),
                        value: YAMLNode(field.value, path: child, in: &paths))
                })
        }
        self.init(content, at: SourcePosition(line: 0, column: path))
    }

    /// The tree as a JSON value.
    var json: JSON {
        switch self.content {
        case .scalar(let text, let isString):
            if self.isNull { return .null }
            if !isString, let number = Int64(text) { return .integer(number) }
            if !isString, text.contains("."), Double(text) != nil { return .number(text) }
            if !isString, let flag = Bool(text) { return .bool(flag) }
            return .string(text)
        case .sequence(let items):
            return .array(items.map(\.json))
        case .mapping(let pairs):
            return .object(
                pairs.compactMap { pair in
                    guard case .scalar(let name, _) = pair.key.content else { return nil }
                    return JSON.Field(name, pair.value.json)
                })
        }
    }
}
