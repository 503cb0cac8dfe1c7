/// A persistent, blocking HTTP connection that carries one request at a time.
final class BlockingHTTPConnection {
    let socket: BufferedSocket
    /// The header lines of each request, without the last line break.
    var headers = "host: localhost"

    init(unixSocket path: String) throws(BenchmarkError) {
        self.socket = try BufferedSocket(unixSocket: path)
    }

    init(port: UInt16) throws(BenchmarkError) {
        self.socket = try BufferedSocket(port: port)
    }

    /// Sends a request and returns the complete response body.
    ///
    /// Throws `BenchmarkError` unless the status is 200.
    @discardableResult
    func request(_ method: String, _ path: String, _ body: [UInt8] = []) throws(BenchmarkError)
        -> [UInt8]
    {
        try self.send(method, path, body)
        return try self.readResponse()
    }

    /// Sends a request that has a chunked response.
    ///
    /// Call `nextChunk` to read the chunks.
    func startStream(_ method: String, _ path: String, _ body: [UInt8]) throws(BenchmarkError) {
        try self.send(method, path, body)
        let head = try self.readHead()
        guard head.status == 200, head.byteCount == nil else {
            throw BenchmarkError("\(method) \(path) returned status \(head.status)")
        }
    }

    /// Reads one chunk of a chunked response.
    ///
    /// - Returns: The chunk, or `nil` at the end of the response.
    func nextChunk() throws(BenchmarkError) -> [UInt8]? {
        let line = try self.readLine()
        guard let count = Int(line, radix: 16) else {
            throw BenchmarkError("invalid chunk size '\(line)'")
        }
        let chunk = try self.readBytes(count)
        _ = try self.readLine()
        return count == 0 ? nil : chunk
    }

    func send(_ method: String, _ path: String, _ body: [UInt8]) throws(BenchmarkError) {
        let head =
            "\(method) \(path) HTTP/1.1\r\n\(self.headers)\r\ncontent-length: \(body.count)\r\n\r\n"
        try self.socket.send(Array(head.utf8) + body)
    }

    /// Reads a complete response and returns its body.
    ///
    /// Throws `BenchmarkError` unless the status is 200.
    func readResponse() throws(BenchmarkError) -> [UInt8] {
        let head = try self.readHead()
        var body: [UInt8] = []
        if let count = head.byteCount {
            body = try self.readBytes(count)
        } else {
            while let chunk = try self.nextChunk() { body += chunk }
        }
        guard head.status == 200 else {
            throw BenchmarkError("status \(head.status): \(String(decoding: body, as: UTF8.self))")
        }
        return body
    }

    /// Reads the head of a response, and returns the value of the header `name`.
    func readHeader(_ name: String) throws(BenchmarkError) -> String {
        var lines = [try self.readLine()]
        while lines.last != "" { lines.append(try self.readLine()) }
        guard let line = lines.first(where: { $0.hasPrefix(name + ": ") }) else {
            throw BenchmarkError("the response '\(lines[0])' has no header '\(name)'")
        }
        return String(line.dropFirst(name.count + 2))
    }

    private func readHead() throws(BenchmarkError) -> (status: Int, byteCount: Int?) {
        let code = try self.readLine().utf8.dropFirst("HTTP/1.1 ".utf8.count).prefix(3)
        guard let status = Int(Substring(code)) else { throw BenchmarkError("this is not HTTP") }
        let lengthName = "content-length: ".utf8
        var byteCount: Int?
        while true {
            let line = try self.readLine().utf8
            guard !line.isEmpty else { return (status, byteCount) }
            // Setting the bit 0x20 converts a letter to lower case.
            if line.starts(with: lengthName, by: { $0 | 0x20 == $1 }) {
                byteCount = Int(Substring(line.dropFirst(lengthName.count)))
            }
        }
    }

    private func readLine() throws(BenchmarkError) -> String {
        while true {
            let unread = self.socket.unread
            if let end = unread.firstIndex(of: UInt8(ascii: "\n")) {
                self.socket.consume(end + 1 - unread.startIndex)
                return String(decoding: unread[..<end].dropLast(), as: UTF8.self)
            }
            try self.socket.receive()
        }
    }

    private func readBytes(_ count: Int) throws(BenchmarkError) -> [UInt8] {
        while self.socket.unread.count < count { try self.socket.receive() }
        defer { self.socket.consume(count) }
        return Array(self.socket.unread.prefix(count))
    }
}
