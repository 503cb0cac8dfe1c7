internal import Glibc
package import NIOCore

/// Protects event loops from the descriptors that a peer can send over a Unix socket.
///
/// The kernel closes such a descriptor inside the receiver's read(2) or close(2). That blocks if it
/// is a locked pipe or a lingering socket. Since Linux 6.16, a socket can refuse descriptors. On
/// older kernels, the agent peeks before each read and ends the connection if it finds descriptors.
/// The ``DescriptorDisposalClient`` then closes the socket.
package enum PassedDescriptorDefense {
    private static let passRights: CInt = 83  // SO_PASSRIGHTS

    /// Makes a socket, and the connections that it accepts, refuse descriptors.
    ///
    /// - Returns: `false` if the kernel cannot do that.
    @discardableResult
    static func refuseDescriptors(on socket: CInt) -> Bool {
        var value: CInt = 0
        return setsockopt(socket, SOL_SOCKET, Self.passRights, &value, 4) == 0
    }

    /// Returns whether the peers of a Unix socket can send descriptors to it.
    static func acceptsDescriptors(_ socket: CInt) -> Bool {
        var (value, size): (CInt, socklen_t) = (1, 4)
        return getsockopt(socket, SOL_SOCKET, Self.passRights, &value, &size) != 0 || value != 0
    }

    /// Makes it safe to close a Unix channel that was just accepted or is not connected yet.
    ///
    /// `Listeners` does this for the channels that it accepts.
    package static func protectClose(of channel: any Channel, isAccepted: Bool = false) {
        _ = try? channel.withSocketDescriptor {
            guard isAccepted ? Self.acceptsDescriptors($0) : !Self.refuseDescriptors(on: $0) else {
                return
            }
            // A read would otherwise drop an urgent byte, and close the descriptors sent with it.
            var isInline: CInt = 1
            setsockopt($0, SOL_SOCKET, SO_OOBINLINE, &isInline, 4)
            let reference = DescriptorDisposalClient.shared.keep(
                connection: $0, on: channel.eventLoop)
            let retained = NIOLoopBoundBox(Optional(reference), eventLoop: channel.eventLoop)
            channel.closeFuture.whenComplete { _ in retained.value = nil }
        }
    }

    /// Makes it safe to read from a channel that was passed to `protectClose`.
    ///
    /// Call it whenever the channel has received a new receive buffer allocator. It has no effect
    /// on a channel that cannot receive descriptors.
    ///
    /// If the peer has sent descriptors or a read fails, `onError` is called and the input ends.
    package static func protectReads(
        of channel: any Channel, onError: @escaping @Sendable () -> Void = {}
    ) throws {
        guard let socket = try channel.withSocketDescriptor({ $0 }),
            DescriptorDisposalClient.reference(to: socket) != nil, let options = channel.syncOptions
        else { return }
        let base = try options.getOption(.recvAllocator)
        try options.setOption(
            .recvAllocator,
            value: PeekingReceiveBufferAllocator(socket: socket, base: base, onError: onError))
        // With one read per event, the socket is never empty before its end.
        try options.setOption(.maxMessagesPerRead, value: 1)
    }

    /// Reads from a socket without blocking, and fails instead of receiving descriptors.
    ///
    /// - Returns: The number of bytes, 0 at end of file, or -1.
    package static func receive(from socket: CInt, into buffer: UnsafeMutableRawBufferPointer)
        -> Int
    {
        let count = Self.peek(at: socket, into: buffer)
        return count > 0 ? recv(socket, buffer.baseAddress, count, CInt(MSG_DONTWAIT)) : count
    }

    /// Returns how many bytes can be read safely, 0 at end of file, or -1.
    ///
    /// A peek leaves descriptors in the queue, and reports them as truncated control data.
    static func peek(at socket: CInt, into buffer: UnsafeMutableRawBufferPointer) -> Int {
        var part = iovec(iov_base: buffer.baseAddress, iov_len: buffer.count)
        return withUnsafeMutablePointer(to: &part) {
            var message = msghdr()
            (message.msg_iov, message.msg_iovlen) = ($0, 1)
            let count = recvmsg(socket, &message, CInt(MSG_PEEK | MSG_DONTWAIT))
            return message.msg_flags & CInt(MSG_CTRUNC) == 0 ? count : -1
        }
    }

    /// The handler of a listening channel that protects each connection that it accepts.
    final class AcceptHandler: ChannelInboundHandler {
        typealias InboundIn = any Channel

        private var listener: DescriptorDisposalClient.Reference?

        init(listener: ListeningSocket) {
            guard listener.acceptsDescriptors else { return }
            self.listener = DescriptorDisposalClient.shared.keep(listener: listener.descriptor)
        }

        // SwiftNIO removes the handlers after it has closed the socket.
        func handlerRemoved(context: ChannelHandlerContext) { self.listener = nil }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            PassedDescriptorDefense.protectClose(of: Self.unwrapInboundIn(data), isAccepted: true)
            context.fireChannelRead(data)
        }
    }
}

/// A receive buffer allocator whose buffers have room only for the bytes that can be read safely.
///
/// SwiftNIO treats a buffer without room as the end of the input.
private struct PeekingReceiveBufferAllocator: RecvByteBufferAllocator {
    let socket: CInt
    var base: any RecvByteBufferAllocator
    let onError: @Sendable () -> Void

    // SwiftNIO requests a new buffer for every read if this returns nil and `record` returns true.
    func nextBufferSize() -> Int? {
        _ = self.base.nextBufferSize()
        return nil
    }

    mutating func record(actualReadBytes: Int) -> Bool {
        _ = self.base.record(actualReadBytes: actualReadBytes)
        return true
    }

    func buffer(allocator: ByteBufferAllocator) -> ByteBuffer {
        var buffer = self.base.buffer(allocator: allocator)
        guard buffer.writableBytes > 0 else { return buffer }
        let count = buffer.withUnsafeMutableWritableBytes {
            PassedDescriptorDefense.peek(at: self.socket, into: $0)
        }
        if count < 0 { self.onError() }
        buffer.moveWriterIndex(to: buffer.capacity - max(0, count))
        buffer.moveReaderIndex(to: buffer.writerIndex)
        return buffer
    }
}
