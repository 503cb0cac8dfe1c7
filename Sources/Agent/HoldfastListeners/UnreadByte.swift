internal import CHoldfastLinux
internal import Glibc
package import NIOCore
internal import Synchronization

/// Reads a Unix socket, but leaves its latest byte in the kernel.
///
/// A Unix socket has no reset. But if it is closed with unread input, even by the death of this process, its
/// peer reads `ECONNRESET` instead of an end of file. Such a socket is always readable, so SwiftNIO must not
/// poll it. Confined to the event loop of its channel.
package final class UnreadByte {
    private let channel: any Channel
    private let socket: CInt
    /// Whether the kernel still has the last byte that `read` has returned.
    private var isHeld = false
    private var onInput: (() -> Void)?

    /// Starts to watch the socket of a channel.
    ///
    /// - Throws: `IOError` if the socket cannot be watched.
    package init(of channel: any Channel) throws {
        guard let socket = try channel.withSocketDescriptor({ $0 }) else {
            throw ChannelError.operationUnsupported
        }
        self.channel = channel
        self.socket = socket
        try InputWatcher.shared.add(socket, NIOLoopBound(self, eventLoop: channel.eventLoop))
        channel.closeFuture.assumeIsolated().whenComplete { _ in
            InputWatcher.shared.remove(socket, self)
            self.onInput = nil
        }
    }

    /// Sets the function that is called whenever more input has arrived.
    package func notify(_ onInput: @escaping () -> Void) { self.onInput = onInput }

    private func signal() {
        guard let onInput else { return }
        guard !self.channel.isActive else { return onInput() }
        // Input can arrive a moment before SwiftNIO activates the channel, and is reported only once.
        self.channel.eventLoop.assumeIsolated().execute(self.signal)
    }

    /// Returns how many bytes `read` could return from the channel's socket or a duplicate of it.
    package func availableBytes(in socket: CInt) -> Int {
        var count: CInt = 0
        _ = ioctl(socket, UInt(FIONREAD), &count)
        return max(0, Int(count) - (self.isHeld ? 1 : 0))
    }

    /// Returns up to `limit` new bytes, or `nil` if the socket has failed or its peer has sent descriptors.
    ///
    /// The result is empty if there are none. `duplicate` replaces the descriptor of the channel.
    package func read(upTo limit: Int, from duplicate: CInt? = nil) -> ByteBuffer? {
        // The number of a closed channel's descriptor may belong to another socket by now.
        guard duplicate != nil || self.channel.isActive else { return ByteBuffer() }
        let socket = duplicate ?? self.socket
        let heldCount = self.isHeld ? 1 : 0
        let size = heldCount + min(limit, self.availableBytes(in: socket))
        guard size > heldCount else { return ByteBuffer() }
        var bytes = ByteBuffer()
        let count = bytes.writeWithUnsafeMutableBytes(minimumWritableBytes: size) { buffer in
            let count = PassedDescriptorDefense.peek(
                at: socket, into: .init(rebasing: buffer[..<size]))
            guard count > heldCount else { return 0 }
            return count == 1
                || recv(socket, buffer.baseAddress, count - 1, CInt(MSG_DONTWAIT)) == count - 1
                ? count : 0
        }
        guard count > 0 else { return nil }
        self.isHeld = true
        bytes.moveReaderIndex(forwardBy: heldCount)
        return bytes
    }

    /// Takes the held byte, so that a close is an ordinary end.
    ///
    /// `read` would hold another one.
    package func release() {
        guard self.isHeld, self.channel.isActive else { return }
        self.isHeld = false
        var byte: UInt8 = 0
        recv(self.socket, &byte, 1, CInt(MSG_DONTWAIT))
    }

    /// Drops all input and accepts no more, so that a close is an ordinary end.
    package func discardInput() {
        guard self.channel.isActive else { return }
        shutdown(self.socket, CInt(SHUT_RD))
        while self.read(upTo: 64 * 1024)?.readableBytes ?? 0 > 0 {}
        self.release()
    }

    /// The thread that waits for the input of all such sockets, edge-triggered.
    private final class InputWatcher: Sendable {
        static let shared = InputWatcher()

        private let epoll = holdfast_epoll_create()
        private let readers = Mutex<[CInt: NIOLoopBound<UnreadByte>]>([:])
        private let isRunning = Mutex(false)

        func add(_ socket: CInt, _ reader: NIOLoopBound<UnreadByte>) throws {
            var result = self.isRunning.withLock { isRunning in
                guard !isRunning, self.epoll >= 0 else { return min(0, self.epoll) }
                let result = holdfast_start_thread({ _ in InputWatcher.shared.run() }, nil)
                isRunning = result == 0
                return result
            }
            self.readers.withLock { $0[socket] = reader }
            if result == 0 { result = holdfast_epoll_add_edge_triggered(self.epoll, socket) }
            guard result < 0 else { return }
            self.remove(socket, reader.value)
            throw IOError(errnoCode: -result, reason: "epoll_ctl")
        }

        /// Forgets a socket, which the kernel does by itself when it is closed.
        func remove(_ socket: CInt, _ reader: UnreadByte) {
            let owner = self.readers.withLock { $0[socket] }
            guard owner?.eventLoop === reader.channel.eventLoop, owner?.value === reader else {
                return
            }
            self.readers.withLock { $0[socket] = nil }
        }

        private func run() -> Never {
            var events = [holdfast_event](repeating: holdfast_event(), count: 64)
            while true {
                let count = holdfast_epoll_wait(self.epoll, &events, Int32(events.count), -1)
                for event in events.prefix(Int(max(0, count))) {
                    let socket = CInt(truncatingIfNeeded: event.data)
                    guard let reader = self.readers.withLock({ $0[socket] }) else { continue }
                    reader.eventLoop.execute { reader.value.signal() }
                }
            }
        }
    }
}
