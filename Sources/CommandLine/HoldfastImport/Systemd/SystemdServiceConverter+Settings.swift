internal import HoldfastCore

/// The conversion of limits, directories and the sandbox, and the advice for all other directives.
///
/// Source: systemd.exec(5) and systemd.resource-control(5).
extension SystemdServiceConverter {
    private typealias Conversion = @Sendable (String) throws(UnconvertibleValue) -> String

    /// The directives that set one field each, with the conversion of their value.
    private static let simpleDirectives: [(key: String, path: String, convert: Conversion)] = [
        ("Service.UMask", "umask", { $0.hasPrefix("0") ? $0 : "0" + $0 }),
        ("Service.Nice", "nice", { $0.after("+") ?? $0 }),
        ("Service.KillSignal", "stop.signal", { $0.after("SIG") ?? $0 }),
        ("Service.LimitNOFILE", "ulimits.nofile", SystemdServiceConverter.ulimit),
        ("Service.LimitMEMLOCK", "ulimits.memlock", SystemdServiceConverter.ulimit),
        ("Service.LimitCORE", "ulimits.core", SystemdServiceConverter.ulimit),
        ("Service.LimitNPROC", "ulimits.nproc", SystemdServiceConverter.ulimit),
        ("Service.MemoryMax", "limits.memory", SystemdSyntax.size),
        ("Service.TasksMax", "limits.pids", SystemdSyntax.size),
        (
            "Service.CPUQuota", "limits.cpus",
            { text in
                guard let percent = text.before("%").flatMap(Double.init) else { return text }
                let cpus = "\((percent * 10).rounded() / 1000)"
                return cpus.before(".0") ?? cpus
            }
        ),
    ]

    static let unneededAdvice = "Holdfast does not need this setting."

    /// The advice for directives that are not converted.
    ///
    /// A name that ends with `*` is a prefix, and the first matching entry applies.
    private static let advice: [(names: String, isWarning: Bool, text: String)] = [
        (
            """
            Documentation WantedBy RequiredBy UpheldBy Also Alias DefaultInstance PIDFile BusName \
            DefaultDependencies NotifyAccess GuessMainPID NonBlocking RemainAfterExit SourcePath \
            AccuracySec FixedRandomDelay RemainAfterElapse IgnoreOnIsolate CollectMode \
            RestartSec RestartSteps RestartMaxDelaySec StartLimitBurst StartLimitIntervalSec \
            CPUAccounting MemoryAccounting IOAccounting TasksAccounting IPAccounting Utmp* \
            IgnoreSIGPIPE
            """, false, SystemdServiceConverter.unneededAdvice
        ),
        (
            "Syslog* LogLevelMax LogRateLimit* LogExtraFields LogNamespace", false,
            "Holdfast keeps the output itself. Read it with 'holdfast logs'."
        ),
        (
            """
            IOScheduling* CPUScheduling* CPUWeight CPUShares IOWeight Startup* OOMScoreAdjust \
            TimerSlackNSec MemoryLow MemoryMin ManagedOOM*
            """, false,
            "The job has the default priority. Use 'nice', or begin the command with ionice, "
                + "chrt or choom."
        ),
        (
            "ExecStartPost", true,
            "Nothing runs after the start. Make this command a job with 'restart: never' and "
                + "'depends_on'."
        ),
        (
            "ExecStop ExecStopPost", true,
            "Nothing runs after a job has ended, because a failed host could not run it. Clean "
                + "up in 'pre_start' instead."
        ),
        ("ExecReload", true, "A job that runs once cannot be reloaded. Use 'holdfast start'."),
        (
            "OnFailure OnSuccess FailureAction SuccessAction StartLimitAction", true,
            "Holdfast starts no units. Put a command in 'on_failure'."
        ),
        (
            "RequiresMountsFor WantsMountsFor", true,
            "The job does not wait for mounts. If the path is on a file system of its own, add "
                + "[mountpoint, -q, PATH] to 'pre_start'."
        ),
        (
            "RestartPreventExitStatus RestartForceExitStatus", true,
            "List the statuses that prevent a restart in 'success_codes', and set "
                + "'restart: on-failure'."
        ),
        (
            "SendSIGKILL FinalKillSignal", true,
            "Holdfast always kills a job after 'stop.grace'. Choose a long enough grace period."
        ),
        (
            "LoadCredential* SetCredential* ImportCredential PassEnvironment UnsetEnvironment",
            true,
            "The job does not get these values. Put the variables that it needs in 'env_file'."
        ),
        (
            "SupplementaryGroups", true,
            "The job has only the groups of its user. Add the user to these groups on every host."
        ),
        (
            "Sockets StandardInput* TTY* FileDescriptorStore*", true,
            "A job gets no sockets, terminal or input. Make the program open them by itself."
        ),
        (
            "Limit* MemoryHigh MemorySwapMax IO* BlockIO* CPUAffinity Allowed* Slice",
            true, "Holdfast has no such limit. Use 'limits', or begin the command with prlimit."
        ),
        (
            """
            Protect* Private* Restrict* SystemCall* Device* IPAddress* Inaccessible* ReadOnly* \
            BindPaths BindReadOnlyPaths TemporaryFileSystem NoExecPaths ExecPaths LockPersonality \
            MemoryDenyWriteExecute RemoveIPC ProcSubset KeyringMode SecureBits AppArmorProfile \
            SELinuxContext MountFlags SocketBind* NetworkNamespacePath
            """, true,
            "The job runs without this protection. If it needs it, keep the service in systemd "
                + "or use 'container'."
        ),
    ]

