internal import HoldfastCore
internal import HoldfastRunCore
internal import HoldfastSpec
internal import HoldfastSystem
internal import SystemPackage

/// The state of one import: its input files, the jobs so far, and the comments about whole files.
final class ImportContext {
    /// The maximum of `ImportedJob.estimatedBytes` for all jobs.
    ///
    /// Escapes can make the text ten times larger, and it must still be a valid jobs file.
    private static let outputLimit = Limits.specFileBytes / 16

    let options: JobImporter
    var host: ImportHostFacts { self.options.host }

    private var jobs: [ImportedJob] = []
    private var comments: [ImportComment] = []
    private var keys: Set<String> = []
    /// The last number that was appended to each key to make it unique.
    private var suffixes: [String: Int] = [:]
    /// The template names that would capture a job such as `db@main` as their instance.
    private var instantiatedTemplates: Set<String> = []
    private var openedPaths: Set<String> = []
    private var environmentPaths: Set<String> = []
    /// The users other than root who control each open file: its owners, and those of the file that
    /// refers to it.
    private var authors: [String: [String]] = [:]
    private var inputBytes = 0
    private var outputBytes = 0
    /// Whether the import has reached a size limit, so that further jobs are ignored.
    private(set) var isFull = false
    /// Why the original program would not run the jobs that are being added.
    private var reasonToCommentOut: String?
    var isCommentingOut: Bool { self.reasonToCommentOut != nil }

    init(_ options: JobImporter) { self.options = options }

    func warn(_ line: InputLine, _ advice: String) {
        self.comments.append(ImportComment(line: line, advice: advice, isWarning: true))
    }

    func note(_ line: InputLine, _ advice: String) {
        self.comments.append(ImportComment(line: line, advice: advice, isWarning: false))
    }

    /// Comments out the jobs that `convert` adds for a file that the original program would not use.
    func commentingOut(_ file: InputText, because reason: String, _ convert: () -> Void) {
        let (jobCount, commentCount) = (self.jobs.count, self.comments.count)
        self.reasonToCommentOut = reason
        convert()
        self.reasonToCommentOut = nil
        guard self.jobs.count == jobCount else { return }
        self.comments.removeSubrange(commentCount...)
        self.warn(file.whole, "The file was left out, because \(reason).")
    }

    /// Returns the users other than root who control the file of a line.
    func authors(of line: InputLine) -> [String] { self.authors[line.file] ?? [] }

    /// Decodes an input, or returns `nil` if it is too large, is not text, or was opened before.
    ///
    /// `referrer` is a line of the file that led to this one, if the user did not name it.
    func open(_ input: JobImporter.Input, from referrer: InputLine? = nil) -> InputText? {
        let whole = InputLine(file: input.path ?? InputText.standardInputName)
        if let path = input.path, !self.openedPaths.insert(self.host.absolute(path)).inserted {
            return nil
        }
        guard self.isReadable(input.file, by: []) else {
            self.warn(
                whole,
                "The file was not imported, because a user's link leads to a file that this user "
                    + "cannot read. If you trust it, pass --user root.")
            return nil
        }
        self.authors[whole.file] = input.file.owners + (referrer.map(self.authors(of:)) ?? [])
        self.inputBytes += input.file.bytes.count
        guard input.file.bytes.count <= JobImporter.fileBytes,
            self.inputBytes <= JobImporter.totalBytes
        else {
            self.warn(
                whole,
                "The file was not imported. A file can have 1 MiB, and all files together 8 MiB. "
                    + "Import it in parts.")
            return nil
        }
        let file = InputText(input)
        if let problem = file.problem, problem.kind != .invalidUTF8 {
            self.warn(whole, "The file was not imported, because \(problem.message).")
            return nil
        }
        guard !input.file.bytes.contains(where: { $0 <= 1 }) else {
            self.warn(whole, "The file was not imported, because it is not text. Check its path.")
            return nil
        }
        return file
    }

    /// Reads a file that `referrer` leads to, with the rights of the authors of that line.
    func read(_ path: String, from referrer: InputLine) throws(Errno) -> ImportedFile {
        let file = try self.host.read(path)
        let users = self.authors(of: referrer) + (self.options.user.map { [$0] } ?? [])
        guard self.isReadable(file, by: users) else { throw .permissionDenied }
        return file
    }

    /// Returns whether `users` and the file's own owners could all read it themselves.
    private func isReadable(_ file: ImportedFile, by users: [String]) -> Bool {
        self.options.user.map { self.host.account($0)?.user == 0 || $0 == "root" } == true
            || (users + file.owners).allSatisfy { file.isReadable(by: self.host.account($0)) }
    }

    /// Opens a file that `referrer` leads to, and warns if that fails.
    func open(path: String, from referrer: InputLine) -> InputText? {
        guard self.inputBytes <= JobImporter.totalBytes else { return nil }
        do {
            let file = try self.read(path, from: referrer)
            return self.open(JobImporter.Input(path: path, file: file), from: referrer)
        } catch {
            self.warn(
                InputLine(file: path),
                "The file cannot be read: \(error.fragment). Fix that, and import again.")
            return nil
        }
    }

    /// Reads a file that becomes an `env_file`, and warns of each line with which no job would start.
    ///
    /// - Returns: The variables, or `nil` if the file cannot be read.
    func variables(in path: String, from referrer: InputLine) -> [EnvironmentFileContents.Variable]?
    {
        guard let bytes = try? self.read(path, from: referrer).bytes else { return nil }
        let isNew = self.environmentPaths.insert(path).inserted
        do {
            let contents = try EnvironmentFileContents(bytes)
            for unclear in isNew ? contents.unclearLines : [] {
                self.warn(
                    InputLine(file: path, number: unclear.line),
                    "No job starts with this line in its 'env_file': \(unclear.reason).")
            }
            return contents.variables
        } catch {
            if isNew { self.warn(InputLine(file: path), "The file \(error.message). Correct it.") }
            return []
        }
    }

