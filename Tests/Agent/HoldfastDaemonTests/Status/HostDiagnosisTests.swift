import Foundation
import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import Testing

@testable import HoldfastDaemon

@Suite("Host diagnosis")
struct HostDiagnosisTests {
    private func diagnosis() throws -> HostDiagnosis {
        let status = NodeStatus(
            session: .serving(1, remaining: .seconds(3)),
            quorum: .init(reachable: 1, required: 1, total: 1),
            livenessTimeout: .seconds(3), containment: nil, isFenced: false, runCount: 0)
        return HostDiagnosis(host: try HostName("h1"), status: status)
    }

    @Test("An error in the host configuration is quoted only on request")
    func rejectedConfiguration() throws {
        var diagnosis = try self.diagnosis()
        diagnosis.rejectedConfiguration = .init(file: "/f", copy: "/c", reason: "'s3cret' is wrong")
        #expect(diagnosis.problems.count == 1 && diagnosis.alertProblems.count == 1)
        #expect(!"\(diagnosis.problems) \(diagnosis.alertProblems)".contains("s3cret"))
        diagnosis.showsSecrets = true
        #expect(diagnosis.problems.first?.text.contains("s3cret") == true)
    }

    @Test("A slow commit is a problem until a fast one follows, and then a warning for a while")
    func slowCommit() throws {
        var diagnosis = try self.diagnosis()
        #expect(diagnosis.problems.isEmpty && diagnosis.warnings.isEmpty)
        diagnosis.slowCommit = .init(duration: .milliseconds(2500), age: .zero, isLatest: true)
        #expect(diagnosis.problems.map(\.kind) == [.diskSlow] && diagnosis.warnings.isEmpty)
        diagnosis.slowCommit?.age = .seconds(15)
        #expect(diagnosis.problems.isEmpty && diagnosis.warnings.count == 1)
        diagnosis.slowCommit?.age = .zero
        diagnosis.slowCommit?.isLatest = false
        #expect(diagnosis.problems.isEmpty && diagnosis.warnings.count == 1)
        diagnosis.slowCommit?.age = HostDiagnosis.reportingPeriod
        #expect(diagnosis.warnings.isEmpty)
    }

    @Test(
        "Low disk space is a warning, and no space or no inodes is a problem",
        arguments: [(1000, true, 0, 0), (100, true, 0, 1), (3, true, 1, 0), (1000, false, 1, 0)])
    func diskSpace(freeMiB: Int, hasFreeInodes: Bool, problems: Int, warnings: Int) throws {
        var diagnosis = try self.diagnosis()
        diagnosis.diskSpace = .init(
            directory: "/data", freeBytes: UInt64(freeMiB) << 20, totalBytes: 10 << 30,
            hasFreeInodes: hasFreeInodes)
        #expect(diagnosis.problems.count == problems && diagnosis.warnings.count == warnings)
    }

    @Test("Cluster alerts cover low disk space, and a write that is slow and recent or the last")
    func alertProblems() throws {
        var diagnosis = try self.diagnosis()
        diagnosis.diskSpace = .init(
            directory: "/data", freeBytes: 100 << 20, totalBytes: 10 << 30, hasFreeInodes: true)
        diagnosis.slowCommit = .init(duration: .seconds(2), age: .seconds(59), isLatest: false)
        #expect(diagnosis.alertProblems.map(\.kind) == [.diskFull, .diskSlow])
        diagnosis.diskSpace = nil
        diagnosis.slowCommit?.age = .seconds(60)
        #expect(diagnosis.alertProblems.isEmpty)
        diagnosis.slowCommit = .init(duration: .seconds(2), age: .seconds(3600), isLatest: true)
        #expect(diagnosis.alertProblems.map(\.kind) == [.diskSlow])
    }

    @Test("A crash loop is only a warning once the agent has run for a minute")
    func crashLoopPasses() throws {
        var diagnosis = try self.diagnosis()
        diagnosis.crashes = ["a", "b", "c"]
        #expect(diagnosis.problems.map(\.kind) == [.agentCrashing])
        diagnosis.uptime = .seconds(60)
        #expect(diagnosis.problems.isEmpty && diagnosis.warnings.count == 1)
    }

    @Test("The crash history keeps reasons across restarts until an orderly exit")
    func crashHistory() {
        let socket = NSTemporaryDirectory() + "/hf-crashes-\(UUID())"
        defer { CrashHistory.clear(socket: socket) }
        let now = WallTime(milliseconds: 1_000_000)
        #expect(CrashHistory(socket: socket, at: now).recentReasons(at: now).isEmpty)
        CrashHistory.recordFailure("disk\nfull", socket: socket, at: now)
        #expect(CrashHistory(socket: socket, at: now).recentReasons(at: now) == ["disk full"])
        let history = CrashHistory(socket: socket, at: now)
        #expect(
            history.recentReasons(at: now) == [
                "disk full", "it was killed, or the machine was reset",
            ])
        #expect(history.recentReasons(at: WallTime(milliseconds: 1_600_000)).isEmpty)
        CrashHistory.clear(socket: socket)
        #expect(CrashHistory(socket: socket, at: now).recentReasons(at: now).isEmpty)
    }

    @Test(
        "The fault tolerance warning appears exactly when one more failure loses the quorum",
        arguments: [
            (1, 1, 0, "Add two hosts"), (2, 1, 0, "join --in-place-of HOST"), (3, 1, 0, "voters 3"),
            (2, 1, 0, "join --witness"),
            (3, 3, 0, nil), (3, 3, 1, "join --in-place-of h1"), (3, 3, 2, nil), (5, 5, 1, nil),
            (5, 5, 2, "h1, h2 cannot vote"), (0, 0, 0, nil),
        ] as [(Int, Int, Int, String?)])
    func faultTolerance(hosts: Int, voters: Int, unavailable: Int, text: String?) throws {
        let names = try (0..<voters).map { try HostName("h\($0 + 1)") }
        let warning = FaultToleranceCheck.warning(
            hostCount: hosts, voters: names, unavailable: Array(names.prefix(unavailable)),
            nonVoter: nil, delay: nil)
        #expect(text.map { warning?.contains($0) == true } ?? (warning == nil))
        let withWitnesses = FaultToleranceCheck.warning(
            hostCount: hosts, voters: names, unavailable: [], nonVoter: nil, delay: nil,
            servers: Array(names.prefix(1)))
        #expect(withWitnesses?.contains("a witness runs none") == true)
    }

    @Test(
        "The status warns while the loss of one of several zones would stop the cluster",
        arguments: [
            ("aab", false, "Add a host or a witness in another zone"),
            ("aabbc", false, "A vote moves to another zone"),
            ("aabbc", true, "Run 'holdfast voters 3'"), ("abca", false, nil), ("aaa", false, nil),
        ])
    func zones(letters: String, areNamed: Bool, advice: String?) throws {
        let hosts = try (1...letters.count).map { try HostName("h\($0)") }
        let warning = FaultToleranceCheck.zoneWarning(
            voters: Array(hosts.prefix(3)),
            zones: Dictionary(uniqueKeysWithValues: zip(hosts, letters.map(String.init))),
            areVotersNamed: areNamed)
        #expect(advice.map { warning?.contains($0) == true } ?? (warning == nil))
        #expect(warning?.hasPrefix("all jobs stop if zone 'a' fails") != false)
    }
}
