internal import Glibc

/// The file of a data directory with the secret key of the host; only its owner may read it.
package enum KeyFile {
    private static let present = "key"
    /// Longer than any key in PEM with the endorsements of all its predecessors.
    private static let byteLimit = 64 * 1024

    /// - Returns: The text of the key; `nil` if there is none.
    package static func read(in directory: String) throws(StoreFailure) -> String? {
        try Self.read("\(directory)/\(Self.present)")
    }

    /// Replaces the key; after a power failure the file holds either the old key or the new one.
    package static func write(_ text: String, in directory: String) throws(StoreFailure) {
        let draft = "\(directory)/key.draft"
        unlink(draft)
        do {
            let file = try FileDescriptor.open(draft, O_WRONLY | O_CREAT | O_EXCL, for: .writeKey)
            let bytes = Array(text.utf8)
            guard Glibc.write(file.number, bytes, bytes.count) == bytes.count,
                fsync(file.number) == 0
            else { throw StoreFailure.refused(.writeKey, path: draft, errorNumber: errno) }
        }
        try Self.rename(draft, "\(directory)/\(Self.present)", in: directory)
    }

    private static func rename(
        _ old: String, _ new: String, in path: String
    ) throws(StoreFailure) {
        let directory = try FileDescriptor.open(
            path, O_RDONLY | O_DIRECTORY, for: .openDirectory)
        guard Glibc.rename(old, new) == 0, fsync(directory.number) == 0 else {
            throw .refused(.writeKey, path: new, errorNumber: errno)
        }
    }

    private static func read(_ path: String) throws(StoreFailure) -> String? {
        guard access(path, F_OK) == 0 || errno != ENOENT else { return nil }
        let file = try FileDescriptor.open(path, O_RDONLY, for: .readKey)
        var bytes = [UInt8](repeating: 0, count: Self.byteLimit)
        let count = Glibc.read(file.number, &bytes, bytes.count)
        guard count >= 0 else { throw .refused(.readKey, path: path, errorNumber: errno) }
        return String(decoding: bytes.prefix(count), as: UTF8.self)
    }
}
