internal import HoldfastCore

/// Parsing of the commands, paths and lists that several job fields have in common.
extension DiagnosticCollector {
    /// Parses a command that is a list of arguments or a shell script.
    ///
    /// - Returns: The program and its arguments, or `nil` after reporting an error.
    mutating func parseCommand(
        _ node: YAMLNode, of field: String, atMost limit: Int = Limits.argumentCount
    ) -> [String]? {
        switch node.content {
        case .scalar:
            guard let line = self.parseString(node, of: field) else { return nil }
            guard !line.value.allSatisfy(\.isWhitespace) else {
                self.report(line.position, "'\(field)' is empty")
                return nil
            }
            return JobFieldCodec.shellPrefix + [line.value]
        case .sequence:
            guard let words = JobFieldCodec.parseArguments(node, of: field, atMost: limit, &self)
            else { return nil }
            JobFieldCodec.checkProgram(words[0], of: field, &self)
            return words.map(\.value)
        case .mapping:
            self.report(
                node.position,
                "'\(field)' must be a list of arguments or a shell command, not a mapping; "
                    + "quote a command that contains ': '")
            return nil
        }
    }

    /// Returns the items of a list, or the node itself if it is not a list.
    ///
    /// A list with more than `limit` items is reported, and the result is empty.
    mutating func parseList(_ node: YAMLNode, of field: String, atMost limit: Int) -> [YAMLNode] {
        guard node.asList.count <= limit else {
            self.report(node.position, "'\(field)' has more than \(limit) items")
            return []
        }
        return node.asList
    }

    /// Checks the absolute path of a file.
    mutating func checkFilePath(_ path: Located<String>, of field: String) {
        if !path.value.hasPrefix("/") || path.value.hasSuffix("/") {
            self.report(
                path.position,
                "'\(field)' is \(quoted(path.value)), which is not the absolute path of a file")
        } else if path.value.utf8.count >= Limits.textBytes {
            self.report(path.position, "'\(field)' exceeds the maximum path length")
        } else if hasControlCharacters(path.value) {
            self.report(path.position, "'\(field)' contains a control character; remove it")
        }
    }
}
