internal import HoldfastCore
internal import HoldfastRecords

/// The codecs for the fields that describe how a job starts, reloads and ends.
extension JobFieldCodec {
    /// The codec for `description`.
    static var summary: Self {
        Self(
            read: { node, job, diagnostics in
                guard var text = diagnostics.parseString(node, of: "description")?.value else {
                    return
                }
                // A block scalar ends with a newline.
                if text.utf8.last == 0x0A { text.unicodeScalars.removeLast() }
                if text.utf8.count > Limits.descriptionBytes || hasControlCharacters(text) {
                    diagnostics.report(
                        node.position,
                        "'description' must be one line of at most \(Limits.descriptionBytes) "
                            + "bytes, without control characters")
                }
                job.spec.summary = text.isEmpty ? nil : text
            },
            write: { spec, _ in spec.summary.map { .string($0) } }, expandsInstance: true)
    }

    /// The codec for `depends_on`.
    static var dependencies: Self {
        Self(
            read: { node, job, diagnostics in
                if case .mapping = node.content {
                    return diagnostics.report(
                        node.position,
                        "'depends_on' must be a list of job names, such as [db, migrate]; a "
                            + "dependency is met when its job is ready or has succeeded")
                }
                var keys: Set<Key> = []
                let limit = Limits.dependencyCount
                for item in diagnostics.parseList(node, of: "depends_on", atMost: limit) {
                    guard let name = diagnostics.parseString(item, of: "depends_on") else {
                        continue
                    }
                    do throws(InvalidName) {
                        let key = try Key(name.value)
                        keys.insert(key)
                        guard JobsFile.isTemplate(key) else { continue }
                        diagnostics.report(
                            name.position,
                            "\(quoted(name.value)) is a template, which does not run; list its "
                                + "instances, such as \(quoted(name.value + "1"))")
                    } catch {
                        diagnostics.report(
                            name.position, "invalid name \(quoted(name.value)): \(error.reason)")
                    }
                }
                job.spec.dependencies = keys.sorted()
            },
            write: { spec, _ in
                spec.dependencies.isEmpty ? nil : .list(spec.dependencies.map { .string($0.text) })
            }, expandsInstance: true)
    }

    static var successCodes: Self {
        Self(
            read: { node, job, diagnostics in
                guard !node.asList.isEmpty else {
                    return diagnostics.report(
                        node.position,
                        "'success_codes' is empty; list every exit status that is a success, "
                            + "such as [0, 3]")
                }
                let codes = diagnostics.parseList(node, of: "success_codes", atMost: 256)
                    .compactMap { diagnostics.parseInteger($0, of: "success_codes", in: 0...255) }
                job.spec.successCodes = Set(codes.map { UInt8($0) }).sorted()
            },
            write: { spec, _ in
                spec.successCodes == [0] ? nil : .list(spec.successCodes.map { .plain("\($0)") })
            })
    }

    /// The codec for `pre_start`, whose value is one hook or a list of hooks.
    static var preStart: Self {
        Self(
            read: { node, job, diagnostics in
                guard !node.isNone else { return }
                let items =
                    Self.isArgumentList(node)
                    ? [node]
                    : diagnostics.parseList(node, of: "pre_start", atMost: Limits.planListCount)
                job.spec.plan.preStart = items.compactMap { Self.parseHook($0, &diagnostics) }
            },
            write: { spec, _ in
                let hooks = spec.plan.preStart.map { hook in
                    YAMLNode.mapping(
                        [("command", .command(hook.command))]
                            + (hook.runsAsRoot ? [("user", .string("root"))] : []))
                }
                return hooks.isEmpty ? nil : .list(hooks)
            }, expandsInstance: true, overrides: [.preStart])
    }

    /// Returns whether a node lists the arguments of one command, and not several commands.
    ///
    /// A list of strings holds several shell commands if its first string has more than one word.
    private static func isArgumentList(_ node: YAMLNode) -> Bool {
        guard case .sequence(let items) = node.content,
            case .scalar(let program, _)? = items.first?.content
        else { return false }
        return !program.contains(where: \.isWhitespace)
            && items.allSatisfy { if case .scalar = $0.content { true } else { false } }
    }

