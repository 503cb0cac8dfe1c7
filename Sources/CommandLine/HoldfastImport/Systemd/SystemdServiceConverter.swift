internal import HoldfastCore
internal import HoldfastRunCore
internal import HoldfastSpec

/// Converts one systemd service, with its timers, to a job.
final class SystemdServiceConverter {
    typealias Directive = SystemdUnit.Directive

    var unit: SystemdUnit
    var job: ImportedJob
    let context: ImportContext
    /// The value of `Type=`.
    private(set) var type = "simple"
    /// The job's user, or `nil` for the default user of the host.
    private(set) var user: String?
    /// The variables that the environment files on this machine set, with their values.
    private(set) var fileVariables: [String: String] = [:]
    /// Whether the job has an environment file that could not be read here.
    private(set) var hasUnknownVariables = false

    var isRoot: Bool { self.user == "root" || self.user == "0" }
    var isOneShot: Bool { self.type == "oneshot" }
    /// Whether the unit belongs to a user's service manager.
    private let isUserUnit: Bool
    /// Whether `systemctl enable` makes the unit start at every boot.
    let isEnabled: Bool

    init(_ unit: SystemdUnit, _ context: ImportContext) {
        self.unit = unit
        self.context = context
        self.job = ImportedJob(
            key: unit.isTemplate ? String(unit.stem.dropLast()) : unit.stem, id: unit.name,
            origin: unit.origin)
        self.job.isTemplate = unit.isTemplate
        self.isUserUnit = context.host.absolute(unit.origin.file).contains("/systemd/user/")
        self.isEnabled = ["WantedBy", "RequiredBy", "UpheldBy"].contains {
            unit.peek("Install." + $0).map { $0.value != "timers.target" } ?? false
        }
        if self.isUserUnit { self.job.serviceManagerUser = self.managerUser }
    }

    func convert(timers: [SystemdUnit]) {
        self.with("Service.Type") { directive throws(UnconvertibleValue) in
            self.type = directive.value
            guard !"simple exec idle forking oneshot notify notify-reload".words.contains(self.type)
            else { return }
            throw UnconvertibleValue(
                "The job is ready as soon as it starts. To wait for more, set 'ready'.")
        }
        self.job.isLongRunning = !self.isOneShot
        self.job.ranAtBoot = self.isOneShot && self.isEnabled
        self.convertIdentity()
        self.convertEnvironment()
        self.convertDependencies()
        self.convertConditions(
            self.unit.takeAll("Unit.Condition") + self.unit.takeAll("Unit.Assert"))
        self.convertDirectories()
        self.convertSandbox()
        self.convertSimpleDirectives()
        let schedules = self.startsAtBoot(despite: timers) ? [] : self.convertTimers(timers)
        if self.unit.peek("Service.KillMode")?.value ?? "control-group" == "control-group" {
            self.job.set("stop.processes", "all", self.unit.origin, remark: "as in systemd")
        }
        self.removeStalePIDFile()
        self.convertCommands()
        self.warnOfRootHooks()
        self.context.setLocale(of: &self.job, fileVariables: self.fileVariables.keys)
        self.convertLifecycle(isScheduled: !schedules.isEmpty)
        if self.job.isTemplate {
            let instance = self.unit.take("Install.DefaultInstance")?.value ?? ""
            self.job.instances = instance.isEmpty ? [] : [instance]
            self.job.note(
                self.unit.origin,
                "A template runs only its instances. Add a line such as 'NAME@INSTANCE:' under "
                    + "'jobs' for each one.")
        }
        self.commentOnRemainingDirectives(of: self.unit)
        self.addJobs(for: schedules)
    }

    // MARK: Reading directives

    /// Calls `body` with the last value of a directive, and turns its error into a warning.
    func with(_ key: String, _ body: (Directive) throws(UnconvertibleValue) -> Void) {
        self.each(self.unit.takeAll(key).suffix(1), body)
    }

