internal import CYAML

/// An event from libyaml's parser, such as a scalar or the start of a mapping.
struct YAMLEvent {
    enum Kind {
        case streamStart, streamEnd, documentStart, documentEnd
        case sequenceEnd, mappingEnd
        case alias(String)
        case scalar(String, isString: Bool, YAMLProperties)
        case sequenceStart(YAMLProperties)
        case mappingStart(YAMLProperties)
    }

    var kind: Kind
    var position: SourcePosition
    /// The position after the event's last character.
    var end: SourcePosition
}

/// The anchor (`&anchor`) and tag (`!tag`) of a YAML node.
struct YAMLProperties {
    var anchor: String?
    var tag: String?
}

/// A fatal YAML error, after which parsing cannot continue.
struct YAMLSyntaxError: Error {
    var position: SourcePosition
    var message: String
}

/// A wrapper for libyaml's event parser that reads from a buffer in memory.
///
/// The buffer must outlive this value. Events are copied out of the buffer.
struct YAMLEventStream: ~Copyable {
    private let parser: UnsafeMutablePointer<yaml_parser_t>
    private let bytes: UnsafeBufferPointer<UInt8>

    init(_ bytes: UnsafeBufferPointer<UInt8>) throws(YAMLSyntaxError) {
        self.bytes = bytes
        self.parser = .allocate(capacity: 1)
        guard yaml_parser_initialize(self.parser) == 1 else {
            self.parser.initialize(to: yaml_parser_t())
            throw Self.outOfMemory
        }
        yaml_parser_set_encoding(self.parser, YAML_UTF8_ENCODING)
        yaml_parser_set_input_string(self.parser, bytes.baseAddress, bytes.count)
    }

    deinit {
        yaml_parser_delete(self.parser)
        self.parser.deallocate()
    }

    mutating func next() throws(YAMLSyntaxError) -> YAMLEvent {
        var event = yaml_event_t()
        guard yaml_parser_parse(self.parser, &event) == 1 else { throw self.syntaxError() }
        defer { yaml_event_delete(&event) }
        return YAMLEvent(
            kind: Self.kind(of: event), position: Self.position(event.start_mark),
            end: Self.position(event.end_mark))
    }

    private static func kind(of event: yaml_event_t) -> YAMLEvent.Kind {
        switch event.type {
        case YAML_ALIAS_EVENT:
            return .alias(Self.string(event.data.alias.anchor) ?? "")
        case YAML_SCALAR_EVENT:
            let scalar = event.data.scalar
            let text = String(
                decoding: UnsafeBufferPointer(start: scalar.value, count: scalar.length),
                as: UTF8.self)
            return .scalar(
                text, isString: scalar.style != YAML_PLAIN_SCALAR_STYLE,
                YAMLProperties(anchor: Self.string(scalar.anchor), tag: Self.string(scalar.tag)))
        case YAML_SEQUENCE_START_EVENT:
            let start = event.data.sequence_start
            return .sequenceStart(
                YAMLProperties(anchor: Self.string(start.anchor), tag: Self.string(start.tag)))
        case YAML_MAPPING_START_EVENT:
            let start = event.data.mapping_start
            return .mappingStart(
                YAMLProperties(anchor: Self.string(start.anchor), tag: Self.string(start.tag)))
        case YAML_SEQUENCE_END_EVENT: return .sequenceEnd
        case YAML_MAPPING_END_EVENT: return .mappingEnd
        case YAML_STREAM_START_EVENT: return .streamStart
        case YAML_DOCUMENT_START_EVENT: return .documentStart
        case YAML_DOCUMENT_END_EVENT: return .documentEnd
        // libyaml returns YAML_NO_EVENT after the end of the stream.
        default: return .streamEnd
        }
    }

    private static func string(_ pointer: UnsafeMutablePointer<UInt8>?) -> String? {
        pointer.map { String(decodingCString: $0, as: UTF8.self) }
    }

    private static func position(_ mark: yaml_mark_t) -> SourcePosition {
        SourcePosition(line: Int(mark.line) + 1, column: Int(mark.column) + 1)
    }

    private static let outOfMemory = YAMLSyntaxError(
        position: SourcePosition(line: 1, column: 1),
        message: "cannot parse the file: out of memory")

