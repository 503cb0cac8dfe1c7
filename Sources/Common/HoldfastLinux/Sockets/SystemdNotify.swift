import Glibc

/// Sends the guard's status to the service manager if `NOTIFY_SOCKET` is set (sd_notify(3)).
///
/// Any user can fill the manager's socket, so a send waits up to a minute for buffer space (G14).
/// The guard is linked statically, so unlike the agent it cannot use libsystemd.
package enum SystemdNotify {
    /// How long `notify` waits for buffer space in the service manager's socket.
    private static let sendTimeoutSeconds = 60

    /// Sends a notification.
    ///
    /// - Parameters:
    ///   - state: Newline-separated assignments, such as `READY=1` and `STATUS=...`.
    ///   - waits: Whether to wait for buffer space.
    /// - Returns: `false` if there was no buffer space. Other errors are ignored.
    @discardableResult
    package static func notify(_ state: String, waits: Bool = true) -> Bool {
        guard let path = getenv("NOTIFY_SOCKET").map({ String(cString: $0) }) else { return true }
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        var name = Array(path.utf8)
        guard name.count < MemoryLayout.size(ofValue: address.sun_path), !name.isEmpty else {
            return true
        }
        // A leading '@' denotes an abstract socket name, which starts with a NUL.
        if name[0] == UInt8(ascii: "@") { name[0] = 0 }
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: name) }
        let length = socklen_t(MemoryLayout<sa_family_t>.size + name.count)
        let file = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
        guard file >= 0 else { return true }
        defer { close(file) }
        var timeout = timeval(tv_sec: Self.sendTimeoutSeconds, tv_usec: 0)
        setsockopt(file, SOL_SOCKET, SO_SNDTIMEO, &timeout, socklen_t(MemoryLayout<timeval>.size))
        let bytes = Array(state.utf8)
        return withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                let flags = Int32(MSG_NOSIGNAL) | (waits ? 0 : Int32(MSG_DONTWAIT))
                return sendto(file, bytes, bytes.count, flags, $0, length) >= 0 || errno != EAGAIN
            }
        }
    }
}
