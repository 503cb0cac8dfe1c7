/// The directives of a systemd unit and its drop-ins.
///
/// A converter takes the directives that it handles, and comments on those that remain.
///
/// Source: systemd.syntax(7) and systemd.unit(5), version 252.
struct SystemdUnit {
    struct Directive {
        var section: String
        var name: String
        var value: String
        var line: InputLine
        /// The position among all directives of the unit.
        var order: Int
    }

    /// The current names of directives that have an older name or that set several others.
    private static let synonyms = [
        "TimeoutSec": ["TimeoutStartSec", "TimeoutStopSec"], "MemoryLimit": ["MemoryMax"],
        "StartLimitInterval": ["StartLimitIntervalSec"], "ReadWriteDirectories": ["ReadWritePaths"],
    ]

    /// The full name, such as `db@main.service`.
    let name: String
    let origin: InputLine
    /// The lines that systemd would ignore.
    private(set) var invalidLines: [InputLine] = []
    /// The directives by `Section.Name`.
    private var directives: [String: [Directive]] = [:]
    private var count = 0

    /// The name without its type.
    var stem: String { self.name.before(".service") ?? self.name.before(".timer") ?? self.name }
    var isTemplate: Bool { self.stem.cut(at: "@")?.1 == "" }
    /// The directives that have not been taken, in their order in the files.
    var remaining: [Directive] { self.directives.values.joined().sorted { $0.order < $1.order } }

    /// Parses a unit's own file, followed by its drop-ins in the order in which they apply.
    init(name: String, files: [InputText]) {
        self.name = name
        self.origin = files[0].whole
        for file in files {
            var section = ""
            for line in Self.joinContinuations(file.lines) {
                if let title = line.text.after("[")?.before("]") {
                    section = title
                } else if !section.isEmpty, let (key, value) = line.text.cut(at: "=") {
                    for name in Self.synonyms[key.trimmed] ?? [key.trimmed] {
                        self.add(name, value.trimmed, in: section, line)
                    }
                } else {
                    self.invalidLines.append(line)
                }
            }
        }
    }

    private static func joinContinuations(_ lines: [InputLine]) -> [InputLine] {
        var result: [InputLine] = []
        var continues = false
        for line in lines where !"#;".utf8.contains(line.text.trimmed.utf8.first ?? 0) {
            let isContinued = continues
            continues = !line.text.utf8.reversed().prefix { $0 == 0x5C }.count.isMultiple(of: 2)
            let text = continues ? String(utf8: line.text.utf8.dropLast()) + " " : line.text
            if isContinued {
                result[result.count - 1].text += text
            } else {
                result.append(InputLine(file: line.file, number: line.number, text: text))
            }
        }
        return result.map { InputLine(file: $0.file, number: $0.number, text: $0.text.trimmed) }
            .filter { !$0.text.isEmpty }
    }

    private mutating func add(
        _ name: String, _ value: String, in section: String, _ line: InputLine
    ) {
        guard !section.hasPrefix("X-"), !name.hasPrefix("X-") else { return }
        let section = name.hasPrefix("StartLimit") ? "Unit" : section
        // An empty value resets all directives of these families, not only its own.
        let family = ["Unit.Condition", "Unit.Assert"].first { "\(section).\(name)".hasPrefix($0) }
        let isTrigger = section == "Timer" && Self.triggers.contains(name)
        let key = family ?? (isTrigger ? "Timer.On" : "\(section).\(name)")
        if value.isEmpty {
            guard !Self.dependencies.contains(name) else { return }
            self.directives[key] = nil
            // An empty bounding set removes all capabilities.
            guard name == "CapabilityBoundingSet" else { return }
        }
        self.count += 1
        self.directives[key, default: []].append(
            Directive(section: section, name: name, value: value, line: line, order: self.count))
    }

    /// The dependencies that can become `depends_on`, which an empty value does not reset.
    static let dependencies = "Requires Requisite BindsTo Wants After Before".words
    private static let triggers =
        "OnCalendar OnActiveSec OnBootSec OnStartupSec OnUnitActiveSec OnUnitInactiveSec".words

    /// Removes and returns all values of a list, such as `Service.ExecStart`.
    mutating func takeAll(_ key: String) -> [Directive] {
        self.directives.removeValue(forKey: key) ?? []
    }

    /// Removes a single-valued directive, and returns its last value.
    mutating func take(_ key: String) -> Directive? { self.takeAll(key).last }

    func peek(_ key: String) -> Directive? { self.directives[key]?.last }
}
