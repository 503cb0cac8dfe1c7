import Glibc
import HoldfastCore

/// A connection from the agent to the runner, on behalf of one attached client.
final class AttachedClientConnection {
    let socket: WatchedDescriptor
    var decoder = AttachFrameDecoder()
    /// Whether the client has sent its hello.
    var isIdentified = false
    var isWelcomed = false
    /// The sequence number of the next output chunk to send.
    var nextOutput: UInt64 = 0
    /// The sequence number of the oldest output chunk that the client has not acknowledged.
    var acknowledgedOutput: UInt64 = 0
    /// The latest acknowledgment of input that was sent on this connection.
    var acknowledgedInput: UInt64 = 0
    /// The part of the current frame that the socket has not taken yet.
    private var unsent: ArraySlice<UInt8> = []

    init(_ socket: WatchedDescriptor) { self.socket = socket }

    /// Sends the frames that `next` returns until the socket is full.
    ///
    /// A failure is ignored, because the next read reports it after the client's last frames.
    func send(_ next: () -> [UInt8]?) {
        while let bytes = self.unsent.isEmpty ? next()?[...] : self.unsent {
            let count = bytes.withUnsafeBytes {
                Glibc.send(self.socket.number, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL))
            }
            self.unsent = bytes.dropFirst(max(0, count))
            if !self.unsent.isEmpty { break }
        }
        self.socket.watch(reading: true, writing: !self.unsent.isEmpty)
    }
}
