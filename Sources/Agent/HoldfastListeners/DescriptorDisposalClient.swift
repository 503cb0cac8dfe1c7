internal import CHoldfastLinux
internal import Glibc
package import NIOCore
internal import Synchronization

/// The agent's connection to `hf-keeper`, a child process that reads and closes the descriptors
/// that a user can block.
///
/// A writer can hold the lock of a pipe indefinitely, for example in splice(2). Then read(2) and
/// the last close(2) sleep uninterruptibly, despite `O_NONBLOCK`. The same holds for the last close
/// of a socket that has such a pipe in its queue. Another thread of the agent could not make these
/// calls, because a process cannot exit or exec while one of its threads sleeps in that way.
///
/// The methods are thread-safe. They wait while the keeper's socket is full, so they must not be
/// called on the lease loop.
package final class DescriptorDisposalClient: Sendable {
    /// A reference to the keeper's copy of a socket.
    ///
    /// Release it only after the agent's descriptor is closed. The keeper closes its copy when the
    /// last reference is gone.
    package final class Reference: Sendable {
        private let release: @Sendable () -> Void

        fileprivate init(release: @escaping @Sendable () -> Void) { self.release = release }

        deinit { self.release() }
    }

    private struct Pipe {
        let loop: any EventLoop
        let deliver: @Sendable (ByteBuffer?, _ resume: @escaping @Sendable () -> Void) -> Void
    }

    private struct WeakReference {
        weak var reference: Reference?
    }

    private struct State {
        /// The number of slots that were ever used.
        ///
        /// A slot identifies a descriptor in the keeper.
        var slotCount: UInt32 = 0
        var freeSlots: [UInt32] = []
        var pipes: [UInt32: Pipe] = [:]
        var isReading = true
        var onExit: @Sendable () -> Void = {}
    }

    /// The keeper of this process, which is forked on first use.
    package static let shared = DescriptorDisposalClient()
    /// The connections that the keeper has a copy of, by `SO_COOKIE`.
    private static let connections = Mutex<[UInt64: WeakReference]>([:])

    /// The error number if the keeper could not be started, or 0.
    package let startError: CInt
    private let socket: CInt
    private let state = Mutex(State())

    private init() {
        self.socket = holdfast_keeper_start()
        guard self.socket >= 0 else {
            self.startError = -self.socket
            return
        }
        self.startError = -holdfast_start_thread(
            { _ in
                DescriptorDisposalClient.shared.receiveReplies()
                return nil
            }, nil)
    }

    /// Sets the function that is called on another thread if the keeper exits.
    package func onExit(_ body: @escaping @Sendable () -> Void) {
        self.state.withLock { $0.onExit = body }
    }

    // MARK: Pipes

    /// Takes ownership of a non-blocking pipe and reads it until end of file.
    ///
    /// `deliver` is called on `loop` with each chunk, and with `nil` at the end. The next chunk is
    /// read once `resume` is called, on any thread.
    package func read(
        pipe: CInt, on loop: any EventLoop,
        deliver: @escaping @Sendable (ByteBuffer?, _ resume: @escaping @Sendable () -> Void) -> Void
    ) {
        let slot = self.keep(pipe, as: HOLDFAST_KEEPER_PIPE)
        Glibc.close(pipe)
        self.state.withLock { $0.pipes[slot] = Pipe(loop: loop, deliver: deliver) }
        self.requestChunk(of: slot)
    }

    /// Stops requesting chunks, so that further output stays in the pipes for the next agent.
    package func stopReading() { self.state.withLock { $0.isReading = false } }

    /// Closes a pipe or a listening socket without blocking.
    package func close(_ descriptor: CInt) {
        let slot = self.keep(descriptor, as: HOLDFAST_KEEPER_PIPE)
        Glibc.close(descriptor)
        self.release(slot)
    }

    private func requestChunk(of slot: UInt32) {
        if self.state.withLock({ $0.isReading }) { self.send(HOLDFAST_KEEPER_READ, slot) }
    }

    /// Passes the keeper's replies to event loops until the keeper exits.
    ///
    /// This thread sends nothing, because the keeper may be waiting for it to read.
    private func receiveReplies() {
        let headerSize = MemoryLayout<holdfast_keeper_message>.size
        var bytes = [UInt8](repeating: 0, count: headerSize + Int(HOLDFAST_KEEPER_CHUNK_BYTES))
        while true {
            let count = recv(self.socket, &bytes, bytes.count, 0)
            if count < 0, errno == EINTR { continue }
            guard count >= headerSize else { return self.state.withLock { $0.onExit }() }
            let reply = bytes.withUnsafeBytes { $0.loadUnaligned(as: holdfast_keeper_message.self) }
            guard let pipe = self.state.withLock({ $0.pipes[reply.slot] }) else { continue }
            let chunk = ByteBuffer(bytes: bytes[headerSize..<count])
            pipe.loop.execute {
                guard reply.kind == HOLDFAST_KEEPER_DATA.rawValue else {
                    self.release(reply.slot)
                    return pipe.deliver(nil) {}
                }
                let slot = reply.slot
                guard chunk.readableBytes > 0 else { return self.requestChunk(of: slot) }
                pipe.deliver(chunk) { self.requestChunk(of: slot) }
            }
        }
    }

    // MARK: Sockets

    /// Gives the keeper a copy of a listening Unix socket.
    func keep(listener: CInt) -> Reference {
        let slot = self.keep(listener, as: HOLDFAST_KEEPER_LISTENER)
        return Reference { self.release(slot) }
    }

    /// Gives the keeper a copy of a Unix connection.
    ///
    /// The reference may be released on any thread, because the keeper is notified on `loop`.
    func keep(connection: CInt, on loop: any EventLoop) -> Reference {
        let slot = self.keep(connection, as: HOLDFAST_KEEPER_CONNECTION)
        let cookie = Self.cookie(of: connection)
        let reference = Reference {
            Self.connections.withLock { $0[cookie] = nil }
            loop.execute { self.release(slot) }
        }
        Self.connections.withLock { $0[cookie] = WeakReference(reference: reference) }
        return reference
    }

    /// Returns the reference to the keeper's copy of a connection, or `nil` if there is no copy.
    ///
    /// The owner of a duplicate descriptor must retain the reference until the duplicate is closed.
    package static func reference(to connection: CInt) -> Reference? {
        Self.connections.withLock { $0.isEmpty ? nil : $0[Self.cookie(of: connection)]?.reference }
    }

    /// Returns the kernel's unique identifier of a socket.
    private static func cookie(of socket: CInt) -> UInt64 {
        var cookie: UInt64 = 0
        var size = socklen_t(MemoryLayout<UInt64>.size)
        getsockopt(socket, SOL_SOCKET, 57, &cookie, &size)  // SO_COOKIE
        return cookie
    }

    // MARK: Requests

    private func keep(_ descriptor: CInt, as kind: holdfast_keeper_kind) -> UInt32 {
        let slot = self.state.withLock { state in
            if let slot = state.freeSlots.popLast() { return slot }
            state.slotCount += 1
            return state.slotCount - 1
        }
        self.send(kind, slot, attached: descriptor)
        return slot
    }

    private func release(_ slot: UInt32) {
        self.send(HOLDFAST_KEEPER_CLOSE, slot)
        self.state.withLock { state in
            state.pipes[slot] = nil
            state.freeSlots.append(slot)
        }
    }

    private func send(_ kind: holdfast_keeper_kind, _ slot: UInt32, attached: CInt = -1) {
        // A failure means that the keeper has exited, which `receiveReplies` reports.
        _ = holdfast_keeper_send(
            self.socket, holdfast_keeper_message(kind: kind.rawValue, slot: slot), attached)
    }
}
