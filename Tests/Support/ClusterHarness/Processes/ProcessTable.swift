import Glibc

/// Reads /proc to inspect processes that a test did not start itself.
enum ProcessTable {
    /// Returns whether the process exists and is not a zombie.
    static func isAlive(_ pid: Int32) -> Bool {
        guard let state = Self.state(pid) else { return false }
        return state != "Z" && state != "X"
    }

    /// Returns the state letter of the process from proc_pid_stat(5), or `nil` if the process does
    /// not exist.
    static func state(_ pid: Int32) -> Character? {
        let text = TestFile.read("/proc/\(pid)/stat")
        guard let end = text.lastIndex(of: ")") else { return nil }
        return text[end...].dropFirst(2).first
    }

    /// The process ID of a kernel thread, or `nil` if kernel threads are not visible in this PID
    /// namespace.
    static var kernelThread: Int32? {
        TestFile.read("/proc/2/comm").hasPrefix("kthreadd") ? 2 : nil
    }

    /// Returns the IDs of the live processes, other than this one, whose command line or
    /// environment contains `text`.
    static func find(containing text: String) -> [Int32] {
        guard let directory = opendir("/proc") else { return [] }
        defer { closedir(directory) }
        var found: [Int32] = []
        while let entry = readdir(directory) {
            let name = withUnsafeBytes(of: &entry.pointee.d_name) { bytes in
                String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self)
            }
            guard let pid = Int32(name), pid != getpid(), Self.isAlive(pid) else {
                continue
            }
            if TestFile.read("/proc/\(name)/cmdline").contains(text)
                || TestFile.read("/proc/\(name)/environ").contains(text)
            {
                found.append(pid)
            }
        }
        return found.sorted()
    }
}
