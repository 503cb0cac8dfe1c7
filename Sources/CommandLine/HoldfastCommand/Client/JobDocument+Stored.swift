internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastRecords
internal import HoldfastSpec

extension JobDocument {
    /// Returns the job that an agent has sent.
    ///
    /// - Throws: `CommandFailure` if the job uses something that a later version added. Without
    ///   that part, a command would print or compare another job than the cluster has.
    func storedSpec(of key: HoldfastCore.Key) throws(CommandFailure) -> JobSpec {
        do {
            return try self.spec(of: key)
        } catch {
            throw CommandFailure(
                summary: "this version of holdfast cannot read the definition of '\(key)'",
                why: error.why,
                next: "upgrade it to the agent's version, or run "
                    + "'holdfast get \(shell: key) -o json'",
                exitStatus: .unavailable)
        }
    }
}
