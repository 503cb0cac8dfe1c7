internal import ArgumentParser
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore

/// `holdfast status`: prints a one-sentence summary of the cluster's health, followed by details.
struct StatusCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Show the health of the cluster, as seen from one host.",
        discussion: """
            A problem needs an operator, and is followed by a hint. A warning is a risk or a \
            recent event, and does not change the exit status.

            There is a warning for each program, user or directory of a job that is missing on \
            a host that may run the job. See also 'holdfast check --cluster' and 'holdfast drill'.

            EXIT STATUS:
              0   There are no problems.
              1   There is a quorum, but also a problem.
              69  There is no quorum, or the agent is unreachable.

            EXAMPLES:
              # Check the cluster.
              holdfast status

              # Get the same information for a script.
              holdfast status --json
            """)

    @Flag(
        name: .shortAndLong,
        help: "Also show this host's socket, address, lease, containment, guard and users.")
    var verbose = false

    @Flag(help: "Print the status as JSON.")
    var json = false

    @OptionGroup var connection: ConnectionOptions

    func run() throws {
        let client = try self.connection.client()
        let status = try client.send(EndpointRequest(.status).with(.checkJobs, true))
        if self.json {
            try Output.json(status)
        } else {
            let details = self.verbose ? Self.details(status, at: client.address) : []
            Self.lines(status, details: details, .standardOutput).forEach(Output.wrappedLine)
        }
        guard status.quorum.ok, status.loading != true else {
            throw ExitCode(ExitStatusCode.unavailable.rawValue)
        }
        guard status.problems.isEmpty else { throw ExitCode(ExitStatusCode.negative.rawValue) }
    }

    private static func details(_ status: StatusDocument, at socket: String) -> [(String, String)] {
        let left =
            status.session.leaseRemainingSeconds.map { ", \(Formatting.duration($0)) left" } ?? ""
        let lease = "number \(status.session.epoch), \(status.session.state)\(left)"
        let rows: [(String, String?)] = [
            ("socket", socket), ("address", status.address),
            ("lease", status.cluster.isEmpty ? "none" : lease),
            ("replica", status.engine == nil ? status.replica : nil),
            ("containment", status.containment),
            ("guard", status.guardPrivileges), ("users", status.users),
        ]
        return rows.compactMap { name, value in value.map { (name, $0) } }
    }

    private static func lines(
        _ status: StatusDocument, details: [(String, String)], _ style: TerminalStyle
    ) -> [String] {
        let id = status.clusterID.map { " (\($0.prefix(8)))" } ?? ""
        var rows = status.problems.flatMap { [("problem", $0.text), ("hint", $0.hint ?? "")] }
        rows += status.missing.map { ("missing", $0.text) }
        rows += status.warnings.map { ("warning", $0) }
        if let window = status.window {
            rows.append(("maintenance", TerminalSanitizer.sanitize(window.text)))
        }
        rows += (status.deployments ?? []).map {
            (
                "deployment",
                TerminalSanitizer.sanitize(String($0.summary.trimmingPrefix("deployment ")))
            )
        }
        rows += status.prerequisites?.rows(seeAll: "holdfast status --json") ?? []
        rows += [
            ("jobs", Self.describeJobs(status.jobs)),
            ("cluster", status.cluster.isEmpty ? "none" : status.cluster + id),
            ("host", "\(status.host), version \(status.version)"),
        ]
        rows +=
            status.engine.map { [("engine", $0.summary)] }
            ?? [
                ("quorum", Self.describeQuorum(status)),
                ("voter", Self.describeVoterState(status.voterState)),
            ]
        rows += details
        let isHealthy = status.quorum.ok && status.problems.isEmpty
        let summary = style.colorize(
            Formatting.localizingTimes(status.summary), isHealthy ? .bold : .failure)
        return [summary]
            + rows.map { name, value in
                let title = name + String(repeating: " ", count: 13 - name.count)
                let color: TerminalStyle.Color? =
                    switch name {
                    case "warning", "missing", "maintenance": .warning
                    case "problem": .failure
                    case "jobs": status.jobs.failed > 0 ? .failure : nil
                    default: nil
                    }
                return style.colorize(title, .dim)
                    + style.colorize(Formatting.localizingTimes(value), color)
            }
    }

    private static func describeQuorum(_ status: StatusDocument) -> String {
        let quorum = status.quorum
        let lost = quorum.lostSeconds.map { "; lost \(Formatting.duration($0)) ago" } ?? ""
        guard quorum.of > 0 else { return "none" }
        let votes = quorum.of == 1 ? "voter reachable" : "voters reachable"
        return "\(quorum.have) of \(quorum.of) \(votes), \(quorum.need) needed\(lost)"
    }

    private static func describeVoterState(_ vote: String) -> String {
        switch vote {
        case "voting": "yes"
        case "verifying": "not yet (verifying this host's data with the other hosts)"
        case "rolled-back":
            "no (this host's data directory has lost writes, so it can no longer vote)"
        case "none": "no"
        default: vote
        }
    }

    private static func describeJobs(_ jobs: StatusDocument.JobCounts) -> String {
        let counts = [
            (jobs.running, "running"), (jobs.starting ?? 0, "starting"), (jobs.frozen, "frozen"),
            (jobs.pending, "pending"),
            (jobs.backoff, "in backoff"), (jobs.scheduled, "scheduled"),
            (jobs.stopped, "stopped"), (jobs.finished ?? 0, "finished"), (jobs.failed, "failed"),
            (jobs.locked, "locked"),
        ].filter { $0.0 > 0 }.map { "\($0.0) \($0.1)" }
        return counts.isEmpty ? "none" : counts.joined(separator: ", ")
    }
}
