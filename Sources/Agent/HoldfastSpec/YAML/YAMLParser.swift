internal import HoldfastCore

/// Parses a YAML document into a tree of nodes, with limits on its size, nesting depth and alias
/// expansion.
struct YAMLParser {
    /// A node with the size in bytes and the height that it has after its aliases are expanded.
    private struct SizedNode {
        var node: YAMLNode
        var bytes: Int
        var height: Int
    }

    private var anchors: [String: SizedNode] = [:]
    private var aliasBytes = 0
    private let layout: YAMLLayout

    private init(layout: YAMLLayout) { self.layout = layout }

    /// Parses a YAML document, or returns `nil` after reporting an error.
    ///
    /// `firstLine` is the line that the error for an empty file suggests.
    static func parse(
        _ bytes: [UInt8], suggestedFirstLine firstLine: String,
        _ diagnostics: inout DiagnosticCollector
    ) -> YAMLNode? {
        do throws(YAMLSyntaxError) {
            return try Self.parseBytes(Self.text(of: bytes), suggestedFirstLine: firstLine)
        } catch {
            diagnostics.report(error.position, error.message)
            return nil
        }
    }

    /// Returns the file's text as UTF-8, if it is within the limits.
    private static func text(of bytes: [UInt8]) throws(YAMLSyntaxError) -> [UInt8] {
        guard bytes.count <= Limits.specFileBytes else {
            throw YAMLSyntaxError(
                position: SourcePosition(line: 1, column: 1),
                message: "the file is larger than \(Limits.specFileBytes / 1_048_576) MiB")
        }
        let file = UserText(bytes)
        if let problem = file.problem {
            throw YAMLSyntaxError(
                position: SourcePosition(line: problem.line, column: problem.column),
                message: problem.message)
        }
        let text = JSONAsYAML.escaping(Array(file.text.utf8))
        let directives = text.split(separator: 0x0A, omittingEmptySubsequences: false).enumerated()
            .filter { $0.element.first == UInt8(ascii: "%") }
        if let excess = directives.dropFirst(Limits.yamlDirectiveCount).first {
            throw YAMLSyntaxError(
                position: SourcePosition(line: excess.offset + 1, column: 2),
                message: "too many lines that begin with '%'")
        }
        return text
    }

    private static func parseBytes(
        _ bytes: [UInt8], suggestedFirstLine firstLine: String
    ) throws(YAMLSyntaxError) -> YAMLNode {
        // The closure returns a `Result` because a typed throw would lose its type in
        // `withUnsafeBufferPointer`.
        let result = bytes.withUnsafeBufferPointer { buffer in
            Result<YAMLNode, YAMLSyntaxError> { () throws(YAMLSyntaxError) -> YAMLNode in
                var events = try YAMLEventStream(buffer)
                var parser = Self(layout: YAMLLayout(bytes))
                return try parser.parseDocument(&events, suggestedFirstLine: firstLine)
            }
        }
        return try result.get()
    }

    private mutating func parseDocument(
        _ events: inout YAMLEventStream, suggestedFirstLine firstLine: String
    ) throws(YAMLSyntaxError) -> YAMLNode {
        _ = try events.next()
        var root: YAMLNode?
        while case let start = try events.next(), case .documentStart = start.kind {
            let node = try self.parseNode(events.next(), &events, depth: 0).node
            _ = try events.next()
            // Templates leave empty documents behind.
            guard root?.isNull != false || node.isNull else {
                throw YAMLSyntaxError(
                    position: start.position,
                    message: "a second YAML document begins here; only one is allowed")
            }
            if root?.isNull != false { root = node }
        }
        guard var root else {
            throw YAMLSyntaxError(
                position: SourcePosition(line: 1, column: 1),
                message: "the file is empty; begin it with '\(firstLine)'")
        }
        // As in Compose, these fields only hold anchors.
        if case .mapping(let pairs) = root.content {
            root.content = .mapping(pairs.filter { !$0.name.hasPrefix("x-") })
        }
        return root
    }

    private mutating func parseNode(
        _ event: YAMLEvent, _ events: inout YAMLEventStream, depth: Int
    ) throws(YAMLSyntaxError) -> SizedNode {
        switch event.kind {
        case .alias(let name):
            return try self.expandAlias(name, at: event.position, depth: depth)
        case .scalar(let text, let isString, let properties):
            var node = YAMLNode(.scalar(text, isString: isString), at: event.position)
            if !isString,
                self.layout.anchorLines.contains(event.position.line)
                    || self.layout.dashLines.contains(event.position.line - 1),
                event.end.line > event.position.line
                    + (self.layout.anchorLines.contains(event.position.line) ? 1 : 0)
            {
                node.misreading = .joinedLines
            } else if !isString, self.layout.hashWords.contains(event.end) {
                node.misreading = .cutAtHash
            } else if !isString, [text.first, text.last].contains("\u{A0}") {
                node.misreading = .noBreakSpace
            }
            return try self.applyProperties(
                SizedNode(node: node, bytes: text.utf8.count + 1, height: 0), properties)
        case .sequenceStart(let properties):
            let list = try self.parseSequence(event.position, &events, depth: depth + 1)
            return try self.applyProperties(list, properties)
        case .mappingStart(let properties):
            let mapping = try self.parseMapping(event.position, &events, depth: depth + 1)
            return try self.applyProperties(mapping, properties)
        case .streamStart, .streamEnd, .documentStart, .documentEnd, .sequenceEnd, .mappingEnd:
            throw YAMLSyntaxError(
                position: event.position, message: "invalid YAML: a value is missing")
        }
    }

