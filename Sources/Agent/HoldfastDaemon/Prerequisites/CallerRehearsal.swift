import Glibc
import HoldfastCore
import HoldfastGuardCore
import HoldfastJSON
import HoldfastJSONEncoder
import HoldfastProcesses
import HoldfastRecords
import HoldfastSpec
import HoldfastSystem
import SystemPackage

/// Implements `holdfastd --rehearse`, with which `holdfast check` tries launches where no agent runs (G34).
///
/// Standard input is a `PrerequisiteQuery`, and standard output its answer. The runner has the
/// calling user, so the answer omits whatever could work for another one.
enum CallerRehearsal {
    private static let inputBytes = 256 << 20

    /// Answers the query, and returns the exit status.
    static func run() -> Int32 {
        do {
            let input = try FileDescriptor.standardInput.read(upTo: Self.inputBytes)
            let query = try JSON.decode(PrerequisiteQuery.self, from: input)
            let answer = try Self.answer(query, runner: try JobSpec.runnerPath())
            try FileDescriptor.standardOutput.writeAll(try JSON.encode(answer))
            return ExitStatusCode.success.rawValue
        } catch {
            return AgentProcess.report(error)
        }
    }

    static func answer(_ query: PrerequisiteQuery, runner: String) throws
        -> PrerequisiteQuery.Answer
    {
        let configuration = HostConfiguration(
            name: try HostName("host"), dataDirectory: "/", logsDirectory: "/", socket: "",
            guardSocket: "", listen: nil, users: .any)
        let inspector = PrerequisiteInspector(
            host: configuration.name,
            policy: HostJobLaunchPolicy(configuration, agentUserID: getuid()),
            runsAsCaller: true
        ) { Self.rehearse($0, runner: runner) }
        var answer = PrerequisiteQuery.Answer()
        for (index, problems) in inspector.problems(with: query.launches).enumerated() {
            answer.verdicts[index] = problems
        }
        return answer
    }

    /// Starts a runner as a child of this process, where an agent would ask its guard.
    static func rehearse(_ launches: [LaunchSpec], runner: String) -> Rehearsal.Report? {
        let output = try? ChildProcess.output(
            of: [runner, Rehearsal.runnerOption],
            input: try GuardFrame.encode(.rehearse(Rehearsal(number: 0, launches: launches))),
            limit: Rehearsal.Report.outputBytes)
        return output.map { Rehearsal.Report(number: 0, output: $0) }
    }
}
