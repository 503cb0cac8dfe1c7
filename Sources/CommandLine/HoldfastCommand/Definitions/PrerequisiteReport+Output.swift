internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastSpec

extension PrerequisiteReport {
    /// The number of missing prerequisites that a command prints by default.
    fileprivate static let shownCount = 10

    /// Returns the report as pairs of `warning` or `hint` and a text.
    ///
    /// `command` is the command that lists all missing prerequisites.
    func rows(seeAll command: String) -> [(String, String)] {
        var rows = self.missing.prefix(Self.shownCount).flatMap {
            [("warning", $0.text), ("hint", $0.hint)]
        }
        if self.missing.count > Self.shownCount {
            rows.append(("warning", "more prerequisites of jobs are missing; see '\(command)'"))
        }
        return rows + (self.uncheckedNotice.map { [("warning", $0)] } ?? [])
    }
}

extension HoldfastClient {
    /// The maximum number of jobs that `apply` checks, so that a large file is not parsed twice.
    private static let maxJobsToWarnOf = 1000

    /// Asks the eligible hosts whether they have what the jobs need, and waits at most `timeout`.
    func checkPrerequisites(
        of jobs: [ApplyRequest.Job], timeout: Duration? = nil, onlyHere: Bool = false
    ) throws(APIFailure) -> PrerequisiteReport {
        var report = PrerequisiteReport()
        var remaining = jobs[...]
        while !remaining.isEmpty {
            var bytes = 0
            let batch = remaining.prefix(Limits.jobsPerCall).prefix { job in
                defer { bytes += job.job.json.utf8.count + job.key.utf8.count }
                return bytes < ApplyRequest.byteLimit / 2
            }
            remaining = remaining.dropFirst(batch.count)
            let part = try self.send(
                try EndpointRequest(.checkPrerequisites, body: ApplyRequest(jobs: Array(batch)))
                    .with(.wait, timeout).with(.onlyThisHost, onlyHere))
            report.missing += part.missing
            report.uncheckedHosts = Set(report.uncheckedHosts + part.uncheckedHosts).sorted()
        }
        return report
    }

    /// Warns on standard error about the prerequisites that eligible hosts lack.
    ///
    /// The warnings are optional, so errors are ignored.
    func warnOfMissingPrerequisites(of jobs: [ApplyRequest.Job]) {
        guard jobs.count <= Self.maxJobsToWarnOf,
            let report = try? self.checkPrerequisites(of: jobs, timeout: .seconds(3))
        else { return }
        for (label, text) in report.rows(seeAll: "holdfast status --json") {
            Output.error("\(label): \(TerminalSanitizer.sanitize(text))")
        }
    }
}

extension JobsFile {
    /// Has the eligible hosts, or only the agent's, rehearse the launches of these jobs.
    func rehearse(_ client: HoldfastClient, onlyHere: Bool) throws(APIFailure) -> PrerequisiteReport
    {
        try client.checkPrerequisites(
            of: self.jobs.map { .init(key: $0.key.text, job: JobDocument($0.spec)) },
            onlyHere: onlyHere)
    }

    /// Prints the prerequisites that eligible hosts lack, each with its position in the file.
    ///
    /// - Returns: The report, or `nil` if the user may not check the hosts.
    func printMissingPrerequisites(
        _ client: HoldfastClient, all: Bool
    ) throws(APIFailure) -> PrerequisiteReport? {
        let report: PrerequisiteReport
        do {
            report = try self.rehearse(client, onlyHere: false)
        } catch {
            guard error.exitStatus == .notPermitted else { throw error }
            Output.error(
                "warning: the hosts were not checked, because that needs write access\n"
                    + "hint: \(TerminalSanitizer.sanitize(error.next))")
            return nil
        }
        self.print(report, all: all)
        let hosts = try client.send(.listHosts).hosts.filter {
            $0.state != .removed && $0.isWitness != true
        }
        let skipped = hosts.filter { $0.state != .up || $0.isDrained == true }.map(\.host)
        if !skipped.isEmpty {
            Output.error(
                "warning: hosts that are down or drained were not checked: "
                    + skipped.joined(separator: ", "))
        }
        return report
    }

    /// Prints a report on these jobs, with the position of each problem.
    func print(_ report: PrerequisiteReport, all: Bool) {
        let jobs = Dictionary(
            self.jobs.map { (ByteEqualString($0.key.text), $0) }, uniquingKeysWith: { $1 })
        let shown = report.missing.prefix(all ? .max : PrerequisiteReport.shownCount)
        for item in shown {
            let job = item.jobs.first.flatMap { jobs[ByteEqualString($0)] }
            let position = job?.sourcePosition(of: JobField(rawValue: item.field) ?? .command)
            let location =
                (job?.file ?? self.file) + (position.map { ":\($0.line):\($0.column)" } ?? "")
            Output.error(TerminalSanitizer.sanitize("\(location): \(item.text)"))
            Output.error(TerminalSanitizer.sanitize("hint: \(item.hint)"))
        }
        if report.missing.count > shown.count {
            Output.error("holdfast: \(report.missing.count - shown.count) more; see --all-notes")
        }
        if let notice = report.uncheckedNotice { Output.error("warning: \(notice)") }
    }
}
