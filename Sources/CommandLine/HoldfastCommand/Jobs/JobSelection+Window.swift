internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore

/// Completes the commands that open and close a maintenance window (C40).
extension JobSelection {
    /// Calls `body` with each suitable job that was created while the command was changing the others.
    func forEachLateJob(
        _ client: HoldfastClient, where isSuitable: (KeyDocument) -> Bool,
        _ body: (Key) throws -> Void
    ) throws {
        guard !self.windowKeys.isEmpty else { return }
        let known = Set(self.keys.map(\.text))
        for job in try client.jobs(matching: KeyPattern("*"))
        where isSuitable(job) && !known.contains(job.key) {
            try body(try Key(job.key))
        }
    }

    /// Lists the jobs that a user had paused or stopped by name, which the window leaves as they are.
    ///
    /// `state` is "paused" or "stopped", and `verb` is the command that ends it.
    func listRemaining(
        _ state: String, until verb: String, _ cause: (KeyDocument) -> KeyDocument.Suspension?
    ) {
        for key in self.keys
        where self.windowKeys.contains(key) && self.statuses[key].flatMap(cause) == .user {
            Output.error(
                TerminalSanitizer.sanitize(
                    "note: '\(key)' stays \(state) until 'holdfast \(shell: verb) \(shell: key)'"))
        }
    }
}
