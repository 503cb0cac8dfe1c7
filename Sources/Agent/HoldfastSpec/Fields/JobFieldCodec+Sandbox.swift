internal import CCap
internal import HoldfastCore
internal import HoldfastRecords

/// The codecs for the files, directories and privileges that a job is given.
extension JobFieldCodec {
    /// The codec for `env_file`.
    static var environmentFiles: Self {
        Self(
            read: { node, job, diagnostics in
                guard !node.isNone else { return }
                let limit = Limits.planListCount
                for item in diagnostics.parseList(node, of: "env_file", atMost: limit) {
                    guard var path = diagnostics.parseString(item, of: "env_file") else { continue }
                    let isOptional = path.value.hasPrefix("-")
                    if isOptional { path.value.removeFirst() }
                    diagnostics.checkFilePath(path, of: "env_file")
                    job.spec.plan.environmentFiles.append(
                        .init(path: path.value, isOptional: isOptional))
                }
            },
            write: { spec, _ in
                let paths = spec.plan.environmentFiles.map { ($0.isOptional ? "-" : "") + $0.path }
                return paths.isEmpty ? nil : .list(paths.map { .string($0) })
            }, expandsInstance: true)
    }

    /// Returns the codec for the directories of one kind that Holdfast creates.
    static func managedDirectories(_ kind: RunPlan.Directory.Kind) -> Self {
        let (field, _, parent) = kind.names
        return Self(
            read: { node, job, diagnostics in
                for item in diagnostics.parseList(node, of: field, atMost: Limits.planListCount) {
                    guard let text = diagnostics.parseString(item, of: field) else { return }
                    var name = text.value[...]
                    if name.hasPrefix(parent + "/") { name.removeFirst(parent.count + 1) }
                    if name.hasSuffix("/") { name.removeLast() }
                    let parts = name.utf8.split(separator: 0x2F, omittingEmptySubsequences: false)
                    guard name.utf8.count <= Limits.directoryNameBytes,
                        !hasControlCharacters(text.value), !name.contains(where: \.isWhitespace),
                        !parts.contains(where: { $0.count <= 2 && $0.allSatisfy { $0 == 0x2E } })
                    else {
                        return diagnostics.report(
                            text.position,
                            "'\(field)' is \(quoted(text.value)), which is not one directory "
                                + "below \(parent); use a name such as 'app', without spaces or '..'"
                        )
                    }
                    guard !RunPlan.isReservedDirectory(String(name), isRuntime: kind == .runtime)
                    else {
                        return diagnostics.report(
                            text.position,
                            "'\(field)' cannot be \(parent)/\(name), which belongs to Holdfast "
                                + "or the system; choose another name")
                    }
                    job.spec.plan[kind].append(String(name))
                }
            },
            write: { spec, _ in
                let names = spec.plan[kind]
                return names.count > 1
                    ? .list(names.map { .string($0) }) : names.first.map { .string($0) }
            }, expandsInstance: true)
    }

    /// The capabilities that libcap knows, in lowercase and without `cap_`.
    private static let capabilityNames: [String] = (0..<64).compactMap { (number: Int32) in
        guard let text = cap_to_name(number) else { return nil }
        defer { cap_free(text) }
        let name = String(cString: text)
        return name.hasPrefix("cap_") ? String(name.dropFirst(4)) : nil
    }

    static var capabilities: Self {
        Self(
            read: { node, job, diagnostics in
                guard !node.isNull else {
                    return diagnostics.report(
                        node.position,
                        "'capabilities' has no value; to drop all capabilities, write []")
                }
                var names: Set<String> = []
                let items = diagnostics.parseList(node, of: "capabilities", atMost: 64)
                for item in items where !node.isNone {
                    guard let text = diagnostics.parseString(item, of: "capabilities") else {
                        continue
                    }
                    var name = text.value.lowercased()
                    if name.hasPrefix("cap_") { name.removeFirst(4) }
                    names.insert(name)
                    guard !Self.capabilityNames.contains(name) else { continue }
                    diagnostics.report(
                        text.position,
                        "unknown capability \(quoted(text.value)); see capabilities(7)",
                        didYouMean: SpellingSuggestion.nearest(
                            to: name, among: Self.capabilityNames
                        )
                        .map { "'\($0)'" })
                }
                job.spec.plan.capabilities = names.sorted()
            },
            write: { spec, _ in spec.plan.capabilities.map { .list($0.map { .string($0) }) } })
    }

    /// The codec for `protect`.
    static var protections: Self {
        Self(
            read: { node, job, diagnostics in
                guard !node.isNone else { return }
                let words = RunPlan.Protection.allCases.map { ($0.keyword, $0) }
                let chosen = diagnostics.parseList(node, of: "protect", atMost: 64).compactMap {
                    diagnostics.parseChoice($0, of: "protect", among: words)
                }
                job.spec.plan.protections = RunPlan.Protection.allCases.filter(chosen.contains)
            },
            write: { spec, _ in
                let words = spec.plan.protections.map { YAMLNode.plain($0.keyword) }
                return words.isEmpty ? nil : .list(words)
            })
    }
}
