/// Converts one `[program:NAME]` section of supervisord.
///
/// Source: "Configuration File" in the manual of Supervisor 4.
struct SupervisordProgramConverter {
    private typealias Setting = SupervisordSection.Setting

    /// Surrounds the name of an environment variable in expanded text.
    ///
    /// No input contains this character.
    private static let variableMarker: Unicode.Scalar = "\u{1}"

    /// The advice for settings that are left out without harm, by the start of their name.
    private static let harmless = [
        (
            "stdout_ stderr_ redirect_stderr",
            "Holdfast keeps and rotates the output itself. Read it with 'holdfast logs'."
        ),
        ("priority", "Jobs start in any order. To wait for another job, set 'depends_on'."),
        ("killasgroup", "Holdfast always kills all processes of a job."),
        ("startretries", "Holdfast retries without a limit. To give up, set 'restart.limit'."),
        ("process_name serverurl", "This setting is not needed."),
    ]

    private let section: SupervisordSection
    private let context: ImportContext
    private var settings: [String: Setting]
    private var job: ImportedJob
    private var expansions: [String: String]
    /// The number of the process, or `nil` to expand it to the instance name of a template.
    private var number: Int?
    /// The formats, such as `02d`, with which the template uses the number of the process.
    private var numberFormats: Set<String> = []

    static func convert(
        _ section: SupervisordSection, group: String?,
        global: [String: SupervisordSection.Setting], _ context: ImportContext
    ) {
        guard !context.isFull else { return }
        var settings = section.settings
        let (countSetting, startSetting) = (
            settings.removeValue(forKey: "numprocs"), settings.removeValue(forKey: "numprocs_start")
        )
        let key = (group.map { $0 + "/" } ?? "") + section.name
        var job = ImportedJob(key: key, origin: section.line)
        var (count, start) = (
            Int(countSetting?.value ?? "1") ?? 0, Int(startSetting?.value ?? "0") ?? -1
        )
        if !(1...JobImporter.jobCount).contains(count) || !(0...1_000_000).contains(start) {
            job.warn(
                (countSetting ?? startSetting)?.line ?? section.line,
                "The number of processes is invalid or above \(JobImporter.jobCount), so there is "
                    + "one job. For more, make it a template.")
            (count, start) = (1, 0)
        }
        let original = Self(
            section: section, context: context, settings: settings, job: job,
            expansions: [
                "program_name": section.name, "group_name": group ?? section.name,
                "here": section.directory, "numprocs": "\(count)",
            ])
        let size = (Array(global.values) + settings.values).reduce(0) { $0 + $1.value.utf8.count }
        var program = original
        program.number = count == 1 ? start : nil
        program.convert(global: global)
        if count == 1 { return context.add(program.job, inputBytes: size) }
        guard program.numberFormats.count > 1 else {
            program.job.isTemplate = true
            program.job.instances = (start..<start + count).map {
                Self.pad("\($0)", as: program.numberFormats.first ?? "d")
            }
            return context.add(program.job, inputBytes: size)
        }
        // An instance name cannot stand for both `1` and `01`.
        for number in start..<start + count where !context.isFull {
            program = original
            (program.number, program.job.key) = (number, "\(key)-\(number)")
            program.convert(global: global)
            context.add(program.job, inputBytes: size)
        }
    }

