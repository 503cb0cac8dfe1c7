import CHoldfastLinux
import Glibc
import HoldfastCore

/// One end of a non-blocking `SOCK_SEQPACKET` connection.
///
/// It is closed on deinitialization.
package final class UnixSeqpacketSocket: Sendable {
    package enum SendResult: Equatable, Sendable {
        case sent
        /// The socket buffer is full.
        ///
        /// Retry when the peer has read from it.
        case full
        case failed(Int32)
    }

    package enum ReceiveResult: Sendable {
        case packet([UInt8], attached: OwnedDescriptor?)
        case wouldBlock
        case closed
        case failed(Int32)
    }

    package let fileDescriptor: Int32

    /// Takes ownership of a socket.
    ///
    /// - Parameter fd: A connected socket.
    package init(_ fd: Int32) {
        self.fileDescriptor = fd
    }

    package convenience init(connectingTo path: String) throws(SystemCallFailure) {
        let fd = path.withCString(holdfast_seqpacket_connect)
        self.init(try SystemCallFailure.check("connect", fd))
    }

    /// Sends one packet, and passes a copy of the descriptor `attached` if one is given.
    package func send(_ bytes: [UInt8], attached: Int32? = nil) -> SendResult {
        let result = bytes.withUnsafeBytes { buffer in
            holdfast_seqpacket_send(
                self.fileDescriptor, buffer.baseAddress, buffer.count, attached ?? -1)
        }
        switch result {
        case 0: return .sent
        case -EAGAIN, -EINTR: return .full
        default: return .failed(-result)
        }
    }

    /// Sends one packet, and waits while the socket buffer is full.
    ///
    /// - Returns: `false` if the connection has failed.
    package func sendBlocking(_ bytes: [UInt8]) -> Bool {
        while true {
            let result = self.send(bytes)
            guard result == .full else { return result == .sent }
            _ = holdfast_poll_two(self.fileDescriptor, true, -1)
        }
    }

    /// Waits until this socket has input or has ended, or until the time has passed.
    package func waitForInput(milliseconds: Int32) {
        _ = holdfast_poll_one(self.fileDescriptor, milliseconds)
    }

    /// Waits until this socket or `other` has input or has ended, and returns whether this one has.
    package func waitForInput(orOn other: UnixSeqpacketSocket?) -> Bool {
        let ready = holdfast_poll_two(self.fileDescriptor, false, other?.fileDescriptor ?? -1)
        return ready == 1 || ready == 3
    }

    /// Receives one packet.
    ///
    /// A packet larger than `maxBytes` fails with `EMSGSIZE`.
    package func receive(maxBytes: Int = Limits.guardFrameBytes) -> ReceiveResult {
        // Peek at the size first, so that a small packet does not need a maximum-size buffer.
        self.receive(size: holdfast_seqpacket_next_size(self.fileDescriptor), maxBytes: maxBytes)
    }

    /// Receives one packet, unless it carries a descriptor.
    ///
    /// No other process may read from the socket at the same time.
    ///
    /// - Returns: `nil` if the next packet carries a descriptor. It then stays in the socket.
    package func receivePlain() -> ReceiveResult? {
        let size = holdfast_seqpacket_next_plain_size(self.fileDescriptor)
        return size == -EPROTO ? nil : self.receive(size: size, maxBytes: Limits.guardFrameBytes)
    }

    private func receive(size: Int, maxBytes: Int) -> ReceiveResult {
        switch size {
        case 0: return .closed
        case 1...maxBytes: break
        case 1...: return .failed(EMSGSIZE)
        default: return Self.failure(size)
        }
        var attached: Int32 = -1
        var count = 0
        let bytes = [UInt8](unsafeUninitializedCapacity: size) { buffer, used in
            count = holdfast_seqpacket_receive(
                self.fileDescriptor, buffer.baseAddress, buffer.count, &attached)
            used = max(0, count)
        }
        let descriptor = attached >= 0 ? OwnedDescriptor(attached) : nil
        switch count {
        case 0: return .closed
        case 1...: return .packet(bytes, attached: descriptor)
        default: return Self.failure(count)
        }
    }

    private static func failure(_ result: Int) -> ReceiveResult {
        switch Int32(-result) {
        case EAGAIN, EINTR: .wouldBlock
        case let errorNumber: .failed(errorNumber)
        }
    }

    /// Shuts down the connection in both directions, which wakes any thread that is polling it.
    package func shutDown() {
        shutdown(self.fileDescriptor, Int32(SHUT_RDWR))
    }

    /// Returns a new descriptor for this socket, or `nil` if too many files are open.
    package func duplicate() -> OwnedDescriptor? {
        let copy = fcntl(self.fileDescriptor, F_DUPFD_CLOEXEC, 0)
        return copy < 0 ? nil : OwnedDescriptor(copy)
    }

    /// Sends the end of file.
    package func shutDownOutput() {
        shutdown(self.fileDescriptor, Int32(SHUT_WR))
    }

    deinit {
        Glibc.close(self.fileDescriptor)
    }
}
