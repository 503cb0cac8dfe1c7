internal import Glibc
internal import HoldfastSystem
internal import SystemPackage

/// The file in the data directory that holds the host's private key.
///
/// Only its owner can read it.
package enum HostPrivateKeyFile {
    private static let fileName = "key"
    /// The maximum number of bytes to read.
    ///
    /// It exceeds the size of any PEM key, including the signatures of all its predecessors.
    private static let byteLimit = 64 * 1024

    /// Returns the host key in PEM format, or `nil` if the file does not exist.
    ///
    /// - Throws: `.systemCallFailed` if the file cannot be read.
    package static func read(in directory: String) throws(FatalStoreError) -> String? {
        let path = "\(directory)/\(Self.fileName)"
        let bytes: [UInt8]
        do {
            bytes = try FileDescriptor.withFile(path) { try $0.read(upTo: Self.byteLimit) }
        } catch {
            guard error == .noSuchFileOrDirectory else {
                throw FatalStoreError(.readKey, path, error)
            }
            return nil
        }
        let text = String(decoding: bytes, as: UTF8.self)
        // D2: the last write did not finish, so a power failure could still bring the old key back.
        if access(path + ".pending", F_OK) == 0 { try Self.write(text, in: directory) }
        return text
    }

    /// Replaces the host key atomically.
    ///
    /// After a power failure, the file holds either the old key or the new one.
    ///
    /// - Throws: `.systemCallFailed` if the file cannot be written, synced or renamed.
    package static func write(_ text: String, in directory: String) throws(FatalStoreError) {
        let pending = "\(directory)/\(Self.fileName).pending"
        try FatalStoreError.attempt(.writeKey, pending) {
            try FileDescriptor.openFile(pending, .writeOnly, .create).close()
        }
        try DataDirectory.replace(Self.fileName, in: directory, with: text, as: .writeKey)
        unlink(pending)
    }
}
