/// Converts a supervisord configuration, with its included files, to one job for each program.
enum SupervisordConverter {
    static func convert(_ files: [InputText], _ context: ImportContext) {
        var sections = files.flatMap { SupervisordSection.parse($0, context) }
        // supervisord ignores [include] in an included file.
        for section in sections where section.kind == "include" {
            sections += Self.included(by: section, context)
        }
        sections = Self.mergingPrograms(sections, context)
        func settings(of title: String) -> [String: SupervisordSection.Setting] {
            sections.filter { $0.title == title }.reduce(into: [:]) {
                // The settings are expanded later, with the directory of a program's own file.
                let here = $1.directory.substituting("%", with: "%%")
                let own = $1.settings.mapValues { setting in
                    SupervisordSection.Setting(
                        value: title == "DEFAULT"
                            ? setting.value : setting.value.replacing("%(here)s", with: here),
                        line: setting.line)
                }
                $0.merge(own) { $1 }
            }
        }
        let (global, defaults) = (settings(of: "supervisord"), settings(of: "DEFAULT"))
        let programs = Set(sections.filter { $0.kind == "program" }.map(\.name))
        var groups: [String: [String]] = [:]
        for section in sections where section.kind == "group" {
            for name in section.settings["programs"]?.value.parts(separatedBy: ", \t\n") ?? [] {
                groups[name, default: []].append(section.name)
                guard !programs.contains(name) else { continue }
                context.warn(section.line, "A program of this group is missing. Pass its file too.")
            }
        }
        for file in files where !programs.isEmpty {
            context.note(
                file.whole,
                "Programs inherit the environment of supervisord, but jobs inherit nothing. Add "
                    + "the variables that they need to 'env' or 'env_file'.")
        }
        for var section in sections where !context.isFull {
            switch section.kind {
            case "program":
                section.settings.merge(defaults) { own, _ in own }
                for group in groups[section.name]?.map(Optional.some) ?? [nil] {
                    SupervisordProgramConverter.convert(
                        section, group: group, global: global, context)
                }
            case "group", "include", "DEFAULT": break
            case "supervisord", "supervisorctl", "unix_http_server", "inet_http_server",
                "rpcinterface":
                context.note(
                    section.line,
                    "Settings of supervisord itself are not needed. Jobs get only its user, "
                        + "directory, environment, umask and minfds.")
            case "eventlistener":
                context.warn(
                    section.line,
                    "Holdfast has no event listeners. Use 'on_failure', 'health' or 'limits', or "
                        + "follow 'holdfast events'.")
            case "fcgi-program":
                context.warn(
                    section.line,
                    "Holdfast passes no FastCGI socket. Define a job that listens by itself, and "
                        + "set 'socket' or 'port'.")
            default: context.warn(section.line, "This section is unknown. Check its spelling.")
            }
        }
    }

    /// Merges the sections of each program, as supervisord does: a later setting replaces an earlier one.
    private static func mergingPrograms(_ sections: [SupervisordSection], _ context: ImportContext)
        -> [SupervisordSection]
    {
        var (merged, indices) = ([SupervisordSection](), [String: Int]())
        for section in sections {
            guard section.kind == "program", let index = indices[section.title] else {
                indices[section.title] = merged.count
                merged.append(section)
                continue
            }
            let here = section.directory.substituting("%", with: "%%")
            for (name, setting) in section.settings {
                merged[index].settings[name] = .init(
                    value: setting.value.replacing("%(here)s", with: here), line: setting.line)
            }
            context.warn(
                section.line,
                "An earlier section has the same name. As in supervisord, they are one program, and "
                    + "the later settings apply.")
        }
        return merged
    }

    private static func included(by section: SupervisordSection, _ context: ImportContext)
        -> [SupervisordSection]
    {
        guard let files = section.settings["files"] else { return [] }
        // A pattern with many wildcards could take very long to match.
        let patterns = files.value.words
        return patterns.enumerated().flatMap { index, word in
            let pattern = (word.after("%(here)s/") ?? word)
                .replacing("%(host_node_name)s", with: context.host.hostName)
            let isBounded =
                index < 64 && pattern.parts(separatedBy: "/").count { $0.has(anyOf: "*?[") } <= 3
            let paths =
                !isBounded
                ? []
                : pattern.hasPrefix("/")
                    ? context.host.glob(pattern)
                    : context.host.files(pattern, in: section.directory)
            if paths.isEmpty {
                context.warn(
                    files.line,
                    "A pattern matches no file on this machine. Pass the included files as "
                        + "arguments.")
            }
            return paths.compactMap { context.open(path: $0, from: files.line) }.flatMap {
                SupervisordSection.parse($0, context)
            }
        }
    }
}
