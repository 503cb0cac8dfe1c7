import CHoldfastLinux
import Glibc
package import HoldfastCore
package import HoldfastGuardCore
package import HoldfastLinux
import Synchronization

/// The agent's end of its connection to the guard.
///
/// `send` never blocks and may be called from any thread. `receive` blocks and must be called from
/// a single reader thread, which also flushes the frames that did not fit in the socket buffer.
/// There are no callbacks. After a connection error, close the connection and open a new one.
package final class GuardConnection: Sendable {
    /// A report from the guard, or the end of the connection.
    package enum Incoming: Sendable {
        /// A report.
        ///
        /// For `launched` and `exited`, `logPipe` is the non-blocking read end of the run's output.
        /// Release it if it is not needed.
        case report(GuardReport, logPipe: OwnedDescriptor?)
        /// The guard closed the connection because it exited, accepted another agent, or rejected a
        /// request.
        ///
        /// Use `guardHasExited` to detect the first case.
        case closed
    }

    private struct Queue: Sendable {
        var frames: [(bytes: [UInt8], attached: OwnedDescriptor?)] = []
        var headIndex = 0
        var byteCount = 0
        var isClosed = false
    }

    private struct Reader: Sendable {
        var decoder = GuardReportDecoder()
        /// The guard's processes, which are known once its hello has arrived.
        var processes: DeadGuardProcessKiller?
    }

    private let socket: UnixSeqpacketSocket
    private let wakeEvent: OwnedDescriptor
    private let wakeDescriptor: Int32
    private let queue = Mutex(Queue())
    /// Whether the queue may contain frames.
    ///
    /// If `false`, the reader does not need to take the queue's lock.
    private let hasQueued = Atomic(false)
    /// The highest launch field that the guard can decode, as reported in its hello.
    private let highestLaunchField = Atomic(UInt8.max)
    private let isConsentRequired = Atomic(true)
    private let isRehearsalOffered = Atomic(false)
    private let reader = Mutex(Reader())
    private let guardProcess: PidFD
    private let path: String

    /// Connects to the guard that listens at `path`.
    package init(path: String) throws(SystemCallFailure) {
        let socket = try UnixSeqpacketSocket(connectingTo: path)
        self.socket = socket
        self.path = path
        self.guardProcess = try PidFD(peerOf: socket.fileDescriptor)
        self.wakeDescriptor = try SystemCallFailure.check("eventfd", holdfast_eventfd_create())
        self.wakeEvent = OwnedDescriptor(self.wakeDescriptor)
    }

    /// The PID of the guard, or `nil` if it is outside this process's PID namespace.
    package var processID: Int32? {
        var peer = holdfast_peer()
        return holdfast_peer(self.socket.fileDescriptor, &peer) == 0 && peer.process > 0
            ? peer.process : nil
    }

    /// A human-readable description of the guard's user and effective capabilities.
    package var privilegeDescription: String? {
        var peer = holdfast_peer()
        guard holdfast_peer(self.socket.fileDescriptor, &peer) == 0,
            let privileges = Capabilities(of: peer.process)
        else { return nil }
        let user = peer.user == 0 ? "root" : "user \(peer.user)"
        if privileges.isFullSet { return "\(user), with all privileges" }
        guard !privileges.names.isEmpty else { return "\(user), without privileges" }
        return "\(user), with \(privileges.names.joined(separator: ", "))"
    }

    /// Returns whether the guard process has exited, waiting up to `milliseconds` for it to do so.
    ///
    /// If it has, its children are gone or are being killed by the kernel.
    package func guardHasExited(within milliseconds: Int32 = 0) -> Bool {
        self.guardProcess.hasExited(within: milliseconds)
    }

    /// Kills the processes of a dead guard, as far as this user is permitted, and waits for them to
    /// exit (G10).
    ///
    /// The sentinel kills them too, unless it died with the guard.
    ///
    /// - Parameters:
    ///   - limit: The maximum time to wait.
    ///   - onKillFailure: Called if the cgroup of the runs cannot be killed.
    /// - Returns: Whether it is proven that no process remains (S10). It is always `false` while
    ///   the guard is alive, and on hosts without cgroups.
    package func killOrphans(
        within limit: Duration, onKillFailure: (SystemCallFailure) -> Void = { _ in }
    ) -> Bool {
        var peer = holdfast_peer()
        guard self.guardHasExited(), let processes = self.reader.withLock({ $0.processes }),
            holdfast_peer(self.socket.fileDescriptor, &peer) == 0
        else { return false }
        return processes.killAndVerify(
            guardUser: peer.user, within: limit, onKillFailure: onKillFailure)
    }

    /// The directory that contains the cgroups of the runs.
    ///
    /// It is `nil` before the guard's hello, and on hosts without cgroups.
    package var runsDirectory: String? { self.reader.withLock { $0.processes?.runsPath } }

    /// Derives the directory of the runs, `…/runs`, from the guard's own cgroup, `…/guard`.
    private static func runsPath(ofPeer socket: Int32) -> String? {
        var peer = holdfast_peer()
        guard holdfast_peer(socket, &peer) == 0,
            let path = CgroupPath.directory(processID: peer.process), path.hasSuffix("/guard")
        else { return nil }
        return path.dropLast("guard".count) + "runs"
    }

    /// Sends a request after all earlier ones.
    ///
    /// Success means that the request was sent or queued, not that the guard has received it.
    ///
    /// - Parameters:
    ///   - request: The request.
    ///   - client: For an `attach` request, the connection of the client that requested the lock
    ///     (G18).
    /// - Throws: `malformed` if the request cannot be encoded, in which case the connection stays
    ///   usable. `closed` if the connection has ended, or `overflow` if the guard has left too much
    ///   unread.
    package func send(
        _ request: GuardRequest, client: OwnedDescriptor? = nil
    ) throws(GuardSendError) {
        let frame: [UInt8]
        do {
            frame = try GuardFrame.encode(request)
        } catch {
            throw .malformed(error)
        }
        let failure = self.queue.withLock { queue in self.enqueue(frame, client, on: &queue) }
        if let failure { throw failure }
    }

    /// Returns whether the connected guard, which may be of another release, supports this launch.
    package func supports(_ spec: LaunchSpec) -> Bool {
        spec.highestField <= self.highestLaunchField.load(ordering: .acquiring)
    }

    /// Whether the guard checks the client's connection that accompanies `attach` (G18).
    package var requiresConsent: Bool { self.isConsentRequired.load(ordering: .acquiring) }

    /// Whether the guard has said in its hello that it knows `rehearse`.
    package var rehearses: Bool { self.isRehearsalOffered.load(ordering: .acquiring) }

    private func enqueue(
        _ frame: [UInt8], _ attached: OwnedDescriptor? = nil, on queue: inout Queue
    ) -> GuardSendError? {
        guard !queue.isClosed else { return .closed }
        if queue.frames.isEmpty {
            switch self.socket.send(frame, attached: attached?.rawValue) {
            case .sent: return nil
            case .full: break
            case .failed: return .closed
            }
        }
        guard queue.byteCount + frame.count <= Limits.queuedGuardFrameBytes else {
            return .overflow
        }
        queue.frames.append((frame, attached))
        queue.byteCount += frame.count
        self.hasQueued.store(true, ordering: .releasing)
        // The reader may be polling for input only, so wake it to poll for buffer space too.
        self.wakeReader()
        return nil
    }

    /// Blocks until the next report arrives or the connection closes.
    ///
    /// - Throws: `GuardFrameError` if the peer violates the guard's protocol.
    package func receive() throws(GuardFrameError) -> Incoming {
        while true {
            let isWriting =
                self.hasQueued.load(ordering: .acquiring)
                && self.queue.withLock { queue in self.flush(&queue) }
            switch self.socket.receive() {
            case .packet(let bytes, let attached):
                if let report = try self.decode(bytes) {
                    return .report(report, logPipe: attached)
                }
            case .wouldBlock:
                let ready = holdfast_poll_two(
                    self.socket.fileDescriptor, isWriting, self.wakeDescriptor)
                if ready == 2 || ready == 3 { self.drainWake() }
            case .failed(EMSGSIZE): throw .tooLong(.frame)
            case .closed, .failed: return .closed
            }
        }
    }

    private func decode(_ bytes: [UInt8]) throws(GuardFrameError) -> GuardReport? {
        // Decode outside of `withLock`, which would erase the type of the error.
        var decoder = self.reader.withLock { reader in reader.decoder }
        let report = try decoder.receive(bytes)
        self.reader.withLock { [decoder] reader in
            reader.decoder = decoder
            // Look up the cgroup only now. The guard moves into it after it starts listening and
            // before it sends the hello.
            guard case .hello(let hello) = report else { return }
            let path =
                hello.containment == .cgroup
                ? Self.runsPath(ofPeer: self.socket.fileDescriptor) : nil
            reader.processes = DeadGuardProcessKiller(
                runsPath: path, incarnation: hello.incarnation, socketPath: self.path)
        }
        if case .hello(let hello) = report {
            self.highestLaunchField.store(hello.highestLaunchField, ordering: .releasing)
            self.isConsentRequired.store(hello.requiresConsent, ordering: .releasing)
            self.isRehearsalOffered.store(hello.rehearses, ordering: .releasing)
        }
        return report
    }

    /// Closes the connection.
    ///
    /// A blocked call of `receive` returns `closed`.
    package func close() {
        self.queue.withLock { queue in
            queue.isClosed = true
            queue.frames = []
            queue.byteCount = 0
        }
        self.socket.shutDown()
        self.wakeReader()
    }

    /// Sends queued frames until the socket buffer is full, and returns whether any remain.
    private func flush(_ queue: inout Queue) -> Bool {
        while queue.headIndex < queue.frames.count {
            let (frame, attached) = queue.frames[queue.headIndex]
            guard self.socket.send(frame, attached: attached?.rawValue) != .full else {
                Self.compact(&queue)
                return true
            }
            // A failed send needs no handling here, because the reader's next receive detects it.
            queue.frames[queue.headIndex] = ([], nil)
            queue.headIndex += 1
            queue.byteCount -= frame.count
        }
        queue.frames = []
        queue.headIndex = 0
        self.hasQueued.store(false, ordering: .releasing)
        return false
    }

    /// Removes sent frames from the queue, so that it stays bounded even if the guard never drains
    /// it.
    private static func compact(_ queue: inout Queue) {
        guard queue.headIndex > 1024, queue.headIndex > queue.frames.count / 2 else { return }
        queue.frames.removeFirst(queue.headIndex)
        queue.headIndex = 0
    }

    private func wakeReader() {
        var one: UInt64 = 1
        _ = write(self.wakeDescriptor, &one, 8)
    }

    private func drainWake() {
        var count: UInt64 = 0
        _ = read(self.wakeDescriptor, &count, 8)
    }
}

/// The reason that a request could not be sent to the guard.
package enum GuardSendError: UserFacingError, Hashable {
    case closed
    /// The guard has left so many requests unread that it is probably stuck.
    case overflow
    case malformed(GuardFrameError)

    package var summary: String { "cannot send a request to the guard" }

    package var why: String {
        switch self {
        case .closed: "the connection is closed"
        case .overflow: "the guard is not reading requests"
        case .malformed(let error): error.description
        }
    }

    package var next: String {
        switch self {
        case .closed: "check why holdfast-guard exited with 'journalctl -u holdfast'"
        case .overflow: "check why holdfast-guard is stuck with 'journalctl -u holdfast'"
        case .malformed: "shorten or correct the command"
        }
    }

    package var exitStatus: ExitStatusCode {
        switch self {
        case .closed, .overflow: .unavailable
        case .malformed: .badData
        }
    }
}
