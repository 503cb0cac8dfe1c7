internal import ArgumentParser
internal import Glibc
internal import HoldfastAPI
internal import HoldfastCore

/// `holdfast doctor`: checks whether this machine is suitable for Holdfast.
struct DoctorCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "doctor",
        abstract: "Check whether this machine is suitable for Holdfast.",
        discussion: """
            The command tests the kernel, the clocks, the disk and the host configuration, and \
            queries the agent if one is running. The agent tests the store, if the host configuration \
            names it. The command also names the jobs that use a library which an update has replaced, \
            and recommends the shortest safe lease term. \
            It changes nothing. \
            Each check reports ok, warn or fail.

            EXIT STATUS:
              0   No check failed. There may be warnings.
              1   A check failed. Fix the problem before you run jobs here.
              73  The directory given with --directory is not writable.

            EXAMPLES:
              # Check this machine.
              holdfast doctor

              # Test the disk that will hold the data directory.
              holdfast doctor --directory /srv/holdfast
            """)

    private struct Report: Encodable {
        var findings: [DoctorRow]
        var promise: String
    }

    @Option(
        help: .init(
            """
            A directory on the disk to test. (default: the first writable of \
            /var/lib/holdfast, /var/lib, $HOME and the current directory)
            """,
            valueName: "path"), completion: .directory)
    var directory: String?

    @Flag(help: "Print the results as JSON.")
    var json = false

    @OptionGroup var connection: ConnectionOptions

    func run() throws {
        if let directory = self.directory, access(directory, W_OK) != 0 {
            throw CommandFailure.system(
                "cannot write to \(directory)", next: "specify a directory that you can write to",
                exitStatus: .cannotCreate)
        }
        let home = getenv("HOME").map { String(cString: $0) } ?? "."
        let defaultDirectory = ["/var/lib/holdfast", "/var/lib", home, "."].first {
            (path: String) in
            access(path, W_OK) == 0
        }
        let testDirectory: String = self.directory ?? defaultDirectory ?? "/tmp"
        var probe = DoctorMeasurements.collect(directory: testDirectory)
        let packaged = "/etc/holdfast/holdfast.yaml"
        var file = access(packaged, F_OK) == 0 ? packaged : nil
        if let status = try? self.connection.client().send(.status) {
            // The file of a remote agent is not on this machine.
            if (try? self.connection.localClient(for: "check")) != nil {
                file = status.configurationFile
                probe.replacedFiles = (try? self.jobs(on: status.host)).map { .init(jobs: $0) }
            }
            do {
                probe.engine = try self.connection.client().send(.checkEngine).findings
            } catch  where status.engine?.ok != nil {
                probe.engine = [
                    .init(
                        .engine, .warning, "the agent did not test the external store",
                        hint: "run 'holdfast doctor' as an administrator")
                ]
            } catch {}
            if let hosts = try? self.connection.client().send(.listHosts).hosts {
                probe.leaseTermSeconds = status.session.leaseTermSeconds
                probe.roundTripSeconds =
                    (hosts.compactMap(\.roundTripSeconds).max() ?? 0)
                    + (status.engine?.commitSeconds ?? 0)
            }
            probe.containment = status.containment
            probe.address = status.address
            // An agent that is not upgraded yet has no codes for its warnings.
            probe.reported =
                status.findings ?? status.problems
                + FindingDocument.warnings(.unknown, status.warnings)
        }
        probe.configuration = file.flatMap(HostConfigurationCheck.run)
        let findings = probe.findings
        if self.json {
            try Output.json(Report(findings: findings, promise: probe.guarantee))
        } else {
            Self.lines(findings, probe.guarantee, .standardOutput).forEach(Output.wrappedLine)
        }
        guard !findings.contains(where: { $0.state == .failure }) else {
            throw ExitCode(ExitStatusCode.negative.rawValue)
        }
    }

    /// Returns the names of a host's running jobs by their main processes.
    private func jobs(on host: String) throws -> [Int32: String] {
        var jobs: [Int32: String] = [:]
        try self.connection.client().forEachPage(matching: nil, stale: true) { page in
            for job in page where job.host == host && job.lock == nil {
                if let pid = job.pid { jobs[pid] = job.key }
            }
        }
        return jobs
    }

    static func lines(_ findings: [DoctorRow], _ guarantee: String, _ style: TerminalStyle)
        -> [String]
    {
        let colors: [FindingDocument.State: TerminalStyle.Color] = [
            .ok: .success, .warning: .warning, .failure: .failure,
        ]
        let width = findings.map(\.subject.count).max() ?? 0
        return findings.flatMap { finding in
            let state = finding.state.rawValue.padded(to: 6)
            let line =
                style.colorize(state, colors[finding.state]) + "  "
                + finding.subject.padded(to: width) + "  "
                + TerminalSanitizer.sanitize(finding.found)
            let indent = String(repeating: " ", count: 6 + 2 + width + 2)
            return [line] + (finding.hint.map { [indent + style.colorize("→ " + $0, .dim)] } ?? [])
        } + ["", style.colorize(guarantee, .bold)]
    }
}

extension String {
    fileprivate func padded(to width: Int) -> String {
        self + String(repeating: " ", count: max(0, width - self.count))
    }
}
