package import HoldfastCore

/// A message between the APIs of two hosts: one reads the log of a key at the other.
///
/// The reader says how much room it has, and gets no more.
package enum RelayFrame: Hashable, Sendable {
    case readLog(id: UInt64, Key, lines: UInt32, follow: Bool, filter: LogFilter = LogFilter())
    /// The request has arrived. Finding the first part may take much longer than this answer.
    case accepted(id: UInt64)
    /// The log has ended, or nothing is sent under this id.
    case end(id: UInt64)
    /// The reader has gone away.
    case cancel(id: UInt64)
    /// The bytes that follow the first `offset` ones; `isLast` if nothing comes after them.
    case part(id: UInt64, offset: UInt64, LogPart, isLast: Bool)
    /// The reader has the first `offset` bytes, and room for `room` more.
    ///
    /// `again` says that the reader has waited for long, so that parts may be lost.
    case room(id: UInt64, offset: UInt64, room: UInt32, again: Bool)

    /// How much room a reader has before it says anything.
    package static let firstRoom = 32 * 1024

    private static let version: UInt8 = 1

    package func encode() -> [UInt8] {
        var out = ByteWriter()
        out.write(Self.version)
        switch self {
        case .readLog(let id, let key, let lines, let follow, let filter):
            out.write(UInt8(1))
            out.write(id)
            out.write(key.text)
            out.write(lines)
            out.write(follow)
            out.write(filter.runs.lowerBound)
            out.write(filter.runs.upperBound)
            out.write(filter.since) { $0.write($1) }
            out.write(filter.isStamped)
            out.write(filter.awaitsEnd)
        case .accepted(let id):
            out.write(UInt8(2))
            out.write(id)
        case .end(let id):
            out.write(UInt8(3))
            out.write(id)
        case .cancel(let id):
            out.write(UInt8(4))
            out.write(id)
        case .part(let id, let offset, let part, let isLast):
            out.write(UInt8(5))
            out.write(id)
            out.write(offset)
            out.write(part.run)
            out.write(part.lineCount)
            out.write(part.bytes)
            out.write(isLast)
        case .room(let id, let offset, let room, let again):
            out.write(UInt8(6))
            out.write(id)
            out.write(offset)
            out.write(room)
            out.write(again)
        }
        return out.bytes
    }

    package init(decoding bytes: [UInt8]) throws(MalformedBytes) {
        var input = ByteReader(bytes)
        guard try input.byte() == Self.version else { throw .unknown }
        let tag = try input.byte()
        let id: UInt64 = try input.integer()
        switch tag {
        case 1:
            let text = try input.text(limit: Limits.keyBytes)
            guard let key = try? Key(text) else { throw .badText }
            self = .readLog(
                id: id, key, lines: try input.integer(), follow: try input.bool(),
                filter: try input.logFilter())
        case 2: self = .accepted(id: id)
        case 3: self = .end(id: id)
        case 4: self = .cancel(id: id)
        case 5:
            let offset: UInt64 = try input.integer()
            let run: UInt64 = try input.integer()
            let lineCount: UInt32 = try input.integer()
            let bytes = try input.blob(limit: Limits.peerFrameBytes)
            self = .part(
                id: id, offset: offset, LogPart(bytes, run: run, lineCount: lineCount),
                isLast: try input.bool())
        case 6:
            self = .room(
                id: id, offset: try input.integer(), room: try input.integer(),
                again: try input.bool())
        default: throw .unknown
        }
        try input.finish()
    }
}

extension ByteReader {
    fileprivate mutating func logFilter() throws(MalformedBytes) -> LogFilter {
        let first: Token = try self.integer()
        var filter = LogFilter(
            runs: first...(try self.integer(in: first...Token.max)),
            since: try self.optional { (r) throws(MalformedBytes) in try r.wallTime() },
            isStamped: try self.bool())
        filter.awaitsEnd = try self.bool()
        return filter
    }
}