    /// Calls `body` with each directive, and turns its errors into warnings.
    ///
    /// With `isEssential`, an error comments out the job.
    func each(
        _ directives: [Directive], isEssential: Bool = false,
        _ body: (Directive) throws(UnconvertibleValue) -> Void
    ) {
        for directive in directives {
            do {
                try body(directive)
            } catch {
                if isEssential {
                    self.job.disable(directive.line, error.advice)
                } else {
                    self.job.warn(directive.line, error.advice)
                }
            }
        }
    }

    /// Takes a Boolean directive of the service, and returns it if it is true.
    func takeIfTrue(_ name: String) -> Directive? {
        let key = "Service." + name
        guard let value = self.unit.peek(key).flatMap({ SystemdSyntax.boolean($0.value) }) else {
            return nil
        }
        let directive = self.unit.take(key)
        return value ? directive : nil
    }

    /// Returns the words of a directive, with their specifiers expanded.
    func words(of directive: Directive) throws(UnconvertibleValue) -> [String] {
        try SystemdSyntax.words(directive.value).map { word throws(UnconvertibleValue) in
            try self.expand(word.text, directive.line)
        }
    }

    /// Replaces specifiers such as `%i`.
    func expand(_ text: String, _ line: InputLine) throws(UnconvertibleValue) -> String {
        var result = ""
        var rest = text.unicodeScalars[...]
        while let scalar = rest.popFirst() {
            guard scalar == "%", let letter = rest.first, letter.isASCII,
                letter == "%" || UInt8(letter.value).isLetter || UInt8(letter.value).isDigit
            else {
                result.unicodeScalars.append(scalar)
                continue
            }
            rest.removeFirst()
            guard let value = self.specifier(letter, line),
                result.utf8.count < JobImporter.fileBytes
            else {
                throw UnconvertibleValue(
                    "Holdfast has no equivalent of the specifier %\(letter). Write out its value, "
                        + "or '%%' for a percent sign.")
            }
            result += value
        }
        return result
    }

    private func specifier(_ letter: Unicode.Scalar, _ line: InputLine) -> String? {
        let (prefix, given) = self.unit.stem.cut(at: "@") ?? (self.unit.stem, "")
        let instance = self.job.isTemplate ? ImportedJob.instanceMarker : given
        let stem = self.job.isTemplate ? self.unit.stem + instance : self.unit.stem
        let manager = self.managerUser
        let home = manager == "root" ? "/root" : self.context.host.home(manager)
        func unescaped(_ name: String) -> String? {
            if name == ImportedJob.instanceMarker {
                self.job.warn(
                    line,
                    "Holdfast inserts the instance name as it is, whereas systemd turns '-' into "
                        + "'/' here. Check the result if the name has a '-' or a '\\'.")
            }
            let text = name.substituting("-", with: "/")
            return (try? SystemdSyntax.words(text))?.map(\.text).joined()
        }
        switch letter {
        case "%": return "%"
        case "i": return instance
        case "I": return unescaped(instance)
        case "n": return stem + ".service"
        case "N": return stem
        case "p": return prefix
        case "P": return unescaped(prefix)
        case "j": return prefix.parts(separatedBy: "-").last
        case "f": return unescaped(instance.isEmpty ? prefix : instance).map { "/" + $0 }
        case "u", "g": return manager
        case "U", "G": return manager == "root" ? "0" : nil
        case "h": return home
        case "H", "l":
            self.job.warn(
                line,
                "The host name is now that of this machine, wherever the job runs. A shell "
                    + "command can use $HOLDFAST_HOST instead.")
            let name = self.context.host.hostName
            return letter == "l" ? name.cut(at: ".")?.0 ?? name : name
        default:
            let directories: [Unicode.Scalar: String] = [
                "t": "/run", "S": "/var/lib", "C": "/var/cache", "L": "/var/log", "E": "/etc",
                "T": "/tmp", "V": "/var/tmp",
            ]
            return self.isUserUnit && !"TV".has(letter) ? nil : directories[letter]
        }
    }

