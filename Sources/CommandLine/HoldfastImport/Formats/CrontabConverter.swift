internal import HoldfastRunCore
internal import HoldfastShell

/// Converts a crontab to one job for each entry.
///
/// Source: crontab(5) of Debian's cron, with `CRON_TZ`, `RANDOM_DELAY` and `~` of cronie.
struct CrontabConverter {
    /// The programs that run the script or tool after which a job is named.
    private static let launchers = Set(
        """
        if then else elif do ! exec env nice ionice nohup setsid time timeout flock chronic sudo \
        run-one sh bash php python perl ruby node bundle java poetry pipenv uv npm npx yarn run
        """.words)
    /// Commands that only prepare for another command.
    private static let preparations = Set(
        """
        [ [[ test command which cd . source export set unset umask ulimit eval trap mkdir sleep fi \
        done true : } for
        """.words)

    private let context: ImportContext
    /// The variables that earlier lines have set.
    private var variables: [String: (value: String, line: InputLine)] = [:]

    static func convert(_ file: InputText, _ context: ImportContext) {
        var converter = Self(context: context)
        let lines = file.contentLines
        let entries = lines.compactMap(Self.entry).filter { !Self.beginsWithTime($0.rest) }
        let owner = entries.isEmpty ? nil : converter.owner(of: file, entries: entries.map(\.rest))
        if !entries.isEmpty {
            context.note(
                file.whole,
                "Holdfast keeps a job's output in 'holdfast logs' and does not mail it. It skips "
                    + "a run while the previous one is still running, and then reports the job as overdue."
            )
        }
        for line in lines where !context.isFull {
            if let (_, rest) = Self.entry(line), Self.beginsWithTime(rest) {
                context.warn(
                    line,
                    "The entry was not imported, because it has more than five time fields. Write a job with 'schedule', "
                        + "which takes a leading field for seconds, but none for years.")
            } else if let (times, rest) = Self.entry(line) {
                converter.addJob(times: times, rest: rest, owner: owner, line)
            } else if let (name, value) = line.text.cut(at: "="),
                name.trimmed.unquoted.isVariableName
            {
                converter.variables[name.trimmed.unquoted] = (value.trimmed.unquoted, line)
            } else {
                context.warn(line, "This is neither a cron job nor a variable. Correct the line.")
            }
        }
    }

    /// Returns whether a line has the form of an entry or of a variable.
    static func isWellFormed(_ line: InputLine) -> Bool {
        Self.entry(line) != nil || line.text.has("=")
    }

    /// Returns whether a command begins with a time field, as in the crontabs of Supercronic and Quartz.
    private static func beginsWithTime(_ command: String) -> Bool {
        guard let word = command.words.first, !word.hasPrefix("/") else { return false }
        return word.lowercased().parts(separatedBy: ",-/#").allSatisfy { part in
            part.utf8.allSatisfy { $0.isDigit || "*?l".utf8.contains($0) } && part != "l"
                && part != "ll"
                || "sun mon tue wed thu fri sat".words.contains(part)
        }
    }

    /// Splits an entry into its time fields and the rest, or returns `nil` for another line.
    private static func entry(_ line: InputLine) -> (times: [String], rest: String)? {
        // In cronie, a leading `-` only turns off logging.
        var rest = line.text.utf8.drop(while: \.isBlank)
        if rest.first == UInt8(ascii: "-") { rest = rest.dropFirst() }
        guard let first = rest.first, first.isDigit || "*@~".utf8.contains(first) else {
            return nil
        }
        var times: [String] = []
        for _ in 0..<(first == UInt8(ascii: "@") ? 1 : 5) {
            times.append(String(utf8: rest.prefix { !$0.isBlank }))
            rest = rest.drop { !$0.isBlank }.drop(while: \.isBlank)
        }
        return rest.isEmpty ? nil : (times, String(utf8: rest))
    }

