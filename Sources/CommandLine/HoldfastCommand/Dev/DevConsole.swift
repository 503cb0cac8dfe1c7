internal import HoldfastAPI
internal import HoldfastCore
internal import Synchronization

/// Prints the output of `holdfast dev`: one line for each event, with its time, host and
/// description.
///
/// Write errors are ignored, so that the cluster keeps running if the output is closed.
final class DevConsole: Sendable {
    private let style = TerminalStyle.standardOutput
    private let outputLock = Mutex(())

    func log(_ event: EventDocument) {
        self.printLine(Formatting.timeOfDay(event.at), event.host ?? "", Formatting.event(event))
    }

    func log(_ host: String, _ text: String) {
        self.printLine(Formatting.timeOfDay(Formatting.now), host, text)
    }

    func printPlain(_ text: String) {
        self.outputLock.withLock { _ in Output.bestEffortLine(text) }
    }

    private func printLine(_ time: String, _ host: String, _ text: String) {
        let padding = String(repeating: " ", count: max(0, 3 - host.count))
        let line =
            self.style.colorize(time, .dim) + "  " + TerminalSanitizer.sanitize(host) + padding
            + "  "
        self.outputLock.withLock { _ in
            Output.bestEffortLine(line + TerminalSanitizer.sanitize(text))
        }
    }
}