    /// Sets a job's time zone to the given one, or else to this machine's.
    func setTimeZone(of job: inout ImportedJob, _ line: InputLine) {
        job.set("schedule.timezone", self.options.timeZone ?? "UTC", line)
        guard self.options.timeZone == nil else { return }
        job.warn(line, "This machine's time zone is unknown. Pass --timezone if it is not UTC.")
    }

    /// The machine's locale, which cron and systemd give to every program, where it is not the default.
    private lazy var locale: [(name: String, value: String, line: InputLine)] = {
        let files = self.host.localeFiles.map { path in
            self.host.variables(in: path)
                .filter { $0.name.hasPrefix("LC_") || ["LANG", "LANGUAGE"].contains($0.name) }
                .map { ($0.name, $0.value, InputLine(file: path, number: $0.line, text: $0.entry)) }
        }
        return files.first { !$0.isEmpty }?.filter {
            ($0.0, $0.1) != ("LANG", JobVariable.defaultLocale)
        } ?? []
    }()

    /// Gives a job the machine's locale, except for the variables that it or its files set.
    func setLocale(of job: inout ImportedJob, fileVariables: some Collection<String> = []) {
        for (name, value, line) in self.locale
        where job.fields["env." + name] == nil && !fileVariables.contains(name) {
            job.setVariable(name, value, line)
            job.note(line, "The job has this machine's locale. Install it on every host.")
        }
    }

    /// Adds a job under a unique key, after removing the fields that `holdfast check` rejects.
    ///
    /// `inputBytes` is the size of the settings that the job shares with others. It counts toward
    /// the size limit, because they are converted again for each job.
    func add(_ job: ImportedJob, inputBytes: Int = 0) {
        guard !self.isFull else { return }
        var job = job
        self.outputBytes += job.estimatedBytes + inputBytes
        guard self.jobs.count < JobImporter.jobCount, self.outputBytes <= Self.outputLimit
        else {
            self.isFull = true
            self.warn(
                job.origin,
                "This job and all later ones were not imported, because the jobs file is too "
                    + "large. Import them separately.")
            return
        }
        ImportRightsLimit.apply(to: &job, self)
        job.replaceUserSwitch(on: self.options.host)
        job.key = self.uniqueKey(for: &job)
        job.noteSecrets()
        var single = [job]
        ImportValidator.repair(&single)
        if let reason = self.reasonToCommentOut { single[0].markAsUnused(because: reason) }
        self.jobs += single
    }

    private func uniqueKey(for job: inout ImportedJob) -> String {
        let allowed = job.key.utf8.prefix(200).map { byte in
            byte.isWordByte || "-./".utf8.contains(byte) ? byte : UInt8(ascii: "-")
        }
        let trimmed = String(decoding: allowed.drop { !$0.isWordByte }, as: UTF8.self)
        var base = trimmed.isEmpty ? "job" : trimmed
        let marker = job.isTemplate ? "@" : ""
        // A job keeps its `@` only if it cannot inherit from an unrelated template.
        if let (template, instance) = job.key.cut(at: "@"), !job.isTemplate, !instance.isEmpty,
            base == "\(template)-\(instance)", !self.keys.contains(template + "@"),
            !self.keys.contains(job.key)
        {
            self.instantiatedTemplates.insert(template + "@")
            base = job.key
        }
        var key = base + marker
        while self.keys.contains(key) || self.instantiatedTemplates.contains(key) {
            self.suffixes[base, default: 1] += 1
            key = "\(base)-\(self.suffixes[base, default: 1])\(marker)"
        }
        self.keys.insert(key)
        if key != job.key + marker, self.options.format != .crontab {
            job.note(job.origin, "The job was renamed, because its name is taken or unsuitable.")
        }
        return key
    }

    /// Returns a name for the set that no import of another source or on another machine gets.
    private func setName(from source: String?) -> String? {
        // The crontabs of two users can both come from standard input.
        let firstJob = self.jobs.first.map {
            (($0.fields["user"]?.value.texts ?? []) + [$0.key]).joined(separator: "/")
        }
        guard let name = source.map({ self.host.absolute($0) }) ?? firstJob else { return nil }
        let words = "\(self.host.hostName.prefix { $0 != "." })/\(name)".unicodeScalars
            .split { $0 == "/" || $0 == ":" || $0.value <= 0x20 || $0.value == 0x7F }
        return String(words.map { String($0) }.joined(separator: "-").unicodeScalars.prefix(200))
    }

    /// Returns the jobs file, given the path of the first input if that has one.
    func finish(source: String?) -> JobImporter.Conversion {
        ImportedDependency.resolve(in: &self.jobs)
        var jobs = self.jobs
        SharedMachineCheck.apply(to: &jobs, self)
        self.jobs = jobs
        ImportValidator.repair(&self.jobs)
        if self.jobs.isEmpty, !self.comments.contains(where: \.isWarning) {
            self.warn(
                InputLine(file: ""), "The input defines no jobs. Check the format and the paths.")
        }
        let comments = self.comments + self.jobs.flatMap(\.comments)
        let warningCount = comments.count(where: \.isWarning)
        return JobImporter.Conversion(
            text: ImportedJobsFormatter(
                self.jobs, set: self.setName(from: source), header: self.comments
            ).text,
            jobCount: self.jobs.filter { !$0.isDisabled }.reduce(0) {
                $0 + max(1, $1.instances.count)
            },
            warningCount: warningCount, noteCount: comments.count - warningCount)
    }
}
