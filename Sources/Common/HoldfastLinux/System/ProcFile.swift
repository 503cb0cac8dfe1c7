import Glibc

/// Reads small files whose size is not known in advance, such as those in /proc.
package enum ProcFile {
    /// Returns the contents of a file, truncated after about `limit` bytes, or `nil` if it cannot
    /// be opened.
    package static func text(of path: String, limit: Int = 4 * 1024 * 1024) -> String? {
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { return nil }
        defer { close(file) }
        var bytes: [UInt8] = []
        var part = [UInt8](repeating: 0, count: 16_384)
        while bytes.count < limit {
            let count = Glibc.read(file, &part, part.count)
            guard count > 0 else { break }
            bytes += part[..<count]
        }
        return String(decoding: bytes, as: UTF8.self)
    }

    /// Returns the first `count` names in a directory that are numbers.
    static func numberedEntries(of path: String, upTo count: Int) -> [Int32] {
        guard let directory = opendir(path) else { return [] }
        defer { closedir(directory) }
        var numbers: [Int32] = []
        while numbers.count < count, let entry = readdir(directory) {
            let name = withUnsafePointer(to: &entry.pointee.d_name) {
                $0.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            if let number = Int32(name) { numbers.append(number) }
        }
        return numbers
    }

    /// Returns the first `count` PIDs that a file lists, or `nil` if it cannot be opened.
    static func processIDs(in path: String, upTo count: Int) -> [Int32]? {
        // A PID has at most seven digits, so truncation cannot cut off any of the first `count`.
        guard let text = Self.text(of: path, limit: count * 8) else { return nil }
        return text.utf8.split { $0 <= UInt8(ascii: " ") }.prefix(count)
            .compactMap { Int32(Substring($0)) }
    }
}
