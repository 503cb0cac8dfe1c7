import Glibc
import HoldfastLinux
import HoldfastRunCore

/// Finds what would make execve(2) refuse a program to this process, which is all that a rehearsal cannot ask it.
struct ExecutableCheck {
    private typealias Problem = (predicate: String, obstacle: LaunchObstacle)

    /// The number of scripts that can be each other's interpreters.
    private static let depthLimit = 4

    let userName: String

    /// Throws if the program cannot be executed.
    ///
    /// A shell also runs a text file without `#!`, which the kernel does not.
    func check(_ path: String, isRunByShell: Bool) throws(RunStepFailure) {
        guard let problem = self.problem(with: path, acceptsText: isRunByShell, depth: 0) else {
            return
        }
        throw RunStepFailure("command '\(path)' \(problem.predicate)", obstacle: problem.obstacle)
    }

    private func problem(with path: String, acceptsText: Bool, depth: Int) -> Problem? {
        var status = stat()
        guard stat(path, &status) == 0 else { return self.problem(errorNumber: errno) }
        guard status.type == S_IFREG else { return ("is not a file", .invalid) }
        guard status.st_mode & 0o111 != 0 else { return ("is not executable", .invalid) }
        guard faccessat(AT_FDCWD, path, X_OK, AT_EACCESS) == 0 else {
            return self.problem(errorNumber: errno)
        }
        // The kernel also executes a program that its user may not read.
        let fd = open(path, O_RDONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC)
        guard fd >= 0 else { return nil }
        defer { close(fd) }
        guard let start = System.read(fd, upTo: ScriptHeader.byteCount), depth < Self.depthLimit
        else { return nil }
        guard let header = ScriptHeader(start) else {
            let isText = !start.contains { $0 < 0x09 || $0 == 0x7F }
            guard isText, !acceptsText, !Self.hasHandlerForExtension(of: path) else { return nil }
            return ("is a script that does not begin with '#!' and its interpreter", .invalid)
        }
        return self.problem(with: header.interpreter, acceptsText: acceptsText, depth: depth + 1)
            .map {
                (header.predicate(ifInterpreter: $0.predicate), $0.obstacle)
            }
    }

    private func problem(errorNumber: Int32) -> Problem {
        guard errorNumber != ENOENT, errorNumber != ENOTDIR else {
            return ("does not exist", .missing)
        }
        return (
            "cannot be executed by user \(self.userName): \(System.text(errorNumber))",
            LaunchObstacle(errorNumber: errorNumber)
        )
    }

    /// Returns whether binfmt_misc has an interpreter for the files with a path's extension.
    private static func hasHandlerForExtension(of path: String) -> Bool {
        let root = "/proc/sys/fs/binfmt_misc"
        let directory = open(root, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard directory >= 0 else { return false }
        defer { close(directory) }
        let line = "extension ." + (path.fields(separatedBy: ".").last ?? "")
        var isFound = false
        System.forEachEntry(in: directory) { name, _ in
            let lines = ProcFile.text(of: root + "/" + String(cString: name))?.fields(
                separatedBy: "\n")
            if lines?.contains(line) == true { isFound = true }
        }
        return isFound
    }
}