    /// Returns the user that a personal crontab belongs to, or `nil` if it has a user column.
    private func owner(of file: InputText, entries: [String]) -> String? {
        let (options, host) = (self.context.options, self.context.host)
        if options.isSystemCrontab { return nil }
        if let user = options.user { return user }
        let path = file.path.map { host.absolute($0) } ?? ""
        if path.hasSuffix("/etc/crontab") || path.directoryName.fileName == "cron.d" { return nil }
        if path.hasPrefix("/var/spool/cron/") { return path.fileName }

        func isProgram(_ word: String) -> Bool {
            Self.launchers.contains(word) || Self.preparations.contains(word)
                || ["/usr/bin/", "/usr/local/bin/", "/bin/"].contains { host.exists($0 + word) }
        }
        let rows = entries.prefix(100).map(\.words)
        let names = rows.filter { words in
            words.count > 1 && words[0].utf8.allSatisfy { $0.isWordByte || $0 == 0x2D }
                && !isProgram(words[0])
        }
        if names.contains(where: { $0[0] == "root" || host.home($0[0]) != nil }) {
            self.context.note(
                file.whole,
                "The crontab appears to have a user column. If it has none, pass --user NAME.")
            return nil
        }
        // `app /opt/report` is either an unknown user and a program, or a program and its argument.
        if names.count == rows.count,
            names.allSatisfy({ $0[1].hasPrefix("/") || isProgram($0[1]) })
        {
            self.context.warn(
                file.whole,
                "The crontab may have a user column, but its users do not exist here. Pass "
                    + "--system if it has one, or --user NAME if it has none.")
            return nil
        }
        let user =
            self.context.authors(of: file.whole).first
            ?? (file.path == nil ? host.userName : "root")
        self.context.note(
            file.whole,
            "The crontab is read as that of the user \(user). Pass --user NAME for "
                + "another user, or --system if it has a user column.")
        return user
    }

    private func addJob(times: [String], rest: String, owner: String?, _ line: InputLine) {
        guard let (user, text) = owner.map({ ($0, rest) }) ?? rest.cut(at: " \t"),
            !text.trimmed.isEmpty
        else {
            return self.context.warn(line, "The entry has a user but no command. Correct the line.")
        }
        var (script, input) = Self.splitInput(String(utf8: text.utf8.drop(while: \.isBlank)))
        var job = ImportedJob(key: Self.programName(in: script), origin: line)
        job.set("user", user, line)
        self.setSchedule(times, of: &job, line)
        self.setVariables(of: &job)
        Self.comment(on: script, of: &job, line)
        Self.commentOnGuards(in: script, of: &job, line)
        self.warnOfLostMail(from: script, of: &job, line)
        // An entry that takes a lock was skipped under cron too.
        if times.count == 5, ["*", "*/1"].contains(times[0]),
            !InvokedCommand.all(in: ["sh", "-c", script]).contains(where: {
                $0.appearsToLock || ["flock", "run-one"].contains($0.name)
            })
        {
            job.warn(
                line,
                "A minute is skipped while the previous run or its background processes last, so a "
                    + "dispatcher loses that minute's tasks. Give each slow task its own job, or set "
                    + "'overlap: skip' if the next run makes up for it.")
        }

        let shell = self.variables["SHELL"]?.value ?? "/bin/sh"
        if let home = self.variables["HOME"] {
            job.set("directory", home.value, home.line)
        } else if let home = self.context.host.home(user) {
            // Cron ignores a missing home directory, but a job cannot start in one.
            if self.context.host.exists(home) { job.set("directory", home, line) }
        } else {
            script = "cd; " + script
            job.note(
                line,
                "The user does not exist on this machine, so the command begins with 'cd' to "
                    + "start in the home directory. Create the user on every host.")
        }
        if let input {
            let quoted = (["%s\\n"] + input).map(ImportedCommand.quote).joined(separator: " ")
            let command = [shell, "-c", script].map(ImportedCommand.quote).joined(separator: " ")
            job.setCommand(.shell("printf \(quoted) | \(command)"), line)
            job.note(
                line,
                "Cron passes the text after a '%' as standard input, and so does the job. If the "
                    + "'%' belongs to the command, write '\\%' in the crontab and import again.")
        } else {
            job.setCommand(
                shell == "/bin/sh" ? .shell(script) : .arguments([shell, "-c", script]), line)
        }
        self.context.add(job)
    }

