internal import CHoldfastLinux
internal import Glibc
internal import Synchronization

/// Recognizes a client that runs in a container or a sandbox.
///
/// An image or a sandbox chooses the user ID of such a process, so the ID says nothing about who
/// controls it. None of the files that are read here can block.
package enum ClientConfinement {
    private static let sysAdmin: UInt64 = 1 << 21
    private static let ownLevel = Self.field("NSpid", in: Self.read("self/status")).count
    private static let ownUserMap = Self.read("self/uid_map")
    private static let reference = Atomic<Int32>(1)
    /// Whether an unconfined process has `CAP_SYS_ADMIN`, which none has if the agent runs in a container.
    private static let hostHasSysAdmin = Self.hasSysAdmin(
        "CapBnd", Self.read("\(Self.reference.load(ordering: .relaxed))/status"))

    /// Makes the parent process the standard for an unconfined client, instead of process 1.
    ///
    /// A sandbox that shares the host's process IDs does not contain process 1. Call this before the first client connects.
    package static func compareWithParent() { Self.reference.store(getppid(), ordering: .relaxed) }

    /// Returns whether the peer of a Unix socket is in another PID or user namespace, or has lost
    /// `CAP_SYS_ADMIN`.
    ///
    /// A peer that has exited counts as confined, because its PID may have been reused.
    package static func applies(to peer: APIClientIdentity) -> Bool {
        guard let socket = peer.socket, peer.processID > 0 else { return true }
        var pidfd = holdfast_peer_pidfd(socket)
        if pidfd == -ENOPROTOOPT { pidfd = holdfast_pidfd_open(peer.processID) }
        guard pidfd >= 0 else { return true }
        defer { close(pidfd) }
        // This file lists the PIDs even if /proc hides the processes of other users.
        let numbers = Self.field("NSpid", in: Self.read("self/fdinfo/\(pidfd)"))
        guard numbers.count == Self.ownLevel, let number = numbers.first else { return true }
        if let status = Self.read("\(number)/status") {
            let sets = peer.userID == 0 ? ["CapBnd", "CapPrm"] : ["CapBnd"]
            guard !Self.hostHasSysAdmin || sets.allSatisfy({ Self.hasSysAdmin($0, status) }),
                Self.read("\(number)/uid_map") == Self.ownUserMap
            else { return true }
        } else if ![ENOENT, EPERM, EACCES].contains(errno) {
            return true
        }
        return holdfast_poll_one(pidfd, 0) != 0
    }

    private static func hasSysAdmin(_ set: String, _ status: [UInt8]?) -> Bool {
        let bits = Self.field(set, in: status).first.flatMap { UInt64($0, radix: 16) }
        return (bits ?? .max) & Self.sysAdmin != 0
    }

    /// Returns the values of a line such as `NSpid:\t7\t1`, which is not the first line.
    private static func field(_ name: String, in text: [UInt8]?) -> [String] {
        ((text ?? []) + [0]).withUnsafeBytes { bytes in
            guard let text = bytes.baseAddress?.assumingMemoryBound(to: CChar.self),
                let line = strstr(text, "\n\(name):")
            else { return [] }
            let start = line + name.utf8.count + 2
            return UnsafeRawBufferPointer(start: start, count: Int(strcspn(start, "\n")))
                .split(separator: 0x09).map { String(decoding: $0, as: UTF8.self) }
        }
    }

    /// Returns the contents of a file in /proc, or `nil` with the reason in `errno`.
    private static func read(_ path: String) -> [UInt8]? {
        let file = openat(AT_FDCWD, "/proc/" + path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { return nil }
        defer { close(file) }
        var text: [UInt8] = []
        return withUnsafeTemporaryAllocation(byteCount: 1024, alignment: 1) { buffer in
            while true {
                let count = Glibc.read(file, buffer.baseAddress, buffer.count)
                guard count >= 0 else { return nil }
                text += buffer.prefix(count)
                if count < buffer.count { return text }
            }
        }
    }
}
