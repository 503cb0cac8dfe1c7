import Glibc
import HoldfastCore
package import HoldfastGuardCore
package import HoldfastLinux
package import Logging
import Synchronization

/// Keeps the agent connected with its guard: one thread that connects, reads, and connects again.
///
/// Reports are delivered in order. `send` may be called from any thread; without a connection it
/// drops the request, because the guard's next hello says what it holds.
package final class GuardChannel: Sendable {
    package enum Report: Sendable {
        case report(GuardReport, logPipe: OwnedDescriptor?)
        /// The connection ended.
        ///
        /// If `isDead`, the guard's process is gone, and so is everything that it ran. A second
        /// report may say that later.
        case lost(isDead: Bool)
    }

    private struct State {
        var connection: GuardConnection?
        var isStopped = false
        /// The control group of a dead guard's runs, until they are known to have ended.
        var unprovenPlace: String?
    }

    private let path: String
    private let state = Mutex(State())
    private let logger: Logger
    private let deliver: @Sendable (Report) -> Void

    private static let retryMicroseconds: UInt32 = 20_000
    /// How long a connection must last not to count as brief.
    ///
    /// Of several brief ones in a row, all but the first may have ended because of this agent.
    private static let settledTime = Duration.seconds(1)
    /// How often and for how long to check whether a guard that closed its connection is dead.
    private static let lookCount = 60
    private static let lookMilliseconds: Int32 = 20

    /// - Parameters:
    ///   - path: The guard's socket.
    ///   - logger: For what the connection meets.
    ///   - deliver: Called on the channel's thread; should do no more than pass the report on.
    package init(
        path: String, logger: Logger, deliver: @escaping @Sendable (Report) -> Void
    ) {
        self.path = path
        self.logger = logger
        self.deliver = deliver
    }

    /// Starts the thread.
    package func start() {
        if !DetachedThread.start({ self.run() }) {
            self.logger.critical("no thread for the guard's connection")
        }
    }

    package func stop() {
        let connection = self.state.withLock { state in
            state.isStopped = true
            return state.connection
        }
        connection?.close()
    }

    package func send(_ request: GuardRequest) {
        guard let connection = self.state.withLock({ $0.connection }) else { return }
        do throws(GuardConnectionFailure) {
            try connection.send(request)
        } catch {
            // The reading thread sees that the connection has ended, and reports it.
            self.logger.warning(
                "a request to the guard was not sent", metadata: ["why": "\(error.why)"])
            connection.close()
        }
    }

    /// Begins a new connection, whose hello says anew what the guard holds.
    package func reconnect() { self.state.withLock { $0.connection }?.close() }

    /// Whether the guard can read this order; true without a connection, as nothing is sent then.
    package func understands(_ order: LaunchOrder) -> Bool {
        self.state.withLock { $0.connection }?.understands(order) ?? true
    }

    /// Whom the guard runs as, in words; `nil` without a connection.
    var power: String? { self.state.withLock { $0.connection }?.power }

    private var isStopped: Bool { self.state.withLock { $0.isStopped } }

    private func run() {
        ThisThread.takePrecedence()
        var hasComplained = false
        var next: GuardConnection?
        var previous: GuardConnection?
        var briefCount = 0
        while !self.isStopped {
            do throws(SystemCallFailure) {
                let connection: GuardConnection
                if let next { connection = next } else { connection = try self.connect() }
                next = nil
                self.state.withLock { $0.connection = connection }
                hasComplained = false
                let start = Clocks.read()
                self.read(connection)
                self.state.withLock { $0.connection = nil }
                let isBrief = Clocks.read().holderElapsed(since: start) <= Self.settledTime
                briefCount = isBrief ? briefCount + 1 : 0
                // A dying guard may have accepted this connection without saying where its runs
                // are; the connection before it knows.
                let ended = connection.runsPlace == nil ? previous ?? connection : connection
                next = self.reportEnd(of: ended, isHasty: briefCount < 2)
                previous = next == nil ? nil : ended
                if next != nil { continue }
            } catch {
                if !hasComplained {
                    hasComplained = true
                    self.logger.warning(
                        "the guard cannot be reached; nothing is launched until it can",
                        metadata: ["socket": "\(self.path)", "why": "\(error.why)"])
                }
            }
            usleep(Self.retryMicroseconds)
        }
    }

    private func read(_ connection: GuardConnection) {
        while true {
            do throws(GuardFrameError) {
                switch try connection.receive() {
                case .report(let report, let pipe):
                    if case .hello = report { self.prove(by: connection) }
                    self.deliver(.report(report, logPipe: pipe))
                case .closed: return
                }
            } catch {
                self.logger.error(
                    "the guard does not speak as a guard does", metadata: ["why": "\(error)"])
                connection.close()
                return
            }
        }
    }

    private func connect() throws(SystemCallFailure) -> GuardConnection {
        try GuardConnection(path: self.path)
    }

    /// Reports that the connection is lost.
    ///
    /// If the guard is dead and nothing of its runs is left, it reports that, too: only then may
    /// the session be given back (S10).
    ///
    /// - Parameters:
    ///   - connection: The one that has ended.
    ///   - isHasty: Whether to connect again at once. A guard that lives has most likely replaced
    ///     its program (G7), and its deadlines need renewal. After several brief connections
    ///     another agent may have taken over, or the guard refused this one: then there is no
    ///     hurry.
    /// - Returns: The next connection, if there is one already.
    private func reportEnd(of connection: GuardConnection, isHasty: Bool) -> GuardConnection? {
        guard !self.isStopped else { return nil }
        self.deliver(.lost(isDead: false))
        for _ in 0..<Self.lookCount where !self.isStopped {
            if connection.guardHasEnded(within: Self.lookMilliseconds) {
                self.empty(after: connection)
                return nil
            }
            if isHasty, let next = try? self.connect() { return next }
        }
        return nil
    }

    /// Kills what a dead guard left, as no other guard may come (G8).
    private func empty(after connection: GuardConnection) {
        if connection.emptyLeftOvers(within: .seconds(1)) {
            self.deliver(.lost(isDead: true))
            return
        }
        self.state.withLock { $0.unprovenPlace = connection.runsPlace }
        self.logger.info("what the dead guard left is for the next guard to end")
    }

    /// Reports a dead guard's runs as ended once its successor says hello.
    ///
    /// A guard empties its control group before its hello (G8). It knows nothing of another group,
    /// such as that of a guard started by hand from another login.
    private func prove(by connection: GuardConnection) {
        let isProven = self.state.withLock { state in
            guard let place = state.unprovenPlace, place == connection.runsPlace else {
                return false
            }
            state.unprovenPlace = nil
            return true
        }
        if isProven { self.deliver(.lost(isDead: true)) }
    }
}
