internal import Glibc
package import HoldfastRecords
internal import HoldfastSystem
internal import SystemPackage

/// Resolves a job's program to a path.
///
/// A name that contains a slash is used as is. Other names are looked up in the job's PATH.
///
/// Launching and validation share this lookup, so validation never rejects a program that a launch
/// would find.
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
        self.init(searchPath: spec.searchPath, directory: spec.directory)
    }

    package init(searchPath: String?, directory: String?) {
        self.path = searchPath ?? Self.defaultPath
        self.hasCustomPath = searchPath != nil
        self.directory = directory ?? "/"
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
            .first { self.state(of: $0) == .executable }
    }

    /// The error text for a program that is not in PATH, to be appended to the program's name.
    ///
    /// It omits a PATH that the job sets, because every user can read this text but not the job's
    /// environment.
    package var notFoundReason: String {
        "was not found in \(self.hasCustomPath ? "the PATH set in the job's 'env'" : self.path)"
    }

    /// Returns why `program` cannot run on this host, or `nil` if it can.
    ///
    /// The text is to be appended to the program's name. There is no problem if it depends on an
    /// absolute path for which `isVisible` returns `false`.
    package func problem(
        with program: String, location: String, isVisible: (String) -> Bool = { _ in true }
    ) -> String? {
        guard let found = self.find(program) else {
            let paths = self.path.split(separator: ":").map { self.absolute("\($0)/\(program)") }
            return paths.allSatisfy(isVisible) ? "was not found in \(self.path)" : nil
        }
        let state = self.state(of: found)
        guard state == .executable || isVisible(self.absolute(found)) else { return nil }
        switch state {
        case .executable:
            return self.interpreterProblem(
                inScript: found, location: location, isVisible: isVisible)
        case .missing: return "does not exist" + location
        case .notExecutable: return "is not executable"
        case .notAFile: return "is not a file"
        case .unreadable(let number):
            return "is not accessible: \(Errno(rawValue: number))"
        }
    }

    /// Returns a description of a problem with a script's `#!` interpreter, or `nil` if none is
    /// found.
    ///
    /// The kernel would report only that a file is missing.
    package func interpreterProblem(
        inScript path: String, location: String = " on this host",
        isVisible: (String) -> Bool = { _ in true }
    ) -> String? {
        let path = self.absolute(path)
        let bytes = try? FileDescriptor.withFile(path, .readOnly, .nonBlocking) {
            try $0.read(upTo: 256)
        }
        guard let bytes, bytes.count > 2, bytes.starts(with: "#!".utf8) else { return nil }
        let line = bytes.dropFirst(2).prefix { $0 != 0x0A && $0 != 0 }
        guard line.last != 0x0D else {
            return
                "has a carriage return after "
                + "\(quoted("#!" + String(decoding: line.dropLast(), as: UTF8.self))); "
                + "convert the file to Unix line endings"
        }
        let name = String(
            decoding: line.split { $0 == 0x20 || $0 == 0x09 }.first ?? [], as: UTF8.self)
        return self.state(of: name) == .missing && isVisible(self.absolute(name))
            ? "needs the interpreter \(quoted(name)), which does not exist\(location)" : nil
    }

    /// Resolves a relative path against the job's working directory.
    package func absolute(_ path: String) -> String {
        path.hasPrefix("/") ? path : "\(self.directory)/\(path)"
    }

    private enum FileState: Equatable {
        case executable, missing, notExecutable, notAFile
        case unreadable(CInt)
    }

    private func state(of path: String) -> FileState {
        var status = stat()
        guard stat(self.absolute(path), &status) == 0 else {
            return errno == ENOENT || errno == ENOTDIR ? .missing : .unreadable(errno)
        }
        guard status.st_mode & S_IFMT == S_IFREG else { return .notAFile }
        // The job may run as a different user, so accept any of the three execute bits.
        return status.st_mode & 0o111 == 0 ? .notExecutable : .executable
    }
}

extension JobSpec {
    /// The PATH that the job sets in `env`, if any.
    var searchPath: String? { self.environment.last { $0.name == "PATH" }?.value }
}
