internal import Glibc

/// The file of a data directory with the secret key of the host; only its owner may read it.
package enum KeyFile {
    /// A key that takes the place of the other one as soon as the hosts have agreed on it.
    private static let next = "key.next"
    private static let present = "key"
    /// Longer than any key in PEM.
    private static let byteLimit = 4096

    /// - Returns: The text of the key; `nil` if there is none.
    package static func read(in directory: String) throws(StoreFailure) -> String? {
        try Self.read("\(directory)/\(Self.present)")
    }

    /// - Returns: The text of the key that is to follow.
    package static func readNext(in directory: String) throws(StoreFailure) -> String? {
        try Self.read("\(directory)/\(Self.next)")
    }

    /// Writes a key that is to follow; after a power failure it is there whole, or not at all.
    package static func prepare(_ text: String, in directory: String) throws(StoreFailure) {
        let draft = "\(directory)/key.draft"
        unlink(draft)
        do {
            let file = try FileDescriptor.open(draft, O_WRONLY | O_CREAT | O_EXCL, for: .writeKey)
            let bytes = Array(text.utf8)
            guard write(file.number, bytes, bytes.count) == bytes.count, fsync(file.number) == 0
            else { throw StoreFailure.refused(.writeKey, path: draft, errorNumber: errno) }
        }
        try Self.rename(draft, "\(directory)/\(Self.next)", in: directory)
    }

    /// Forgets the key that was to follow.
    package static func discardNext(in directory: String) { unlink("\(directory)/\(Self.next)") }

    /// Has the key that is to follow take the place of the present one.
    package static func adoptNext(in directory: String) throws(StoreFailure) {
        try Self.rename(
            "\(directory)/\(Self.next)", "\(directory)/\(Self.present)", in: directory)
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