    private static func ulimit(_ text: String) throws(UnconvertibleValue) -> String {
        guard let (soft, hard) = text.cut(at: ":") else { return try SystemdSyntax.size(text) }
        return try SystemdSyntax.size(soft) + ":" + SystemdSyntax.size(hard)
    }

    func convertSimpleDirectives() {
        for (key, path, convert) in Self.simpleDirectives {
            self.with(key) { directive throws(UnconvertibleValue) in
                self.job.set(path, try convert(directive.value), directive.line)
            }
        }
        if let directive = self.unit.take("Unit.Description") {
            // An inexact description is harmless, so the warnings of the expansion are discarded.
            let before = self.job
            let text = (try? self.expand(directive.value, directive.line)) ?? directive.value
            self.job = before
            self.job.set("description", text.words.joined(separator: " "), directive.line)
        }
        for directive in ["Output", "Error"].compactMap({ self.unit.take("Service.Standard" + $0) })
        {
            switch directive.value.cut(at: ":+")?.0 ?? directive.value {
            case "journal", "syslog", "kmsg": self.job.set("logs.to", "journal", directive.line)
            case "inherit", "null", "append":
                self.job.note(
                    directive.line,
                    "Holdfast keeps the output itself. Read it with 'holdfast logs'.")
            default:
                self.job.warn(
                    directive.line,
                    "The output goes to 'holdfast logs' instead. If it is needed here, redirect "
                        + "it in 'shell'.")
            }
        }
        if self.unit.peek("Service.StandardInput")?.value == "null" {
            _ = self.unit.take("Service.StandardInput")
        }
    }