    /// The user of the service manager that would run the unit.
    private var managerUser: String {
        let path = self.context.host.absolute(self.unit.origin.file).parts(separatedBy: "/")
        let owner = path.count > 2 && path[0] == "home" ? path[1] : self.context.host.userName
        return self.isUserUnit ? self.context.options.user ?? owner : "root"
    }

    // MARK: User and environment

    private func convertIdentity() {
        let origin = self.unit.origin
        if let directive = self.takeIfTrue("DynamicUser") {
            self.job.set("protect", .list(["tmp", "system", "privileges"]), directive.line)
            self.job.warn(
                directive.line,
                "Holdfast does not create users. Create one on every host and set 'user', or "
                    + "the job shares the host's default user.")
        } else {
            self.user = self.context.options.user ?? self.managerUser
            self.job.set(
                "user", self.user ?? "", origin,
                remark: self.context.options.user == nil ? "systemd's default" : nil)
        }
        if self.isUserUnit, let home = self.context.host.home(self.managerUser) {
            self.job.set("directory", home, origin, remark: "systemd's default")
        }
        for (name, path) in [
            ("User", "user"), ("Group", "group"), ("WorkingDirectory", "directory"),
        ] {
            let directives = self.unit.takeAll("Service." + name).suffix(1)
            self.each(Array(directives), isEssential: true) {
                directive throws(UnconvertibleValue) in
                var value = try self.expand(directive.value, directive.line)
                if path == "user" { self.user = value }
                if path == "directory", let optional = value.after("-") {
                    value = optional
                    self.job.note(
                        directive.line,
                        "The directory is no longer optional. Create it on every host.")
                }
                if path == "directory", value == "~" {
                    guard let home = self.user.flatMap(self.context.host.home) else {
                        throw UnconvertibleValue(
                            "The user does not exist here. Set 'directory' to the user's home.")
                    }
                    value = home
                }
                self.job.set(path, value, directive.line)
            }
        }
        for name in ["RootDirectory", "RootImage"] {
            guard let directive = self.unit.take("Service." + name) else { continue }
            self.job.disable(directive.line, "Holdfast cannot change the root. Use 'container'.")
        }
    }

    private func convertEnvironment() {
        var paths: [String] = []
        let files = self.unit.takeAll("Service.EnvironmentFile")
        self.each(files) { directive throws(UnconvertibleValue) in
            let value = try self.expand(directive.value, directive.line)
            let path = value.after("-") ?? value
            guard path.hasPrefix("/"), !path.has(anyOf: "*?[") else {
                throw UnconvertibleValue("List the absolute path of each file in 'env_file'.")
            }
            guard paths.count < 32 else {
                throw UnconvertibleValue("There are too many environment files. Merge them.")
            }
            paths.append(value)
            self.job.set("env_file", paths.count == 1 ? .text(value) : .list(paths), directive.line)
            guard let variables = self.context.variables(in: path, from: directive.line) else {
                self.hasUnknownVariables = true
                guard self.context.host.exists(path), self.unit.peek("Service.Environment") != nil
                else { return }
                throw UnconvertibleValue(
                    "The file cannot be read, so variables that it overrides may remain in 'env'. "
                        + "Import again as root.")
            }
            for variable in variables {
                self.fileVariables[variable.name] = variable.value
                guard variable.differsInSystemd else { continue }
                self.job.warn(
                    InputLine(file: path, number: variable.line),
                    "Unlike systemd, 'env_file' obeys 'export', ' #' and '${NAME}'. To keep the "
                        + "old meaning, remove a line with 'export', or put the value in single quotes."
                )
            }
        }
        self.each(self.unit.takeAll("Service.Environment")) {
            directive throws(UnconvertibleValue) in
            for word in try self.words(of: directive) {
                let (name, value) = word.cut(at: "=") ?? ("", "")
                guard self.fileVariables[name] == nil else {
                    self.job.note(
                        directive.line,
                        "A variable was left out, because an environment file overrides it. "
                            + "Unlike in systemd, 'env' would override the file.")
                    continue
                }
                self.job.setVariable(name, value, directive.line)
                guard let file = files.last else { continue }
                self.job.note(
                    file.line,
                    "Unlike in systemd, 'env' overrides 'env_file'. Remove a variable from 'env' "
                        + "if the file sets it.")
            }
        }
    }

