import Glibc
import HoldfastAPI
import HoldfastAPISupport
import HoldfastCore
import TestSupport
import Testing

/// Tests `holdfast lock` against a single-host agent.
@Suite("holdfast lock")
struct LockCommandTests {
    private static func startLock(_ arguments: [String], at server: TestServer) throws
        -> TestProcess
    {
        // The test runner's process group may be orphaned, and SIGTSTP does not stop such a group.
        try TestProcess(
            [CommandOutput.programDirectory + "/holdfast", "lock", "k"] + arguments,
            environment: ["PATH=/usr/bin:/bin", "HOLDFAST_SOCKET=\(server.socket)"],
            hasOwnGroup: true)
    }

    /// Returns the arguments for a shell script that waits until `file` exists and then runs
    /// `finalCommand`.
    private static func script(waitingFor file: String, then finalCommand: String) -> [String] {
        [
            "--", "/bin/sh", "-c",
            "echo in; until test -e \(file); do sleep 0.02; done; \(finalCommand)",
        ]
    }

    @Test(
        "--number is refused if no command gets the number, or if a process could outlive it",
        arguments: [["--pid", "2"], ["--break"], ["--leave", "--", "true"]])
    func numberNeedsCommand(arguments: [String]) throws {
        let command = [CommandOutput.programDirectory + "/holdfast", "lock", "k", "--number"]
        let result = try TestProcess(command + arguments).waitForExit()
        #expect(result.status == 64 && result.errorOutput.contains("--number "), "\(result)")
    }

    // MARK: - Exit statuses

    @Test(
        "A lost lock is reported, and the command's own exit status is preserved",
        arguments: [("exit 7", Int32(7)), ("kill -SEGV $$", 139), ("kill -KILL $$", 74)])
    func lockLostWhileRunning(finalCommand: String, status: Int32) throws {
        let server = try TestServer()
        defer { server.stop() }
        let file = server.directory + "/go"
        defer { unlink(file) }
        let locks = server.scriptLocks()
        let lock = try Self.startLock(Self.script(waitingFor: file, then: finalCommand), at: server)
        try lock.waitForOutput("in")
        try locks.loseLock()
        close(creat(file, 0o600))
        let result = lock.waitForExit()
        #expect(result.status == status)
        #expect(result.errorOutput.contains("the lock 'k' was lost"), "\(result.errorOutput)")
    }

    @Test("A command that is killed while the agent is down exits with the signal's status")
    func killedWhileAgentIsDown() throws {
        let server = try TestServer()
        defer { server.stop() }
        let file = server.directory + "/go"
        defer { unlink(file) }
        let lock = try Self.startLock(
            Self.script(waitingFor: file, then: "kill -KILL $$"), at: server)
        try lock.waitForOutput("in")
        try server.restart()
        close(creat(file, 0o600))
        let result = lock.waitForExit()
        #expect(result.status == 137)
        #expect(result.errorOutput.contains("may have been lost"), "\(result.errorOutput)")
    }

    @Test("If the waiting child is killed, lock exits with its status and explains why")
    func killedWhileWaiting() throws {
        let server = try TestServer()
        defer { server.stop() }
        let holder = try Self.startLock(
            ["--", "/bin/sh", "-c", "echo in; exec sleep 60"], at: server)
        try holder.waitForOutput("in")
        let waiter = try Self.startLock(["--", "echo", "never"], at: server)
        try server.waitUntil("the waiter to queue") { _ in
            server.lockRequests.count == 2
        }
        let process = try #require(server.lockRequests[1].pid)
        kill(process, SIGKILL)
        let result = waiter.waitForExit()
        #expect(result.status == 137 && result.output == "")
        #expect(result.errorOutput.contains("the command was not started"), "\(result.errorOutput)")
        holder.signal(SIGTERM)
        #expect(holder.waitForExit().status == 143)
    }

    @Test("A waiter does not leak file descriptors when it reconnects")
    func reconnectLeaksNoDescriptors() throws {
        let server = try TestServer()
        defer { server.stop() }
        let locks = ScriptedStream(lines: .acquireLock, of: server) { _ in
            [LockDocument(key: "k", state: .queued, ahead: 0)]
        }
        let waiter = try Self.startLock(["--", "true"], at: server)
        var counts: [Int] = []
        for requestCount in 1...6 {
            try server.waitUntil("the waiter to reconnect") { _ in
                server.lockRequests.count == requestCount
            }
            let files = try TestProcess(["/bin/ls", "/proc/\(waiter.pid)/fd"]).waitForExit().output
            counts.append(files.split(separator: "\n").count)
            try locks.end(.outcomeUnknown("cannot lock", why: "the agent has exited"))
        }
        // The first count may be that of the fast path. The previous connection may still be open.
        #expect(try #require(counts.last) <= counts[1] + 1, "\(counts)")
        waiter.signal(SIGTERM)
        _ = waiter.waitForExit()
    }

