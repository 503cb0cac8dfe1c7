import Glibc
import HoldfastProcesses
import HoldfastSystem
import SystemPackage
import Testing

@Suite("Child processes", .serialized)
struct ChildProcessTests {
    private static func output(
        _ command: [String], leadsProcessGroup: Bool = false
    ) throws -> (text: String, processID: Int32) {
        let pipe = try FileDescriptor.pipe(options: .closeOnExec)
        let child = try pipe.writeEnd.closeAfter {
            try ChildProcess(command, output: pipe.writeEnd, leadsProcessGroup: leadsProcessGroup)
        }
        let bytes = try pipe.readEnd.closeAfter { try pipe.readEnd.read(upTo: 1 << 20) }
        #expect(child.wait() == .exited(0))
        return (String(decoding: bytes, as: UTF8.self), child.processID)
    }

    @Test("The exit status or the fatal signal is reported")
    func reportsExit() throws {
        #expect(try ChildProcess(["sh", "-c", "exit 3"]).wait() == .exited(3))
        let child = try ChildProcess(["sleep", "30"])
        #expect(child.exit == nil)
        child.send(signal: SIGKILL)
        #expect(child.wait() == .signaled(SIGKILL))
        #expect(child.exit == .signaled(SIGKILL))
    }

    @Test(
        "A program that cannot be executed fails with the error of execvp(3)",
        arguments: [
            ("holdfast-missing", ENOENT), ("", ENOENT), ("/etc/passwd", EACCES), ("/etc", EACCES),
            ("/etc/passwd/x", ENOTDIR),
        ])
    func reportsStartFailure(program: String, errorNumber: Int32) {
        // A directory in the user's PATH that cannot be searched would change the error.
        let path = getenv("PATH").map { String(cString: $0) } ?? "/usr/bin:/bin"
        setenv("PATH", "/usr/bin:/bin", 1)
        defer { setenv("PATH", path, 1) }
        #expect(throws: Errno(rawValue: errorNumber)) { try ChildProcess([program]) }
    }

    @Test("A child keeps its name, has no blocked signals, and does not ignore SIGPIPE")
    func startsClean() throws {
        let previous = signal(SIGPIPE, SIG_IGN)
        defer { signal(SIGPIPE, previous) }
        let status = try Self.output(["cat", "/proc/self/status"]).text
        #expect(status.contains("SigBlk:\t0000000000000000"))
        let ignored = try #require(status.firstMatch(of: /SigIgn:\t(\w+)/)?.1)
        #expect(try #require(UInt64(ignored, radix: 16)) & 1 << (SIGPIPE - 1) == 0)
        #expect(try Self.output(["cat", "/proc/self/cmdline"]).text.hasPrefix("cat\0"))
    }

    // These tests change process-wide state, so each one runs in a process of its own.

    @Test("A variable whose name starts with a digit is inherited")
    func inheritsUnusualVariable() async {
        await #expect(processExitsWith: .success) {
            setenv("2FA", "on", 1)
            let text = try ChildProcessTests.output(["printenv", "2FA"]).text
            #expect(text == "on\n")
        }
    }

    @Test("A child ignores SIGHUP like its parent only on request")
    func keepsIgnoredSignals() async {
        await #expect(processExitsWith: .success) {
            signal(SIGHUP, SIG_IGN)
            let command = ["sh", "-c", "kill -HUP $$; exit $0", "3"]
            let kept = try ChildProcess(command, keepsIgnoredSignals: true).wait()
            let reset = try ChildProcess(command).wait()
            #expect(kept == .exited(3))
            #expect(reset == .signaled(SIGHUP))
        }
    }

    @Test("The exit status is reported even if this process inherited an ignored SIGCHLD")
    func reportsExitWithIgnoredChildSignal() async {
        await #expect(processExitsWith: .success) {
            signal(SIGCHLD, SIG_IGN)
            let status = try ChildProcess(["sh", "-c", "exit 3"]).wait()
            #expect(status == .exited(3))
        }
    }

    @Test("A child leads a process group only on request", arguments: [false, true])
    func processGroup(leads: Bool) throws {
        let (text, child) = try Self.output(["cat", "/proc/self/stat"], leadsProcessGroup: leads)
        #expect(Int32(text.split(separator: " ")[4]) == (leads ? child : getpgrp()))
    }

    @Test("No SIGCHLD handler is installed, and other children are not reaped")
    func leavesOtherChildrenAlone() throws {
        var other: pid_t = 0
        let arguments = [strdup("true"), nil]
        defer { free(arguments[0]) }
        try #require(posix_spawnp(&other, "true", nil, nil, arguments, environ) == 0)
        var info = siginfo_t()
        waitid(P_PID, id_t(other), &info, WEXITED | WNOWAIT)
        try ChildProcess(["true"]).wait()
        #expect(waitpid(other, nil, 0) == other)
        var action = sigaction()
        sigaction(SIGCHLD, nil, &action)
        #expect(action.__sigaction_handler.sa_handler == nil)
    }
}