    // MARK: Other units

    /// Returns whether a unit is one of the targets of systemd.special(7) that mark a stage of the boot.
    private static func isBootStage(_ name: String) -> Bool {
        let stages = """
            network network-online network-pre nss-lookup nss-user-lookup local-fs local-fs-pre remote-fs \
            remote-fs-pre time-set time-sync sysinit basic sockets timers paths syslog multi-user default
            """
        return name.before(".target").map(stages.words.contains) ?? false
    }

    private func convertDependencies() {
        for kind in SystemdUnit.dependencies + ["RequiredBy", "WantedBy"] {
            let isReversed = kind == "Before" || kind.hasSuffix("By")
            let strength: ImportedDependency.Strength =
                kind.hasPrefix("Want")
                ? .wanted : kind == "After" || kind == "Before" ? .ordered : .required
            let key = (kind.hasSuffix("By") ? "Install." : "Unit.") + kind
            self.each(self.unit.takeAll(key)) { directive throws(UnconvertibleValue) in
                for name in directive.value.words {
                    // A target of the application's own can start any units.
                    let startsUnits = !isReversed && strength != .ordered && !Self.isBootStage(name)
                    guard !name.hasSuffix(".target") || startsUnits else { continue }
                    self.job.dependencies.append(
                        ImportedDependency(
                            other: try self.expand(name, directive.line), line: directive.line,
                            isReversed: isReversed, strength: strength, isUnit: true))
                    guard kind == "BindsTo" else { continue }
                    self.job.warn(
                        directive.line,
                        "A job keeps running when its dependency stops. Use 'health' to notice that."
                    )
                }
            }
        }
        for kind in ["Conflicts", "PartOf"] {
            for directive in self.unit.takeAll("Unit." + kind)
            where !directive.value.words.allSatisfy({ $0.hasSuffix(".target") }) {
                self.job.warn(
                    directive.line,
                    "Jobs are stopped and restarted independently. Name all of them in "
                        + "'holdfast stop'.")
            }
        }
    }

    func convertConditions(_ directives: [Directive]) {
        let tests = [
            "PathExists": "-e", "PathIsDirectory": "-d", "PathIsSymbolicLink": "-L",
            "FileNotEmpty": "-s", "FileIsExecutable": "-x", "PathIsReadWrite": "-w",
        ]
        self.each(directives) { directive throws(UnconvertibleValue) in
            let name = directive.name.after("Condition") ?? directive.name.after("Assert") ?? ""
            let isNegated = directive.value.hasPrefix("!")
            let value = try self.expand(
                directive.value.after("!") ?? directive.value, directive.line)
            let words: [String]
            if let option = tests[name], value.hasPrefix("/") {
                words = ["test"] + (isNegated ? ["!"] : []) + [option, value]
            } else if name == "PathIsMountPoint", value.hasPrefix("/"), !isNegated {
                words = ["mountpoint", "-q", value]
            } else if name == "ACPower", SystemdSyntax.boolean(value) == true {
                return self.job.note(directive.line, "The job also runs on battery power.")
            } else {
                throw UnconvertibleValue(
                    "The job runs without this condition. Check it in 'pre_start', or select "
                        + "hosts with 'hosts.require'.")
            }
            self.job.addHook(.arguments(words), asRoot: false, directive.line)
            guard directive.name.hasPrefix("Condition") else { return }
            self.job.note(directive.line, Self.conditionAdvice)
        }
    }

    static let conditionAdvice =
        "The condition is now checked in 'pre_start', as the job's user. If it is false, the job "
        + "fails and moves to another host instead of being skipped."

    // MARK: Start, restart and stop

