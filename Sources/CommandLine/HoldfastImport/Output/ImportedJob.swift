internal import HoldfastShell

/// A job that a converter builds, with the input line of each field.
struct ImportedJob {
    enum Value {
        case text(String)
        case list([String])
        case command(ImportedCommand)
        /// One element of `pre_start`.
        case hook(ImportedCommand, asRoot: Bool)

        var texts: [String] {
            switch self {
            case .text(let text): [text]
            case .list(let texts): texts
            case .command(let command), .hook(let command, _): command.texts
            }
        }
    }

    struct Field {
        var value: Value
        var line: InputLine
        /// A comment to print after the value.
        var remark: String?
        /// The position among the fields of the job.
        var order: Int
    }

    /// Stands for the instance name in the values of a template.
    ///
    /// No input contains this character.
    static let instanceMarker = "\0"

    /// The key, without the `@` of a template until the job is added to the import.
    var key: String
    /// The name by which dependencies refer to the job.
    var id: String
    var origin: InputLine
    var isTemplate = false
    var instances: [String] = []
    /// Whether the job keeps running, so that its dependents must not wait for it to finish.
    var isLongRunning = false
    /// Whether the job ran once at each boot, so that it may have prepared the machine.
    var ranAtBoot = false
    /// Whether the job is printed as a comment, because it would not do what the original does.
    var isDisabled = false
    /// The user whose own service manager ran the original, which could not exceed that user's rights.
    var serviceManagerUser: String?
    /// The fields by their dotted path, such as `stop.grace`.
    var fields: [String: Field] = [:]
    var dependencies: [ImportedDependency] = []
    private(set) var comments: [ImportComment] = []
    private var knownComments: Set<ImportComment> = []
    private var fieldCount = 0

    init(key: String, id: String = "", origin: InputLine) {
        self.key = key
        self.id = id
        self.origin = origin
    }

    var isScheduled: Bool {
        ["schedule.cron", "schedule.calendar", "schedule.every"].contains { self.fields[$0] != nil }
    }

    /// The field `command` or `shell`.
    var command: Field? { self.fields["command"] ?? self.fields["shell"] }

    /// The programs that the job's command runs.
    var invokedCommands: [InvokedCommand] {
        guard case .command(let command)? = self.command?.value else { return [] }
        let shell = if case .shell = command { ["sh", "-c"] } else { [String]() }
        return InvokedCommand.all(in: shell + command.texts)
    }

    /// The approximate size of the job in the jobs file.
    var estimatedBytes: Int {
        self.fields.reduce(
            (self.instances.count + self.dependencies.count + self.comments.count) * 32
        ) { sum, field in
            field.value.value.texts.reduce(sum + field.key.utf8.count) { $0 + $1.utf8.count + 8 }
        }
    }

    /// A copy for a second job from the same input, which need not repeat the comments.
    var withoutComments: Self {
        var copy = self
        copy.comments = []
        return copy
    }

    mutating func set(_ path: String, _ value: Value, _ line: InputLine, remark: String? = nil) {
        self.fieldCount += 1
        self.fields[path] = Field(value: value, line: line, remark: remark, order: self.fieldCount)
    }

    mutating func set(_ path: String, _ text: String, _ line: InputLine, remark: String? = nil) {
        self.set(path, .text(text), line, remark: remark)
    }

    mutating func setCommand(_ command: ImportedCommand, _ line: InputLine) {
        if case .shell = command {
            self.set("shell", .command(command), line)
        } else {
            self.set("command", .command(command), line)
        }
    }

    mutating func setVariable(_ name: String, _ value: String, _ line: InputLine) {
        guard name.isVariableName else {
            return self.warn(line, "This is not a valid variable name. Rename the variable.")
        }
        self.set("env.\(name)", value, line)
    }

    /// Appends a command to `pre_start`.
    mutating func addHook(_ command: ImportedCommand, asRoot: Bool, _ line: InputLine) {
        self.set("pre_start.\(self.fieldCount)", .hook(command, asRoot: asRoot), line)
    }

    mutating func warn(_ line: InputLine, _ advice: String) {
        self.add(ImportComment(line: line, advice: advice, isWarning: true))
    }

    mutating func note(_ line: InputLine, _ advice: String) {
        self.add(ImportComment(line: line, advice: advice, isWarning: false))
    }

    mutating func disable(_ line: InputLine, _ advice: String) {
        self.isDisabled = true
        self.warn(line, "The job is commented out. " + advice)
    }

    /// Comments out a job that the original program does not run.
    mutating func markAsUnused(because reason: String) {
        self.disable(
            InputLine(file: self.origin.file),
            "The original does not run, because \(reason). Keep it only if it should run now.")
    }

    private mutating func add(_ comment: ImportComment) {
        // Hash only the position, because many comments can refer to one long line.
        var key = comment
        key.line.text = ""
        if self.knownComments.insert(key).inserted { self.comments.append(comment) }
    }

    /// Adds a note for each field that appears to contain a secret.
    mutating func noteSecrets() {
        for (path, field) in self.fields.sorted(by: { $0.value.order < $1.value.order }) {
            let text = field.value.texts.joined(separator: " ")
            guard path != "description",
                SecretDetector.start(in: path.after("env.").map { "\($0)=\(text)" } ?? text) != nil
            else { continue }
            self.note(
                field.line,
                "This looks like a secret. A job's definition is stored unencrypted on every "
                    + "voter and in backups. Move the value to a file, and name it in 'env_file'.")
        }
    }
}
