internal import Glibc

/// A small text file in the data directory, whose loss does not affect safety.
package enum NoteFile: String, CaseIterable, Sendable {
    /// The addresses at which this host and its peers were last reached.
    case addresses
    /// The ID of the machine that last used the directory; see machine-id(5).
    case machineID = "machine-id"

    /// Returns the text, or `nil` if the file is missing or unreadable.
    package func read(in directory: String) -> String? {
        let path = "\(directory)/\(self.rawValue)"
        guard let file = try? FileDescriptor.open(path, O_RDONLY, for: .openStore) else {
            return nil
        }
        var bytes = [UInt8](repeating: 0, count: DataDirectory.size(of: path))
        guard Glibc.read(file.number, &bytes, bytes.count) == bytes.count else { return nil }
        return String(decoding: bytes, as: UTF8.self)
    }

    /// Replaces the file atomically and durably.
    ///
    /// - Throws: `.refused` if a system call fails.
    package func write(_ text: String, in directory: String) throws(StoreFailure) {
        let path = "\(directory)/\(self.rawValue)"
        let (draft, bytes) = (path + ".draft", Array(text.utf8))
        let parent = try FileDescriptor.open(directory, O_RDONLY | O_DIRECTORY, for: .openDirectory)
        let file = try FileDescriptor.open(draft, O_WRONLY | O_CREAT | O_TRUNC, for: .writeFile)
        guard Glibc.write(file.number, bytes, bytes.count) == bytes.count, fsync(file.number) == 0,
            rename(draft, path) == 0, fsync(parent.number) == 0
        else { throw .refused(.writeFile, path: path, errorNumber: errno) }
    }
}
