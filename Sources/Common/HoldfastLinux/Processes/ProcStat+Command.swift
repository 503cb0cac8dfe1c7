import CHoldfastLinux
import Glibc

/// Queries that read a single fact from /proc.
extension ProcStat {
    private static let maxCommandBytes = 200

    /// Returns the command line of a process, joined with spaces and truncated, or `nil` if it has
    /// none, like a kernel thread.
    ///
    /// It reads `cmdline` (proc(5)), which blocks for as long as the process holds the lock on its
    /// address space.
    package static func command(of processID: Int32) -> String? {
        let bytes = Self.head(of: "/proc/\(processID)/cmdline", count: Self.maxCommandBytes + 2)
        guard !bytes.isEmpty else { return nil }
        let words = Array(bytes.split(separator: 0).joined(separator: [UInt8(ascii: " ")]))
        let text = String(decoding: words.prefix(Self.maxCommandBytes), as: UTF8.self)
        return bytes.count > Self.maxCommandBytes + 1 ? text + "…" : text
    }

    /// Returns the parent PID of a process, or `nil` if the process is gone.
    ///
    /// It reads `status`, which unlike `stat` does not block during an exec of the process.
    package static func parent(of processID: Int32) -> Int32? {
        var process = holdfast_process()
        return holdfast_read_status(processID, &process) == 0 ? process.parent : nil
    }

    /// Returns the effective user ID of a process, or `nil` if the process is gone.
    ///
    /// It only looks up the owner of /proc/PID, which never blocks.
    package static func effectiveUserID(of processID: Int32) -> UInt32? {
        var status = stat()
        return stat("/proc/\(processID)", &status) == 0 ? status.st_uid : nil
    }

    private static func head(of path: String, count: Int) -> [UInt8] {
        let file = Glibc.open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { return [] }
        defer { close(file) }
        var bytes = [UInt8](repeating: 0, count: count)
        let length = Glibc.read(file, &bytes, count)
        return Array(bytes.prefix(max(0, length)))
    }
}
