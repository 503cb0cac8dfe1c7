import Glibc

/// Reads the memory, CPU and scheduling statistics of a process from `/proc`.
enum ProcessMetrics {
    /// Returns a field of `/proc/PID/smaps_rollup`, such as `Rss` or `Pss`, in kilobytes.
    static func memoryKilobytes(_ processID: pid_t, _ name: String) throws(BenchmarkError) -> Double
    {
        let text = try Self.read("/proc/\(processID)/smaps_rollup")
        let line = text.split(separator: "\n").first { $0.hasPrefix("\(name):") }
        let words = line?.split(separator: " ") ?? []
        guard words.count > 1, let kilobytes = Double(words[1]) else {
            throw BenchmarkError("cannot read the memory of process \(processID)")
        }
        return kilobytes
    }

    /// Returns the CPU time used by all threads of a process, in seconds.
    ///
    /// The resolution is 10 ms.
    static func cpuSeconds(_ processID: pid_t) throws(BenchmarkError) -> Double {
        let text = try Self.read("/proc/\(processID)/stat")
        let fields = text[(text.lastIndex(of: ")") ?? text.startIndex)...].split(separator: " ")
        guard fields.count > 13, let user = Double(fields[12]), let system = Double(fields[13])
        else { throw BenchmarkError("cannot read the times of process \(processID)") }
        return (user + system) / Double(sysconf(Int32(_SC_CLK_TCK)))
    }

    /// Returns the number of bytes that a process has written to sockets, pipes and files.
    static func writtenBytes(_ processID: pid_t) throws(BenchmarkError) -> Double {
        let lines = try Self.read("/proc/\(processID)/io").split(separator: "\n")
        let count = lines.first { $0.hasPrefix("wchar: ") }.flatMap { Double($0.dropFirst(7)) }
        guard let count else { throw BenchmarkError("cannot read the output of \(processID)") }
        return count
    }

    /// Returns the number of voluntary context switches of all threads of a process.
    static func wakeUps(_ processID: pid_t) throws(BenchmarkError) -> Double {
        guard let directory = opendir("/proc/\(processID)/task") else {
            throw .system("list the threads of process \(processID)")
        }
        defer { closedir(directory) }
        var count = 0.0
        while let entry = readdir(directory) {
            let name = withUnsafeBytes(of: &entry.pointee.d_name) { bytes in
                String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self)
            }
            guard Int32(name) != nil else { continue }
            let text = try Self.read("/proc/\(processID)/task/\(name)/status")
            for line in text.split(separator: "\n")
            where line.hasPrefix("voluntary_ctxt_switches:") {
                count += Double(line.split(separator: "\t").last ?? "") ?? 0
            }
        }
        return count
    }

    /// Returns the entire contents of a file, such as one in `/proc`.
    static func read(_ path: String) throws(BenchmarkError) -> String {
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { throw .system("open \(path)") }
        defer { close(file) }
        var bytes: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 16_384)
        while true {
            let count = Glibc.read(file, &chunk, chunk.count)
            guard count >= 0 else { throw .system("read \(path)") }
            guard count > 0 else { return String(decoding: bytes, as: UTF8.self) }
            bytes += chunk[..<count]
        }
    }
}
