import CHoldfastRun
import Glibc
import HoldfastCore
import HoldfastRunCore

/// Serves the pipes of an attached run to its clients, which connect through the agent.
///
/// The client that started the run is the owner. The command starts when the owner has connected, takes its input
/// from it, and writes only as fast as the owner acknowledges. Other clients are read-only, and
/// never slow the job down.
final class AttachServer {
    private enum Phase {
        case awaitingOwner
        /// The owner has connected, and the command has not been executed yet.
        case starting
        case running
        /// The job has exited, and its remaining output is being delivered.
        case draining
    }

    /// How long the run waits for its owner to connect or to reconnect.
    private static let connectTimeout = Duration.seconds(60)
    /// The remaining time for a client that has hung up, is read-only, or delays a stop.
    private static let shortTimeout = Duration.seconds(2)
    private static let maxConnections = 64

    let pipes: JobPipes
    private let listener: WatchedDescriptor
    private let epoll: Int32
    private let agentUserID: UInt32
    private var phase = Phase.awaitingOwner
    private var connections: [AttachedClientConnection] = []
    private var output = AttachReplayBuffer(historyBytes: AttachFrame.windowBytes)
    private var hasSentEnd = false
    /// The secret with which the owner identifies itself.
    private let ownerID: UInt64?
    /// The ID of the owner's latest connection.
    private var ownerConnectionID: UInt64?
    private var owner: AttachedClientConnection?
    /// The time at which the owner counts as lost, or `nil` while it is connected.
    private var ownerDeadline: Duration?
    /// Whether the owner is lost, so that all further output is discarded.
    private var isAbandoned = false
    /// The time at which the runner exits even if a client has not received all output.
    private var exitDeadline: Duration?

    init(_ name: AttachSocketName, for run: PreparedRun, epoll: Int32, at now: Duration)
        throws(RunStepFailure)
    {
        let (fd, path) = try RunnerDirectory.makeSocket(
            name.fileName, run.plan, owner: run.plan.proxyUserID, mode: 0o600
        ) { holdfast_run_listen($0) }
        // The number is random, and listing the directory for every run would slow down `each`.
        if name.number % 32 == 0 {
            RunnerDirectory.removeStaleSockets(withPrefix: AttachSocketName.prefix, beside: path)
        }
        self.listener = WatchedDescriptor(fd, epoll: epoll)
        self.pipes = try JobPipes(for: run, epoll: epoll)
        self.epoll = epoll
        self.agentUserID = run.plan.proxyUserID
        self.ownerID = run.plan.job.attachOwner
        self.ownerDeadline = now + Self.connectTimeout
        self.listener.watch(reading: true)
    }

    /// The time at which `advance` must be called even if no descriptor is ready.
    var nextWakeUp: Duration? {
        guard let owner = self.ownerDeadline, let exit = self.exitDeadline else {
            return self.ownerDeadline ?? self.exitDeadline
        }
        return min(owner, exit)
    }

    /// Whether the runner stays only for an owner that has to reconnect.
    var awaitsReconnection: Bool { self.phase == .draining && self.ownerDeadline != nil }

    func commandDidStart() { self.phase = .running }

    func jobDidExit() {
        // A command that was never executed has no output to deliver.
        if self.phase != .running { self.isAbandoned = true }
        self.phase = .draining
        self.pipes.limitOutput()
    }

    /// Limits the time for which the remaining output delays the end of the run.
    func exitSoon(at now: Duration) {
        guard self.phase == .draining, self.exitDeadline == nil else { return }
        self.exitDeadline = now + Self.shortTimeout
    }

    /// Restarts the wait for the owner, which could not connect to a frozen runner.
    func didThaw(at now: Duration) {
        if self.ownerDeadline != nil { self.ownerDeadline = now + Self.connectTimeout }
    }

    /// Returns whether the job has exited and the runner need not wait for any client.
    func isFinished(at now: Duration) -> Bool {
        guard self.phase == .draining else { return false }
        if self.isAbandoned || self.exitDeadline.map({ now >= $0 }) == true { return true }
        return self.isDelivered
            && self.connections.allSatisfy { $0.acknowledgedOutput == self.output.end }
    }

    private var isDelivered: Bool { self.hasSentEnd && self.output.acknowledged == self.output.end }

