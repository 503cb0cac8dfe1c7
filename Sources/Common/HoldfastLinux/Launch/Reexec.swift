import CHoldfastLinux
import Glibc

/// Replaces the program of the current process with execve(2).
///
/// The process keeps its PID and its children.
package enum Reexec {
    /// The path with which this process was executed, made absolute against the current directory.
    ///
    /// Symbolic links are not resolved, so that an upgrade can retarget them.
    package static var executablePath: String? {
        guard let text = holdfast_program_path() else { return nil }
        let path = String(cString: text)
        guard !path.hasPrefix("/") else { return path }
        guard let directory = getcwd(nil, 0) else { return nil }
        defer { free(directory) }
        return String(cString: directory) + "/" + path
    }

    package static func isExecutable(_ path: String) -> Bool { holdfast_is_executable(path) }

    /// Executes a program in place, preserving the signal mask and the environment.
    ///
    /// - Parameters:
    ///   - path: The absolute path of the program.
    ///   - arguments: The command line, starting with the program name.
    ///   - descriptors: The descriptors to keep open in addition to the standard streams. They are
    ///     marked close-on-exec again if the exec fails.
    /// - Returns: The error. On success, this method does not return.
    package static func execute(
        _ path: String, _ arguments: [String], keeping descriptors: [Int32]
    ) -> SystemCallFailure {
        var pointers: [UnsafeMutablePointer<CChar>?] = arguments.map { text in strdup(text) }
        defer { for pointer in pointers { free(pointer) } }
        pointers.append(nil)
        defer { for fd in descriptors { _ = holdfast_set_inherited(fd, false) } }
        for fd in descriptors {
            let result = holdfast_set_inherited(fd, true)
            guard result >= 0 else {
                return SystemCallFailure(call: "fcntl", errorNumber: -result)
            }
        }
        let result = holdfast_execute(path, pointers)
        return SystemCallFailure(call: "execve", errorNumber: -result)
    }
}
