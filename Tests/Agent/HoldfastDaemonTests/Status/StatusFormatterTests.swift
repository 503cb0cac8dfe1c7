import HoldfastAPI
import HoldfastCore
import HoldfastDaemon
import HoldfastNode
import Testing

/// Checks the exact wording of the output of `holdfast status`.
@Suite("Status formatter")
struct StatusFormatterTests {
    struct SummaryRow: Sendable, CustomTestStringConvertible {
        var reachableVoters = 3
        var voterCount = 3
        var session = NodeStatus.Session.serving(1, remaining: nil)
        var isFenced = false
        var isDiskStalled = false
        var runs = 0
        var ended = 0
        var jobs = StatusDocument.JobCounts()
        let text: String

        var testDescription: String { self.text }
    }

    static let summaryRows = [
        SummaryRow(
            reachableVoters: 1, isFenced: true, runs: 2,
            text: "no quorum: 1 of 3; 2 jobs frozen"),
        SummaryRow(
            reachableVoters: 1, isFenced: true, runs: 1,
            text: "no quorum: 1 of 3; 1 job frozen"),
        SummaryRow(
            reachableVoters: 1, isFenced: true, text: "no quorum: 1 of 3; no jobs running here"),
        SummaryRow(
            reachableVoters: 1, isFenced: true, runs: 1, ended: 2,
            text: "no quorum: 1 of 3; 1 job frozen, 2 terminated"),
        SummaryRow(
            reachableVoters: 1, isFenced: true, ended: 1,
            text: "no quorum: 1 of 3; 1 job terminated"),
        SummaryRow(
            reachableVoters: 1, runs: 2, text: "no quorum: 1 of 3; 2 jobs about to freeze"),
        SummaryRow(
            reachableVoters: 0, isFenced: true, isDiskStalled: true, runs: 2,
            text: "disk writes are stalled; 2 jobs frozen"),
        SummaryRow(
            reachableVoters: 0, voterCount: 0, session: .forming,
            text:
                "this host is not in a cluster, or is still joining one: wait for 'holdfast join' if it is "
                + "running. Otherwise, run 'holdfast init NAME' to create one, or "
                + "'holdfast join' with an invitation"),
        SummaryRow(
            session: .noGuard,
            text: "no guard: this host cannot run jobs until holdfast-guard is started"),
        SummaryRow(jobs: .init(running: 1), text: "quorum: 3 of 3; 1 job running"),
        SummaryRow(
            reachableVoters: 2, runs: 1, jobs: .init(running: 2, frozen: 1, pending: 3, failed: 4),
            text: "quorum: 2 of 3; 2 jobs running; 1 frozen; 3 pending; 4 failed"),
    ]

    @Test(
        "The summary names the problem and counts the frozen jobs",
        arguments: Self.summaryRows)
    func summary(_ row: SummaryRow) {
        let status = NodeStatus(
            session: row.session,
            quorum: .init(reachable: row.reachableVoters, required: 2, total: row.voterCount),
            livenessTimeout: .seconds(3), containment: nil, isFenced: row.isFenced,
            isDiskStalled: row.isDiskStalled, runCount: row.runs, endedCount: row.ended)
        #expect(StatusFormatter.summary(status, row.jobs) == row.text)
    }

    struct MissingHostRow: Sendable, CustomTestStringConvertible {
        var sinceLastMessage: Duration? = .milliseconds(100)
        var sinceLastResponse: Duration?
        var sinceLastRenewal: Duration?
        var downFor: Duration?
        var isLeaving = false
        var failedOverCount = 0
        let text: String

        var testDescription: String { self.text }
    }

    static let missingRows = [
        MissingHostRow(sinceLastMessage: .milliseconds(12_900), text: "h2 unreachable for 12 s"),
        MissingHostRow(sinceLastMessage: .seconds(125), text: "h2 unreachable for 2m5s"),
        MissingHostRow(sinceLastMessage: nil, text: "h2 unreachable since this agent started"),
        MissingHostRow(
            sinceLastMessage: .seconds(12), downFor: .seconds(7), failedOverCount: 2,
            text: "h2 unreachable for 12 s; down for 7 s; 2 jobs failed over"),
        MissingHostRow(
            sinceLastMessage: .seconds(12), downFor: .milliseconds(10), failedOverCount: 1,
            text: "h2 unreachable for 12 s; down for 1 s; 1 job failed over"),
        MissingHostRow(
            sinceLastMessage: .seconds(12), downFor: .seconds(13), isLeaving: true,
            text: "h2 unreachable for 12 s; stopped for 13 s"),
        MissingHostRow(
            sinceLastResponse: .seconds(5), text: "h2 reachable, but has not responded for 5 s"),
        MissingHostRow(
            sinceLastResponse: .seconds(1), sinceLastRenewal: .seconds(5),
            text: "h2 reachable, but has not renewed its lease for 5 s"),
        MissingHostRow(downFor: .seconds(3), text: "h2 down for 3 s"),
    ]

    @Test(
        "A missing host is described with the kind, duration and effect of its failure",
        arguments: Self.missingRows)
    func missingHost(_ row: MissingHostRow) throws {
        let peer = NodeStatus.Peer(
            host: try HostName("h2"), sinceLastMessage: row.sinceLastMessage,
            sinceLastResponse: row.sinceLastResponse,
            sinceLastHeartbeat: row.sinceLastRenewal)
        #expect(peer.isUnreachable(for: .seconds(3)) == (row.text != "h2 down for 3 s"))
        let text = StatusFormatter.missing(
            peer, goneFor: row.downFor, isLeaving: row.isLeaving, takenOver: row.failedOverCount,
            silence: .seconds(3))
        #expect(text == row.text)
    }
}
