internal import Glibc
package import HoldfastCore
internal import HoldfastSystem
internal import SystemPackage

/// Reads a user-supplied file, up to a size limit.
package enum BoundedFileReader {
    /// Reads the contents of a file, pipe or terminal.
    ///
    /// The result has at most `Limits.specFileBytes` + 1 bytes, so the caller can detect a file
    /// that is too large.
    ///
    /// - Throws: `UnreadableFile` with the `errno` value if the file cannot be opened or read.
    package static func read(_ path: String) throws(UnreadableFile) -> [UInt8] {
        do {
            return try FileDescriptor.withFile(path) { try $0.read(upTo: Limits.specFileBytes + 1) }
        } catch {
            throw UnreadableFile(path: path, errorNumber: error.rawValue)
        }
    }
}

/// The error for a file that cannot be opened or read.
package struct UnreadableFile: UserFacingError, Equatable {
    package var path: String
    package var errorNumber: Int32

    package var summary: String { "cannot read \(quoted(self.path, atMost: 300))" }
    package var why: String { Errno(rawValue: self.errorNumber).fragment }
    package var next: String { "check the path and its permissions" }
    package var exitStatus: ExitStatusCode {
        self.errorNumber == EACCES ? .notPermitted : .inputOutput
    }
}
