import Foundation
import HoldfastAPI
import HoldfastCommand
import HoldfastLinux
import Testing

@Suite("holdfast doctor")
struct DoctorTests {
    private static var healthyProbe: DoctorMeasurements {
        var probe = DoctorMeasurements()
        probe.kernel = "6.1"
        probe.cgroups = .init(
            controllers: ["cpu", "memory"], creationError: 0, canKill: true)
        probe.clockSource = "tsc"
        probe.isClockSynchronized = true
        probe.hasWatchdog = true
        probe.hasJournal = true
        probe.disk = .init(directory: "/d", median: .milliseconds(1), worst: .milliseconds(9))
        return probe
    }

    private static func states(_ probe: DoctorMeasurements) -> [String: FindingDocument.State] {
        Dictionary(uniqueKeysWithValues: probe.findings.map { ($0.subject, $0.state) })
    }

    @Test("A healthy host has no problems and gets the full guarantee")
    func healthyHost() {
        #expect(Self.healthyProbe.findings.allSatisfy { $0.state == .ok && $0.hint == nil })
        #expect(Self.healthyProbe.guarantee.contains("never execute at the same time. "))
    }

    @Test(
        "The shortest safe term follows the round trip and the slowest fsync",
        arguments: [(0.001, 9, "2s"), (0.001, 220, "3s"), (0.3, 9, "4s"), (0.001, 700, "8s")])
    func shortestTerm(roundTrip: Double, fsync: Int, term: String) throws {
        var probe = Self.healthyProbe
        (probe.leaseTermSeconds, probe.roundTripSeconds) = (6, roundTrip)
        probe.disk?.worst = .milliseconds(fsync)
        let finding = try #require(probe.findings.first { $0.subject == "lease" })
        #expect(finding.found.hasPrefix("the term is 6s; the shortest safe term is \(term),"))
        #expect(finding.state == (term == "8s" ? .warning : .ok))
    }

    /// Host deficiencies, each with the subject and the state of the finding that it must produce.
    private static let deficiencies:
        [(@Sendable (inout DoctorMeasurements) -> Void, String, FindingDocument.State)] = [
            ({ $0.cgroups = nil }, "process trees", .warning),
            ({ $0.cgroups?.creationError = EACCES }, "process trees", .warning),
            ({ $0.cgroups?.creationError = EROFS }, "process trees", .warning),
            ({ $0.cgroups?.canKill = false }, "process trees", .warning),
            ({ $0.containment = "subreaper" }, "process trees", .warning),
            ({ $0.missingFeature = .init(why: "no pidfd") }, "kernel", .failure),
            ({ $0.clockSource = "hpet" }, "clock", .warning),
            ({ $0.isClockSynchronized = false }, "time", .warning),
            ({ $0.isVirtual = true }, "hypervisor", .warning),
            ({ ($0.isVirtual, $0.hasVMClock) = (true, true) }, "hypervisor", .warning),
            ({ $0.hasWatchdog = false }, "watchdog", .warning),
            ({ $0.hasJournal = false }, "journal", .warning),
            ({ $0.openFileLimit = 1024 }, "open files", .warning),
            ({ $0.disk?.median = .milliseconds(80) }, "disk", .warning),
            ({ $0.disk?.worst = .seconds(2) }, "disk", .failure),
            ({ $0.disk?.unsafeFileSystem = "nfs" }, "disk", .warning),
            ({ $0.reported = [.init(.agent, .warning, "late")] }, "agent", .warning),
        ]

    @Test("Each deficiency changes exactly one finding", arguments: Self.deficiencies.indices)
    func reportsDeficiency(index: Int) {
        let (change, subject, state) = Self.deficiencies[index]
        var probe = Self.healthyProbe
        change(&probe)
        let findings = Self.states(probe)
        #expect(findings[subject] == state)
        #expect(findings.values.count { $0 != .ok } == 1)
        #expect((state == .failure) == probe.guarantee.hasPrefix("No guarantee"))
    }

    @Test("The agent's containment takes precedence over the current user's cgroup access")
    func agentContainmentTakesPrecedence() {
        var probe = Self.healthyProbe
        probe.cgroups?.creationError = EACCES
        probe.containment = "cgroup"
        #expect(Self.states(probe)["process trees"] == .ok)
        #expect(probe.guarantee.contains("never execute at the same time. "))
        probe.containment = "group"
        #expect(probe.guarantee.contains("except when a process detaches"))
        (probe.isVirtual, probe.hasVMClock) = (true, false)
        #expect(probe.guarantee.contains(", or after a VM pause longer than the lease. "))
    }

    @Test("The agent's findings replace those of the same code, whatever their wording")
    func agentFindingsReplaceOwn() {
        var probe = Self.healthyProbe
        (probe.containment, probe.address) = ("group", "192.0.2.1:7411")
        #expect(Self.states(probe)["address"] == .ok)
        probe.reported = [.init(.processTrees, .warning, "a"), .init(.address, .warning, "b")]
        let rows = probe.findings.filter { [.processTrees, .address].contains($0.kind) }
        #expect(rows.map { "\($0.subject): \($0.found)" } == ["process trees: a", "agent: b"])
    }

    @Test("A job is named if one of its processes uses a replaced file")
    func replacedFile() throws {
        let program = "/tmp/holdfast-replaced-" + UUID().uuidString
        try Data(contentsOf: URL(fileURLWithPath: "/bin/sh")).write(
            to: URL(fileURLWithPath: program))
        defer { unlink(program) }
        chmod(program, 0o700)
        let (process, input, output) = (Process(), Pipe(), Pipe())
        process.executableURL = URL(fileURLWithPath: "/bin/sh")
        process.arguments = ["-c", "\"$0\" -c 'echo; read line'; true", program]
        (process.standardInput, process.standardOutput) = (input, output)
        try process.run()
        defer { input.fileHandleForWriting.write(Data("\n".utf8)) }
        try #require(!output.fileHandleForReading.availableData.isEmpty)

        var probe = Self.healthyProbe
        let jobs = [process.processIdentifier: "web"]
        probe.replacedFiles = ReplacedFileScan(jobs: jobs, ignoring: [])
        #expect(Self.states(probe)["libraries"] == .ok)
        unlink(program)
        #expect(ReplacedFileScan(jobs: jobs).files.isEmpty, "The file is in a temporary directory.")
        probe.replacedFiles = ReplacedFileScan(
            jobs: jobs, ignoring: ReplacedFileScan.temporaryPrefixes.filter { $0 != "/tmp/" })
        #expect(
            probe.findings.last?.found
                == "'web' still uses \(program), which was replaced or deleted")
    }
}
