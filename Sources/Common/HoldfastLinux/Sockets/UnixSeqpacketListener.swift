import CHoldfastLinux
import Glibc

/// A listening `SOCK_SEQPACKET` Unix socket with mode 0600.
///
/// A lock file prevents a second listener on the same path.
package final class UnixSeqpacketListener {
    package enum Failure: Error, Equatable {
        /// Another process is listening on the path.
        case inUse
        /// The path exists and is not a socket.
        case notASocket
        case system(SystemCallFailure)
    }

    package let fileDescriptor: Int32
    private let path: String
    /// The lock file, which stays locked while this object lives.
    ///
    /// It is never removed, because the removal would race with another listener.
    private let lock: OwnedDescriptor

    /// Listens on `path`, replacing a stale socket if there is one.
    ///
    /// - Parameters:
    ///   - path: The path of the socket. The lock file is created next to it.
    ///   - owner: The user who may connect in addition to root, or `nil` for the user of this
    ///     process.
    /// - Throws: `Failure` if the path is in use or is not a socket, or if a system call fails.
    package init(path: String, owner: UInt32? = nil) throws(Failure) {
        let lock = (path + ".lock").withCString(holdfast_lock_file)
        guard lock != -EWOULDBLOCK else { throw .inUse }
        guard lock >= 0 else { throw .system(.init(call: "open", errorNumber: -lock)) }
        self.lock = OwnedDescriptor(lock)
        self.path = path
        var status = stat()
        if lstat(path, &status) == 0 {
            guard status.st_mode & S_IFMT == S_IFSOCK else { throw .notASocket }
            unlink(path)
        }
        let fd = path.withCString(holdfast_seqpacket_listen)
        guard fd >= 0 else { throw .system(.init(call: "bind", errorNumber: -fd)) }
        self.fileDescriptor = fd
        if let owner, owner != geteuid(), lchown(path, owner, gid_t.max) != 0 {
            throw .system(.init(call: "chown", errorNumber: errno))
        }
    }

    /// Adopts the socket and the lock file that this process kept open across an exec.
    ///
    /// - Throws: `SystemCallFailure` with `ENOTSOCK`, `EBADF` or `EINVAL` if `fd` is not a
    ///   listening socket.
    package init(
        inherited fd: Int32, lock: Int32, path: String
    ) throws(SystemCallFailure) {
        let listens = try SystemCallFailure.check("getsockopt", holdfast_is_listener(fd))
        guard listens == 1 else { throw SystemCallFailure(call: "listen", errorNumber: EINVAL) }
        try InheritedDescriptor.adopt(lock)
        self.fileDescriptor = try InheritedDescriptor.adopt(fd)
        self.lock = OwnedDescriptor(lock)
        self.path = path
    }

    /// The descriptors of the socket and the lock file, which must stay open across an exec.
    package var descriptors: (socket: Int32, lock: Int32) {
        (self.fileDescriptor, self.lock.rawValue ?? -1)
    }

    /// Accepts a connection and returns it with the peer's user ID, or returns `nil` if none is
    /// pending.
    package func accept() -> (socket: UnixSeqpacketSocket, userID: UInt32)? {
        let fd = holdfast_seqpacket_accept(self.fileDescriptor)
        guard fd >= 0 else { return nil }
        let socket = UnixSeqpacketSocket(fd)
        var peer = holdfast_peer()
        guard holdfast_peer(fd, &peer) == 0 else { return (socket, .max) }
        return (socket, peer.user)
    }

    /// Makes further attempts to connect fail, even while another process has a copy of the socket.
    package func refuseConnections() {
        shutdown(self.fileDescriptor, Int32(SHUT_RD))
    }

    /// Text that is stored in the lock file for the next listener on this path.
    ///
    /// It is empty if there is none, or if another user could have written it.
    package var lockFileContents: String {
        get {
            var status = stat()
            guard let file = self.lock.rawValue, fstat(file, &status) == 0,
                status.st_uid == geteuid(), status.st_mode & 0o022 == 0
            else { return "" }
            var bytes = [UInt8](repeating: 0, count: 8192)
            let count = pread(file, &bytes, bytes.count, 0)
            return String(validating: bytes.prefix(max(0, count)), as: UTF8.self) ?? ""
        }
        set {
            guard let file = self.lock.rawValue else { return }
            let bytes = Array(newValue.utf8)
            ftruncate(file, 0)
            _ = pwrite(file, bytes, bytes.count, 0)
        }
    }

    deinit {
        unlink(self.path)
        close(self.fileDescriptor)
    }
}
