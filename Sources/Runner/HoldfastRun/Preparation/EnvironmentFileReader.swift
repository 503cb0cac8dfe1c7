import CHoldfastLinux
import Glibc
import HoldfastCore
import HoldfastGuardCore
import HoldfastRunCore

/// Reads one `env_file`.
///
/// It is read as root only if no other user can change what its path leads to, and the host would
/// let the job run as root. Otherwise it is read as the job's user. Messages quote no content,
/// and have the path only in `lastLine`, because not every user may see it.
struct EnvironmentFileReader {
    /// An open file, or the `errno` value of the attempt to open it.
    private enum Opening {
        case file(Int32, isTrusted: Bool)
        case failed(Int32)
    }

    /// Without `O_NONBLOCK`, opening a FIFO would wait for a writer.
    private static let flags = O_RDONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC

    let file: RunPlan.EnvironmentFile
    let identity: JobCredentials
    let rules: ExecRestrictions
    /// Whether no process on the host obeys the file's variables.
    let isInert: Bool
    /// Whether an unclear line fails the launch.
    let isStrict: Bool
    /// Whether other jobs have the same account, and can therefore read the job's environment.
    let sharesAccount: Bool

    /// Reads the file, which has no variables if it is optional and missing.
    func read() throws(RunStepFailure) -> RunEnvironment.File {
        let path = self.file.path
        switch try self.open() {
        case .file(let fd, let isTrusted):
            let contents = try self.parse(fd, isTrusted: isTrusted)
            if let unclear = contents.unclearLines.first {
                JobLogPipeWriter.write("the env_file \(path) \(unclear.predicate)")
            }
            return .init(contents, isTrusted: isTrusted)
        case .failed(ENOENT), .failed(ENOTDIR):
            guard !self.file.isOptional else {
                return .init(EnvironmentFileContents(), isTrusted: true)
            }
            throw RunStepFailure(
                "an env_file does not exist; create it, or make it optional with '-' before its path",
                lastLine: path, cause: .environmentFile, obstacle: .missing)
        case .failed(EACCES) where self.sharesAccount:
            throw RunStepFailure(
                "the default account \(self.identity.userName) may not read an env_file, and other jobs share it; "
                    + "give the job its own 'user'", lastLine: path, cause: .environmentFile,
                obstacle: .sharedAccount)
        case .failed(let number):
            let rule =
                self.identity.isRunnerRoot && self.identity.allowsRoot
                ? ", or make it and its directories writable only by root" : ""
            throw RunStepFailure(
                "cannot read an env_file as user \(self.identity.userName): "
                    + System.text(number)
                    + (number == EACCES ? "; let that user read it\(rule)" : ""), lastLine: path,
                cause: .environmentFile, obstacle: LaunchObstacle(errorNumber: number))
        }
    }

    /// Reads the file again, or returns `nil` if it cannot be opened.
    func reread() throws(RunStepFailure) -> RunEnvironment.File? {
        guard case .file(let fd, let isTrusted) = try self.open() else { return nil }
        return .init(try self.parse(fd, isTrusted: isTrusted), isTrusted: isTrusted)
    }

    /// Returns when a file last changed, in milliseconds, or a later time.
    ///
    /// For a missing file, that is the last change of the nearest directory above it.
    static func lastChange(of path: String) -> Int64 {
        var (names, status) = (path.fields(separatedBy: "/"), stat())
        while stat("/" + names.joined(separator: "/"), &status) != 0 {
            guard errno == ENOENT, names.popLast() != nil else { return .max }
        }
        // The kernel stamps files with a clock that lags by up to 10 ms.
        return Int64(status.st_ctim.tv_sec * 1000 + status.st_ctim.tv_nsec / 1_000_000 + 10)
    }

    private func open() throws(RunStepFailure) -> Opening {
        let isTrusted =
            self.identity.isRunnerRoot && self.identity.allowsRoot
            && holdfast_is_root_controlled(self.file.path)
        var opening = Opening.failed(EACCES)
        func attempt() {
            let fd = Glibc.open(self.file.path, Self.flags)
            opening = fd < 0 ? .failed(errno) : .file(fd, isTrusted: isTrusted)
        }
        if isTrusted, !self.sharesAccount {
            attempt()
        } else {
            try self.identity.withFileAccess(attempt)
        }
        // A container can create links in its volumes, which could lead to any file of the user.
        if self.isInert, case .file(let fd, _) = opening, !self.isAtItsPath(fd) {
            close(fd)
            throw RunStepFailure(
                "the path of a container's env_file has a symbolic link or '..'; use the real path",
                lastLine: self.file.path, cause: .environmentFile)
        }
        return opening
    }

    /// Returns whether an open file was found without following a link.
    private func isAtItsPath(_ fd: Int32) -> Bool {
        var bytes = [UInt8](repeating: 0, count: Int(PATH_MAX))
        let count = readlink("/proc/self/fd/\(fd)", &bytes, bytes.count)
        let names = self.file.path.fields(separatedBy: "/").filter { $0 != "" && $0 != "." }
        let path = "/" + names.joined(separator: "/")
        // The file may have been replaced since it was opened.
        return [path, path + " (deleted)"].contains {
            $0.utf8.elementsEqual(bytes.prefix(max(0, count)))
        }
    }

    /// Parses an open file, and closes it.
    private func parse(_ fd: Int32, isTrusted: Bool) throws(RunStepFailure)
        -> EnvironmentFileContents
    {
        defer { close(fd) }
        func failure(_ predicate: String, _ obstacle: LaunchObstacle = .invalid) -> RunStepFailure {
            RunStepFailure(
                "an env_file " + predicate, lastLine: self.file.path, cause: .environmentFile,
                obstacle: obstacle)
        }
        let limit = EnvironmentFileContents.byteLimit
        let nullDevice: dev_t = 0x103
        guard let status = System.status(of: fd),
            status.type == S_IFREG || status.type == S_IFCHR && status.st_rdev == nullDevice
        else { throw failure("is not a regular file") }
        guard let bytes = System.readAll(fd, limit: limit) else {
            let number = errno
            throw failure("cannot be read: " + System.text(number))
        }
        guard bytes.count <= limit else {
            throw failure("is larger than \(limit / 1024) KiB")
        }
        let contents: EnvironmentFileContents
        do { contents = try EnvironmentFileContents(bytes) } catch { throw failure(error.message) }
        if self.isStrict, let unclear = contents.unclearLines.first {
            throw failure(unclear.predicate)
        }
        if self.identity.userID == 0, !isTrusted, !self.isInert, !contents.variables.isEmpty {
            throw failure(
                "can be changed by another user, and the job runs as root; let only root "
                    + "write to the file and its directories", .denied)
        }
        if let refused = contents.variables.first(where: { !self.rules.permits(entry: $0.entry) }) {
            throw failure(
                "sets a variable on line \(refused.line) that 'allow.env' in the host "
                    + "configuration does not permit; see holdfast.yaml(5)", .forbidden)
        }
        return contents
    }
}
