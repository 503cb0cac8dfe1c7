/// A message between an attached client and the `holdfast-run` process that holds a run's pipes.
///
/// Each direction is a numbered sequence of chunks. The sender keeps a chunk until it is
/// acknowledged, so a new connection continues without loss or duplication.
package enum AttachFrame: Equatable, Sendable {
    /// The content of a chunk.
    package enum Channel: UInt8, Sendable {
        case standardInput = 0
        case standardOutput = 1
        case standardError = 2
        /// The last chunk of its direction, which has no bytes.
        case end = 3
    }

    /// The first frame from a client, which has received all chunks before `next`.
    ///
    /// `client` is the same in all connections of a client, and `connection` differs in each.
    case hello(client: UInt64, connection: UInt64, next: UInt64)
    /// The first frame from the runner, which it sends once the command has started.
    ///
    /// The owner is the client whose `client` is `RunPlan.attachOwner`. All others are read-only.
    case welcome(isOwner: Bool)
    case chunk(sequence: UInt64, Channel, [UInt8])
    /// Confirms that all chunks before `next` have been passed on.
    case acknowledge(next: UInt64)
    /// The only frame from an agent whose client has closed the given connection.
    case hangUp(connection: UInt64)

    /// The maximum size of a chunk's content, in bytes.
    package static let maxChunkBytes = 64 * 1024
    /// The size of the unacknowledged chunks at which a sender stops reading, in bytes.
    package static let windowBytes = 1024 * 1024
    /// The maximum size of a frame after its length prefix, in bytes.
    static let maxFrameBytes = Self.maxChunkBytes + 10

    /// The encoded frame: a 4-byte length, a 1-byte kind, and the fields.
    package var bytes: [UInt8] {
        var fields = ByteWriter()
        var content: [UInt8] = []
        switch self {
        case .hello(let client, let connection, let next):
            fields.write(UInt8(1))
            for number in [client, connection, next] { fields.write(number) }
        case .welcome(let isOwner):
            fields.write(UInt8(2))
            fields.write(isOwner)
        case .chunk(let sequence, let channel, let bytes):
            fields.write(UInt8(3))
            fields.write(sequence)
            fields.write(channel.rawValue)
            content = bytes
        case .acknowledge(let next):
            fields.write(UInt8(4))
            fields.write(next)
        case .hangUp(let connection):
            fields.write(UInt8(5))
            fields.write(connection)
        }
        var length = ByteWriter()
        length.write(UInt32(fields.count + content.count))
        return length.bytes + fields.bytes + content
    }

    init(reading input: inout ByteReader) throws(WireFormatError) {
        switch try input.byte() {
        case 1:
            self = .hello(
                client: try input.integer(), connection: try input.integer(),
                next: try input.integer())
        case 2: self = .welcome(isOwner: try input.bool())
        case 3:
            let sequence: UInt64 = try input.integer()
            guard let channel = Channel(rawValue: try input.byte()) else { throw .unknown }
            self = .chunk(sequence: sequence, channel, Array(try input.raw(count: input.remaining)))
        case 4: self = .acknowledge(next: try input.integer())
        case 5: self = .hangUp(connection: try input.integer())
        default: throw .unknown
        }
        try input.finishWithUnknownFields()
    }
}

/// Splits the bytes of one connection into frames.
package struct AttachFrameDecoder: Sendable {
    private var buffer: [UInt8] = []
    /// The offset of the first byte that has not been decoded.
    private var start = 0

    package init() {}

    package mutating func append(_ bytes: [UInt8]) {
        self.buffer.removeFirst(exchange(&self.start, with: 0))
        self.buffer += bytes
    }

    /// Returns the next frame, or `nil` if more bytes are needed.
    ///
    /// - Throws: `WireFormatError` if the bytes are not a frame.
    package mutating func next() throws(WireFormatError) -> AttachFrame? {
        var input = ByteReader(self.buffer[self.start...])
        guard input.remaining >= 4 else { return nil }
        let count = Int(try input.integer(UInt32.self))
        guard count <= AttachFrame.maxFrameBytes else { throw .tooLarge }
        guard count <= input.remaining else { return nil }
        var frame = ByteReader(try input.raw(count: count))
        self.start += 4 + count
        return try AttachFrame(reading: &frame)
    }
}