    private func setSchedule(_ times: [String], of job: inout ImportedJob, _ line: InputLine) {
        guard times != ["@reboot"] else {
            job.set("restart", "on-host-loss", line)
            job.set("leftovers", "wait", line)
            return job.warn(
                line,
                "The job fails over while it runs, but once it has exited, no boot starts it "
                    + "again. Leave a task for each boot in cron.")
        }
        let fields = times.map { field in
            guard let (low, high) = field.cut(at: "~") else { return field }
            return field == "~" ? "H" : "H(\(low.isEmpty ? "0" : low)-\(high))"
        }
        job.set("schedule.cron", fields.joined(separator: " "), line)
        if times.count == 5, !times[2].hasPrefix("*"), !times[4].hasPrefix("*") {
            job.note(
                line,
                "As in cron, the job runs when either the day of the month or the day of the "
                    + "week matches.")
        }
        if let zone = self.variables["CRON_TZ"], !zone.value.isEmpty {
            job.set("schedule.timezone", zone.value, zone.line)
            job.note(zone.line, "Debian's cron ignores CRON_TZ. Check that this zone is intended.")
        } else {
            self.context.setTimeZone(of: &job, line)
        }
        if let delay = self.variables["RANDOM_DELAY"] {
            job.set("schedule.jitter", delay.value + "m", delay.line)
        }
    }

    private func setVariables(of job: inout ImportedJob) {
        let settings = ["CRON_TZ", "RANDOM_DELAY", "MAILTO", "MAILFROM"]
        for (name, (value, line)) in self.variables.sorted(by: {
            $0.value.line.number < $1.value.line.number
        }) where !settings.contains(name) && (name, value) != ("SHELL", "/bin/sh") {
            job.setVariable(name, value, line)
        }
        self.context.setLocale(of: &job)
        // Cron sets its own PATH.
        if let path = self.context.host.cronEnvironmentFile,
            self.context.host.variables(in: path).contains(where: { $0.name != "PATH" })
        {
            _ = self.context.variables(in: path, from: InputLine(file: path))
            job.set("env_file", path, InputLine(file: path), remark: "as in cron")
        }
        guard let (recipients, line) = self.variables["MAILTO"], !recipients.isEmpty else { return }
        let sender = self.variables["MAILFROM"].map { ["-r", $0.value] } ?? []
        let addresses = recipients.parts(separatedBy: ", \t")
        let separator = addresses.contains { $0.hasPrefix("-") } ? ["--"] : []
        let arguments = (sender + separator + addresses).map(ImportedCommand.quote)
        job.set(
            "on_failure",
            "mail -s \"$HOLDFAST_ALERT_SUBJECT\" " + arguments.joined(separator: " "), line)
        job.note(
            line,
            "Cron mails all output, but 'on_failure' sends mail only if the job fails. To mail "
                + "a report, pipe it to 'mail' in the command.")
    }

    private static func comment(on script: String, of job: inout ImportedJob, _ line: InputLine) {
        let words = script.parts(separatedBy: " \t;")
        if let index = words.firstIndex(where: { $0.hasPrefix("/run/systemd/system") }),
            words[..<index].suffix(3).contains(where: { $0.hasSuffix("!") })
                || words[index...].prefix(3).contains("||")
        {
            job.warn(
                line,
                "The command does nothing on a host that runs systemd. Import the package's "
                    + "timer unit instead, or remove the test of /run/systemd/system.")
        }
    }