    @Test("A waiter keeps waiting across an agent restart, and --timeout limits the time")
    func waiterSurvivesRestart() throws {
        let server = try TestServer()
        defer { server.stop() }
        try CommandTests.holdLock("k", on: server)
        for wait in ["0", "2s"] {
            let busy = try Self.startLock(["--timeout", wait, "--", "true"], at: server)
                .waitForExit()
            #expect(
                busy.status == 75 && busy.errorOutput.contains("process "), "\(busy.errorOutput)")
        }
        let waiter = try Self.startLock(
            ["--", "/bin/sh", "-c", "echo $HOLDFAST_TOKEN"], at: server)
        try TestServer.poll(for: "the waiter to queue") {
            try server.lockRequests.count == 4
                && server.participants().last?.pid == server.lockRequests[3].pid
        }
        let token = try #require(try server.participants().first?.token)
        try server.restart()
        try server.waitUntil("the waiter to reconnect") { _ in server.lockRequests.count > 4 }
        #expect(waiter.outputSoFar == "")
        try server.call(EndpointRequest(.breakLock, "k").with(.holderToken, token))
        let result = waiter.waitForExit()
        #expect(result.status == 0 && UInt64(result.output.dropLast()) ?? 0 > token, "\(result)")
    }

    @Test("--pid repeats its confirmation across an agent restart, and the lock outlives it")
    func confirmsLockOfProcess() throws {
        let server = try TestServer()
        defer { server.stop() }
        let owner = try TestProcess(["/bin/sleep", "60"])
        defer {
            owner.signal(SIGKILL)
            _ = owner.waitForExit()
        }
        server.ignore(.confirmLock)
        let lock = try Self.startLock(["--pid", "\(owner.pid)"], at: server)
        try server.waitUntil("the confirmation") { _ in !server.requests(to: .confirmLock).isEmpty }
        // An interrupt must not leave the outcome of the confirmation unknown.
        lock.signal(SIGINT)
        try server.restart { server.restore(.confirmLock) }
        let result = lock.waitForExit()
        let holder = try #require(try server.participants().first, "\(result)")
        #expect(result.status == 0 && result.output == "\(holder.token ?? 0)\n", "\(result)")
        #expect(holder.pid == owner.pid)
    }

    @Test("A surviving process that still holds the lock is reported, unless --leave is given")
    func survivingProcess() throws {
        for usesLeave in [false, true] {
            let server = try TestServer()
            defer { server.stop() }
            let file = server.directory + "/go"
            defer { unlink(file) }
            let locks = server.scriptLocks()
            server.stub(.leaveLock, LockDocument(key: "k", state: .held, id: "id"))
            let lock = try Self.startLock(
                (usesLeave ? ["--leave"] : []) + Self.script(waitingFor: file, then: "exit 3"),
                at: server)
            try lock.waitForOutput("in")
            if !usesLeave {
                try locks.send(LockDocument(key: "k", state: .held, id: "id", pid: 4711))
            }
            close(creat(file, 0o600))
            let result = lock.waitForExit()
            #expect(result.status == 3)
            #expect(
                result.errorOutput.contains("process 4711") == !usesLeave, "\(result.errorOutput)")
            #expect(server.requests(to: .leaveLock).count == (usesLeave ? 1 : 0))
        }
    }

    @Test("Without cgroups, a surviving process is still reported and can be terminated")
    func survivingProcessWithoutCgroups() throws {
        let server = try TestServer()
        defer { server.stop() }
        _ = server.scriptLocks(containment: "group")
        let script = "sleep 60 >/dev/null 2>&1 & echo $!; exit 3"
        let result = try Self.startLock(["--", "/bin/sh", "-c", script], at: server).waitForExit()
        #expect(result.status == 3)
        let survivor = try #require(Int32(result.output.dropLast()))
        #expect(
            result.errorOutput.contains("process \(survivor), which the command left running"),
            "\(result.errorOutput)")
        // The process that is registered with the agent forwards the signals that it receives.
        let reaper = try #require(server.lockRequests.first?.pid)
        #expect(reaper != survivor && kill(reaper, SIGTERM) == 0)
        // Without an init process, an orphan remains as a zombie.
        var hasExited: Bool { Self.processState(reaper) ?? "Z" == "Z" }
        for _ in 0..<1000 {
            if hasExited { break }
            usleep(10_000)
        }
        #expect(hasExited && kill(survivor, 0) != 0)
    }

    // MARK: - Signals

    @Test(
        "A signal sent only to 'holdfast lock' is forwarded to the command",
        arguments: [("INT", SIGINT), ("QUIT", SIGQUIT), ("TERM", SIGTERM), ("HUP", SIGHUP)])
    func forwardsSignal(name: String, number: CInt) throws {
        let server = try TestServer()
        defer { server.stop() }
        let script = "trap 'exit 5' \(name); echo in; while :; do sleep 0.02; done"
        let lock = try Self.startLock(["--", "/bin/sh", "-c", script], at: server)
        try lock.waitForOutput("in")
        lock.signal(number)
        #expect(lock.waitForExit().status == 5)
    }

    @Test("Stopping and continuing 'holdfast lock' also stops and continues the command")
    func stopAndContinue() throws {
        let server = try TestServer()
        defer { server.stop() }
        let lock = try Self.startLock(
            ["--", "/bin/sh", "-c", "echo in $$; while :; do sleep 0.02; done"], at: server)
        try lock.waitForOutput("in ")
        let command = try #require(
            Int32(lock.outputSoFar.split(whereSeparator: \.isWhitespace).last ?? ""))
        lock.signal(SIGTSTP)
        try lock.waitUntil("the command to stop") { Self.processState(command) == "T" }
        lock.signal(SIGCONT)
        try lock.waitUntil("the command to continue") { Self.processState(command) != "T" }
        lock.signal(SIGTERM)
        #expect(lock.waitForExit().status == 143)
    }

    private static func processState(_ process: Int32) -> Character? {
        let stat = try? TestProcess(["/bin/cat", "/proc/\(process)/stat"]).waitForExit().output
        return stat?.split(separator: ")").last?.first { $0 != " " }
    }

    @Test("Ctrl-C on a terminal reaches the command exactly once")
    func terminalInterrupt() throws {
        let server = try TestServer()
        defer { server.stop() }
        let file = server.directory + "/in"
        defer { unlink(file) }
        let script = """
            n=0; trap 'n=$((n+1))' INT; touch \(file)
            while [ $n = 0 ]; do sleep 0.02; done; sleep 0.3; echo got $n
            """
        try Self.write(script, to: server.directory + "/script")
        defer { unlink(server.directory + "/script") }
        let keystrokes =
            "(until test -e \(file); do sleep 0.02; done; sleep 0.1; printf '\\003'; sleep 1)"
        let command =
            "\(CommandOutput.programDirectory)/holdfast lock k -- /bin/sh \(server.directory)/script"
        let result = try TestProcess(
            ["/bin/sh", "-c", "\(keystrokes) | script -qec '\(command)' /dev/null"],
            environment: ["PATH=/usr/bin:/bin", "HOLDFAST_SOCKET=\(server.socket)"]
        ).waitForExit()
        #expect(result.output.contains("got 1"), "\(result.output)")
    }

    private static func write(_ text: String, to path: String) throws {
        let written = try TestProcess(["/bin/sh", "-c", "cat > \(path)"], input: text).waitForExit()
        try #require(written.status == 0)
    }

    // MARK: - Unresponsive agent

    @Test(
        "A timeout applies even if the agent hangs, and an unknown outcome is reported", .timed,
        .gateOnly,
        arguments: [
            (["kv", "get", "k", "--timeout", "300ms"], Int32(69), "timed out after"),
            (["kv", "put", "k", "v", "--timeout", "300ms"], 75, "the agent may still carry out"),
            (["kv", "get", "k", "--no-quorum", "retry", "--timeout", "300ms"], 69, "timed out"),
            (["whereis", "k", "--timeout", "100ms"], 69, "timed out after"),
            (["stop", "k", "--timeout", "100ms"], 75, "the agent may still carry out"),
            (["lock", "k", "--timeout", "0", "--", "true"], 69, "the lock was not acquired"),
            (["lock", "k", "--timeout", "300ms", "--", "true"], 69, "the lock was not acquired"),
        ])
    func timeoutWithHungAgent(arguments: [String], status: Int32, text: String) throws {
        let timeLimit = TimeLimit()
        let server = try UnresponsiveServer()
        defer { server.stop() }
        let start = ContinuousClock.now
        let result = try CommandOutput.runCLI(arguments, socket: server.path)
        // Without its own timeout, each command would take 30 seconds.
        timeLimit.expect(ContinuousClock.now - start, below: .seconds(20), "the command")
        #expect(result.status == status)
        #expect(result.errorOutput.contains(text), "\(result.errorOutput)")
    }

    @Test("A timeout applies even if the agent's listen backlog is full", .timed)
    func timeoutWithFullBacklog() throws {
        let timeLimit = TimeLimit()
        let server = try UnresponsiveServer(backlog: 0)
        defer { server.stop() }
        let arguments = ["kv", "get", "k", "--timeout", "300ms"]
        // The first connection fills the backlog and stays there.
        _ = try CommandOutput.runCLI(arguments, socket: server.path)
        let start = ContinuousClock.now
        #expect(try CommandOutput.runCLI(arguments, socket: server.path).status == 69)
        timeLimit.expect(ContinuousClock.now - start, below: .milliseconds(4900), "the command")
    }
}
