internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore

/// The part of `pause`, `stop`, `resume` and `start` that opens or closes the maintenance window (C40).
extension JobSelection {
    /// Selects jobs, after it has sent `opening` if an argument is `*`.
    ///
    /// A job that the selection misses is created after the opening, and so joins the window by itself.
    static func opening(
        _ opening: EndpointRequest<OpenedWindowDocument>, _ patterns: [KeyPattern],
        to verb: String,
        _ client: HoldfastClient, where isSuitable: (KeyDocument) -> Bool
    ) throws -> Self {
        let jobs = try Self(patterns, to: verb, client, changesWindow: true, where: isSuitable)
        guard jobs.hasWindow else { return jobs }
        if try !client.send(opening).holdsNewJobs {
            Output.error("note: until all hosts are upgraded, new jobs are refused in the window")
        }
        CommandDeadline.restart()
        return try Self(patterns, to: verb, client, changesWindow: true, where: isSuitable)
    }

    /// Closes the window if an argument is `*`, and lists the lost ticks and the jobs that stay suspended.
    func closeWindow(_ client: HoldfastClient) throws {
        guard self.hasWindow else { return }
        let window = try TerminalWaitNotice.during("the maintenance window to close") {
            try client.send(EndpointRequest(.closeWindow))
        }
        CommandDeadline.restart()
        let named = Set(self.keys.filter { !self.windowKeys.contains($0) }.map(\.text))
        let notes =
            window.ticks.map { "warning: \($0.text)" }
            + window.paused.filter { !named.contains($0) }.map {
                "note: '\($0)' stays paused until 'holdfast resume \(shell: $0)'"
            }
            + window.stopped.filter { !named.contains($0) }.map {
                "note: '\($0)' stays stopped until 'holdfast start \(shell: $0)'"
            }
        for note in notes { Output.error(TerminalSanitizer.sanitize(note)) }
    }
}
