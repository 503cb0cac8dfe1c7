internal import HoldfastJSON
internal import HoldfastSpec

/// Formats imported jobs as a jobs file, with one field on each line.
struct ImportedJobsFormatter {
    private static let fieldOrder = """
        description type command shell schedule user group directory env env_file umask nice hosts \
        start depends_on runtime_directory state_directory pre_start pid_file port ready health \
        reload success_codes restart stop leftovers outside_work literal ulimits limits capabilities \
        protect logs on_failure
        """.words
    private static let introduction = """
        Each job in this file will run ONCE IN THE CLUSTER, not on every machine. Leave work that \
        every machine needs, such as logrotate and sysstat, where it is. Disable the originals \
        before you apply the file, or both will run. Files do not move with a job, so keep its data \
        on shared storage, or pin it with 'hosts.require'.
        """
    private static let lineWidth = 100
    /// The maximum size of all warnings and notes, and of all jobs that are commented out.
    private static let commentBytes = 2 * 1024 * 1024

    private var lines: [String] = []
    private var remainingCommentBytes = Self.commentBytes
    /// The index of the job and the path of the field on each line, by line number.
    private(set) var owners: [Int: (job: Int, path: String?)] = [:]

    var text: String { self.lines.joined(separator: "\n") + "\n" }

    /// Formats the jobs for the user, with the comments in `header` before them.
    init(_ jobs: [ImportedJob], set: String?, header: [ImportComment]) {
        self.writeParagraph(Self.introduction, indent: "")
        if !header.isEmpty { self.lines.append("#") }
        self.write(header, indent: "")
        self.lines.append("version: 1")
        if let set { self.lines.append("set: " + Self.scalar(set)) }
        self.lines.append(jobs.allSatisfy(\.isDisabled) ? "jobs: {}" : "jobs:")
        for (index, job) in jobs.enumerated() {
            if index > 0 { self.lines.append("") }
            self.lines.append("  # From " + Self.describe(job.origin, quoting: false))
            self.write(job.comments, indent: "  ")
            let start = self.lines.count
            self.write(job, index: index, instances: job.instances)
            guard job.isDisabled else { continue }
            let body = self.lines[start...].map { "  # " + $0.dropFirst(2) }
            self.lines.removeSubrange(start...)
            for line in body { self.appendComment(line) }
        }
        if self.remainingCommentBytes < 0 {
            self.lines.append("# Further comments were left out. Import fewer files at a time.")
        }
    }

    /// Formats the jobs without comments, and gives each template at least one instance.
    init(validating jobs: [ImportedJob]) {
        self.lines = ["version: 1", jobs.allSatisfy(\.isDisabled) ? "jobs: {}" : "jobs:"]
        for (index, job) in jobs.enumerated() where !job.isDisabled {
            let needsInstance = job.isTemplate && job.instances.isEmpty
            self.write(job, index: index, instances: needsInstance ? ["1"] : job.instances)
        }
    }

    // MARK: Jobs

    private mutating func write(_ job: ImportedJob, index: Int, instances: [String]) {
        func append(_ line: String, _ path: String? = nil) {
            self.lines.append(line)
            self.owners[self.lines.count] = (index, path)
        }
        append("  \(Self.scalar(job.key)):")
        let fields = job.fields.map { path, field in
            let names = path.parts(separatedBy: ".")
            let rank = Self.fieldOrder.firstIndex(of: names[0]) ?? Self.fieldOrder.count
            return (rank: rank, path: path, names: names, field: field)
        }
        var parents: [String] = []
        for (_, path, names, field) in fields.sorted(by: {
            ($0.rank, $0.field.order) < ($1.rank, $1.field.order)
        }) {
            let shared = zip(parents, names).prefix { $0 == $1 }.count
            parents = names.dropLast()
            for depth in parents.indices.dropFirst(shared) {
                append(Self.indent(depth) + parents[depth] + ":", path)
            }
            func text(_ value: String, isString: Bool = true) -> String {
                let escaped = job.isTemplate ? value.substituting("%", with: "%%") : value
                return Self.scalar(escaped.substituting("\0", with: "%i"), isString: isString)
            }
            func command(_ command: ImportedCommand) -> String {
                if case .shell(let line) = command { return text(line) }
                return "[" + command.texts.map { text($0) }.joined(separator: ", ") + "]"
            }
            let indent = Self.indent(parents.count)
            let head = indent + Self.scalar(names[names.count - 1]) + ": "
            let remark = field.remark.map { "  # " + $0 } ?? ""
            switch field.value {
            case .text(let value):
                append(head + text(value, isString: names[0] == "env") + remark, path)
            case .list(let values):
                let items = values.map { text($0, isString: false) }
                append(head + "[" + items.joined(separator: ", ") + "]" + remark, path)
            case .command(let value):
                guard case .arguments(let words) = value, command(value).count > Self.lineWidth
                else {
                    append(head + command(value), path)
                    continue
                }
                append(String(head.dropLast()), path)
                for word in words { append(indent + "  - " + text(word), path) }
            case .hook(let value, let asRoot):
                append(indent + "- command: " + command(value), path)
                if asRoot { append(indent + "  user: root", path) }
            }
        }
        for instance in instances { append("  \(Self.scalar(job.key + instance)):") }
    }

