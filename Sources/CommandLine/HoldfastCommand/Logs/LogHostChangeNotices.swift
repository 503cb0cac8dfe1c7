internal import Holdfast
package import HoldfastAPI
internal import HoldfastCore
internal import NIOPosix
internal import Synchronization

/// Tells the reader of `logs -f` when the job moves to another host, or when its host becomes
/// unreachable or returns.
package struct LogHostChangeNotices: Sendable {
    private let key: String
    private var host: String?
    private var isHostUnreachable = false

    /// Creates a tracker for the host that has one job's log.
    ///
    /// - Parameters:
    ///   - key: The name of the job.
    ///   - host: The host whose log is read first, if known.
    package init(key: String, host: String?) {
        self.key = key
        self.host = host
    }

    /// Returns the notice to print for a cluster event, or `nil` if the event does not affect this
    /// log.
    package mutating func notice(for event: EventDocument) -> String? {
        switch event.kind {
        case "started":
            guard event.key == self.key, let host = event.host, host != self.host else {
                return nil
            }
            let isFirst = self.host == nil
            (self.host, self.isHostUnreachable) = (host, false)
            let key = TerminalSanitizer.shellQuote(self.key)
            return isFirst
                ? "\(key) is running on \(host)"
                : "\(key) moved to \(host); following its log there"
        case "host-suspected", "host-down":
            guard event.host == self.host, let host, !self.isHostUnreachable else { return nil }
            self.isHostUnreachable = true
            return
                "\(host), which has the log of \(TerminalSanitizer.shellQuote(self.key)), is unreachable; "
                + "output resumes when \(host) returns or the job fails over"
        case "host-reachable", "host-joined":
            guard event.host == self.host, let host, self.isHostUnreachable else { return nil }
            self.isHostUnreachable = false
            return "\(host) is reachable again"
        default: return nil
        }
    }

    /// Prints notices for `keys` from a background thread that runs until the process exits.
    static func start(_ keys: [Key], _ client: HoldfastClient) {
        let trackers = Mutex(
            keys.map { key in
                let document = try? client.wait { try await $0.describe(key.text, stale: true) }
                return LogHostChangeNotices(
                    key: key.text, host: document?.host ?? document?.last?.host)
            })
        let thread = NIOThreadPool(numberOfThreads: 1)
        thread.start()
        thread.submit { _ in
            // If the event stream fails, the log stream fails too and reports the error.
            try? client.follow(EndpointRequest(.followEvents)) { event in
                for index in keys.indices {
                    guard let line = trackers.withLock({ $0[index].notice(for: event) }) else {
                        continue
                    }
                    Output.error("holdfast: \(TerminalSanitizer.sanitize(line))")
                }
            }
        }
    }
}
