/// The request of an `http` probe, and the evaluation of its response.
package struct HTTPProbe: Sendable {
    /// A PROXY protocol version 2 header with the command LOCAL, which is meant for health checks.
    package static let proxyHeader: [UInt8] = Array("\r\n\r\n\0\r\nQUIT\n".utf8) + [0x20, 0, 0, 0]

    private static let headLimit = 8192

    private let path: String
    private let hostName: String
    /// The received bytes that are not part of an interim response.
    private var head: [UInt8] = []
    /// The status code of the final response, once it is known.
    private var status: Int?

    package init(path: String, namesLocalhost: Bool = false) {
        self.path = path
        self.hostName = namesLocalhost ? "localhost" : "127.0.0.1"
    }

    /// Returns the request, whose `Host` field names `port` if there is one.
    package func request(host: String? = nil, port: UInt16?) -> [UInt8] {
        var bytes = Array("GET ".utf8)
        for byte in self.path.utf8 {
            if byte > 0x20, byte < 0x7F {
                bytes.append(byte)
            } else {
                bytes += ((byte < 16 ? "%0" : "%") + String(byte, radix: 16, uppercase: true)).utf8
            }
        }
        let host = port.map { "\(host ?? self.hostName):\($0)" } ?? "localhost"
        bytes += " HTTP/1.1\r\nHost: \(host)\r\nUser-Agent: holdfast-run\r\n".utf8
        return bytes + "Accept: */*\r\nConnection: close\r\n\r\n".utf8
    }

    /// Whether the status is known, so that the rest of the response does not matter.
    package var isDecided: Bool { self.status != nil || self.head.count > Self.headLimit }

    package mutating func receive(_ chunk: [UInt8]) {
        guard !self.isDecided else { return }
        self.head += chunk
        while self.head.contains(0x0A) {
            let line = String(decoding: self.head.prefix { $0 >= 0x20 }, as: UTF8.self)
            let words = line.fields(separatedBy: " ")
            let code = words.count > 1 && line.suffix(after: "HTTP/") != nil ? Int(words[1]) : nil
            guard let code, code >= 100, code < 200 else {
                self.status = code ?? 0
                return
            }
            guard let end = self.endOfHead else { return }
            self.head.removeFirst(end)
        }
    }

    /// The offset after the first empty line.
    private var endOfHead: Int? {
        var length = 0
        for (index, byte) in self.head.enumerated() where byte != 0x0D {
            if byte == 0x0A, length == 0 { return index + 1 }
            length = byte == 0x0A ? 0 : length + 1
        }
        return nil
    }

    /// The reason that the probe has failed if the response ends here, or `nil` if it has passed.
    package var failure: RunStepFailure? {
        if let status = self.status, status >= 200, status < 400 { return nil }
        // Every user can read the message, and the path may contain a credential.
        let request = "the HTTP probe"
        if let status = self.status, status >= 400, status < 1000 {
            return RunStepFailure("\(request) returned status \(status)")
        }
        return RunStepFailure(
            self.head.isEmpty
                ? "\(request) got no response before the connection was closed"
                : "\(request) got a response that is not HTTP")
    }
}
