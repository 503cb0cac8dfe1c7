internal import Glibc
internal import NIOCore

/// A receive buffer allocator that turns a socket error into a normal end of input.
///
/// NIO treats some `read` errors as programming errors and crashes. For example, `read` returns
/// EINVAL if the route to the peer is a black hole (`ip route add blackhole`). This allocator
/// clears the socket's pending error before each read, so the read returns any remaining data and
/// then EOF. An allocator is used as the hook because NIO requests a buffer size before each read
/// and at no other time.
struct CloseOnErrorReceiveBufferAllocator: RecvByteBufferAllocator {
    /// The channel's socket.
    ///
    /// The channel owns this allocator and closes the socket.
    private let socket: CInt
    private var base: AdaptiveRecvByteBufferAllocator
    private let readLimit: (@Sendable (_ socket: CInt) -> Int)?
    private let onError: (@Sendable () -> Void)?

    /// Installs the allocator on a channel that is being initialized.
    ///
    /// The channel is limited to one read per event. Every read therefore has input, and no error
    /// can occur between the check and the read.
    ///
    /// `onError` is called on the event loop, so that the caller can distinguish an error from EOF.
    ///
    /// `readLimit` returns the maximum size of the next read in bytes, and NIO treats 0 as EOF. If
    /// it is set, the channel retains only its first, small buffer between reads.
    static func install(
        on channel: any Channel, readBytes: Int = 64 * 1024,
        readLimit: (@Sendable (_ socket: CInt) -> Int)? = nil,
        onError: (@Sendable () -> Void)? = nil
    ) throws {
        let pipeline = channel.pipeline.syncOperations
        let socket = try pipeline.withUnsafeTransportIfAvailable(of: CInt.self) { $0 }
        guard let socket, let options = channel.syncOptions else { return }
        try options.setOption(.recvAllocator, value: Self(socket, readBytes, readLimit, onError))
        try options.setOption(.maxMessagesPerRead, value: 1)
    }

    private init(
        _ socket: CInt, _ readBytes: Int, _ readLimit: (@Sendable (_ socket: CInt) -> Int)?,
        _ onError: (@Sendable () -> Void)?
    ) {
        self.base = AdaptiveRecvByteBufferAllocator(minimum: 64, initial: 2048, maximum: readBytes)
        self.readLimit = readLimit
        self.onError = onError
        self.socket = socket
    }

    func nextBufferSize() -> Int? {
        var error: CInt = 0
        var size = socklen_t(MemoryLayout<CInt>.size)
        if getsockopt(self.socket, SOL_SOCKET, SO_ERROR, &error, &size) == 0, error != 0 {
            _ = shutdown(self.socket, CInt(SHUT_RD))
            self.onError?()
        }
        // NIO requests a new buffer for every read if this returns nil and `record` returns true.
        return self.readLimit == nil ? self.base.nextBufferSize() : nil
    }

    func buffer(allocator: ByteBufferAllocator) -> ByteBuffer {
        guard let limit = self.readLimit?(self.socket) else {
            return self.base.buffer(allocator: allocator)
        }
        guard limit > 0 else {
            var full = allocator.buffer(capacity: 1)
            full.moveWriterIndex(to: full.capacity)
            return full
        }
        // Round down, because NIO rounds a capacity up to a power of two and fills all of it.
        let size = 1 << (Int.bitWidth - 1 - limit.leadingZeroBitCount)
        return allocator.buffer(capacity: min(size, self.base.nextBufferSize() ?? size))
    }

    mutating func record(actualReadBytes: Int) -> Bool {
        self.base.record(actualReadBytes: actualReadBytes) || self.readLimit != nil
    }
}