    private static func indent(_ depth: Int) -> String {
        String(repeating: "  ", count: depth + 2)
    }

    /// Formats text as a YAML scalar that is also valid inside a flow sequence.
    ///
    /// With `isString`, text that looks like a number is quoted.
    private static func scalar(_ text: String, isString: Bool = true) -> String {
        let bytes = text.utf8
        let start = bytes.prefix(2).allSatisfy { $0 == 0x2D } ? bytes.dropFirst(2) : bytes[...]
        let first = start.first == 0x2D ? start.dropFirst().first : start.first
        let isNumber = bytes.first?.isDigit == true && (bytes.first != 0x30 || bytes.count == 1)
        let keywords = ["yes", "no", "on", "off", "y", "n", "null"]
        if first?.isLetter == true || first == 0x2F || (isNumber && !isString), bytes.last != 0x20,
            bytes.allSatisfy({ $0.isWordByte || " /.@%+=-".utf8.contains($0) }),
            !text.hasPrefix("---"),
            !(keywords + (isString ? ["true", "false"] : [])).contains(text.lowercased())
        {
            return text
        }
        let needsEscapes = text.unicodeScalars.contains(where: Self.isUnprintable)
        if !needsEscapes, text.has(anyOf: "\"\\") {
            return "'" + text.substituting("'", with: "''") + "'"
        }
        return YAMLWriter.doubleQuoted(text)
    }

    /// Whether a terminal could interpret the character, or YAML forbids it.
    private static func isUnprintable(_ scalar: Unicode.Scalar) -> Bool {
        scalar.isTerminalControl || scalar.value == 0xFFFE || scalar.value == 0xFFFF
    }

    // MARK: Comments

    /// Writes each piece of advice once, followed by the lines that it applies to.
    private mutating func write(_ comments: [ImportComment], indent: String) {
        var titles: [String] = []
        var groups: [String: [InputLine]] = [:]
        for comment in comments.filter(\.isWarning) + comments.filter({ !$0.isWarning }) {
            let title = (comment.isWarning ? "Warning: " : "Note: ") + comment.advice
            if groups[title] == nil { titles.append(title) }
            groups[title, default: []].append(comment.line)
        }
        for title in titles where self.remainingCommentBytes >= 0 {
            self.writeParagraph(Self.printable(title, limit: 600), indent: indent)
            for line in groups[title, default: []].sorted(by: {
                ($0.file, $0.number) < ($1.file, $1.number)
            })
            where !line.file.isEmpty && self.remainingCommentBytes >= 0 {
                self.appendComment(indent + "#   " + Self.describe(line, quoting: true))
            }
        }
    }

    private mutating func writeParagraph(_ text: String, indent: String) {
        var line = indent + "#"
        for word in text.words {
            if line.count + word.count >= Self.lineWidth, line.count > indent.count + 1 {
                self.appendComment(line)
                line = indent + "#"
            }
            line += " " + word
        }
        self.appendComment(line)
    }

    private mutating func appendComment(_ line: String) {
        self.remainingCommentBytes -= line.utf8.count
        if self.remainingCommentBytes >= 0 { self.lines.append(line) }
    }

    /// Returns `FILE:LINE`, optionally followed by the start of the line without its secrets.
    private static func describe(_ line: InputLine, quoting: Bool) -> String {
        let position =
            Self.printable(line.file, limit: 200) + (line.number > 0 ? ":\(line.number)" : "")
        var text = String(utf8: line.text.utf8.prefix(500)).words.joined(separator: " ")
        guard quoting, !text.isEmpty else { return position }
        if let start = SecretDetector.start(in: text) {
            text = String(utf8: text.utf8.prefix(start)) + "..."
        }
        return position + ": " + Self.printable(text, limit: 160)
    }

    /// Shortens untrusted text, and escapes whatever could end a comment or control a terminal.
    private static func printable(_ text: String, limit: Int) -> String {
        let scalars = text.unicodeScalars.prefix(limit)
        return scalars.map { Self.isUnprintable($0) ? $0.escaped(asASCII: true) : String($0) }
            .joined() + (scalars.endIndex < text.endIndex ? "..." : "")
    }
}
