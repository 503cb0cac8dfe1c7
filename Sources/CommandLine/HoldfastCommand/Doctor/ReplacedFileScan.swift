internal import Glibc
internal import HoldfastLinux

/// Finds the jobs that still execute a program or a library which an update has replaced.
package struct ReplacedFileScan: Equatable, Sendable {
    /// The path of one such file for each of those jobs.
    package private(set) var files: [String: String] = [:]
    /// Whether this user may read the memory maps of all processes of the jobs.
    package private(set) var isComplete = true

    /// The directories in which programs create and delete code of their own.
    package static let temporaryPrefixes = [
        "/memfd:", "/SYSV", "/dev/", "/run/", "/tmp/", "/var/tmp/",
    ]

    /// Examines the main processes in `jobs`, and their descendants.
    package init(jobs: [Int32: String], ignoring prefixes: [String] = Self.temporaryPrefixes) {
        var matches = glob_t()
        defer { globfree(&matches) }
        guard !jobs.isEmpty, glob("/proc/[0-9]*", 0, nil, &matches) == 0 else { return }
        let processes = (0..<Int(matches.gl_pathc)).compactMap { index in
            matches.gl_pathv[index].flatMap { Int32(String(cString: $0).dropFirst("/proc/".count)) }
        }
        // The mount option hidepid hides the processes of other users.
        self.isComplete = geteuid() == 0 || Set(jobs.keys).isSubset(of: processes)
        for process in processes {
            let ancestors = sequence(first: process) { ProcStat.parent(of: $0) }.prefix(64)
            guard let job = ancestors.lazy.compactMap({ jobs[$0] }).first, self.files[job] == nil
            else { continue }
            guard let map = ProcFile.text(of: "/proc/\(process)/maps") else {
                if errno == EACCES { self.isComplete = false }
                continue
            }
            self.files[job] = map.split(separator: "\n").lazy.compactMap(Self.replacedFile)
                .first { path in !prefixes.contains { path.starts(with: $0) } }
        }
    }

    /// Returns the path in a line of a memory map (proc_pid_maps(5)) if it is deleted code.
    private static func replacedFile(in line: Substring) -> String? {
        let suffix = " (deleted)"
        guard line.hasSuffix(suffix),
            line.split(separator: " ").dropFirst().first?.contains("x") == true
        else { return nil }
        let path = line.dropLast(suffix.count).drop { $0 != "/" }
        return path.isEmpty ? nil : String(path)
    }
}