    private mutating func convert(global: [String: Setting]) {
        let origin = self.section.line
        // supervisord changes its directory only when it becomes a daemon.
        let isDaemon = global["nodaemon"].map { Self.isFalse($0.value) } ?? true
        for name in ["user", "umask"] + (isDaemon ? ["directory"] : [])
        where self.settings[name] == nil {
            self.settings[name] = global[name]
        }
        if let (value, line) = self.take("user", isEssential: true) {
            let (user, group) = value.cut(at: ":") ?? (value, "")
            self.job.set("user", user, line)
            if !group.isEmpty { self.job.set("group", group, line) }
        } else {
            self.job.set(
                "user", self.context.options.user ?? "root", origin,
                remark: "the user of supervisord")
        }
        let directory = self.take("directory", isEssential: true)
        if let (value, line) = directory { self.job.set("directory", value, line) }
        let environments = [
            global["environment"], self.settings.removeValue(forKey: "environment"),
        ]
        let exports = environments.compactMap(\.self).flatMap { self.setEnvironment($0) }
        self.context.setLocale(of: &self.job)
        self.setCommand(in: directory?.value, exports: exports)

        if let (value, line) = self.take("umask") {
            self.job.set("umask", value.hasPrefix("0") ? value : "0" + value, line)
        }
        if let limit = global["minfds"], Int(limit.value) ?? 0 > 1024 {
            self.job.set("ulimits.nofile", limit.value, limit.line)
        }
        if let (value, line) = self.take("autostart"), Self.isFalse(value) {
            self.job.set("start", "on-demand", line)
            self.job.note(line, "'holdfast whereis' also starts the job, like 'holdfast start'.")
        }
        let (restart, line) = self.take("autorestart") ?? ("unexpected", origin)
        let isConditional = restart.lowercased() == "unexpected"
        // supervisord starts a program at every boot, unless it has autostart=false.
        let once = self.job.fields["start"] == nil ? "on-host-loss" : "never"
        self.job.set(
            "restart", isConditional ? "on-failure" : Self.isFalse(restart) ? once : "always",
            line, remark: line == origin ? "supervisord's default" : nil)
        if let (value, line) = self.take("exitcodes"), value != "0" {
            self.job.set("success_codes", .list(value.parts(separatedBy: ", ")), line)
        }
        // This is the usual way to run a command once.
        self.job.ranAtBoot =
            self.settings["startsecs"]?.value == "0" && self.job.fields["start"] == nil
            && (isConditional || Self.isFalse(restart))
        if let (value, line) = self.take("startsecs"), value != "0" {
            self.job.set("ready.after", value + "s", line)
            if let seconds = Int32(value), seconds > 60 {
                self.job.set("ready.timeout", "\(Int(seconds) + 30)s", line)
            }
        }
        if let (value, line) = self.take("stopsignal") {
            self.job.set("stop.signal", value.uppercased(), line)
        }
        if let (value, line) = self.take("stopasgroup"), !Self.isFalse(value) {
            self.job.set("stop.processes", "all", line)
        }
        if let (value, line) = self.take("stopwaitsecs") {
            self.job.set("stop.grace", value + "s", line)
        }
        for (name, setting) in self.settings.sorted(by: {
            $0.value.line.number < $1.value.line.number
        }) {
            if let entry = Self.harmless.first(where: { $0.0.words.contains(where: name.hasPrefix) }
            ) {
                self.job.note(setting.line, entry.1)
            } else {
                self.job.warn(setting.line, "This setting is unknown. Check its spelling.")
            }
        }
    }

    private static func isFalse(_ text: String) -> Bool {
        ["false", "no", "off", "0"].contains(text.lowercased())
    }

    /// Removes a setting and returns its expanded value, which must not depend on the environment.
    private mutating func take(_ name: String, isEssential: Bool = false)
        -> (value: String, line: InputLine)?
    {
        guard let setting = self.settings.removeValue(forKey: name) else { return nil }
        let value = self.expand(setting)
        guard value.has(Self.variableMarker) else { return (value.trimmed, setting.line) }
        let advice = "The setting depends on the environment of supervisord. Write out its value."
        if isEssential {
            self.job.disable(setting.line, advice)
        } else {
            self.job.warn(setting.line, advice)
        }
        return isEssential ? (setting.value, setting.line) : nil
    }

    // MARK: Expansions

    /// Replaces each `%(NAME)s`, and marks the variables that only supervisord's environment has.
    private mutating func expand(_ setting: Setting) -> String {
        var result = ""
        var bytes = setting.value.utf8[...]
        while let percent = bytes.firstIndex(of: UInt8(ascii: "%")) {
            result += String(utf8: bytes[..<percent])
            bytes = bytes[percent...].dropFirst()
            if bytes.first == UInt8(ascii: "%") {
                result += "%"
                bytes = bytes.dropFirst()
                continue
            }
            let rest = String(utf8: bytes.prefix(300))
            guard let (name, tail) = rest.after("(")?.cut(at: ")"),
                case let width = tail.utf8.prefix(while: \.isDigit), width.count <= 2,
                let type = tail.utf8.dropFirst(width.count).first, "sd".utf8.contains(type),
                result.utf8.count <= JobImporter.fileBytes,
                let value = self.value(of: name, format: String(utf8: width) + "d", setting.line)
            else {
                self.job.disable(
                    setting.line,
                    "supervisord cannot expand a '%' in this setting. Write '%%' for a percent "
                        + "sign, and import again.")
                return setting.value
            }
            result += value
            bytes = bytes.dropFirst(name.utf8.count + width.count + 3)
        }
        return result + String(utf8: bytes)
    }