    func convertDirectories() {
        let kinds: [(String, RunPlan.Directory.Kind?)] = [
            ("Runtime", .runtime), ("State", .state), ("Cache", .cache), ("Logs", .logs),
            ("Configuration", nil),
        ]
        for (prefix, kind) in kinds {
            let mode = self.unit.take("Service.\(prefix)DirectoryMode")?.value
            var names: [String] = []
            self.each(self.unit.takeAll("Service.\(prefix)Directory")) {
                directive throws(UnconvertibleValue) in
                for word in try self.words(of: directive) {
                    let name = word.parts(separatedBy: "/").joined(separator: "/")
                    guard !name.has(":"), names.count < 16 else {
                        throw UnconvertibleValue("Create this directory on every host.")
                    }
                    names.append(name)
                    guard let (field, _, parent) = kind?.names else {
                        let paths = names.map { "/etc/" + $0 }.joined(separator: ":")
                        self.job.set("env.CONFIGURATION_DIRECTORY", paths, directive.line)
                        self.job.note(
                            directive.line, "Create the directory and its files on every host.")
                        continue
                    }
                    self.job.set(
                        field, names.count == 1 ? .text(name) : .list(names), directive.line)
                    guard let mode, Int(mode, radix: 8) != 0o755 else { continue }
                    self.job.addHook(
                        .arguments(["chmod", mode, "\(parent)/\(name)"]), asRoot: false,
                        directive.line)
                }
            }
        }
        guard let state = self.job.fields["state_directory"] else { return }
        let machine = self.context.host.hostName.prefix { $0 != "." }
        self.job.set("hosts.require.host", String(machine), state.line, remark: "this machine")
        self.job.warn(
            state.line,
            "The job is pinned to this machine, which has its state, and does not fail over. Check "
                + "the name with 'holdfast hosts'. With a network file system, remove 'hosts'.")
        if self.job.fields["directory"] == nil {
            self.job.set("directory", "/", state.line, remark: "systemd's default")
        }
    }

    /// Warns if a hook that runs as root loses the job's variables or its directory (G25).
    func warnOfRootHooks() {
        let hasVariables = self.job.fields.keys.contains {
            $0 == "env_file" || $0.hasPrefix("env.")
        }
        let hasDirectory = self.job.fields["directory"].map { $0.value.texts != ["/"] } ?? false
        guard !self.isRoot, hasVariables || hasDirectory else { return }
        for field in self.job.fields.values.sorted(by: { $0.order < $1.order }) {
            guard case .hook(_, asRoot: true) = field.value else { continue }
            self.job.warn(
                field.line,
                "A program that runs as root inherits none of the job's variables, and does not "
                    + "start in a directory of the job's user. Use absolute paths, and pass what it "
                    + "needs as in 'NAME=$NAME PROGRAM'.")
        }
    }

    func convertSandbox() {
        var protections = self.job.fields["protect"]?.value.texts ?? []
        func protect(_ name: String, _ directive: Directive?) {
            guard let directive, !protections.contains(name) else { return }
            protections.append(name)
            self.job.set("protect", .list(protections), directive.line)
        }
        protect("tmp", self.takeIfTrue("PrivateTmp"))
        if let directive = self.unit.take("Service.ProtectSystem"),
            SystemdSyntax.boolean(directive.value) != false
        {
            protect("system", directive)
            if directive.value == "strict" {
                self.job.warn(
                    directive.line,
                    "Only /usr, /boot and /etc are read-only. Limit other writes with file permissions."
                )
            } else if directive.value != "full" {
                self.job.note(directive.line, "'protect: [system]' also makes /etc read-only.")
            }
        }
        protect("home", self.takeIfTrue("ProtectHome"))
        if self.unit.peek("Service.ProtectHome")?.value == "tmpfs" {
            protect("home", self.unit.take("Service.ProtectHome"))
        }
        protect("privileges", self.takeIfTrue("NoNewPrivileges"))
        for directive in self.unit.takeAll("Service.ReadWritePaths") {
            let roots = directive.value.words.compactMap { $0.parts(separatedBy: "/-+\"").first }
            if protections.contains("system"),
                roots.contains(where: ["etc", "usr", "boot"].contains)
            {
                self.job.warn(
                    directive.line,
                    "'protect: [system]' has no exceptions. Remove it if the job must write here.")
            } else {
                self.job.note(directive.line, Self.unneededAdvice)
            }
        }
        self.convertCapabilities()
        guard !self.isRoot, protections.contains("privileges"),
            self.job.fields["capabilities"]?.value.texts.isEmpty != false
        else { return }
        for name in "KernelTunables KernelModules Clock Hostname".words {
            guard let directive = self.takeIfTrue("Protect" + name) else { continue }
            self.job.note(
                directive.line, "The job has no privileges, so it cannot change this anyway.")
        }
    }

