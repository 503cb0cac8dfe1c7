package import HoldfastCore

/// A message of the protocol by which one host reads a job's log from another.
///
/// The reader advertises a flow-control window, which the sender does not exceed.
package enum LogRelayMessage: Hashable, Sendable {
    case readLog(
        id: UInt64, Key, lines: UInt32, follow: Bool,
        filter: JobLogReadOptions = JobLogReadOptions())
    /// Acknowledges a read request.
    ///
    /// Finding the first chunk may take much longer than this acknowledgment.
    case accepted(id: UInt64)
    /// The log has ended, or the sender has no stream with this ID.
    case end(id: UInt64)
    /// The reader has canceled the stream.
    case cancel(id: UInt64)
    /// The chunk that starts at byte `offset` of the stream.
    ///
    /// `isLast` marks the end of the stream.
    case chunk(id: UInt64, offset: UInt64, LogChunk, isLast: Bool)
    /// The reader has received the first `offset` bytes and accepts `window` more.
    ///
    /// `retransmit` means that the reader has waited a long time, so chunks may have been lost.
    case windowUpdate(id: UInt64, offset: UInt64, window: UInt32, retransmit: Bool)

    /// The size of the flow-control window, which the sender may use before the first window
    /// update.
    package static let windowBytes = 32 * 1024

    func write(to out: inout ByteWriter) {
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
            out.write(filter.hasTimestamps)
            out.write(filter.followsUntilExit)
        case .accepted(let id):
            out.write(UInt8(2))
            out.write(id)
        case .end(let id):
            out.write(UInt8(3))
            out.write(id)
        case .cancel(let id):
            out.write(UInt8(4))
            out.write(id)
        case .chunk(let id, let offset, let part, let isLast):
            out.write(UInt8(5))
            out.write(id)
            out.write(offset)
            out.write(part.run)
            out.write(part.lineCount)
            out.write(part.bytes)
            out.write(isLast)
        case .windowUpdate(let id, let offset, let window, let retransmit):
            out.write(UInt8(6))
            out.write(id)
            out.write(offset)
            out.write(window)
            out.write(retransmit)
        }
    }

    init(reading input: inout ByteReader) throws(WireFormatError) {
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
            self = .chunk(
                id: id, offset: offset, LogChunk(bytes, run: run, lineCount: lineCount),
                isLast: try input.bool())
        case 6:
            self = .windowUpdate(
                id: id, offset: try input.integer(), window: try input.integer(),
                retransmit: try input.bool())
        default: throw .unknown
        }
    }
}

extension ByteReader {
    fileprivate mutating func logFilter() throws(WireFormatError) -> JobLogReadOptions {
        let first: Token = try self.integer()
        var filter = JobLogReadOptions(
            runs: first...(try self.integer(in: first...Token.max)),
            since: try self.optional { (r) throws(WireFormatError) in try r.wallTime() },
            hasTimestamps: try self.bool())
        filter.followsUntilExit = try self.bool()
        return filter
    }
}
