internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastRecords

/// The codecs for a job's `command`, `shell` and `env` fields.
extension JobFieldCodec {
    /// The program and option that run the script in a `shell` field.
    static let shellPrefix = ["/bin/sh", "-c"]

    static var command: Self {
        Self(
            read: { node, job, diagnostics in
                guard let words = Self.parseArguments(node, of: "command", &diagnostics) else {
                    return
                }
                Self.checkProgram(words[0], of: "command", &diagnostics)
                job.spec.command = words.map(\.value)
                job.commandPosition = node.position
                job.fieldPositions[.command] = words[0].position
            },
            write: { spec, _ in
                spec.container == nil && Self.shellScript(of: spec.command) == nil
                    && (spec.kind.needsCommand || spec.taskProgram != nil)
                    ? .list(spec.command.map { .string($0) }) : nil
            },
            expandsInstance: true, overrides: [.command, .shell])
    }

    static var shell: Self {
        Self(
            read: { node, job, diagnostics in
                guard let line = diagnostics.parseString(node, of: "shell") else { return }
                if line.value.allSatisfy(\.isWhitespace) {
                    diagnostics.report(line.position, "'shell' is empty")
                }
                job.spec.command = Self.shellPrefix + [line.value]
                job.commandPosition = node.position
            },
            write: { spec, _ in Self.shellScript(of: spec.command).map { .string($0) } },
            expandsInstance: true, overrides: [.command, .shell])
    }

    /// Returns the script if a command can be written as a shell script, or `nil`
    /// otherwise.
    static func shellScript(of command: [String]) -> String? {
        guard command.count == 3, Array(command.prefix(2)) == Self.shellPrefix,
            !command[2].allSatisfy(\.isWhitespace)
        else { return nil }
        return command[2]
    }

    /// Parses a command that is given as a list of arguments.
    ///
    /// - Returns: At least one argument, or `nil` after reporting an error.
    static func parseArguments(
        _ node: YAMLNode, of field: String, atMost limit: Int = Limits.argumentCount,
        _ diagnostics: inout DiagnosticCollector
    ) -> [Located<String>]? {
        switch node.content {
        case .sequence(let items):
            guard !items.isEmpty, items.count <= limit else {
                diagnostics.report(
                    node.position,
                    items.isEmpty
                        ? "'\(field)' is empty"
                        : "'\(field)' has more than \(limit) words")
                return nil
            }
            let words = items.enumerated().map { index, item in
                diagnostics.parseString(item, of: "\(field)[\(index)]")
            }
            return words.contains { $0 == nil } ? nil : words.compactMap(\.self)
        case .scalar(let text, _) where !node.isNull && !text.isEmpty:
            diagnostics.report(
                node.position,
                "'command' must be a list of arguments, not a string; for a shell command, "
                    + "use 'shell'",
                didYouMean: Self.commandSuggestion(for: text))
            return nil
        case .scalar, .mapping:
            diagnostics.report(
                node.position, "'command' must be a list of arguments, not \(node.kind)")
            return nil
        }
    }

    private static func commandSuggestion(for text: String) -> String? {
        guard text.utf8.count <= 60, !text.contains("\n") else { return nil }
        let needsShell = text.utf8.contains { "|&;<>()$`\\\"'*?~[]{},#:".utf8.contains($0) }
        let words = text.split(separator: " ").joined(separator: ", ")
        return needsShell ? "'shell: \(text)'" : "'command: [\(words)]'"
    }

    static func checkProgram(
        _ program: Located<String>, of field: String, _ diagnostics: inout DiagnosticCollector
    ) {
        if program.value.isEmpty {
            diagnostics.report(program.position, "the first word of '\(field)' is empty")
        } else if program.value.contains("/"), !program.value.hasPrefix("/") {
            diagnostics.report(
                program.position,
                "\(quoted(program.value)) is a relative path; use an absolute path, or a "
                    + "program name in PATH")
        }
    }

    static var environment: Self {
        Self(
            read: { node, job, diagnostics in
                for (name, value) in diagnostics.parseMapping(node, of: "env") {
                    guard let text = diagnostics.parseString(value, of: name.value) else {
                        continue
                    }
                    Self.checkVariable(name, &diagnostics)
                    if text.value == JobDocument.hiddenValue {
                        diagnostics.report(
                            text.position,
                            "the value of \(quoted(name.value)) is the placeholder "
                                + "\(JobDocument.hiddenValue); use 'holdfast get --show-env' to export "
                                + "the real values")
                    }
                    job.spec.environment.append(
                        EnvironmentVariable(name: name.value, value: text.value))
                }
                job.spec.environment.sort { ByteEqualString($0.name) < ByteEqualString($1.name) }
            },
            write: { spec, _ in
                guard !spec.environment.isEmpty else { return nil }
                return .mapping(spec.environment.map { ($0.name, .string($0.value)) })
            },
            expandsInstance: true)
    }

    private static func checkVariable(
        _ name: Located<String>, _ diagnostics: inout DiagnosticCollector
    ) {
        if !(1...Limits.variableNameBytes).contains(name.value.utf8.count)
            || name.value.contains("=") || hasControlCharacters(name.value)
        {
            diagnostics.report(
                name.position,
                "invalid variable name \(quoted(name.value)): use 1 to "
                    + "\(Limits.variableNameBytes) bytes, without '=' or control characters")
        } else if JobVariable.reserved.contains(name.value) {
            diagnostics.report(
                name.position, "'\(name.value)' is set by Holdfast and cannot be overridden")
        }
    }
}
