internal import Glibc
package import HoldfastRecords
internal import HoldfastRunCore
internal import HoldfastSystem
internal import SystemPackage

/// Resolves a job's program to a path.
///
/// A name that contains a slash is used as is. Other names are looked up in the job's PATH.
package struct ProgramPathResolver {
    /// The PATH for jobs that do not set one.
    ///
    /// It is identical for all hosts and users, so a job resolves to the same program everywhere.
    package static let defaultPath =
        "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

    private let path: String
    private let hasCustomPath: Bool
    /// The job's working directory, against which relative PATH entries are resolved.
    private let directory: String

    package init(_ spec: JobSpec) {
        let searchPath = spec.environment.last { $0.name == "PATH" }?.value
        self.path = searchPath ?? Self.defaultPath
        self.hasCustomPath = searchPath != nil
        self.directory = spec.directory ?? "/"
    }

    /// Returns the path of the program to execute.
    ///
    /// A name that contains a slash is not checked, because the launch reports any error.
    ///
    /// - Returns: The path, or `nil` if PATH contains no executable file with that name.
    package func find(_ program: String) -> String? {
        guard !program.contains("/") else { return program }
        guard !program.isEmpty else { return nil }
        return self.path.split(separator: ":").map { "\($0)/\(program)" }
            .first(where: self.isExecutable)
    }

    /// The error text for a program that is not in PATH, to be appended to the program's name.
    ///
    /// It omits a PATH that the job sets, because every user can read this text but not the job's
    /// environment.
    package var notFoundReason: String {
        "was not found in \(self.hasCustomPath ? "the PATH set in the job's 'env'" : self.path)"
    }

    /// Returns why a script that exists has failed as if it did not, if its `#!` interpreter is the cause.
    package func interpreterProblem(inScript path: String) -> String? {
        let bytes = try? FileDescriptor.withFile(self.absolute(path), .readOnly, .nonBlocking) {
            try $0.read(upTo: ScriptHeader.byteCount)
        }
        guard let header = bytes.flatMap(ScriptHeader.init),
            access(self.absolute(header.interpreter), F_OK) != 0, errno == ENOENT
        else { return nil }
        return header.predicate(ifInterpreter: "does not exist on this host")
    }

    /// Resolves a relative path against the job's working directory.
    private func absolute(_ path: String) -> String {
        path.hasPrefix("/") ? path : "\(self.directory)/\(path)"
    }

    private func isExecutable(_ path: String) -> Bool {
        var status = stat()
        // The job may run as a different user, so accept any of the three execute bits.
        return stat(self.absolute(path), &status) == 0 && status.st_mode & S_IFMT == S_IFREG
            && status.st_mode & 0o111 != 0
    }
}
