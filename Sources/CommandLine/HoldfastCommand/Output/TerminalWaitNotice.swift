internal import Glibc
internal import Holdfast
internal import HoldfastAPI
internal import NIOPosix
internal import Synchronization

/// Prints a "waiting for …" message on the terminal when a command takes long.
final class TerminalWaitNotice: Sendable {
    private let isFinished = Atomic<Bool>(false)
    /// Whether a waiting message has been printed, or the command prints its own.
    private static let isSuppressed = Atomic<Bool>(false)

    /// Prints the likely reason why the agent is slow to respond, at most once per process.
    static func reportSlowResponse(from client: HoldfastClient) {
        guard Output.errorIsTerminal, !Self.isSuppressed.exchange(true, ordering: .relaxed) else {
            return
        }
        let status = try? client.send(EndpointRequest(.status), timeout: .milliseconds(300))
        let store = status?.engine.flatMap { $0.outageSeconds == nil ? nil : $0.name }
        let cause = status.map(\.quorum).map {
            $0.ok || $0.of == 0
                ? "the other hosts" : "a quorum: \($0.have) of \($0.of) voters reachable"
        }
        Output.error(
            "waiting for \(store ?? cause ?? "the agent to respond") (press Ctrl-C to stop waiting)"
        )
    }

    /// Runs `body`, and prints "waiting for `text`" on the terminal if it takes longer than
    /// `seconds`.
    ///
    /// `progress` is polled every second for the reason of the delay. Each distinct reason is
    /// printed once, even if standard error is not a terminal.
    static func during<Value>(
        _ text: String, after seconds: Double = 0.7, progress: (@Sendable () -> String?)? = nil,
        _ body: () throws -> Value
    ) rethrows -> Value {
        guard Output.errorIsTerminal || progress != nil else { return try body() }
        Self.isSuppressed.store(true, ordering: .relaxed)
        let notice = TerminalWaitNotice()
        let thread = NIOThreadPool(numberOfThreads: 1)
        thread.start()
        thread.submit { _ in
            usleep(useconds_t(seconds * 1e6))
            guard !notice.isFinished.load(ordering: .acquiring) else { return }
            if Output.errorIsTerminal {
                Output.error(
                    "waiting for \(TerminalSanitizer.sanitize(text)) (press Ctrl-C to stop waiting)"
                )
            }
            guard let progress else { return }
            var reported: Set<String> = []
            while !notice.isFinished.load(ordering: .acquiring) {
                if let text = progress(), !notice.isFinished.load(ordering: .acquiring),
                    reported.insert(text).inserted
                {
                    Output.error("holdfast: \(TerminalSanitizer.sanitize(text))")
                }
                sleep(1)
            }
        }
        defer { notice.isFinished.store(true, ordering: .releasing) }
        return try body()
    }
}
