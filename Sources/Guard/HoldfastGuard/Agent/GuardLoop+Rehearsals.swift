import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux

/// A runner that rehearses launches, and the report that lacks only its output.
struct RehearsingRunner {
    let child: OutputCapturingChild
    var report: Rehearsal.Report
}

/// Starts the runners of rehearsals, and never waits for them (G12, G34).
extension GuardLoop {
    /// The maximum number of runners, most of which a hung file system would then block.
    ///
    /// They have no timeout, because the agent avoids that file system for as long as its runner lasts.
    private static let rehearsalLimit = 128

    /// Rehearses the launches that the host configuration allows.
    func start(_ rehearsal: Rehearsal, refused: [Token]) {
        var allowed = rehearsal
        let others = allowed.restrict {
            $0.userID == self.setup.options.unprivilegedAgentUser
                ? nil : self.machine.restricted($0)
        }
        let report = Rehearsal.Report(number: rehearsal.number, refused: refused + others)
        guard !allowed.launches.isEmpty, self.rehearsals.count < Self.rehearsalLimit,
            let child = try? self.startRunner(for: allowed)
        else { return self.report(.rehearsed(report), attached: nil) }
        self.rehearsals.append(RehearsingRunner(child: child, report: report))
    }

    private func startRunner(for rehearsal: Rehearsal) throws -> OutputCapturingChild {
        let child = try OutputCapturingChild(
            [self.setup.path(ofSibling: "holdfast-run"), Rehearsal.runnerOption], timeoutSeconds: 0,
            input: try SealedMemfd.make("rehearsal", try GuardFrame.encode(.rehearse(rehearsal))),
            isRunner: true)
        try self.poller.add(child.pidfd.rawValue ?? -1, EventSource.data(.rehearsal))
        return child
    }

    /// Reports one rehearsal whose runner has exited.
    func finishRehearsal() {
        guard let index = self.rehearsals.firstIndex(where: { ProcStat.hasExited($0.child.pidfd) })
        else { return }
        var runner = self.rehearsals.remove(at: index)
        self.poller.remove(runner.child.pidfd.rawValue ?? -1)
        runner.report.output = runner.child.finish(upTo: Rehearsal.Report.outputBytes)
        self.report(.rehearsed(runner.report), attached: nil)
    }

    /// Kills the runners, whose agent is gone.
    func cancelRehearsals() {
        for runner in self.rehearsals { self.poller.remove(runner.child.pidfd.rawValue ?? -1) }
        self.rehearsals = []
    }
}
