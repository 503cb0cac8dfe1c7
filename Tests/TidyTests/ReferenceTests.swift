import Foundation
import HoldfastAPI
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastSpec
import Testing

/// Compares the handwritten pages of the manual's reference section with the code.
@Suite("Reference pages")
struct ReferenceTests {
    @Test("states-and-events.md and exit-statuses.md list exactly the values in the code")
    func enumerations() throws {
        func check<Value: CaseIterable & RawRepresentable>(
            _ type: Value.Type, _ title: String, in page: String = "states-and-events",
            where isListed: (Value) -> Bool = { _ in true }
        ) throws {
            let rows = captures(of: #"(?m)^\| `(.+?)`"#, in: try Self.page(page).section(title))
            // Clients use `unknown` for the values of later versions, which the page says once.
            let values = Value.allCases.filter(isListed).map { "\($0.rawValue)" }
            Self.compare(rows, values.filter { $0 != "unknown" || rows.contains($0) }, title)
        }
        try check(KeyDocument.State.self, "Job states")
        try check(RunDocument.Reason.self, "Run results")
        try check(RunDocument.Cause.self, "Causes")
        try check(ScheduledJobDocument.State.self, "Schedule states")
        try check(ScheduleTickDocument.Outcome.self, "Tick outcomes")
        try check(TaskDocument.State.self, "Task states")
        try check(HostDocument.State.self, "Host states")
        let problems = FindingDocument.Kind.problems
        try check(FindingDocument.Kind.self, "Warnings and checks") { !problems.contains($0) }
        try check(ClusterEventLogEntry.Kind.self, "Event kinds")
        try check(ExitStatusCode.self, "Common statuses", in: "exit-statuses")
    }

    @Test("environment.md lists exactly the HOLDFAST_ variables in the code")
    func variables() throws {
        var names: [String] = []
        for file in try SourceFile.all(in: "Sources") {
            let text = file.code(with: "\"HOLDFAST_").map(\.text).joined()
            names += captures(of: #""(HOLDFAST_[A-Z_]+)"#, in: text)
            // Some files list name-value pairs without the prefix, and add the prefix afterward.
            guard text.contains("\"HOLDFAST_\" +") else { continue }
            names += captures(of: #"\("([A-Z_]+)", "#, in: file.text).map { "HOLDFAST_" + $0 }
        }
        let page = try Self.page("environment").prose.joined(separator: "\n")
        Self.compare(captures(of: #"(?m)^\| `(HOLDFAST_\w+)`"#, in: page), names, "variables")
    }

    @Test("jobs-file.md lists the fields and defaults of the parser")
    func jobsFile() throws {
        let page = try Self.page("jobs-file")
        func reader(_ start: String, _ end: String) -> Parser<[JobSpec]> {
            { text throws(InvalidConfigFileError) in
                try JobsFile.parse(text: start + text + end, file: "").jobs.map(\.spec)
            }
        }
        // Under `queues`, the subfields of `queue` are written without the `queue.` prefix.
        let queue = page.section("Queue fields").replacing("\n- `", with: "\n- `queue.")
        let alerts = page.section("Cluster alert fields")
            .replacing("\n- `", with: "\n- `cluster_alerts.")
        try Self.check(
            page.section("Job fields") + "\n- `queue`" + queue + "\n- `cluster_alerts`" + alerts
        ) { text throws(InvalidConfigFileError) in
            let key = text.contains("[x], cluster_alerts") ? ".cluster" : "x"
            return try reader("{version: 1, jobs: {\(key): ", "}}")(text).map {
                var spec = $0
                spec.settleSequenceKind { _ in false }
                return spec
            }
        }
        // Without `jobs`, a file with fields such as `name` is rejected as a host configuration.
        let topLevel = Self.accepted(try Self.candidates(), at: []) {
            text throws(InvalidConfigFileError) in
            let end = text.contains("\n jobs:") ? "}" : "\n jobs: {}}"
            return try reader("", end)(String(text.dropLast()))
        }
        Self.compare(Self.names(in: page.section("Top-level fields")), topLevel, "top-level fields")
    }

    @Test("host-configuration.md lists the fields and defaults of the parser")
    func hostConfiguration() throws {
        try Self.check(Self.page("host-configuration").section("Fields")) {
            text throws(InvalidConfigFileError) in
            try HostConfiguration.parse(text: text, file: "", machineName: "h1")
        }
    }

    private typealias Parser<Value> = (String) throws(InvalidConfigFileError) -> Value

    /// The required fields of each YAML mapping, by the name of the mapping.
    private static let requiredFields = [
        "schedule": "cron: '@daily'", "missed": "run: all", "retries": "count: 1",
        "port": "listen: 8080", "socket": "path: a.sock", "number": "of: n",
        "health": "tcp: 80", "http": "port: 80", "container": "image: a",
    ]

    /// Checks that `section` lists exactly the fields that `read` accepts, and that each documented
    /// default is correct.
    private static func check<Value: Equatable>(_ section: String, _ read: Parser<Value>) throws {
        let candidates = try Self.candidates()
        func fields(at path: [String]) -> [String] {
            // Stop at a scalar or a mapping with arbitrary keys. Neither rejects an unknown field
            // name.
            guard Self.accepted(["nonsense"], at: path, read).isEmpty else { return [] }
            return Self.accepted(candidates, at: path, read).flatMap {
                [(path + [$0]).joined(separator: ".")] + fields(at: path + [$0])
            }
        }
        let names = fields(at: [])
        Self.compare(Self.names(in: section), names, "fields")
        for match in section.matches(of: /\n- `([\w.]+)` \([^)]*default `([^`]+)`/) {
            let path = match.1.components(separatedBy: ".")
            var command = names.contains("command") && path[0] != "queue" ? "command: [x], " : ""
            if path[0] == "cluster_alerts" { command = "on_failure: [x], " }
            let values = try ["\(path[path.count - 1]): \(match.2)", ""].map {
                try read("{" + command + Self.nest($0, in: path.dropLast()) + "}")
            }
            // A file that writes these defaults also accepts the ticks that they drop.
            guard !["schedule.overlap", "schedule.missed"].contains(match.1) else {
                let schedules = values.compactMap { ($0 as Any as? [JobSpec])?.first?.schedule }
                try #require(schedules.count == 2)
                #expect(schedules[0].overlap == schedules[1].overlap)
                #expect(schedules[0].missed == schedules[1].missed)
                continue
            }
            #expect(values[0] == values[1], "the default of \(match.1) is not \(match.2)")
        }
    }

    /// Returns the names that `read` accepts as fields of the mapping at `path`.
    private static func accepted<Value>(
        _ names: [String], at path: [String], _ read: Parser<Value>
    ) -> [String] {
        // The parser reports a limited number of errors, so the names are tried in batches.
        stride(from: 0, to: names.count, by: 50).flatMap { start in
            let batch = names.dropFirst(start).prefix(50)
            let lines = batch.map { "\n \($0): ~," }.joined()
            var problems: [Diagnostic] = []
            do throws(InvalidConfigFileError) {
                _ = try read("{" + Self.nest(lines, in: path, isComplete: false) + "}")
            } catch {
                problems = error.errors
            }
            return zip(2..., batch).filter { line, _ in
                !problems.contains { $0.line == line && $0.column == 2 }
            }.map(\.1)
        }
    }

    /// Nests `text` in the YAML flow mappings named by `path`.
    ///
    /// The innermost mapping gets its required fields only if `isComplete` is `true`.
    private static func nest(_ text: String, in path: [String], isComplete: Bool = true) -> String {
        path.enumerated().reversed().reduce(text) { inner, step in
            // A probe in the path replaces the one that `health` requires.
            let isBare =
                !isComplete && step.offset == path.count - 1
                || path.dropFirst(step.offset + 1).first == "http"
            let others = isBare ? "" : Self.requiredFields[step.element].map { $0 + ", " } ?? ""
            return "\(step.element): {\(others)\(inner)}"
        }
    }

    /// Returns every word in the source of the parsers that could be a field name.
    private static func candidates() throws -> [String] {
        let source =
            try SourceFile.all(in: "Sources/Agent/HoldfastSpec").map(\.text).joined()
            + SourceFile.all(in: "Sources/Consensus/HoldfastSessions").map(\.text)
            .filter { $0.contains("clock_rate_bound") }.joined()
        return Set(captures(of: #"(?m)(?:"|case )([a-z_]+)(?:"|$)"#, in: source)).sorted()
    }

    private static func names(in section: String) -> [String] {
        captures(of: #"(?m)^- `([\w.]+)`"#, in: section)
    }

    private static func page(_ name: String) throws -> MarkdownFile {
        try MarkdownFile("Sources/Documentation/reference/\(name).md")
    }

    private static func compare(_ documented: [String], _ actual: [String], _ subject: String) {
        let missing = Set(actual).subtracting(documented).sorted()
        let obsolete = Set(documented).subtracting(actual).sorted()
        #expect(missing.isEmpty, "\(subject): not documented")
        #expect(obsolete.isEmpty, "\(subject): documented, but not in the code")
    }
}
