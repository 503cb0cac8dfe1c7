import Glibc

/// The paths of the executables to measure.
///
/// They come from the directory in `HOLDFAST_PROGRAMS`, or else from the benchmark's own.
enum BenchmarkExecutables {
    static let directory: String = {
        if let programs = getenv("HOLDFAST_PROGRAMS") { return String(cString: programs) }
        guard let path = realpath("/proc/self/exe", nil) else { return "." }
        defer { free(path) }
        let executable = String(cString: path)
        return executable.lastIndex(of: "/").map { String(executable[..<$0]) } ?? "."
    }()

    static var cli: String { self.directory + "/holdfast" }
    static var agent: String { self.directory + "/holdfastd" }
    static var guardProgram: String { self.directory + "/holdfast-guard" }

    /// Returns the path of a program in `PATH`.
    static func find(_ name: String) throws(BenchmarkError) -> String {
        let directories = getenv("PATH").map { String(cString: $0) } ?? ""
        let paths = directories.split(separator: ":").map { "\($0)/\(name)" }
        guard let path = paths.first(where: { access($0, X_OK) == 0 }) else {
            throw BenchmarkError("cannot find '\(name)' in PATH; see Tests/Benchmark/README.md")
        }
        return path
    }

    /// Creates or replaces a file.
    static func write(_ text: String, to path: String, mode: mode_t = 0o644) throws(BenchmarkError)
    {
        let file = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, mode)
        defer { close(file) }
        guard Glibc.write(file, text, text.utf8.count) == text.utf8.count else {
            throw .system("write \(path)")
        }
    }

    static func fileMegabytes(_ path: String) throws(BenchmarkError) -> Double {
        var status = stat()
        guard stat(path, &status) == 0 else { throw .system("find \(path)") }
        return Double(status.st_size) / 1e6
    }
}
