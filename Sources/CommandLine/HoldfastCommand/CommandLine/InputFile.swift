internal import HoldfastCore
internal import HoldfastSpec
internal import HoldfastSystem
internal import SystemPackage

/// Reads a file that is named on the command line, or standard input if the name is `-`.
enum InputFile {
    /// Returns the name to use for an input file in messages.
    static func displayName(_ path: String) -> String { path == "-" ? "(standard input)" : path }

    /// Reads a file into memory, up to `limit` bytes.
    ///
    /// The result can exceed the limit by one byte, so that the caller can detect and reject an
    /// oversized file.
    static func read(_ path: String, limit: Int = Limits.specFileBytes) throws(CommandFailure)
        -> [UInt8]
    {
        let limit = limit + 1
        do {
            guard path != "-" else { return try FileDescriptor.standardInput.read(upTo: limit) }
            return try FileDescriptor.withFile(path) { try $0.read(upTo: limit) }
        } catch {
            throw Self.failure(path, error)
        }
    }

    static func failure(_ path: String, _ error: Errno) -> CommandFailure {
        .system(
            "cannot read \(Self.displayName(path))", cause: error,
            next: "check the path and its permissions", exitStatus: .badData)
    }
}
