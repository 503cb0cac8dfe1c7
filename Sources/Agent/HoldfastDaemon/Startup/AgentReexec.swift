import HoldfastCore
import HoldfastStorage

/// Restarts the agent in place after the contents of its data directory were permanently changed.
package struct AgentReexec: Sendable {
    /// The data directory.
    ///
    /// It is `nil` only in tests, which never restart the agent.
    let directory: String?
    /// Re-executes the process after the pending API response has been sent.
    let restart: @Sendable () -> Void

    var keys: HostKeyStore? { self.directory.map(HostKeyStore.init) }

    /// Writes the marker that makes the next agent empty the data directory.
    ///
    /// The write may block, so it belongs on the data loop.
    ///
    /// - Returns: The sentences that name the directories with old files, if there are any.
    func markToBeEmptied(keepsFiles: Bool) throws -> String {
        let archive = try self.directory.flatMap {
            try DecommissionMarker.mark($0, keepsFiles: keepsFiles)
        }
        return self.noteOnOldData(newest: archive)
    }

    func noteOnOldData(newest: String?) -> String {
        self.directory.map { DataDirectoryAdvice.noteOnOldData(in: $0, newest: newest) } ?? ""
    }
}
