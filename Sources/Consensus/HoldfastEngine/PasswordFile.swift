internal import HoldfastCore
internal import HoldfastSystem
internal import SystemPackage

/// Reads the `password_file` of an engine.
package enum PasswordFile {
    private static let maxBytes = 64 * 1024

    /// Returns the first line of the file.
    package static func read(_ path: String, engine: String) throws(StoreError) -> String {
        let advice = "correct 'engine.\(engine).password_file'"
        let file: UserText
        do {
            file = UserText(
                try FileDescriptor.withFile(path, .readOnly, .nonBlocking) {
                    try $0.read(upTo: Self.maxBytes)
                })
        } catch {
            throw StoreError(
                "cannot read \(path): \(error.fragment)",
                advice: advice + ", or let the agent's user read the file")
        }
        if let problem = file.problem, problem.line == 1 {
            throw StoreError("cannot read \(path): \(problem.message)", advice: advice)
        }
        return file.firstLine
    }
}