    private static func parseHook(_ node: YAMLNode, _ diagnostics: inout DiagnosticCollector)
        -> RunPlan.PreStartHook?
    {
        guard case .mapping = node.content else {
            return diagnostics.parseCommand(node, of: "pre_start").map { .init(command: $0) }
        }
        let table = YAMLFieldTable(
            node, of: "pre_start", known: ["command", "user"],
            rejected: [
                "shell": .synonymFor("command"), "root": .synonymFor("user: root"),
                "timeout": .belongs(under: "ready"),
            ], &diagnostics)
        let user = table["user"].flatMap { diagnostics.parseString($0, of: "user") }
        if let user, user.value != "root", user.value != "0" {
            diagnostics.report(
                user.position,
                "'user' is \(quoted(user.value)), but a hook runs as root or as the job's user; "
                    + "for the job's user, remove 'user'")
        }
        guard let command = table["command"] else {
            if table.isValid { diagnostics.report(node.position, "'pre_start' requires 'command'") }
            return nil
        }
        return diagnostics.parseCommand(command, of: "pre_start").map {
            .init(command: $0, runsAsRoot: user != nil)
        }
    }

    /// The codec for `reload`, whose value is a signal or a command.
    static var reload: Self {
        Self(
            read: { node, job, diagnostics in
                guard !node.isNone else { return }
                var (action, isSignal) = (node, false)
                if case .scalar(let text, _) = node.content {
                    isSignal = Self.resemblesSignal(text)
                } else if case .mapping = node.content {
                    let table = YAMLFieldTable(
                        node, of: "reload", known: ["signal", "command"],
                        rejected: ["shell": .synonymFor("command")], &diagnostics)
                    isSignal = table["signal"] != nil
                    guard let value = table["signal"] ?? table["command"],
                        !isSignal || table["command"] == nil
                    else {
                        guard table.isValid else { return }
                        return diagnostics.report(
                            node.position, "'reload' requires either 'signal' or 'command'")
                    }
                    action = value
                }
                job.spec.reload =
                    isSignal
                    ? Self.parseReloadSignal(action, &diagnostics)
                    : diagnostics.parseCommand(action, of: "reload").map { .command($0) }
            },
            write: { spec, _ in
                switch spec.reload {
                case nil, .freeze?, .thaw?: return nil
                case .signal(let number)?: return .plain(SignalName.text(number))
                case .command(let words)?:
                    let isAmbiguous = Self.shellScript(of: words).map(Self.resemblesSignal) == true
                    return isAmbiguous ? .list(words.map { .string($0) }) : .command(words)
                }
            }, expandsInstance: true, overrides: [.reload])
    }

    /// Returns whether a text is one word without a path.
    ///
    /// Such a word is read as a signal, so that a misspelled signal is not run as a command.
    private static func resemblesSignal(_ text: String) -> Bool {
        !text.contains { $0.isWhitespace || $0 == "/" }
    }

    private static func parseReloadSignal(
        _ node: YAMLNode, _ diagnostics: inout DiagnosticCollector
    ) -> RunControl? {
        guard case .scalar(let text, _) = node.content, SignalName.number(text) == nil,
            SignalName.number(text.uppercased()) == nil, text != text.uppercased()
        else {
            guard let signal = diagnostics.parseSignal(node, of: "reload") else { return nil }
            guard ["KILL", "STOP"].contains(SignalName.text(signal)) else { return .signal(signal) }
            diagnostics.report(
                node.position,
                "a job cannot handle \(SignalName.text(signal)); use a signal such as HUP")
            return nil
        }
        diagnostics.report(
            node.position,
            "'reload' is \(quoted(text)), which is not a signal such as HUP; to run a program "
                + "without arguments, write it as a list", didYouMean: quoted("[\(text)]"))
        return nil
    }
}
