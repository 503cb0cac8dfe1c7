/// A persistent gRPC connection that carries one unary call at a time.
///
/// It implements only the part of HTTP/2 (RFC 9113) that such calls need. A full gRPC library would
/// spend more CPU time per call than the HTTP client does, on the cores that etcd also needs.
final class GRPCConnection {
    private enum FrameType: UInt8 {
        case data = 0
        case headers = 1
        case resetStream = 3
        case settings = 4
        case ping = 6
        case goAway = 7
        case windowUpdate = 8
    }

    /// The flag that ends a stream, and that acknowledges settings and pings.
    private static let endFlag: UInt8 = 1
    private static let endHeadersFlag: UInt8 = 4
    private static let frameHeaderBytes = 9
    /// The compression flag and the length that precede each gRPC message.
    private static let messageHeaderBytes = 5

    let socket: BufferedSocket
    private var stream = -1
    private var response: [UInt8] = []

    init(port: UInt16) throws(BenchmarkError) {
        self.socket = try BufferedSocket(port: port)
        // A window of 1 GiB lasts for the whole benchmark.
        try self.socket.send(
            Array("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".utf8) + Self.frame(.settings, [])
                + Self.frame(.windowUpdate, Self.bigEndian(1 << 30)))
    }

    /// Calls a method and returns its response.
    @discardableResult
    func call(_ method: String, _ request: ProtobufMessage) throws(BenchmarkError)
        -> ProtobufMessage
    {
        try self.send(method, request)
        while try !self.receive() {}
        return ProtobufMessage(bytes: Array(self.response.dropFirst(Self.messageHeaderBytes)))
    }

    /// Starts a call, whose `method` is a path such as `/etcdserverpb.KV/Put`.
    func send(_ method: String, _ request: ProtobufMessage) throws(BenchmarkError) {
        self.stream += 2
        self.response.removeAll(keepingCapacity: true)
        // The numbers are indexes of HPACK's static table (RFC 7541): `:method: POST`,
        // `:scheme: http`, `:path`, `:authority` and `content-type`.
        var headers: [UInt8] = [0x83, 0x86]
        for (name, value) in [([4], method), ([1], "etcd"), ([15, 16], "application/grpc")]
            as [([UInt8], String)]
        {
            headers += name
            headers.append(UInt8(value.utf8.count))
            headers += value.utf8
        }
        let message = [0] + Self.bigEndian(request.bytes.count) + request.bytes
        try self.socket.send(
            Self.frame(.headers, headers, flags: Self.endHeadersFlag, stream: self.stream)
                + Self.frame(.data, message, flags: Self.endFlag, stream: self.stream))
    }

    /// Reads from the socket once, and returns whether the current call has completed.
    func receive() throws(BenchmarkError) -> Bool {
        try self.socket.receive()
        var isComplete = false
        while case let unread = self.socket.unread, unread.count >= Self.frameHeaderBytes {
            let length = unread.prefix(3).reduce(0) { $0 << 8 | Int($1) }
            let payload = unread.dropFirst(Self.frameHeaderBytes).prefix(length)
            guard payload.count == length else { break }
            self.socket.consume(Self.frameHeaderBytes + length)
            let hasEndFlag = unread[unread.startIndex + 4] & Self.endFlag != 0
            switch FrameType(rawValue: unread[unread.startIndex + 3]) {
            case .data: self.response += payload
            case .headers where hasEndFlag:
                // A failed call has a status and no message.
                guard !self.response.isEmpty else { throw BenchmarkError("a gRPC call failed") }
                isComplete = true
            case .settings where !hasEndFlag:
                try self.socket.send(Self.frame(.settings, [], flags: Self.endFlag))
            case .ping where !hasEndFlag:
                try self.socket.send(Self.frame(.ping, Array(payload), flags: Self.endFlag))
            case .resetStream, .goAway: throw BenchmarkError("the server canceled a gRPC call")
            default: break
            }
        }
        return isComplete
    }

    private static func frame(
        _ type: FrameType, _ payload: [UInt8], flags: UInt8 = 0, stream: Int = 0
    ) -> [UInt8] {
        var frame = Array(Self.bigEndian(payload.count).dropFirst())
        frame += [type.rawValue, flags]
        return frame + Self.bigEndian(stream) + payload
    }

    private static func bigEndian(_ value: Int) -> [UInt8] {
        withUnsafeBytes(of: UInt32(value).bigEndian) { Array($0) }
    }
}
