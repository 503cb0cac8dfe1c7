internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastJSON
internal import HoldfastJSONEncoder
internal import HoldfastProcesses
internal import HoldfastSpec

extension JobsFile {
    private static let answerBytes = 64 << 20

    /// Rehearses the launches on this machine as the calling user, and returns what is missing (G34).
    ///
    /// - Throws: `CommandFailure` if the programs of Holdfast are not all installed, or cannot tell.
    func rehearseAsCaller() throws(CommandFailure) -> [Diagnostic] {
        let launches = self.jobs.map { RehearsedLaunch($0.spec) }
        guard !launches.isEmpty else { return [] }
        let query = PrerequisiteQuery(Array(Set(launches)))
        let agent = try DevExecutables.find().agent
        let answer = try? JSON.decode(
            PrerequisiteQuery.Answer.self,
            from: try ChildProcess.output(
                of: [agent, PrerequisiteQuery.agentOption], input: try JSON.encode(query),
                limit: Self.answerBytes))
        guard let answer, answer.verdicts.count == query.launches.count else {
            throw CommandFailure(
                summary: "cannot try the jobs on this machine",
                why: "\(agent) has not answered for every job",
                next:
                    "check that all programs of Holdfast have one version, and that 'getent passwd' works",
                exitStatus: .system)
        }
        let indices = Dictionary(zip(query.launches, query.launches.indices)) { $1 }
        let diagnostics = zip(self.jobs, launches).flatMap { job, launch in
            (indices[launch].flatMap { answer.verdicts[$0] } ?? []).map {
                job.diagnostic($0.text + ($0.isAbsence ? " on this host" : ""), at: $0.field)
            }
        }
        return Set(diagnostics).sorted()
    }
}
