import Glibc
import HoldfastCore
import HoldfastSpec
import HoldfastSystem
import SystemPackage

/// Reads the host's configuration file.
enum ConfigurationFile {
    private static let maxBytes = 1024 * 1024

    /// Returns the contents of a file.
    ///
    /// `check` receives the status of the opened file and can reject it by throwing.
    static func read(_ path: String, check: (stat) throws -> Void = { _ in }) throws -> [UInt8] {
        do {
            let file = try FileDescriptor.openFile(path)
            defer { try? file.close() }
            var status = stat()
            try Errno.check(fstat(file.rawValue, &status))
            try check(status)
            let bytes = try file.read(upTo: Self.maxBytes + 1)
            guard bytes.count <= Self.maxBytes else { throw Errno.fileTooLarge }
            return bytes
        } catch let error as Errno {
            throw ConfigurationFileFailure(path: path, errorNumber: error.rawValue)
        }
    }

    /// Returns the directory that contains `path`.
    static func directory(of path: String) -> String {
        let parent = FilePath(path).removingLastComponent()
        return parent.isEmpty ? "." : parent.string
    }

    /// Returns `path` as seen from the root directory, with its symbolic links unresolved.
    static func absolutePath(_ path: String) -> String {
        guard path.utf8.first != UInt8(ascii: "/"), let text = getcwd(nil, 0) else { return path }
        defer { free(text) }
        return String(cString: text) + "/" + path
    }

    /// Describes the reason why a configuration cannot be used, in one short line.
    static func describe(_ error: any Error) -> String {
        let text =
            switch error {
            case let failure as InvalidConfigFileError:
                (failure.errors.first?.description ?? failure.why)
                    + (failure.errors.count > 1 ? " (and \(failure.errors.count - 1) more)" : "")
            case let failure as any UserFacingError: "\(failure.summary): \(failure.why)"
            default: "\(error)"
            }
        return String(text.prefix(500).map { $0.isNewline ? " " : $0 })
    }
}

/// The error for a host configuration file that cannot be read.
struct ConfigurationFileFailure: UserFacingError, Hashable {
    let path: String
    let errorNumber: Int32

    var summary: String { "cannot read the host configuration \(self.path)" }
    var why: String { Errno(rawValue: self.errorNumber).description }
    var next: String { "pass an existing, readable file to --config" }
    var exitStatus: ExitStatusCode { .configuration }
}
