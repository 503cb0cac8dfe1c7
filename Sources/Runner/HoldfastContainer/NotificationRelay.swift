import Glibc

/// Passes sd_notify(3) messages from the container to the runner.
///
/// The container cannot use the runner's socket, because it may have another network namespace and
/// its process IDs mean nothing on the host.
struct NotificationRelay {
    /// The path of the socket inside the container.
    static let containerPath = "/run/holdfast-notify.sock"

    private let runnerAddress = getenv("NOTIFY_SOCKET").map { String(cString: $0) }
    private let sender = Self.makeSocket()
    private let receiver = Self.makeSocket()

    /// Binds the container's socket at `path`, where each message raises SIGIO.
    func listen(at path: String) throws(ContainerError) {
        guard Self.withAddress(path, { bind(self.receiver, $0, $1) }) == 0, chmod(path, 0o666) == 0,
            fcntl(self.receiver, F_SETOWN, getpid()) == 0,
            fcntl(self.receiver, F_SETFL, O_ASYNC | O_NONBLOCK) == 0
        else { throw ContainerError(cannot: "create \(path)") }
    }

    /// Sends a message to the runner.
    func send(_ message: String) {
        guard let address = self.runnerAddress else { return }
        _ = Self.withAddress(address) {
            sendto(self.sender, message, message.utf8.count, 0, $0, $1)
        }
    }

    /// Passes on the waiting messages, and returns whether one of them had `READY=1`.
    ///
    /// That line is held back. The queue is short, so 1,000 messages empty it unless the container
    /// keeps sending, which raises another signal.
    func relay() -> Bool {
        var isReady = false
        var buffer = [UInt8](repeating: 0, count: 4096)
        for _ in 0..<1000 {
            let count = recv(self.receiver, &buffer, buffer.count, Int32(MSG_DONTWAIT))
            guard count >= 0 else { break }
            // The runner splits bytes. Splitting characters would miss the end of a line in CR LF.
            let lines = buffer[..<count].split(separator: UInt8(ascii: "\n")).map {
                String(decoding: $0, as: UTF8.self)
            }
            if lines.contains("READY=1") { isReady = true }
            let passed = lines.filter { line in
                ["STATUS=", "WATCHDOG", "EXTEND_TIMEOUT_USEC="].contains { line.hasPrefix($0) }
            }
            if !passed.isEmpty { self.send(passed.joined(separator: "\n")) }
        }
        return isReady
    }

    private static func makeSocket() -> Int32 {
        socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
    }

    /// Calls `body` with the address of a path, or of an abstract name that begins with `@`.
    private static func withAddress<Result>(
        _ name: String, _ body: (UnsafePointer<sockaddr>, socklen_t) -> Result
    ) -> Result {
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        var bytes = Array(name.utf8.prefix(MemoryLayout.size(ofValue: address.sun_path)))
        if bytes.first == UInt8(ascii: "@") { bytes[0] = 0 }
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: bytes) }
        let length = socklen_t(MemoryLayout<sa_family_t>.size + bytes.count)
        return withUnsafePointer(to: address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { body($0, length) }
        }
    }
}