    private mutating func parseSequence(
        _ start: SourcePosition, _ events: inout YAMLEventStream, depth: Int
    ) throws(YAMLSyntaxError) -> SizedNode {
        try Self.checkDepth(depth, at: start)
        var (items, bytes, height): ([YAMLNode], Int, Int) = ([], 1, 0)
        while true {
            let event = try events.next()
            if case .sequenceEnd = event.kind { break }
            let item = try self.parseNode(event, &events, depth: depth)
            items.append(item.node)
            bytes += item.bytes
            height = max(height, item.height)
        }
        return SizedNode(
            node: YAMLNode(.sequence(items), at: start), bytes: bytes, height: height + 1)
    }

    private mutating func parseMapping(
        _ start: SourcePosition, _ events: inout YAMLEventStream, depth: Int
    ) throws(YAMLSyntaxError) -> SizedNode {
        try Self.checkDepth(depth, at: start)
        var (pairs, bytes, height): ([YAMLNode.Pair], Int, Int) = ([], 1, 0)
        while true {
            let event = try events.next()
            if case .mappingEnd = event.kind { break }
            let key = try self.parseNode(event, &events, depth: depth)
            let next = try events.next()
            var value = try self.parseNode(next, &events, depth: depth)
            if case .scalar(_, isString: false, _) = next.kind,
                !self.layout.anchorLines.contains(next.position.line),
                next.position.line > event.end.line, next.end.line > next.position.line
            {
                value.node.misreading = value.node.misreading ?? .joinedLines
            }
            pairs.append(YAMLNode.Pair(key: key.node, value: value.node))
            bytes += key.bytes + value.bytes
            height = max(height, key.height, value.height)
        }
        return SizedNode(
            node: YAMLNode(.mapping(try Self.resolvingMergeKeys(pairs)), at: start), bytes: bytes,
            height: height + 1)
    }

    /// Replaces each `<<` with those fields of its mappings that are not set yet.
    private static func resolvingMergeKeys(_ pairs: [YAMLNode.Pair]) throws(YAMLSyntaxError)
        -> [YAMLNode.Pair]
    {
        func isMergeKey(_ pair: YAMLNode.Pair) -> Bool {
            if case .scalar("<<", isString: false) = pair.key.content { true } else { false }
        }
        guard pairs.contains(where: isMergeKey) else { return pairs }
        var result = pairs.filter { !isMergeKey($0) }
        var names = Set(result.map { ByteEqualString($0.name) })
        for source in pairs.filter(isMergeKey).flatMap(\.value.asList) {
            guard case .mapping(let merged) = source.content else {
                throw YAMLSyntaxError(
                    position: source.position,
                    message: "'<<' takes a mapping or a list of mappings, such as '<<: *base'")
            }
            // A field that one mapping has twice must still be reported.
            let added = merged.filter { !names.contains(ByteEqualString($0.name)) }
            names.formUnion(added.map { ByteEqualString($0.name) })
            result += added
        }
        return result
    }

    private mutating func applyProperties(
        _ sizedNode: SizedNode, _ properties: YAMLProperties
    ) throws(YAMLSyntaxError) -> SizedNode {
        // The tag "!" only marks a scalar as a string. A stored job can have it (C42).
        if let tag = properties.tag, tag != "!" {
            throw YAMLSyntaxError(
                position: sizedNode.node.position,
                message: "YAML tags such as \(quoted(tag)) are not supported")
        }
        var sizedNode = sizedNode
        if properties.tag == "!" { sizedNode.node.misreading = .droppedBang }
        if let anchor = properties.anchor { self.anchors[anchor] = sizedNode }
        return sizedNode
    }

    private mutating func expandAlias(
        _ name: String, at position: SourcePosition, depth: Int
    ) throws(YAMLSyntaxError) -> SizedNode {
        guard let target = self.anchors[name] else {
            throw YAMLSyntaxError(
                position: position,
                message: "the anchor '&\(name)' is not defined before this alias")
        }
        try Self.checkDepth(depth + target.height, at: position)
        self.aliasBytes += target.bytes
        guard self.aliasBytes <= Limits.yamlAliasBytes else {
            throw YAMLSyntaxError(
                position: position,
                message: "the aliases in this file expand to more than "
                    + "\(Limits.yamlAliasBytes / 1_048_576) MiB")
        }
        return target
    }

    private static func checkDepth(_ depth: Int, at position: SourcePosition)
        throws(YAMLSyntaxError)
    {
        guard depth <= Limits.yamlDepth else {
            throw YAMLSyntaxError(
                position: position,
                message: "lists and mappings are nested more than \(Limits.yamlDepth) levels deep")
        }
    }
}
