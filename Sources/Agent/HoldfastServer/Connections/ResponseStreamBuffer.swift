internal import NIOCore

/// Buffers the part of a streamed response that has not been written to the socket yet.
///
/// Elements are coalesced into one buffer, because a separate write for each element would use far
/// more memory than the bytes charged to the quota.
final class ResponseStreamBuffer {
    /// The buffer size, in bytes, at which a batch is written before the end of the event loop
    /// iteration.
    static let batchBytes = 32 * 1024

    /// Bytes that have not been passed to the channel.
    var unsent: [UInt8] = []
    /// The number of bytes that were passed to the channel but have not been written to the socket.
    var inFlightBytes = 0
    /// Resumes sending a backlog once the buffer has capacity again.
    var refill: (() -> Void)?

    /// The minimum time between two writes of less than `batchBytes`.
    let writeInterval: TimeAmount
    /// The time before which no such write is made.
    var nextWrite = NIODeadline.distantPast

    init(writeInterval: TimeAmount) { self.writeInterval = writeInterval }

    var unreadBytes: Int { self.unsent.count + self.inFlightBytes }

    /// Whether the unread data is small enough to fetch more of a backlog.
    var hasCapacity: Bool { self.unreadBytes < Self.batchBytes }
}
