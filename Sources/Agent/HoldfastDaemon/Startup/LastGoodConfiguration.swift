import Glibc
import HoldfastCore
import HoldfastSystem
import SystemPackage

/// A saved copy of the host configuration, which replaces a file that cannot be used.
///
/// The agent and the guard each keep their own. The copy is the original file after one comment
/// line, which names the host.
struct LastGoodConfiguration: Sendable {
    struct Contents: Equatable {
        /// The bytes of the original file.
        var bytes: [UInt8]
        /// The name under which the agent ran, or `nil` in the guard's copy.
        var host: HostName?
    }

    /// The agent's copy in the packaged systemd unit.
    static let packaged = Self(path: "/var/lib/holdfast/holdfast.yaml.last-good")
    private static let header = "# The last good configuration"

    let path: String

    /// Returns the agent's default copy of the configuration file `file`.
    static func beside(_ file: String) -> Self { Self(path: file + ".last-good") }

    /// Returns the saved contents, or `nil` if they are missing, rejected or possibly outdated.
    ///
    /// `check` receives the status of the opened file and can reject it by throwing.
    func read(check: (stat) throws -> Void = { _ in }) -> Contents? {
        // In a read-only directory, `save` could not have removed an outdated copy.
        self.isWritable ? self.peek(check: check) : nil
    }

    /// Returns the saved contents even if they may be outdated.
    func peek(check: (stat) throws -> Void = { _ in }) -> Contents? {
        guard let bytes = try? ConfigurationFile.read(self.path, check: check),
            bytes.starts(with: Self.header.utf8),
            let end = bytes.firstIndex(of: UInt8(ascii: "\n"))
        else { return nil }
        let words = String(decoding: bytes[Self.header.utf8.count..<end], as: UTF8.self)
        return Contents(
            bytes: Array(bytes[(end + 1)...]),
            host: words.split(separator: " ").last.flatMap { try? HostName(String($0)) })
    }

    /// Whether this process can replace the copy.
    var isWritable: Bool { access(ConfigurationFile.directory(of: self.path), W_OK) == 0 }

    /// Replaces the copy durably, unless it already has these contents.
    ///
    /// The old copy is removed first. A failure therefore leaves no copy, instead of one that may
    /// grant access that has since been revoked.
    func save(_ contents: Contents, check: (stat) throws -> Void = { _ in }) throws(Errno) {
        guard self.peek(check: check) != contents else { return }
        let directory = ConfigurationFile.directory(of: self.path)
        // The next start trusts a copy that it can read, so the old one must be gone from the disk.
        unlink(self.path)
        try FileDescriptor.withFile(directory) { try $0.sync() }
        let draft = "\(self.path).\(getpid())"
        unlink(draft)
        defer { unlink(draft) }
        let header = Self.header + (contents.host.map { " of host \($0)" } ?? "") + "\n"
        try FileDescriptor.withFile(draft, .writeOnly, [.create, .exclusiveCreate]) {
            try $0.writeAll(Array(header.utf8) + contents.bytes)
            try $0.sync()
        }
        try Errno.check(rename(draft, self.path))
        try FileDescriptor.withFile(directory) { try $0.sync() }
    }
}