    /// Sets a timeout, for which systemd reads 0 as no limit.
    private func setTimeout(_ path: String, _ directive: Directive) throws(UnconvertibleValue) {
        let duration = try SystemdSyntax.duration(directive.value).flatMap { $0 > .zero ? $0 : nil }
        guard duration != nil || path == "stop.grace" || path == "ready.timeout" else { return }
        self.job.set(
            path, DurationFormat.format(min(duration ?? Limits.jobDuration, Limits.jobDuration)),
            directive.line, remark: duration == nil ? "the maximum; the unit has no limit" : nil)
    }

    private func convertLifecycle(isScheduled: Bool) {
        let origin = self.unit.origin
        if self.type.hasPrefix("notify"), let line = self.startLine {
            self.job.set("ready.notify", "true", line)
        }
        self.with("Service.WatchdogSec") { directive throws(UnconvertibleValue) in
            try self.setTimeout("health.watchdog", directive)
        }
        self.job.set("stop.grace", "90s", origin, remark: "systemd's default")
        self.with("Service.TimeoutStopSec") { directive throws(UnconvertibleValue) in
            try self.setTimeout("stop.grace", directive)
        }
        self.convertRunTimeouts(isScheduled: isScheduled)

        let runsToEnd = isScheduled || self.isOneShot && !self.isEnabled
        if runsToEnd { self.job.set("leftovers", "stop", origin, remark: "as in systemd") }
        self.with("Service.KillMode") { directive throws(UnconvertibleValue) in
            guard directive.value == "process" || directive.value == "none" else { return }
            if runsToEnd { self.job.fields["leftovers"] = nil }
            throw UnconvertibleValue(
                "Holdfast stops all processes of a job, so none can outlive it. Make a process "
                    + "that must survive a job of its own.")
        }
        if self.type == "forking", let directive = self.unit.take("Service.PIDFile") {
            self.each([directive], isEssential: true) { directive throws(UnconvertibleValue) in
                let path = try self.expand(directive.value, directive.line)
                self.job.set(
                    "pid_file", path.hasPrefix("/") ? path : "/run/" + path, directive.line)
            }
        } else if self.type == "forking", let line = self.startLine {
            self.job.set("leftovers", "wait", line)
            self.job.warn(
                line,
                "Holdfast cannot find the daemon's main process, so it cannot signal it or "
                    + "notice a crash. Set 'pid_file', or run the program in the foreground.")
        }
        self.convertSuccessCodes()
        self.convertRestart(isScheduled: isScheduled)
    }

    /// Keeps what `PIDFile=` means for a service that does not fork: systemd removes the file.
    private func removeStalePIDFile() {
        guard self.type != "forking", !self.isOneShot else { return }
        self.with("Service.PIDFile") { directive throws(UnconvertibleValue) in
            let path = try self.expand(directive.value, directive.line)
            let script = "rm -f \"$0\" || true"
            self.job.addHook(
                .arguments(["/bin/sh", "-c", script, path.hasPrefix("/") ? path : "/run/" + path]),
                asRoot: false, directive.line)
        }
    }

    private var startLine: InputLine? { self.job.command?.line }

    private func convertRunTimeouts(isScheduled: Bool) {
        let hasHooks = self.job.fields.keys.contains { $0.hasPrefix("pre_start.") }
        if self.isOneShot, hasHooks, let line = self.startLine {
            self.job.set(
                "ready.timeout", DurationFormat.format(Limits.jobDuration), line,
                remark: "the maximum; the unit has no limit")
        }
        let limit = self.isOneShot ? "Service.TimeoutStartSec" : "Service.RuntimeMaxSec"
        self.with(limit) { directive throws(UnconvertibleValue) in
            if self.isOneShot, hasHooks { try self.setTimeout("ready.timeout", directive) }
            try self.setTimeout("schedule.timeout", directive)
            guard !isScheduled, self.job.fields.removeValue(forKey: "schedule.timeout") != nil
            else { return }
            throw UnconvertibleValue(
                "Only a scheduled job has a time limit. Begin the command with 'timeout DURATION'.")
        }
        self.with("Service.TimeoutStartSec") { directive throws(UnconvertibleValue) in
            guard hasHooks || self.type == "forking" || self.type.hasPrefix("notify") else {
                return self.job.note(directive.line, Self.unneededAdvice)
            }
            try self.setTimeout("ready.timeout", directive)
        }
    }