    private func syntaxError() -> YAMLSyntaxError {
        let problem = self.parser.pointee.problem.map { String(cString: $0) } ?? "unknown error"
        switch self.parser.pointee.error {
        case YAML_MEMORY_ERROR:
            return Self.outOfMemory
        case YAML_READER_ERROR:
            return YAMLSyntaxError(
                position: self.position(ofByte: Int(self.parser.pointee.problem_offset)),
                message: "invalid YAML: \(problem)")
        default:
            let position = Self.position(self.parser.pointee.problem_mark)
            if self.byte(at: position) == 0x09 {
                return YAMLSyntaxError(
                    position: position,
                    message: "invalid YAML: indent with spaces, not tabs")
            }
            return self.noBreakSpaceError(near: position) ?? self.shellFieldError(position)
                ?? self.missingQuotesError(position)
                ?? YAMLSyntaxError(
                    position: position, message: "invalid YAML: \(problem)\(self.context())")
        }
    }

    /// Returns a specific error if parsing failed on or just after a line with a no-break space where YAML needs a space.
    private func noBreakSpaceError(near position: SourcePosition) -> YAMLSyntaxError? {
        let lines = self.bytes.split(
            separator: 0x0A, maxSplits: position.line, omittingEmptySubsequences: false)
        for (index, line) in lines.prefix(position.line).enumerated().suffix(2) {
            let scalars = Array(String(decoding: line, as: UTF8.self).unicodeScalars)
            guard let column = scalars.firstIndex(of: "\u{A0}"),
                column == 0 || " :-".unicodeScalars.contains(scalars[column - 1])
            else { continue }
            return YAMLSyntaxError(
                position: SourcePosition(line: index + 1, column: column + 1),
                message: "invalid YAML: replace this no-break space (U+00A0) with a space")
        }
        return nil
    }

    /// Returns a specific error if parsing failed in a `shell:` value that contains YAML special
    /// characters.
    private func shellFieldError(_ position: SourcePosition) -> YAMLSyntaxError? {
        let line = self.bytes.split(
            separator: 0x0A, maxSplits: position.line, omittingEmptySubsequences: false
        ).dropFirst(position.line - 1).first
        guard let line, case let text = line.drop(while: { $0 == 0x20 }),
            text.starts(with: "shell: ".utf8),
            position.column > line.count - text.count + "shell: ".utf8.count
        else { return nil }
        return YAMLSyntaxError(
            position: position,
            message:
                "this command contains YAML special characters; write 'shell: |' and put "
                + "the command on the next line")
    }

    /// Returns a specific error if parsing failed at a string that must be quoted, such as
    /// `*/5 * * * *` or `@daily`.
    private func missingQuotesError(_ position: SourcePosition) -> YAMLSyntaxError? {
        let start = Self.position(self.parser.pointee.context_mark)
        let hasContext = self.parser.pointee.context != nil
        for (candidate, indicators) in [(position, "@`%"), (start, hasContext ? "*" : "")] {
            guard let byte = self.byte(at: candidate), indicators.utf8.contains(byte) else {
                continue
            }
            let indicator = String(decoding: [byte], as: UTF8.self)
            return YAMLSyntaxError(
                position: candidate,
                message: "invalid YAML: a string that begins with '\(indicator)' must be quoted")
        }
        return nil
    }

    private func context() -> String {
        guard let context = self.parser.pointee.context else { return "" }
        let line = self.parser.pointee.context_mark.line + 1
        return ", \(String(cString: context)) that begins at line \(line)"
    }

    /// Converts a byte offset to a source position, counting lines and columns as libyaml does.
    private func position(ofByte offset: Int) -> SourcePosition {
        let before = self.bytes.prefix(offset)
        let lineStart = before.lastIndex(of: 0x0A).map { $0 + 1 } ?? 0
        let column = before[lineStart...].count { $0 & 0xC0 != 0x80 }
        return SourcePosition(line: before.count { $0 == 0x0A } + 1, column: column + 1)
    }

    private func byte(at position: SourcePosition) -> UInt8? {
        var line = 1
        var column = 1
        for byte in self.bytes where byte & 0xC0 != 0x80 {
            if line == position.line, column == position.column { return byte }
            if line > position.line { return nil }
            (line, column) = byte == 0x0A ? (line + 1, 1) : (line, column + 1)
        }
        return nil
    }
}