    /// Sets `capabilities`, which is both the ambient set and the bounding set.
    private func convertCapabilities() {
        let bounding = self.unit.takeAll("Service.CapabilityBoundingSet")
        let ambient = self.unit.takeAll("Service.AmbientCapabilities")
        /// Returns the listed capabilities, or `nil` if the list only names exceptions.
        func names(_ directives: [Directive]) -> Set<String>? {
            directives.reduce(into: Set<String>?.none) { names, directive in
                let words = (directive.value.after("~") ?? directive.value).lowercased().words
                    .map { $0.after("cap_") ?? $0 }
                if directive.value == "~" {
                    names = nil
                } else if directive.value.hasPrefix("~") {
                    names?.subtract(words)
                } else {
                    if names == nil { names = [] }
                    names?.formUnion(words)
                }
            }
        }
        let (limit, granted) = (names(bounding), names(ambient))
        for (directives, names) in [(bounding, limit), (ambient, granted)] where names == nil {
            guard let line = directives.last?.line else { continue }
            self.job.warn(
                line,
                "Holdfast cannot exclude capabilities. List the needed ones in 'capabilities'.")
        }
        // Another user than root must not gain a capability that is only in the bounding set.
        let usable = granted.map { $0.intersection(limit ?? $0) } ?? limit.map { _ in [] }
        guard let result = self.isRoot ? limit : usable,
            let line = (ambient.last ?? bounding.last)?.line
        else { return }
        self.job.set("capabilities", .list(result.sorted()), line)
        guard limit != result,
            self.job.fields["protect"]?.value.texts.contains("privileges") != true
        else { return }
        self.job.warn(
            line,
            "The job has only these capabilities, so setuid programs such as sudo, and programs with "
                + "file capabilities, gain no others. If it runs none, nothing changes.")
    }

    func commentOnRemainingDirectives(of unit: SystemdUnit) {
        for line in unit.invalidLines {
            self.job.warn(line, "This is not a directive in a section. Correct the line.")
        }
        for directive in unit.remaining {
            let entry =
                Self.adviceByName[directive.name]
                ?? Self.adviceByPrefix.first { directive.name.hasPrefix($0.prefix) }?.index
            // Most Boolean directives are off by default, so turning them off changes nothing.
            let isOff =
                SystemdSyntax.boolean(directive.value) == false
                && directive.value != "0" && directive.name != "SendSIGKILL"
            let isAboutTimer = unit.name.hasSuffix(".timer") && directive.section == "Unit"
            // The boot fails without these file systems.
            let isMounted =
                directive.name.hasSuffix("MountsFor")
                && directive.value.words.allSatisfy { path in
                    ["/etc/", "/run/", "/tmp/", "/usr/", "/var/log/", "/var/run/", "/var/tmp/"]
                        .contains(where: (path + "/").hasPrefix)
                }
            if isOff || isAboutTimer || isMounted {
                self.job.note(directive.line, Self.unneededAdvice)
            } else if let entry, !Self.advice[entry].isWarning {
                self.job.note(directive.line, Self.advice[entry].text)
            } else {
                self.job.warn(
                    directive.line,
                    entry.map { Self.advice[$0].text }
                        ?? "Holdfast has no equivalent of this setting. Check that the job works "
                        + "without it.")
            }
        }
    }

    private static let adviceByName = Dictionary(
        SystemdServiceConverter.advice.indices.flatMap { index in
            SystemdServiceConverter.advice[index].names.words.map { ($0, index) }
        }, uniquingKeysWith: min)
    private static let adviceByPrefix = SystemdServiceConverter.adviceByName.sorted {
        $0.value < $1.value
    }
    .compactMap { name, index in name.before("*").map { (prefix: $0, index: index) } }
}
