import CHoldfastLinux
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
        guard let processID = Self.word(in: fd).flatMap({ Int32($0) }), processID > 0 else {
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

    /// Removes the file of a daemon that has died, which would keep the next one from starting.
    ///
    /// A file whose writer may be alive is kept, as is one with other contents than a number.
    static func removeIfStale(_ path: String) {
        let fd = open(path, O_RDONLY | O_NONBLOCK | O_NOCTTY | O_NOFOLLOW | O_CLOEXEC)
        guard fd >= 0 else { return }
        defer { close(fd) }
        guard let word = Self.word(in: fd), lseek(fd, 0, SEEK_SET) == 0,
            let written = System.status(of: fd)?.st_mtim.tv_sec,
            let processID = word.isEmpty ? 0 : Int32(word)
        else { return }
        // A daemon may lock the file before it writes its PID.
        guard flock(fd, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK,
            lockf(fd, F_TEST, 0) == 0 || errno != EACCES && errno != EAGAIN
        else { return }
        var process = holdfast_process()
        if processID > 0, holdfast_read_leader(processID, &process) == 0,
            process.state != UInt8(ascii: "Z")
        {
            var uptime = timespec()
            clock_gettime(CLOCK_BOOTTIME, &uptime)
            let age = uptime.tv_sec - Int(process.started) / sysconf(Int32(_SC_CLK_TCK))
            // A process that started after the file was written has only reused the PID.
            guard time(nil) - age > written + 2 else { return }
        }
        unlink(path)
    }

    /// Returns the first word of a regular file.
    private static func word(in fd: Int32) -> String? {
        guard System.status(of: fd)?.type == S_IFREG, let bytes = System.read(fd, upTo: 64) else {
            return nil
        }
        return String(decoding: bytes.drop { $0 <= 0x20 }.prefix { $0 > 0x20 }, as: UTF8.self)
    }
}