    private mutating func value(of name: String, format: String, _ line: InputLine) -> String? {
        if let value = self.expansions[name] { return Self.pad(value, as: format) }
        if name == "process_num" {
            self.numberFormats.insert(format)
            return self.number.map { Self.pad("\($0)", as: format) } ?? ImportedJob.instanceMarker
        }
        if name == "host_node_name" {
            self.job.warn(
                line,
                "The host name is now that of this machine, wherever the job runs. A shell "
                    + "command can use $HOLDFAST_HOST instead.")
            return self.context.host.hostName
        }
        guard let variable = name.after("ENV_"), variable.isVariableName else { return nil }
        if variable != "PATH", self.job.fields["env." + variable] == nil {
            self.job.warn(
                line,
                "The job does not inherit \(variable) from supervisord. Set it in 'env' or "
                    + "'env_file'.")
        }
        return "\(Self.variableMarker)\(variable)\(Self.variableMarker)"
    }

    private static func pad(_ text: String, as format: String) -> String {
        let count = max(0, (Int(format.dropLast()) ?? 0) - text.utf8.count)
        return String(repeating: format.hasPrefix("0") ? "0" : " ", count: count) + text
    }

    private static func parts(of text: String, areSplit: Bool) -> [ImportedCommand.Part] {
        text.utf8.split(separator: 1, omittingEmptySubsequences: false).enumerated()
            .compactMap { index, bytes in
                let text = String(utf8: bytes)
                if index.isMultiple(of: 2) { return text.isEmpty ? nil : .text(text) }
                return areSplit ? .splitVariable(text) : .variable(text)
            }
    }

    // MARK: Environment and command

    /// Sets the variables of `A=1,B="2,3"`, and returns shell commands for those that use others.
    private mutating func setEnvironment(_ setting: Setting) -> [String] {
        var exports: [String] = []
        var rest = self.expand(setting).utf8.drop(while: \.isBlank)
        while !rest.isEmpty {
            let key = rest.prefix { $0 != UInt8(ascii: "=") }
            rest = rest.dropFirst(key.count + 1).drop(while: \.isBlank)
            let quote = rest.first.flatMap { "\"'".utf8.contains($0) ? $0 : nil }
            let bytes = rest.dropFirst(quote == nil ? 0 : 1).prefix { $0 != quote ?? 0x2C }
            rest = rest.dropFirst(bytes.count + (quote == nil ? 0 : 2))
                .drop { $0.isBlank || $0 == 0x2C }
            let (name, value) = (String(utf8: key).trimmed, String(utf8: bytes))
            if value.has(Self.variableMarker), name.isVariableName {
                let word = Self.parts(of: value, areSplit: false)
                exports.append("export \(name)=" + ImportedCommand.shellLine([word]))
            } else {
                self.job.setVariable(name, quote == nil ? value.trimmed : value, setting.line)
            }
        }
        return exports
    }

    private mutating func setCommand(in directory: String?, exports: [String]) {
        guard let setting = self.settings.removeValue(forKey: "command") else {
            return self.job.disable(self.section.line, "The program has no command. Add one.")
        }
        guard var words = Self.split(self.expand(setting)), !words.isEmpty else {
            return self.job.disable(
                setting.line, "The command is empty or has an unclosed quote. Correct it.")
        }
        if let directory, let program = ImportedCommand.literal(words[0]), program.has("/"),
            !program.hasPrefix("/")
        {
            words[0] = [.text(directory + "/" + (program.after("./") ?? program))]
        }
        self.job.setCommand(ImportedCommand(words: words, setup: exports), setting.line)
    }

    /// Splits a command as Python's `shlex.split` does, or returns `nil` if a quote is not closed.
    private static func split(_ text: String) -> [[ImportedCommand.Part]]? {
        var words: [[ImportedCommand.Part]] = []
        var word: [ImportedCommand.Part]?
        var (pending, quote) = ("", Unicode.Scalar?.none)
        func flush() {
            if word == nil { word = [] }
            word? += Self.parts(of: pending, areSplit: quote == nil)
            pending = ""
        }
        var rest = (text + " ").unicodeScalars[...]
        while let scalar = rest.popFirst() {
            if scalar == quote || (quote == nil && "\"'".has(scalar)) {
                flush()
                quote = quote == nil ? scalar : nil
            } else if scalar == "\\", let next = rest.first,
                quote == nil || (quote == "\"" && "\"\\".has(next))
            {
                pending.unicodeScalars.append(rest.removeFirst())
            } else if quote == nil, " \t\n".has(scalar) {
                if !pending.isEmpty { flush() }
                if let word { words.append(word) }
                word = nil
            } else {
                pending.unicodeScalars.append(scalar)
            }
        }
        return quote == nil && pending.isEmpty ? words : nil
    }
}
