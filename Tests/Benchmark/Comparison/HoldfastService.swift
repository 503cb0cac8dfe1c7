/// Holdfast, called by HTTP on the Unix sockets of its hosts.
struct HoldfastService: CoordinationService {
    private struct Values: ValueClient {
        private static let body = Array(#"{"text":"0123456789abcdef","replace":true}"#.utf8)

        let connection: BlockingHTTPConnection

        var descriptor: Int32 { self.connection.socket.descriptor }

        func startPut(_ key: String) throws {
            try self.connection.send("PUT", "/v1/kv/default/" + key, Self.body)
        }

        func startGet(_ key: String) throws {
            try self.connection.send("GET", "/v1/kv/default/" + key, [])
        }

        func receive() throws -> Bool {
            _ = try self.connection.readResponse()
            return true
        }
    }

    /// A lock with the scope `connection`, which a second connection releases.
    private final class Lock: LockClient {
        private let path: String
        private let body: [UInt8]
        private let holding: BlockingHTTPConnection
        private let releasing: BlockingHTTPConnection
        private var id = ""

        init(_ key: String, socket: String, holder: Int32, onLost: String) throws {
            self.path = "/v1/locks/\(key)"
            self.body = Array(
                #"{"pid":\#(holder),"scope":"connection","on_lost":"\#(onLost)"}"#.utf8)
            self.holding = try BlockingHTTPConnection(unixSocket: socket)
            self.releasing = try BlockingHTTPConnection(unixSocket: socket)
        }

        func lock() throws {
            try self.holding.startStream("POST", self.path, self.body)
            while let chunk = try self.holding.nextChunk() {
                for line in chunk.split(separator: UInt8(ascii: "\n")) {
                    let words = line.split(separator: UInt8(ascii: "\""))
                    guard Self.value(of: "state", in: words) == "held" else { continue }
                    self.id = Self.value(of: "id", in: words) ?? ""
                    return
                }
            }
            throw BenchmarkError("the lock was refused")
        }

        func unlock() throws {
            try self.releasing.request("DELETE", "\(self.path)?id=\(self.id)")
            while try self.holding.nextChunk() != nil {}
        }

        /// Returns a string field of a JSON document that was split at its quotation marks.
        private static func value(of name: String, in words: [ArraySlice<UInt8>]) -> String? {
            words.drop { !$0.elementsEqual(name.utf8) }.dropFirst(2).first
                .map { String(decoding: $0, as: UTF8.self) }
        }
    }

    let sockets: [String]
    /// The process that holds the locks.
    ///
    /// It must not be the benchmark, because the guard kills lock holders at the lease deadline.
    let holder: Int32
    /// A running job, which `readCommand` looks up.
    let job: String
    /// What happens to a lock's holder when its host loses the lease.
    var onLost = "kill"

    func valueClient(_ number: Int) throws -> any ValueClient {
        Values(connection: try BlockingHTTPConnection(unixSocket: self.sockets[number % 3]))
    }

    func lockClient(_ number: Int, key: String) throws -> any LockClient {
        try Lock(key, socket: self.sockets[number % 3], holder: self.holder, onLost: self.onLost)
    }

    var readCommand: [String] { self.command("whereis", self.job) }
    var lockCommand: [String] { self.command("lock", "command") + ["--", "/bin/true"] }

    private func command(_ name: String, _ key: String) -> [String] {
        [BenchmarkExecutables.cli, name, "--socket", self.sockets[0], key]
    }
}