    private func convertSuccessCodes() {
        let names = """
            USAGE DATAERR NOINPUT NOUSER NOHOST UNAVAILABLE SOFTWARE OSERR OSFILE CANTCREAT IOERR \
            TEMPFAIL PROTOCOL NOPERM CONFIG
            """.words
        var codes: Set = [0]
        for directive in self.unit.takeAll("Service.SuccessExitStatus") {
            for word in directive.value.words {
                guard let code = Int(word) ?? names.firstIndex(of: word).map({ $0 + 64 }),
                    (0...255).contains(code)
                else {
                    // These are successes by default, so naming them changes nothing.
                    if "HUP INT TERM PIPE".words.contains(word.after("SIG") ?? word) { continue }
                    self.job.warn(
                        directive.line,
                        "A signal counts as a failure unless Holdfast sent it to stop the job. "
                            + "List only numbers in 'success_codes'.")
                    continue
                }
                guard codes.insert(code).inserted else { continue }
                self.job.set("success_codes", .list(codes.sorted().map { "\($0)" }), directive.line)
            }
        }
    }

    private func convertRestart(isScheduled: Bool) {
        let directive = self.unit.take("Service.Restart")
        let value = directive?.value ?? "no"
        let line = directive?.line ?? self.unit.origin
        guard !isScheduled else {
            if value != "no" {
                self.job.warn(line, "A scheduled job is not restarted. Set 'schedule.retries'.")
            }
            return
        }
        // systemd starts an enabled unit at every boot, whatever its policy is.
        let fallback = self.isOneShot && !self.isEnabled ? "never" : "on-host-loss"
        let policies = [
            "always": "always", "on-failure": "on-failure", "on-abnormal": "on-failure",
            "on-abort": "on-failure", "on-watchdog": "on-failure",
        ]
        let policy = policies[value] ?? fallback
        let advice =
            "Holdfast has no such policy, so the job has '\(policy)'. Use 'success_codes' "
            + "for exit statuses that are no failure."
        if value == "on-abnormal", !self.isOneShot {
            self.job.note(line, advice)
        } else if value != "no", policy != value {
            self.job.warn(line, advice)
        }
        var details: [(path: String, text: String, line: InputLine)] = []
        if policy != fallback {
            // systemd's delay is constant unless it has a maximum.
            self.with("Service.RestartSec") { directive throws(UnconvertibleValue) in
                let delay = try SystemdSyntax.duration(directive.value) ?? Limits.jobDuration
                let text = DurationFormat.format(max(delay, .milliseconds(100)))
                details = ["delay", "max_delay"].map { ($0, text, directive.line) }
            }
            self.with("Service.RestartMaxDelaySec") { directive throws(UnconvertibleValue) in
                guard let delay = try SystemdSyntax.duration(directive.value) else { return }
                details.append(("max_delay", DurationFormat.format(delay), directive.line))
            }
            let burst = self.unit.take("Unit.StartLimitBurst")
            let interval = self.unit.take("Unit.StartLimitIntervalSec")
            self.each((interval ?? burst).map { [$0] } ?? []) {
                directive throws(UnconvertibleValue) in
                let window =
                    try SystemdSyntax.duration(interval?.value ?? "10") ?? Limits.jobDuration
                guard window > .zero, burst?.value != "0" else { return }
                let text = "\(burst?.value ?? "5") in \(DurationFormat.format(window))"
                details.append(("limit", text, directive.line))
            }
        }
        let remark = self.isOneShot ? nil : "not after an exit, as in systemd; consider 'always'"
        self.job.set(
            details.isEmpty ? "restart" : "restart.policy", policy, line,
            remark: directive == nil ? remark : nil)
        for (path, text, line) in details { self.job.set("restart." + path, text, line) }
    }
}
