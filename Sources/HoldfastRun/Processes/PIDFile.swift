import Glibc
import HoldfastRunCore

/// Reads the `pid_file` of a daemon, as the job's user.
enum PIDFile {
    /// Returns the live process of the run that the file names.
    static func read(_ path: String, _ membership: RunOwnershipCheck) -> Result<
        Int32, RunStepFailure
    > {
        let fd = open(path, O_RDONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC)
        guard fd >= 0 else {
            let number = errno
            let problem =
                number == ENOENT ? "does not exist" : "cannot be read: " + System.text(number)
            return .failure(RunStepFailure("pid_file \(path) \(problem)"))
        }
        defer { close(fd) }
        let bytes = System.status(of: fd)?.type == S_IFREG ? System.read(fd, upTo: 64) : nil
        let word = Array((bytes ?? []).drop { $0 <= 0x20 }.prefix { $0 > 0x20 })
        guard let processID = Int32(String(decoding: word, as: UTF8.self)), processID > 0 else {
            return .failure(RunStepFailure("pid_file \(path) does not contain a PID"))
        }
        guard membership.contains(processID) == true else {
            return .failure(RunStepFailure("pid_file \(path) names no process of this run"))
        }
        // The runner learns the exit status of its own zombies when it reaps them.
        guard let process = RunOwnershipCheck.process(processID),
            process.state != UInt8(ascii: "Z") || process.parent == getpid()
        else { return .failure(RunStepFailure("pid_file \(path) names a process that has exited")) }
        return .success(processID)
    }
}