    /// Moves data between the pipes and the clients without blocking.
    ///
    /// - Returns: The event for the run's state machine, if the owner has arrived or is lost.
    func advance(log: inout JobLogPipeWriter, at now: Duration) -> RunEvent? {
        self.accept()
        for connection in self.connections where !self.receive(from: connection, at: now) {
            self.close(connection, at: now)
        }
        self.pipes.writeInput()
        self.pipes.readOutput(into: &self.output, log: &log)
        if self.phase == .draining, self.pipes.isOutputFinished, !self.hasSentEnd {
            self.hasSentEnd = true
            self.output.append([], on: .end)
        }
        let event = self.superviseOwner(at: now)
        if self.isAbandoned { self.output.acknowledge(self.output.end) }
        if self.isDelivered { self.exitSoon(at: now) }
        self.pipes.watchOutput(!self.output.isFull)
        for connection in self.connections where connection.isIdentified {
            if self.isAbandoned || connection.acknowledgedOutput < self.output.first {
                self.close(connection, at: now)
            } else if self.phase == .running || self.phase == .draining {
                connection.send { self.nextFrame(for: connection) }
            }
        }
        return event
    }

    private func superviseOwner(at now: Duration) -> RunEvent? {
        if self.phase == .awaitingOwner, self.owner != nil {
            self.phase = .starting
            return .start
        }
        guard let deadline = self.ownerDeadline, now >= deadline else { return nil }
        // Standard input stays open, because the job must not take a part of it for the whole.
        (self.ownerDeadline, self.isAbandoned) = (nil, true)
        guard self.phase == .awaitingOwner else { return .clientLost }
        return .setupFailed(
            RunStepFailure("no client attached; start this job with 'holdfast run --attach'"))
    }

    // MARK: - Connections

    private func accept() {
        for _ in 0..<16 {
            let fd = holdfast_run_accept_user(self.listener.number, self.agentUserID)
            if fd == -EACCES { continue }
            guard fd >= 0 else { return }
            let connection = AttachedClientConnection(WatchedDescriptor(fd, epoll: self.epoll))
            connection.socket.watch(reading: true)
            self.connections.append(connection)
            // Read-only clients must not lock out an owner that reconnects.
            if self.connections.count > Self.maxConnections,
                let oldest = self.connections.firstIndex(where: { $0 !== self.owner })
            {
                self.connections.remove(at: oldest)
            }
        }
    }

    private func close(_ connection: AttachedClientConnection, at now: Duration) {
        self.connections.removeAll { $0 === connection }
        guard connection === self.owner else { return }
        self.owner = nil
        if !self.isAbandoned { self.ownerDeadline = now + Self.connectTimeout }
    }

    /// Handles the frames that have arrived, and returns whether the connection stays open.
    private func receive(from connection: AttachedClientConnection, at now: Duration) -> Bool {
        guard let bytes = System.read(connection.socket.number, upTo: AttachFrame.maxChunkBytes)
        else { return errno == EAGAIN }
        connection.decoder.append(bytes)
        do {
            while let frame = try connection.decoder.next() {
                guard self.handle(frame, from: connection, at: now) else { return false }
            }
        } catch {
            return false
        }
        return !bytes.isEmpty
    }

    private func handle(
        _ frame: AttachFrame, from connection: AttachedClientConnection, at now: Duration
    )
        -> Bool
    {
        switch frame {
        case .hello(let client, let connectionID, let next):
            guard !connection.isIdentified, !self.isAbandoned, next <= self.output.end else {
                return false
            }
            if client == self.ownerID {
                if let previous = self.owner { self.close(previous, at: now) }
                (self.owner, self.ownerDeadline) = (connection, nil)
                self.ownerConnectionID = connectionID
                self.output.acknowledge(next)
            }
            connection.isIdentified = true
            // A read-only client that has fallen behind sees the gap in the sequence numbers.
            connection.nextOutput = next < self.output.first ? self.output.acknowledged : next
            connection.acknowledgedOutput = connection.nextOutput
        case .acknowledge(let next):
            guard next <= connection.nextOutput else { return false }
            connection.acknowledgedOutput = max(next, connection.acknowledgedOutput)
            if connection === self.owner { self.output.acknowledge(next) }
        case .chunk(let sequence, let channel, let bytes):
            return connection === self.owner
                && self.pipes.receiveInput(sequence, channel == .end ? nil : bytes)
        case .hangUp(let connectionID):
            guard connectionID == self.ownerConnectionID, !self.isAbandoned else { return false }
            if let owner = self.owner { self.close(owner, at: now) }
            self.ownerDeadline = now + Self.shortTimeout
            return false
        case .welcome: return false
        }
        return true
    }

    private func nextFrame(for connection: AttachedClientConnection) -> [UInt8]? {
        let isOwner = connection === self.owner
        guard exchange(&connection.isWelcomed, with: true) else {
            return AttachFrame.welcome(isOwner: isOwner).bytes
        }
        if isOwner, connection.acknowledgedInput < self.pipes.consumedInput {
            connection.acknowledgedInput = self.pipes.consumedInput
            return AttachFrame.acknowledge(next: connection.acknowledgedInput).bytes
        }
        guard let frame = self.output.frame(connection.nextOutput) else { return nil }
        connection.nextOutput += 1
        return frame
    }
}
