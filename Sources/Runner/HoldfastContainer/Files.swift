import Glibc
import HoldfastLinux

/// Whole-file operations on small files.
enum Files {
    /// Returns the contents of a file, or an empty string if it cannot be read.
    static func read(_ path: String) -> String { ProcFile.text(of: path) ?? "" }

    /// Returns the lines of a file that are not empty.
    static func lines(_ path: String) -> [Substring] { Self.read(path).split(separator: "\n") }

    /// Creates a file that only its owner can read.
    static func write(_ text: String, to path: String) throws(ContainerError) {
        let descriptor = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw ContainerError(cannot: "create \(path)") }
        defer { close(descriptor) }
        let count = Glibc.write(descriptor, text, text.utf8.count)
        guard count == text.utf8.count else {
            throw ContainerError(cannot: "write \(path)", count < 0 ? errno : ENOSPC)
        }
    }

    /// Returns the names in a directory, without those that begin with a dot.
    static func names(in path: String) -> [String] {
        guard let directory = opendir(path) else { return [] }
        defer { closedir(directory) }
        var names: [String] = []
        while let entry = readdir(directory) {
            let start = UnsafeRawPointer(entry) + (MemoryLayout<dirent>.offset(of: \.d_name) ?? 0)
            names.append(String(cString: start.assumingMemoryBound(to: CChar.self)))
        }
        return names.filter { !$0.hasPrefix(".") }
    }
}
