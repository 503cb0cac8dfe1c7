import Glibc
import HoldfastCore
import HoldfastGuardClient
package import HoldfastGuardCore
package import HoldfastLinux
import HoldfastProcesses
package import Logging
import Synchronization

/// Maintains the agent's connection to the guard.
///
/// A dedicated thread connects, reads reports and reconnects.
///
/// Reports are delivered in order. `send` is thread-safe. It drops the request while there is no
/// connection, because the guard's next hello lists everything that it is running.
package final class GuardConnectionManager: NodeGuardInterface {
    package enum Report: Sendable {
        case report(GuardReport, logPipe: OwnedDescriptor?)
        /// The connection to the guard has closed.
        ///
        /// `isDead` is true if the guard's process has exited. That may follow in a second report.
        case lost(isDead: Bool)
        /// The most recently connected guard is dead, and all of its processes have exited (S10).
        case emptied
    }

    /// The guard that sent the latest hello.
    ///
    /// It is tracked until its death is handled or another guard sends a hello.
    private struct LastGuard {
        let connection: GuardConnection
        /// When the guard's death was reported.
        var diedAt: ClockReading?
        /// The time after `diedAt` at which the guard's processes are checked again.
        var nextCheck = Duration.zero
    }

    private struct State {
        var connection: GuardConnection?
        /// The privileges of the guard that sent the latest hello.
        var privileges: String?
        var isStopped = false
        var rehearsalCount: UInt64 = 0
        /// The reports that threads wait for, by the number of their rehearsal.
        var rehearsals: [UInt64: Promise<Rehearsal.Report?>] = [:]
    }

    private let path: String
    private let lockClients: LockClientConnections
    private let state = Mutex(State())
    private let logger: Logger
    private let deliver: @Sendable (Report) -> Void

    private static let retryMicroseconds: UInt32 = 20_000
    /// How long a connection must last to count as stable.
    ///
    /// If several short-lived connections occur in a row, this agent may have caused all but the
    /// first.
    private static let stableConnectionDuration = Duration.seconds(1)
    /// The number of polls, each `exitPollMilliseconds` long, for the exit of a guard that closed
    /// its connection.
    private static let exitPollCount = 60
    private static let exitPollMilliseconds: Int32 = 20
    /// How long the first check waits for a dead guard's processes to exit.
    ///
    /// Checks repeat for `totalCheckTimeout`.
    private static let firstCheckTimeout = Duration.milliseconds(500)
    private static let totalCheckTimeout = Duration.seconds(60)

    /// Creates a channel to the guard.
    ///
    /// It does not connect until `start` is called.
    ///
    /// - Parameters:
    ///   - path: The path of the guard's socket.
    ///   - lockClients: The client connections that accompany lock requests.
    ///   - logger: The logger for connection failures.
    ///   - deliver: Called on the channel's thread for each report. It should only forward the
    ///     report.
    package init(
        path: String, lockClients: LockClientConnections = LockClientConnections(), logger: Logger,
        deliver: @escaping @Sendable (Report) -> Void
    ) {
        self.path = path
        self.lockClients = lockClients
        self.logger = logger
        self.deliver = deliver
    }

    /// Starts the thread that connects to the guard and reads its reports.
    package func start() {
        if !DetachedThread.start({ self.run() }) {
            self.logger.critical("cannot start the thread for the guard connection")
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
        do throws(GuardSendError) {
            // A request without a descriptor reaches the guard without the detour through its
            // receiver.
            let client =
                connection.requiresConsent ? self.lockClients.connection(for: request) : nil
            try connection.send(request, client: client)
        } catch {
            // The reading thread notices the closed connection and reports it.
            self.logger.warning(
                "cannot send a request to the guard", metadata: ["cause": "\(error.why)"])
            connection.close()
        }
    }

    /// Whether a guard is connected that can rehearse launches (G34).
    package var rehearses: Bool { self.state.withLock { $0.connection }?.rehearses == true }

    /// Has the guard rehearse launches of one user, and blocks for as long as that takes.
    ///
    /// - Returns: The report, or `nil` if the guard cannot be asked or is lost.
    package func rehearse(_ launches: [LaunchSpec]) -> Rehearsal.Report? {
        let report = Promise<Rehearsal.Report?>()
        let (connection, number) = self.state.withLock { state in
            state.rehearsalCount += 1
            state.rehearsals[state.rehearsalCount] = report
            return (state.connection, state.rehearsalCount)
        }
        defer { self.state.withLock { $0.rehearsals[number] = nil } }
        let request = GuardRequest.rehearse(Rehearsal(number: number, launches: launches))
        guard let connection, connection.rehearses,
            (try? connection.send(request, client: nil)) != nil
        else { return nil }
        return report.wait()
    }

    /// Returns whether the connected guard can decode a launch spec.
    ///
    /// Returns `true` while disconnected, because no request is sent then.
    package func supports(_ spec: LaunchSpec) -> Bool {
        self.state.withLock { $0.connection }?.supports(spec) ?? true
    }

    /// A description of the user that the guard runs as, or `nil` while disconnected.
    package var privilegeDescription: String? {
        self.state.withLock { $0.connection == nil ? nil : $0.privileges }
    }

    /// The PID of the guard, or `nil` while disconnected.
    package var processID: Int32? { self.state.withLock { $0.connection }?.processID }

    private var isStopped: Bool { self.state.withLock { $0.isStopped } }

    private func run() {
        CurrentThread.enableRealtimePriority()
        var hasWarned = false
        var next: GuardConnection?
        var last: LastGuard?
        var shortLivedCount = 0
        while !self.isStopped {
            do throws(SystemCallFailure) {
                let connection: GuardConnection
                if let next { connection = next } else { connection = try self.connect() }
                next = nil
                self.state.withLock { $0.connection = connection }
                hasWarned = false
                let start = Clocks.read()
                self.read(connection, &last)
                self.state.withLock { state in
                    state.connection = nil
                    for report in state.rehearsals.values { report.fulfill(nil) }
                }
                let isShortLived =
                    Clocks.read().holderElapsed(since: start) <= Self.stableConnectionDuration
                shortLivedCount = isShortLived ? shortLivedCount + 1 : 0
                next = self.reportDisconnect(
                    of: connection, &last, reconnectsImmediately: shortLivedCount < 2)
                if next != nil { continue }
            } catch {
                if !hasWarned {
                    hasWarned = true
                    self.logger.warning(
                        "cannot connect to the guard; no jobs can start on this host",
                        metadata: ["socket": "\(self.path)", "cause": "\(error.why)"])
                }
            }
            self.checkForDeath(of: &last)
            usleep(Self.retryMicroseconds)
        }
    }

    private func read(_ connection: GuardConnection, _ last: inout LastGuard?) {
        while true {
            do throws(GuardFrameError) {
                switch try connection.receive() {
                case .report(.rehearsed(let report), _):
                    self.state.withLock { $0.rehearsals[report.number] }?.fulfill(report)
                case .report(let report, let pipe):
                    if case .hello = report {
                        if let last { self.reportPreviousGuard(last) }
                        last = LastGuard(connection: connection)
                        let privileges = connection.privilegeDescription
                        self.state.withLock { $0.privileges = privileges }
                    }
                    self.deliver(.report(report, logPipe: pipe))
                case .closed: return
                }
            } catch {
                self.logger.error(
                    "invalid message from the guard", metadata: ["cause": "\(error)"])
                connection.close()
                return
            }
        }
    }

    private func connect() throws(SystemCallFailure) -> GuardConnection {
        try GuardConnection(path: self.path)
    }

    /// Reports that the connection is lost, and waits briefly to see whether the guard has died.
    ///
    /// - Parameters:
    ///   - connection: The connection that closed.
    ///   - last: The last known guard. It is cleared if that guard stays alive and rejects this
    ///     agent. Such a guard may be a copy (S11), and the death of a copy proves nothing.
    ///   - reconnectsImmediately: Whether to reconnect without delay. A live guard has most likely
    ///     re-executed itself (G7), and its deadlines need renewal. Pass `false` after several
    ///     short-lived connections, which suggest that another agent took over or that the guard
    ///     rejects this one.
    /// - Returns: The new connection, if one was established.
    private func reportDisconnect(
        of connection: GuardConnection, _ last: inout LastGuard?, reconnectsImmediately: Bool
    ) -> GuardConnection? {
        guard !self.isStopped else { return nil }
        self.deliver(.lost(isDead: false))
        for _ in 0..<Self.exitPollCount where !self.isStopped {
            if connection.guardHasExited(within: Self.exitPollMilliseconds) { return nil }
            if reconnectsImmediately, let next = try? self.connect() { return next }
        }
        if last?.connection.guardHasExited() == false { last = nil }
        return nil
    }

    /// Reports the guard's death, kills its processes (G10), and reports when they have all exited
    /// (S10).
    private func checkForDeath(of last: inout LastGuard?) {
        guard let previous = last, previous.connection.guardHasExited() else { return }
        let isFirst = previous.diedAt == nil
        let diedAt = previous.diedAt ?? Clocks.read()
        guard Clocks.read().holderElapsed(since: diedAt) >= previous.nextCheck,
            previous.nextCheck < Self.totalCheckTimeout
        else { return }
        if isFirst { self.deliver(.lost(isDead: true)) }
        var failure: SystemCallFailure?
        let timeout = isFirst ? Self.firstCheckTimeout : .zero
        let isEmpty = previous.connection.killOrphans(within: timeout) { failure = $0 }
        if isFirst, let failure {
            self.logger.warning(
                "cannot kill the cgroup of the dead guard's jobs",
                metadata: [
                    "path": "\(previous.connection.runsDirectory ?? "")", "error": "\(failure.why)",
                ])
        }
        if isEmpty {
            last = nil
            return self.deliver(.emptied)
        }
        if isFirst {
            self.logger.info("the guard has exited; its jobs may still be running")
        }
        last?.diedAt = diedAt
        // Each check scans all processes, so the interval grows.
        last?.nextCheck = Clocks.read().holderElapsed(since: diedAt) * 5 / 4
    }

    /// Reports the death of the previous guard, if it is known, before the next guard's hello is
    /// delivered.
    private func reportPreviousGuard(_ last: LastGuard) {
        guard last.connection.guardHasExited() else { return }
        if last.diedAt == nil { self.deliver(.lost(isDead: true)) }
        // The hello alone is no proof, because the new guard's search for orphans may not have
        // finished (G8).
        if last.connection.killOrphans(within: .zero) { self.deliver(.emptied) }
    }
}
