internal import HoldfastCore
internal import SystemPackage

/// Reads a file whose first line is a password.
package enum PasswordFile {
    /// The reason why the file gives no password, which quotes no content.
    package struct Failure: Error {
        package var reason: String
    }

    private static let maxBytes = 64 * 1024

    package static func read(_ path: String) throws(Failure) -> String {
        let file: UserText
        do {
            file = UserText(
                try FileDescriptor.withFile(path, .readOnly, .nonBlocking) {
                    try $0.read(upTo: Self.maxBytes)
                })
        } catch {
            throw Failure(reason: "cannot read \(path): \(error.fragment)")
        }
        if let problem = file.problem, problem.line == 1 {
            throw Failure(reason: "cannot read \(path): \(problem.message)")
        }
        return file.firstLine
    }
}
