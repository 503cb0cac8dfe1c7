internal import HoldfastSystem
internal import SystemPackage

/// A small text file of hints in the data directory.
///
/// Losing it does not affect safety.
package enum HintFile: String, CaseIterable, Sendable {
    /// The addresses at which this host and its peers were last reached.
    case addresses
    /// The ID of the machine that last used the directory; see machine-id(5).
    case machineID = "machine-id"

    /// Returns the file's contents, or `nil` if it is missing or unreadable.
    package func read(in directory: String) -> String? {
        let path = "\(directory)/\(self.rawValue)"
        let size = DataDirectory.size(of: path)
        let bytes = try? FileDescriptor.withFile(path) { try $0.read(upTo: size) }
        return bytes.map { String(decoding: $0, as: UTF8.self) }
    }

    /// Replaces the file atomically and durably.
    ///
    /// - Throws: `.systemCallFailed` if the file cannot be written, synced or renamed.
    package func write(_ text: String, in directory: String) throws(FatalStoreError) {
        try DataDirectory.replace(self.rawValue, in: directory, with: text, as: .writeFile)
    }
}
