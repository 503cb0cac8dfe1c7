import Foundation
import GuardTestSupport
import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux
import TestSupport
import Testing

/// Tests of a real guard process with real children.
///
/// The tests run one at a time because they measure elapsed time.
@Suite("Guard process", .serialized)
struct GuardProcessTests: GuardSuite {
    @Test(
        "The guard reports exits even if it was started with SIGCHLD ignored",
        arguments: containmentClasses)
    func exitsAreReportedIfSIGCHLDWasIgnored(_ containment: Containment) throws {
        let prefix = ["/usr/bin/env", "--ignore-signal=CHLD"]
        try self.withGuard(containment, through: prefix) { _, agent in
            try agent.startSession()
            let spec = LaunchSpecs.shell("a", "exit 7")
            try agent.send(.launch(spec))
            #expect(try agent.waitForExit(of: spec.name).status == .exited(code: 7))
        }
    }

    @Test(
        "Children that the guard inherits from its start script belong to no run and survive",
        arguments: containmentClasses, [false, true])
    func inheritedChildrenAreSpared(containment: Containment, isReplaced: Bool) throws {
        let marker = Processes.uniqueMarker()
        // The second sleep is reparented to the guard when its parent shell exits. That shell waits
        // until the guard has become a subreaper.
        let triggerFile = "/tmp/hf-orphan-\(marker)"
        defer { unlink(triggerFile) }
        let wait = "until [ -e \(triggerFile) ]; do sleep 0.05; done"
        let script = "sleep \(marker) & (sleep \(marker) & \(wait)) & exec \"$@\""
        let shell = ["/bin/sh", "-c", script, "sh"]
        try self.withGuard(containment, through: shell) { harness, agent in
            defer { for pid in Processes.matching("sleep\0\(marker)") { kill(pid, SIGKILL) } }
            // The guard's socket exists before the guard becomes a subreaper, so wait for the
            // hello.
            _ = try agent.hello()
            close(open(triggerFile, O_WRONLY | O_CREAT, 0o600))
            var found: [Int32] = []
            let isOrphaned = waitUntil {
                found = Processes.matching("sleep\0\(marker)")
                return found.count == 2
                    && (containment == .group
                        || found.allSatisfy { Processes.parent(of: $0) == harness.processID })
            }
            #expect(
                isOrphaned,
                "\(found), of \(found.map(Processes.parent(of:))), not of \(harness.processID)")
            if isReplaced { try harness.reexec() }
            let currentAgent = isReplaced ? try harness.connect() : agent
            try currentAgent.startSession()
            // The guard still finds a process that a run leaves behind, although it has no tag in
            // its environment.
            let daemon = "env -i PATH=/usr/bin:/bin setsid sleep 9\(marker)"
            let startDaemon = containment == .group ? "" : "(\(daemon) &); sleep 0.1;"
            let spec = LaunchSpecs.shell("a", "\(startDaemon) exit 7")
            try currentAgent.send(.launch(spec))
            #expect(try currentAgent.waitForExit(of: spec.name).status == .exited(code: 7))
            #expect(Processes.matching("sleep\09\(marker)").isEmpty)
            #expect(Processes.matching("sleep\0\(marker)").count == 2)
        }
    }

    @Test("A child starts with its own session, no ignored signals and no inherited descriptors")
    func childStartsClean() throws {
        try self.withGuard { harness, agent in
            try agent.startSession()
            var spec = LaunchSpecs.shell(
                "a",
                """
                echo descriptors $(ls /proc/self/fd | wc -l)
                grep -E 'SigBlk|SigIgn' /proc/self/status
                echo files $(ulimit -Sn)
                echo session $(ps -o sid= -p $$) is $$
                echo oom $(cat /proc/self/oom_score_adj)
                echo policy $(cut -d' ' -f41 /proc/self/stat)
                echo variables $(env | sort | tr '\\n' ' ')
                pwd; echo done
                """)
            spec.environment.append("GREETING=hello")
            spec.directory = "/usr"
            try agent.send(.launch(spec))
            let output = try agent.output(of: spec.name, until: "done\n")
            // ls has its own directory descriptor besides the three streams.
            #expect(output.contains("descriptors 4\n"))
            #expect(output.contains("SigBlk:\t0000000000000000"))
            #expect(output.contains("SigIgn:\t0000000000000000"))
            #expect(output.contains("oom 0\n"))
            // The child must not inherit the guard's real-time scheduling policy.
            #expect(output.contains("policy 0\n"))
            #expect(output.contains("GREETING=hello"))
            #expect(output.contains("/usr\n"))
            #expect(
                harness.openFileLimits.contains { limit in output.contains("files \(limit)\n") })
            let processID = try agent.processID(of: spec.name)
            #expect(output.contains("is \(processID)\n"))
        }
    }

    /// A launch that must fail, with the expected step and error number.
    struct LaunchFailureCase: CustomTestStringConvertible {
        let testDescription: String
        let step: LaunchStep
        let errorNumber: Int32
        let modify: @Sendable (inout LaunchSpec) -> Void
    }

    static let launchFailures = [
        LaunchFailureCase(testDescription: "no such command", step: .execute, errorNumber: ENOENT) {
            spec in spec.executable = "/nonexistent/command"
        },
        LaunchFailureCase(testDescription: "not executable", step: .execute, errorNumber: EACCES) {
            spec in spec.executable = "/etc/passwd"
        },
        LaunchFailureCase(testDescription: "a directory", step: .execute, errorNumber: EACCES) {
            spec in spec.executable = "/etc"
        },
        LaunchFailureCase(
            testDescription: "no such directory", step: .directory, errorNumber: ENOENT
        ) {
            spec in spec.directory = "/nonexistent"
        },
        LaunchFailureCase(
            testDescription: "a file as directory", step: .directory, errorNumber: ENOTDIR
        ) {
            spec in spec.directory = "/etc/passwd"
        },
        LaunchFailureCase(
            testDescription: "an unknown attribute", step: .attribute(127), errorNumber: ENOSYS
        ) {
            spec in spec.attributes = [127: 0]
        },
    ]

    @Test("A failed launch reports the failed step and the error number", arguments: launchFailures)
    func failedLaunchReportsStepAndError(_ testCase: LaunchFailureCase) throws {
        try self.withGuard { _, agent in
            try agent.startSession()
            var spec = LaunchSpecs.shell("a", "exit 0")
            testCase.modify(&spec)
            try agent.send(.launch(spec))
            try agent.wait { report in
                report
                    == .launchFailed(
                        spec.name, step: testCase.step, errorNumber: testCase.errorNumber)
            }
            try agent.send(.launch(spec))
            try agent.wait { report in report == .refused(spec.name, .staleToken) }
            let next = LaunchSpecs.shell("a", token: 2, "exit 0")
            try agent.send(.launch(next))
            #expect(try agent.waitForExit(of: next.name).status == .exited(code: 0))
        }
    }

    @Test("The guard rejects a user that is not allowed, even if it could switch to that user")
    func disallowedUserIsRejected() throws {
        try self.withGuard(nil, ["--users", "\(geteuid()),4242"]) { _, agent in
            try agent.startSession()
            let spec = LaunchSpecs.shell("a", "exit 0", user: 4243)
            try agent.send(.launch(spec))
            try agent.wait { report in report == .refused(spec.name, .userNotAllowed) }
        }
    }

    @Test(
        "No child runs as the agent's user, who could request launches as any other user",
        .enabled(if: Privileges.canChangeUser, "only root may launch as other users"))
    func jobCannotRunAsAgentUser() throws {
        try self.withGuard(nil, ["--users", "any", "--agent", "4242"]) { _, agent in
            try agent.startSession()
            let spec = LaunchSpecs.shell("a", "exit 0", user: 4242)
            try agent.send(.launch(spec))
            try agent.wait { report in
                report == .launchFailed(spec.name, step: .user, errorNumber: EPERM)
            }
            let other = LaunchSpecs.shell("b", "exit 0", user: 4243)
            try agent.send(.launch(other))
            #expect(try agent.waitForExit(of: other.name).status == .exited(code: 0))
        }
    }

    @Test(
        "A child of another user has that user's identity and none of the guard's privileges",
        .enabled(if: Privileges.canChangeUser, "only root may launch as other users"))
    func childDropsGuardPrivileges() throws {
        try self.withGuard(nil, ["--users", "any"]) { _, agent in
            try agent.startSession()
            var spec = LaunchSpecs.shell(
                "a", "id -u; id -g; id -G; grep CapEff /proc/self/status; echo done", user: 65534)
            spec.supplementaryGroups = [12]
            try agent.send(.launch(spec))
            let output = try agent.output(of: spec.name, until: "done\n")
            #expect(
                output == "65534\n65534\n65534 12\nCapEff:\t0000000000000000\ndone\n")
        }
    }

    // MARK: - Stopping

    @Test(
        "A child that ignores SIGTERM is killed after its grace period", .timed,
        arguments: containmentClasses)
    func childIgnoringSIGTERMIsKilled(_ containment: Containment) throws {
        let timeLimit = TimeLimit()
        try self.withGuard(containment) { _, agent in
            try agent.startSession()
            let spec = LaunchSpecs.shell("a", "trap '' TERM; echo ready; while :; do sleep 1; done")
            try agent.send(.launch(spec))
            _ = try agent.output(of: spec.name, until: "ready")
            let start = Clocks.read()
            try agent.send(.stop(spec.name, immediately: false))
            let runExit = try agent.waitForExit(of: spec.name)
            #expect(runExit.status == .signaled(9, dumpedCore: false))
            #expect(runExit.cause == .stopped)
            let elapsed = Clocks.read().holderElapsed(since: start)
            #expect(elapsed > .milliseconds(290))
            timeLimit.expect(elapsed, below: .seconds(5), "killing the child")
        }
    }

    @Test(
        "G6: A run that exits by itself reports how many processes it left behind",
        arguments: containmentClasses)
    func exitReportsSurvivorCount(_ containment: Containment) throws {
        try self.withGuard(containment) { _, agent in
            try agent.startSession()
            let spec = LaunchSpecs.shell("a", "sleep 100 & sleep 100 & exit 5")
            try agent.send(.launch(spec))
            let runExit = try agent.waitForExit(of: spec.name)
            #expect(runExit.status == .exited(code: 5))
            #expect(runExit.cause == .natural)
            #expect(runExit.details.orphanCount == 2)
            let stoppedRun = LaunchSpecs.shell("b", "sleep 100 & echo on; sleep 100")
            try agent.send(.launch(stoppedRun))
            _ = try agent.output(of: stoppedRun.name, until: "on")
            try agent.send(.stop(stoppedRun.name, immediately: false))
            #expect(try agent.waitForExit(of: stoppedRun.name).details.orphanCount == 0)
        }
    }

    @Test("G7: The next agent receives the same exit report as the previous agent")
    func nextAgentReceivesSameExit() throws {
        try self.withGuard { harness, first in
            try first.startSession()
            let spec = LaunchSpecs.shell("a", "sleep 100 & exit 5")
            try first.send(.launch(spec))
            let runExit = try first.waitForExit(of: spec.name)
            #expect(runExit.details.orphanCount == 1)
            let second = try harness.connect()
            defer { second.close() }
            #expect(try second.waitForExit(of: spec.name) == runExit)
            try second.wait { report in report == .attachment(.endOfList) }
        }
    }

    @Test(
        "G6: A run can last until its last process exits, and can be stopped meanwhile",
        arguments: containmentClasses)
    func runCanWaitForSurvivors(_ containment: Containment) throws {
        try self.withGuard(containment) { _, agent in
            try agent.startSession()
            var spec = LaunchSpecs.shell("a", "(sleep 0.5; echo late) & exit 5")
            spec.waitsForOrphans = true
            try agent.send(.launch(spec))
            let runExit = try agent.waitForExit(of: spec.name)
            #expect(runExit.status == .exited(code: 5))
            #expect(runExit.details.orphanCount == 0)
            #expect(try agent.output(of: spec.name, until: "\n") == "late\n")
            var endless = LaunchSpecs.shell("b", "echo $$; sleep 100 & exit 0")
            endless.waitsForOrphans = true
            try agent.send(.launch(endless))
            let processID = try agent.processID(of: endless.name)
            #expect(Processes.isGone(processID))
            try agent.send(.stop(endless.name, immediately: false))
            let stopped = try agent.waitForExit(of: endless.name)
            #expect(stopped.status == .exited(code: 0))
            #expect(stopped.cause == .stopped)
            #expect(stopped.details.orphanCount == 1)
        }
    }

    @Test("G6: A subreaper guard reports no exit until unattributed processes have exited too")
    func subreaperWaitsForUnattributedProcesses() throws {
        try self.withGuard(.subreaper) { _, agent in
            try agent.startSession()
            let marker = Processes.uniqueMarker()
            // Neither the session nor a tag of these processes identifies their run.
            let spec = LaunchSpecs.shell(
                "a",
                "(env -i prlimit --locks=unlimited setsid sh -c "
                    + "'echo 1000 >/proc/self/timerslack_ns; sleep \(marker) & wait' &); "
                    + "sleep 0.3; exit 5")
            try agent.send(.launch(spec))
            let exit = try agent.waitForExit(of: spec.name)
            #expect(exit.status == .exited(code: 5) && exit.details.wasUntaggedProcessKilled)
            #expect(Processes.matching(marker).isEmpty)
        }
    }

    @Test(
        "G6: The kill of an unattributed process fails no run but its own",
        arguments: [true, false])
    func killedWork(isAlone: Bool) throws {
        try self.withGuard(.subreaper) { _, agent in
            try agent.startSession()
            var other = LaunchSpecs.shell("b", "sleep 2")
            var spec = LaunchSpecs.shell(
                "a",
                "echo 1000 >/proc/$$/timerslack_ns; env -i prlimit --locks=unlimited setsid -f sleep 60; sleep 0.3"
            )
            (spec.waitsForOrphans, other.waitsForOrphans) = (true, true)
            if !isAlone { try agent.send(.launch(other)) }
            try agent.send(.launch(spec))
            let exit = try agent.waitForExit(of: isAlone ? spec.name : other.name)
            #expect(exit.details.wasUntaggedProcessKilled)
            #expect(exit.cause == (isAlone ? .daemonExited : .natural))
        }
    }

    @Test("G6: A detached process stays with its run although its environment has no tag")
    func subreaperKeepsDetachedProcess() throws {
        try self.withGuard(.subreaper) { _, agent in
            try agent.startSession()
            let marker = Processes.uniqueMarker()
            var spec = LaunchSpecs.shell("a", "env -i setsid -f sleep \(marker)")
            spec.waitsForOrphans = true
            try agent.send(.launch(spec))
            // The end of another run causes a scan, and does not wait for the process.
            let other = LaunchSpecs.shell("b", "sleep 0.5")
            try agent.send(.launch(other))
            #expect(try !agent.waitForExit(of: other.name).details.wasUntaggedProcessKilled)
            #expect(Processes.matching(marker).count == 1)
            try agent.send(.stop(spec.name, immediately: true))
            #expect(try agent.waitForExit(of: spec.name).cause == .stopped)
            #expect(Processes.matching(marker).isEmpty)
        }
    }

    private static let lastPIDPath = "/proc/sys/kernel/ns_last_pid"

    /// Launches runs with increasing tokens until one gets the process ID `pid`.
    ///
    /// Retries are needed because another process can take that ID first.
    private func launch(as pid: Int32, by agent: FakeAgent) throws -> RunID {
        for token in Token(1)...5000 {
            let spec = LaunchSpecs.shell("again", token: token, "exec sleep 100")
            try "\(pid - 1)".write(toFile: Self.lastPIDPath, atomically: false, encoding: .utf8)
            try agent.send(.launch(spec))
            if try agent.processID(of: spec.name) == pid { return spec.name }
            try agent.send(.stop(spec.name, immediately: true))
            _ = try agent.waitForExit(of: spec.name)
            try agent.send(.acknowledge(spec.name))
        }
        throw CocoaError(.featureUnsupported)
    }

    @Test(
        "A subreaper guard distinguishes runs whose main processes had the same PID",
        .enabled(
            if: Privileges.canChangeUser && access(lastPIDPath, W_OK) == 0,
            "only root may set the next PID"))
    func subreaperHandlesPIDReuse() throws {
        try self.withGuard(.subreaper) { _, agent in
            try agent.startSession()
            let marker = Processes.uniqueMarker()
            var first = LaunchSpecs.shell("first", "(setsid sleep \(marker) &); exit 0")
            first.waitsForOrphans = true
            try agent.send(.launch(first))
            let pid = try agent.processID(of: first.name)
            #expect(waitUntil { Processes.matching("sleep\0\(marker)").count == 1 })
            #expect(waitUntil { Processes.state(pid) == nil })
            let second = try self.launch(as: pid, by: agent)
            try agent.send(.stop(first.name, immediately: true))
            #expect(try agent.waitForExit(of: first.name).cause == .stopped)
            #expect(Processes.matching("sleep\0\(marker)").isEmpty)
            #expect(Processes.exists(pid))
            #expect(throws: FakeAgent.MissingReport.self) {
                try agent.waitForExit(of: second, within: .milliseconds(100))
            }
        }
    }

    /// Returns a shell command that exports `S`, a script that re-executes itself for as long as
    /// `directory` exists.
    static func execLoop(_ directory: String) -> String {
        "export S='test -d \(directory) && exec sh -c \"$S\"'"
    }

    @Test("A subreaper guard spares another run's daemon that is in the middle of an exec")
    func subreaperSparesDaemonDuringExec() throws {
        try self.withGuard(.subreaper) { harness, agent in
            try agent.startSession()
            let daemon = LaunchSpecs.shell(
                "daemon",
                """
                \(Self.execLoop(harness.directory)); (setsid sh -c 'echo "<$$>"; exec sh -c "$S"' &)
                sleep 100
                """)
            try agent.send(.launch(daemon))
            let output = try agent.output(of: daemon.name, until: ">")
            let processID = try #require(Int32(output.dropFirst().prefix { $0 != ">" }))
            // While this run has a surviving process, the guard scans the process trees every few
            // milliseconds.
            let other = LaunchSpecs.shell(
                "other", "trap '' TERM; sleep 100 & exit 0", grace: .seconds(2))
            try agent.send(.launch(other))
            #expect(try agent.waitForExit(of: other.name).status == .exited(code: 0))
            #expect(Processes.exists(processID))
        }
    }

    /// An exec briefly hides the tag of a process.
    ///
    /// The test repeats 30 times, so that some scan by the new guard is likely to coincide with an
    /// exec.
    @Test("G8: Without cgroups, the next guard also kills an orphan in the middle of an exec")
    func nextGuardKillsOrphanDuringExec() throws {
        for _ in 0..<30 {
            let directory = try GuardHarness.makeDirectory()
            let name = "hf-test-restless"
            let orphan = Process()
            orphan.executableURL = URL(fileURLWithPath: "/bin/sh")
            orphan.arguments = ["-c", Self.execLoop(directory) + "; exec sh -c \"$S\""]
            orphan.environment = ["HOLDFAST_GUARD_RUN": "\(name)/7/abc"]
            try orphan.run()
            let harness = try GuardHarness(
                ["--contain", "subreaper"], directory: directory, name: name)
            defer { harness.tearDown() }
            let agent = try harness.connect()
            defer { agent.close() }
            _ = try agent.hello()
            // A process that has released its memory may still be waiting for a CPU before it
            // becomes a zombie.
            #expect(!Processes.hasMemory(orphan.processIdentifier))
        }
    }

    @Test(
        "G6: A tree of daemons that ignore SIGTERM is gone when the exit is reported",
        arguments: containmentClasses.filter { one in one != .group })
    func daemonTreeIsGoneWhenExitIsReported(_ containment: Containment) throws {
        try self.withGuard(containment) { _, agent in
            try agent.startSession()
            let marker = Processes.uniqueMarker()
            let spec = LaunchSpecs.shell(
                "a",
                """
                trap '' TERM
                for i in 1 2 3 4 5 6 7 8; do (setsid sh -c "trap '' TERM; sleep \(marker)" &); done
                echo forked; sleep \(marker)
                """)
            try agent.send(.launch(spec))
            _ = try agent.output(of: spec.name, until: "forked")
            // There are nine shells, each with one sleep process.
            #expect(waitUntil { Processes.matching(marker).count == 18 })
            try agent.send(.stop(spec.name, immediately: true))
            #expect(try agent.waitForExit(of: spec.name).cause == .stopped)
            #expect(Processes.matching(marker).isEmpty)
        }
    }

    @Test(
        "A child that forks endlessly is stopped together with all its descendants",
        .enabled(if: GuardHarness.canWriteCgroups, "only cgroup.kill is fast enough"))
    func endlesslyForkingChildIsStopped() throws {
        try self.withGuard(.cgroup) { _, agent in
            try agent.startSession()
            // Each process starts the next one and exits, so there is always a new PID to kill.
            let spec = LaunchSpecs.shell(
                "a", "c() { echo t; sleep 0.001; c & }; c & c & c & sleep 100")
            try agent.send(.launch(spec))
            _ = try agent.output(of: spec.name, until: "t\nt\nt\nt\nt\nt\nt\nt\n")
            try agent.send(.stop(spec.name, immediately: true))
            _ = try agent.waitForExit(of: spec.name)
            #expect(agent.outputReachedEOF(of: spec.name))
        }
    }

    @Test(
        "The exit of a child that closes its standard streams is still reported",
        arguments: containmentClasses)
    func childWithClosedDescriptorsIsTracked(_ containment: Containment) throws {
        try self.withGuard(containment) { _, agent in
            try agent.startSession()
            let spec = LaunchSpecs.shell("a", "exec 0<&- 1>&- 2>&-; sleep 0.2; exit 6")
            try agent.send(.launch(spec))
            #expect(try agent.waitForExit(of: spec.name).status == .exited(code: 6))
        }
    }

    @Test(
        "An exit is reported even if the log pipe is full and another process holds it open",
        arguments: containmentClasses)
    func exitIsReportedWithFullPipe(_ containment: Containment) throws {
        try self.withGuard(containment) { _, agent in
            try agent.startSession()
            let spec = LaunchSpecs.shell("a", "yes | head -c 10000000; echo never")
            try agent.send(.launch(spec))
            _ = try agent.processID(of: spec.name)
            usleep(200_000)
            try agent.send(.stop(spec.name, immediately: true))
            #expect(try agent.waitForExit(of: spec.name).cause == .stopped)
        }
    }

    // MARK: - Agents

    @Test("G7: Runs and exit reports survive the loss of an agent", arguments: containmentClasses)
    func runsAndExitsSurviveReconnect(_ containment: Containment) throws {
        try self.withGuard(containment) { harness, first in
            try first.startSession()
            let longRun = LaunchSpecs.shell("lasting", "echo alive; sleep 100")
            let shortRun = LaunchSpecs.shell("brief", "sleep 0.3; echo last words; exit 42")
            try first.send(.launch(longRun))
            try first.send(.launch(shortRun))
            let processID = try first.processID(of: longRun.name)
            let shortRunID = try first.processID(of: shortRun.name)
            first.close()
            // The process is no longer a zombie, so the guard has reaped it.
            #expect(waitUntil { Processes.state(shortRunID) == nil })
            let second = try harness.connect()
            defer { second.close() }
            let hello = try second.hello()
            #expect(hello.agentNumber == 2)
            #expect(hello.session == FakeAgent.session())
            #expect(hello.runs == [LiveRun(name: longRun.name, processID: processID)])
            #expect(try second.processID(of: longRun.name) == processID)
            #expect(try second.waitForExit(of: shortRun.name).status == .exited(code: 42))
            #expect(try second.output(of: shortRun.name, until: "words\n") == "last words\n")
            #expect(try second.output(of: longRun.name, until: "\n") == "alive\n")
            try second.send(.acknowledge(shortRun.name))
            try second.renew(sequence: 2)
            // The response to the renewal proves that the guard has read the acknowledgment. A new
            // connection could otherwise discard unread requests.
            try second.wait { report in
                report == .renewed(epoch: 1, sequence: 2, isFenced: false)
            }
            second.close()
            let third = try harness.connect()
            defer { third.close() }
            _ = try third.processID(of: longRun.name)
            #expect(throws: FakeAgent.MissingReport.self) {
                try third.waitForExit(of: shortRun.name, within: .milliseconds(200))
            }
        }
    }

    /// Packets that are not valid requests.
    static let invalidPackets: [[UInt8]] = [
        [0], [1], [2, 1], [1, 99], [1, 5, 255, 255, 255, 255], Array(repeating: 0xAA, count: 4096),
        Array(repeating: 1, count: Limits.guardFrameBytes + 1),
    ]

    @Test(
        "An invalid packet closes its connection and has no other effect", arguments: invalidPackets
    )
    func invalidPacketClosesOnlyItsConnection(_ bytes: [UInt8]) throws {
        try self.withGuard { harness, agent in
            try agent.startSession()
            let spec = LaunchSpecs.shell("a", "sleep 100")
            try agent.send(.launch(spec))
            let processID = try agent.processID(of: spec.name)
            let rawSocket = try UnixSeqpacketSocket(connectingTo: harness.socketPath)
            #expect(rawSocket.send(bytes) == .sent)
            let next = try harness.connect()
            defer { next.close() }
            #expect(try next.hello().runs.count == 1)
            #expect(Processes.exists(processID))
            #expect(harness.isRunning)
        }
    }

    @Test("Adopting a conflicting session closes the connection")
    func conflictingSessionClosesConnection() throws {
        try self.withGuard { _, agent in
            try agent.startSession()
            try agent.send(.adopt(FakeAgent.session(epoch: 9)))
            #expect(agent.isClosed())
        }
    }

    // MARK: - Startup and shutdown

    @Test(
        "G4: The guard refuses to start as PID 1 of a container",
        .enabled(if: Privileges.canChangeUser, "creates a PID namespace"))
    func refusesToRunAsPID1() throws {
        let directory = try GuardHarness.makeDirectory()
        defer { try? FileManager.default.removeItem(atPath: directory) }
        let process = Process()
        process.executableURL = URL(fileURLWithPath: "/usr/bin/timeout")
        process.arguments = [
            "-s", "KILL", "60", "unshare", "-pf", "--kill-child", "--mount-proc",
            GuardHarness.executable, "--config", "\(directory)/host.yaml",
        ]
        process.standardError = FileHandle(forWritingAtPath: "\(directory)/log")
        try process.run()
        process.waitUntilExit()
        #expect(process.terminationStatus == ExitStatusCode.configuration.rawValue)
    }

    @Test("A full log pipe does not block the guard")
    func fullLogPipeDoesNotBlockGuard() throws {
        let directory = try GuardHarness.makeDirectory()
        let log = "\(directory)/log"
        #expect(unlink(log) == 0 && mkfifo(log, 0o600) == 0)
        let pipe = open(log, O_RDWR | O_NONBLOCK | O_CLOEXEC)
        defer { close(pipe) }
        let page = [UInt8](repeating: 0, count: 4096)
        while write(pipe, page, page.count) > 0 {}
        let harness = try GuardHarness(directory: directory)
        defer { harness.tearDown() }
        let agent = try harness.connect()
        defer { agent.close() }
        _ = try agent.hello()
    }

    @Test("The next guard replaces a stale socket, and kills orphans before its hello")
    func nextGuardReplacesStaleSocket() throws {
        try self.withGuard { harness, agent in
            try agent.startSession()
            let marker = Processes.uniqueMarker()
            let spec = LaunchSpecs.shell(
                "a", "trap '' TERM; (setsid sleep \(marker) &); sleep \(marker)")
            try agent.send(.launch(spec))
            _ = try agent.processID(of: spec.name)
            #expect(waitUntil { Processes.matching(marker).count == 3 })
            try harness.killWithSentinel()
            #expect(agent.isClosed())
            #expect(agent.connection.guardHasExited(within: 5000))
            let next = try GuardHarness(directory: harness.directory, name: harness.name)
            defer { next.tearDown() }
            let newAgent = try next.connect()
            defer { newAgent.close() }
            let hello = try newAgent.hello()
            #expect(hello.runs.isEmpty)
            #expect(hello.agentNumber == 1)
            #expect(Processes.matching(marker).isEmpty)
        }
    }

    @Test(
        "G8: A guard that starts in another cgroup empties the cgroup of its predecessor",
        .enabled(if: GuardHarness.canWriteCgroups, "needs writable control groups"))
    func nextGuardEmptiesPreviousCgroup() throws {
        try self.withGuard(.cgroup) { harness, agent in
            try agent.startSession()
            let marker = Processes.uniqueMarker()
            let spec = LaunchSpecs.shell(
                "a", "(setsid sleep \(marker) &); sleep 0.2; echo on; sleep \(marker)")
            try agent.send(.launch(spec))
            _ = try agent.output(of: spec.name, until: "on")
            let runsPath = try #require(agent.connection.runsDirectory)
            try harness.killWithSentinel()
            #expect(!Processes.matching(marker).isEmpty)
            let next = try GuardHarness(
                ["--contain", "cgroup"], directory: harness.directory,
                name: harness.name + "-other")
            defer { GuardHarness.removeCgroup(next.name) }
            _ = try next.connect().find { report in
                if case .hello = report { true } else { nil }
            }
            #expect(Processes.matching(marker).isEmpty)
            #expect(!FileManager.default.fileExists(atPath: runsPath))
            next.signal(SIGTERM)
            #expect(next.waitForExit() == 0)
        }
    }

    @Test(
        "G8: An agent that sees the guard die can kill the guard's orphans",
        .enabled(if: GuardHarness.canWriteCgroups, "needs writable control groups"))
    func agentKillsOrphansOfDeadGuard() throws {
        try self.withGuard(.cgroup) { harness, agent in
            try agent.startSession()
            let marker = Processes.uniqueMarker()
            let spec = LaunchSpecs.shell(
                "a", "trap '' TERM; (setsid sleep \(marker) &); sleep 0.2; echo on; sleep \(marker)"
            )
            try agent.send(.launch(spec))
            _ = try agent.output(of: spec.name, until: "on")
            // Wait for the shell and both sleep processes. The shell may not have started the
            // second one yet.
            #expect(waitUntil { Processes.matching(marker).count == 3 })
            #expect(!agent.connection.killOrphans(within: .seconds(5)))
            #expect(Processes.matching(marker).count == 3)
            try harness.killWithSentinel()
            #expect(agent.connection.guardHasExited(within: 5000))
            #expect(agent.connection.killOrphans(within: .seconds(20)))
            #expect(Processes.matching(marker).isEmpty)
        }
    }

    @Test(
        "On SIGTERM the guard stops its runs, reports their exits, retires and exits with 0",
        arguments: containmentClasses)
    func sigtermShutsDownGracefully(_ containment: Containment) throws {
        try self.withGuard(containment) { harness, agent in
            try agent.startSession()
            let obedient = LaunchSpecs.shell(
                "obedient", "trap 'exit 0' TERM; echo on; while :; do sleep 0.01; done",
                grace: .seconds(10))
            let stubborn = LaunchSpecs.shell("stubborn", "trap '' TERM; echo on; sleep 100")
            for spec in [obedient, stubborn] {
                try agent.send(.launch(spec))
                _ = try agent.output(of: spec.name, until: "on")
            }
            harness.signal(SIGTERM)
            try agent.wait { report in report == .shuttingDown }
            let late = LaunchSpecs.shell("late", "exit 0")
            try agent.send(.launch(late))
            try agent.wait { report in report == .refused(late.name, .shuttingDown) }
            #expect(try agent.waitForExit(of: obedient.name).status == .exited(code: 0))
            #expect(try agent.waitForExit(of: stubborn.name).cause == .guardShutdown)
            // The guard waits only two seconds for these acknowledgments, so it may already have
            // exited.
            try? agent.send(.acknowledge(obedient.name))
            try? agent.send(.acknowledge(stubborn.name))
            try agent.wait { report in report == .retired(epoch: 1) }
            #expect(harness.waitForExit() == 0)
            #expect(!FileManager.default.fileExists(atPath: harness.socketPath))
            let testCgroup = CgroupPath.directory() ?? "/nonexistent"
            #expect(!FileManager.default.fileExists(atPath: "\(testCgroup)/\(harness.name)"))
        }
    }

    @Test(
        "An unprivileged guard launches jobs and reports its containment class",
        .enabled(if: Privileges.canChangeUser, "without root, all other tests cover this"))
    func unprivilegedGuardWorks() throws {
        // Other users need access to the guard's executable, but need not be able to read the build
        // directory.
        let directory = try GuardHarness.makeDirectory()
        let harness = try GuardHarness(user: 65534, directory: directory)
        defer { harness.tearDown() }
        do {
            let agent = try harness.connect()
            defer { agent.close() }
            #expect(try agent.hello().containment == .subreaper)
            try agent.startSession()
            let marker = Processes.uniqueMarker()
            let spec = LaunchSpecs.shell(
                "a", "id -u; (setsid sleep \(marker) &) ; exit 5", user: 65534)
            try agent.send(.launch(spec))
            #expect(try agent.waitForExit(of: spec.name).status == .exited(code: 5))
            #expect(try agent.output(of: spec.name, until: "\n") == "65534\n")
            #expect(Processes.matching(marker).isEmpty)
            let other = LaunchSpecs.shell("b", "exit 0", user: 0)
            try agent.send(.launch(other))
            try agent.wait { report in report == .refused(other.name, .userNotAllowed) }
        } catch {
            Issue.record("\(error)\n\(harness.log)")
        }
    }
}
