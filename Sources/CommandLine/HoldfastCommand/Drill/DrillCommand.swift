internal import ArgumentParser
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore

/// `holdfast drill`: rehearses the failover of one job on every eligible host.
struct DrillCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "drill",
        abstract: "Rehearse the failover of a job. This interrupts the job.",
        discussion: """
            The command prints its plan and asks for confirmation. It then kills the job, freezes \
            it, moves it to every eligible host in turn, and moves it back. Hosts that are down \
            or drained are skipped.

            DOWNTIME is the time from the start of the interruption until the job is ready again. \
            TO READY is the part of it from the launch of the new run. A frozen job is silent if \
            it uses no CPU time, writes no output and does not answer at its port or socket.

            Press Ctrl-C to end the drill early and move the job back.

            The output is not stable, and may change in any release.

            EXIT STATUS:
              0   The job ran on every host that was tried, and was silent while frozen.
              1   A host could not run the job, it was not silent, or you did not confirm.
              3   The job, or a job that it depends on, is not running.
              4   The job does not exist.
              65  The key is a lock, a queue, a scheduled job or a job that never restarts.
              69  There is no quorum, or the agent is unreachable.

            EXAMPLES:
              # Rehearse the failover of a job.
              holdfast drill billing

              # Do the same from a script.
              holdfast drill billing --yes --json
            """)

    @Argument(help: "The job's name.", completion: .keys, transform: Key.argument)
    var key: Key

    @Flag(name: .shortAndLong, help: "Do not ask for confirmation.")
    var yes = false

    @Option(
        help: .init(
            "How long to freeze the job, from 1s to 30s. (default: 3s)", valueName: "duration"),
        transform: Duration.argument)
    var freezeTime: Duration?

    @Option(
        help: .init(
            "How long the job must stay ready after each step. (default: 5s)",
            valueName: "duration"),
        transform: { $0 == "0" ? .zero : try Duration.waitArgument($0) })
    var minHealthyTime: Duration?

    @Option(
        help: .init(
            "Maximum time for each step. (default: 30s plus the job's stop and ready timeouts)",
            valueName: "duration"),
        transform: Duration.waitArgument)
    var timeout: Duration?

    @Flag(help: "Print the result of each step as JSON.")
    var json = false

    @OptionGroup var connection: ConnectionOptions

    func validate() throws {
        if let time = self.freezeTime, time < .seconds(1) || time > .seconds(30) {
            throw ValidationError("--freeze-time must be from 1s to 30s")
        }
    }

    func run() throws {
        let minHealthyTime = try self.minHealthyTime ?? ApplyOptions.defaultMinHealthyTime()
        let client = try self.connection.client()
        let document = try client.send(EndpointRequest(.getKey, self.key.text))
        try DrillPlan.checkState(of: document)
        // This request also fails early for a user who may not interrupt the job.
        let job = document.job.map { ApplyRequest.Job(key: self.key.text, job: $0) }
        let prerequisites = try client.checkPrerequisites(
            of: job.map { [$0] } ?? [], timeout: .seconds(3))
        let plan = try DrillPlan(
            document, hosts: client.send(.listHosts).hosts,
            freezeTime: self.freezeTime ?? .seconds(3))
        func checkDependencies() throws {
            guard !plan.spec.dependencies.isEmpty else { return }
            try client.forEachDependent(prefix: self.key.text) {
                if $0.key == self.key.text { try DrillPlan.checkDependencies(of: $0) }
            }
        }
        try checkDependencies()
        for line in plan.lines + prerequisites.missing.map({ "warning: \($0.text)" }) {
            Output.error(TerminalSanitizer.sanitize(line))
        }
        if !self.yes {
            try Output.confirm(
                "interrupt '\(self.key)'", question: "Interrupt '\(self.key)' now?",
                next: "check the plan, then add --yes")
        }
        CommandDeadline.restart()
        // The user may have taken a long time to confirm.
        try checkDependencies()

        TerminationSignalRecorder.install()
        var table = plan.table
        let drill = Drill(
            plan, client: client, prerequisites: prerequisites.missing,
            minHealthyTime: minHealthyTime, timeout: self.timeout
        ) { step in
            guard !self.json else { return }
            table.add(step.cells)
            Output.lines(of: &table)
        }
        let report = try drill.run()
        if self.json {
            try Output.json(report)
        } else {
            Output.wrappedLine(TerminalSanitizer.sanitize(report.summary))
        }
        for failure in report.failures { Output.report(failure) }
        if let status = TerminationSignalRecorder.exitStatus { throw ExitCode(status) }
        guard report.passed else { throw ExitCode(ExitStatusCode.negative.rawValue) }
    }
}