    /// Comments on the commands before `&&`, whose silent failure cron does not report.
    private static func commentOnGuards(
        in script: String, of job: inout ImportedJob, _ line: InputLine
    ) {
        let guards = script.split(separator: "&&").dropLast().compactMap {
            String($0).words.first?.fileName
        }
        let tests = "[ [[ ! test command which type grep pgrep pidof mountpoint".words
        let hasTest = guards.contains(where: tests.contains)
        guard hasTest || !guards.allSatisfy(Self.preparations.contains) else { return }
        let advice =
            "If a command before '&&' is false, the run has failed, which sends an alert. If that is "
            + "normal, write 'if TEST; then COMMAND; fi'."
        if hasTest, job.fields["on_failure"] != nil, !script.contains("||") {
            job.warn(line, advice)
        } else {
            job.note(line, advice)
        }
    }

    /// Warns of an entry whose output is its only alert, because it succeeds after a failure.
    private func warnOfLostMail(from script: String, of job: inout ImportedJob, _ line: InputLine) {
        let recipients = self.variables["MAILTO"]?.value
        let names = InvokedCommand.all(in: ["sh", "-c", script]).filter { $0.depth > 0 }.map(\.name)
        let last = script.parts(separatedBy: ";|").last ?? ""
        let isDiscarded =
            last.contains("&>") || last.contains("2>&1") && last.count { $0 == ">" } > 1
        guard recipients != "", !isDiscarded, !names.contains(where: { $0.contains("mail") }) else {
            return
        }
        let prints = names.contains { $0 == "echo" || $0 == "printf" } && !last.has(">")
        let steps = names.filter { !Self.preparations.contains($0) && !Self.launchers.contains($0) }
        let hidesFailure = steps.count > 1 && script.has(anyOf: ";|") || script.contains("|| true")
        guard recipients == nil ? prints && script.contains("||") : prints || hidesFailure else {
            return
        }
        job.warn(
            line,
            "Cron mails this command's output, but Holdfast sends an alert only if it fails. Make it "
                + "exit with another status than 0 and set 'on_failure', or pipe it to 'mail'.")
    }

    /// Splits a command at its first unescaped `%` into the script and the lines of its input.
    private static func splitInput(_ text: String) -> (script: String, input: [String]?) {
        var pieces = [""]
        var rest = text.unicodeScalars[...]
        while let scalar = rest.popFirst() {
            if scalar == "%" {
                pieces.append("")
            } else if scalar == "\\", let next = rest.popFirst() {
                let isEscape = next == "%" || (next == "\\" && pieces.count == 1)
                pieces[pieces.count - 1] += isEscape ? "\(next)" : "\\\(next)"
            } else {
                pieces[pieces.count - 1].unicodeScalars.append(scalar)
            }
        }
        if pieces.count > 1, pieces.last == "" { pieces.removeLast() }
        return (pieces[0], pieces.count > 1 ? Array(pieces.dropFirst()) : nil)
    }

    /// Returns the name of the first program in a script that is not a test or a wrapper.
    private static func programName(in script: String) -> String {
        for command in InvokedCommand.all(in: ["sh", "-c", script])
        where !command.isWrapper && !command.isSubstitution
            && !Self.preparations.contains(command.name)
        {
            // A wrapper of the site's own takes options and a lock file before its command.
            let words = command.words.dropFirst(command.appearsToLock ? 1 : 0)
                .filter { !command.appearsToLock || !SharedMachineCheck.mentionsLock($0) }
            for word in words + [command.name] {
                if word == "-e" { break }
                let name = word.fileName.cut(at: ".")?.0 ?? word.fileName
                // An interpreter's name can end with its version, as in python3.11.
                let stem = String(utf8: name.utf8.reversed().drop(while: \.isDigit).reversed())
                guard !Self.launchers.contains(stem), !word.has("="), !word.hasPrefix("-"),
                    name.utf8.first?.isLetter == true
                else { continue }
                guard ["manage", "django-admin", "django"].contains(name) else { return name }
                let subcommand = words.drop { $0 != word }.dropFirst().first {
                    $0.utf8.allSatisfy { $0.isLetter || $0.isDigit || "_-".utf8.contains($0) }
                        && $0.utf8.first?.isLetter == true
                }
                return subcommand ?? name
            }
        }
        return "cron"
    }
}
