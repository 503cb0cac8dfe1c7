import Foundation
import GuardTestSupport
import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux
import TestSupport
import Testing

/// Real guards with real children.
///
/// One at a time: they measure times.
@Suite("The guard's process", .serialized)
struct GuardProcessTests: GuardSuite {
    @Test("whoever starts the guard may ignore SIGCHLD, and ends are told", arguments: classes)
    func ignoredBefore(_ containment: Containment) throws {
        let prefix = ["/usr/bin/env", "--ignore-signal=CHLD"]
        try self.withGuard(containment, through: prefix) { _, agent in
            try agent.begin()
            let order = Orders.shell("a", "exit 7")
            try agent.send(.launch(order))
            #expect(try agent.end(of: order.name).status == .exited(code: 7))
        }
    }

    @Test(
        "what the script that became the guard had started is nobody's run, and lives",
        arguments: classes, [false, true])
    func inherited(containment: Containment, isReplaced: Bool) throws {
        let mark = Processes.newMark()
        // The second falls to the guard when the shell between them ends, which waits for a guard that
        // takes in orphans.
        let sign = "/tmp/hf-orphan-\(mark)"
        defer { unlink(sign) }
        let wait = "until [ -e \(sign) ]; do sleep 0.05; done"
        let script = "sleep \(mark) & (sleep \(mark) & \(wait)) & exec \"$@\""
        let shell = ["/bin/sh", "-c", script, "sh"]
        try self.withGuard(containment, through: shell) { harness, agent in
            defer { for number in Processes.matching("sleep\0\(mark)") { kill(number, SIGKILL) } }
            // Its socket is there before it takes in orphans.
            _ = try agent.hello()
            close(open(sign, O_WRONLY | O_CREAT, 0o600))
            var found: [Int32] = []
            let isOrphaned = comesTrue {
                found = Processes.matching("sleep\0\(mark)")
                return found.count == 2
                    && (containment == .group
                        || found.allSatisfy { Processes.parent(of: $0) == harness.processID })
            }
            #expect(
                isOrphaned,
                "\(found), of \(found.map(Processes.parent(of:))), not of \(harness.processID)")
            if isReplaced { try harness.replace() }
            let last = isReplaced ? try harness.connect() : agent
            try last.begin()
            // What a run leaves is still found, though it shows nobody's mark.
            let daemon = "env -i PATH=/usr/bin:/bin setsid sleep 9\(mark)"
            let leaves = containment == .group ? "" : "(\(daemon) &); sleep 0.1;"
            let order = Orders.shell("a", "\(leaves) exit 7")
            try last.send(.launch(order))
            #expect(try last.end(of: order.name).status == .exited(code: 7))
            #expect(Processes.matching("sleep\09\(mark)").isEmpty)
            #expect(Processes.matching("sleep\0\(mark)").count == 2)
        }
    }

    @Test("a child starts clean: own session, no signals ignored, no foreign descriptors")
    func cleanStart() throws {
        try self.withGuard { harness, agent in
            try agent.begin()
            var order = Orders.shell(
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
            order.environment.append("GREETING=hello")
            order.directory = "/usr"
            try agent.send(.launch(order))
            let output = try agent.output(of: order.name, until: "done\n")
            // ls has its own directory descriptor besides the three streams.
            #expect(output.contains("descriptors 4\n"))
            #expect(output.contains("SigBlk:\t0000000000000000"))
            #expect(output.contains("SigIgn:\t0000000000000000"))
            #expect(output.contains("oom 0\n"))
            // The guard's own is real-time.
            #expect(output.contains("policy 0\n"))
            #expect(output.contains("GREETING=hello"))
            #expect(output.contains("/usr\n"))
            #expect(harness.openFiles.contains { limit in output.contains("files \(limit)\n") })
            let processID = try agent.processID(of: order.name)
            #expect(output.contains("is \(processID)\n"))
        }
    }

    /// A command that cannot be launched, and the step that says so.
    struct Failing: CustomTestStringConvertible {
        let testDescription: String
        let step: LaunchStep
        let errorNumber: Int32
        let spoil: @Sendable (inout LaunchOrder) -> Void
    }

    static let failing = [
        Failing(testDescription: "no such command", step: .execute, errorNumber: ENOENT) {
            order in order.executable = "/nonexistent/command"
        },
        Failing(testDescription: "not executable", step: .execute, errorNumber: EACCES) {
            order in order.executable = "/etc/passwd"
        },
        Failing(testDescription: "a directory", step: .execute, errorNumber: EACCES) {
            order in order.executable = "/tmp"
        },
        Failing(testDescription: "no such directory", step: .directory, errorNumber: ENOENT) {
            order in order.directory = "/nonexistent"
        },
        Failing(testDescription: "a file as directory", step: .directory, errorNumber: ENOTDIR) {
            order in order.directory = "/etc/passwd"
        },
        Failing(
            testDescription: "an unknown attribute", step: .attribute(127), errorNumber: ENOSYS
        ) {
            order in order.attributes = [127: 0]
        },
    ]

    @Test("a launch that fails says at which step and why", arguments: failing)
    func launchFailure(_ failing: Failing) throws {
        try self.withGuard { _, agent in
            try agent.begin()
            var order = Orders.shell("a", "exit 0")
            failing.spoil(&order)
            try agent.send(.launch(order))
            try agent.wait { report in
                report
                    == .launchFailed(
                        order.name, step: failing.step, errorNumber: failing.errorNumber)
            }
            try agent.send(.launch(order))
            try agent.wait { report in report == .refused(order.name, .staleToken) }
            let next = Orders.shell("a", token: 2, "exit 0")
            try agent.send(.launch(next))
            #expect(try agent.end(of: next.name).status == .exited(code: 0))
        }
    }

    @Test("a user that was not allowed is refused, though the guard could")
    func userNotAllowed() throws {
        try self.withGuard(nil, ["--users", "\(geteuid()),4242"]) { _, agent in
            try agent.begin()
            let order = Orders.shell("a", "exit 0", user: 4243)
            try agent.send(.launch(order))
            try agent.wait { report in report == .refused(order.name, .userNotAllowed) }
        }
    }

    @Test(
        "no child runs as the agent's own user, who could have any other launched",
        .enabled(if: GuardHarness.isRoot, "only root may launch as other users"))
    func agentUser() throws {
        try self.withGuard(nil, ["--users", "any", "--agent", "4242"]) { _, agent in
            try agent.begin()
            let order = Orders.shell("a", "exit 0", user: 4242)
            try agent.send(.launch(order))
            try agent.wait { report in
                report == .launchFailed(order.name, step: .user, errorNumber: EPERM)
            }
            let other = Orders.shell("b", "exit 0", user: 4243)
            try agent.send(.launch(other))
            #expect(try agent.end(of: other.name).status == .exited(code: 0))
        }
    }

    @Test(
        "a child of another user has that user's identity and nothing of the guard's",
        .enabled(if: GuardHarness.isRoot, "only root may launch as other users"))
    func otherUser() throws {
        try self.withGuard(nil, ["--users", "any"]) { _, agent in
            try agent.begin()
            var order = Orders.shell(
                "a", "id -u; id -g; id -G; grep CapEff /proc/self/status; echo done", user: 65534)
            order.supplementaryGroups = [12]
            try agent.send(.launch(order))
            let output = try agent.output(of: order.name, until: "done\n")
            #expect(
                output == "65534\n65534\n65534 12\nCapEff:\t0000000000000000\ndone\n")
        }
    }

    // MARK: - Stopping

    @Test("a child that ignores SIGTERM is killed after its grace", arguments: classes)
    func ignoresTerm(_ containment: Containment) throws {
        let timeLimit = TimeLimit()
        try self.withGuard(containment) { _, agent in
            try agent.begin()
            let order = Orders.shell("a", "trap '' TERM; echo ready; while :; do sleep 1; done")
            try agent.send(.launch(order))
            _ = try agent.output(of: order.name, until: "ready")
            let start = Clocks.read()
            try agent.send(.stop(order.name, immediately: false))
            let end = try agent.end(of: order.name)
            #expect(end.status == .signalled(9, dumpedCore: false))
            #expect(end.cause == .stopped)
            let took = Clocks.read().holderElapsed(since: start)
            #expect(took > .milliseconds(290))
            timeLimit.expect(took, below: .seconds(5), "killing the child")
        }
    }

    @Test("G6: a run that ends by itself tells how many processes it left", arguments: classes)
    func leftOvers(_ containment: Containment) throws {
        try self.withGuard(containment) { _, agent in
            try agent.begin()
            let order = Orders.shell("a", "sleep 100 & sleep 100 & exit 5")
            try agent.send(.launch(order))
            let end = try agent.end(of: order.name)
            #expect(end.status == .exited(code: 5))
            #expect(end.cause == .itself)
            #expect(end.leftOverCount == 2)
            let asked = Orders.shell("b", "sleep 100 & echo on; sleep 100")
            try agent.send(.launch(asked))
            _ = try agent.output(of: asked.name, until: "on")
            try agent.send(.stop(asked.name, immediately: false))
            #expect(try agent.end(of: asked.name).leftOverCount == 0)
        }
    }

    @Test("G7: the next agent is told as much of an end as the one before")
    func leftOversAreToldAgain() throws {
        try self.withGuard { harness, first in
            try first.begin()
            let order = Orders.shell("a", "sleep 100 & exit 5")
            try first.send(.launch(order))
            let end = try first.end(of: order.name)
            #expect(end.leftOverCount == 1)
            let second = try harness.connect()
            defer { second.close() }
            #expect(try second.end(of: order.name) == end)
            try second.wait { report in report == .attachment(.listed) }
        }
    }

    @Test("G6: a run may last until its last process ends, and be stopped then", arguments: classes)
    func awaitsLeftOvers(_ containment: Containment) throws {
        try self.withGuard(containment) { _, agent in
            try agent.begin()
            var order = Orders.shell("a", "(sleep 0.5; echo late) & exit 5")
            order.awaitsLeftOvers = true
            try agent.send(.launch(order))
            let end = try agent.end(of: order.name)
            #expect(end.status == .exited(code: 5))
            #expect(end.leftOverCount == 0)
            #expect(try agent.output(of: order.name, until: "\n") == "late\n")
            var endless = Orders.shell("b", "echo $$; sleep 100 & exit 0")
            endless.awaitsLeftOvers = true
            try agent.send(.launch(endless))
            let processID = try agent.processID(of: endless.name)
            #expect(Processes.isGone(processID))
            try agent.send(.stop(endless.name, immediately: false))
            let stopped = try agent.end(of: endless.name)
            #expect(stopped.status == .exited(code: 0))
            #expect(stopped.cause == .stopped)
            #expect(stopped.leftOverCount == 1)
        }
    }

    @Test("G6: as a subreaper the guard tells no end before nobody's processes have ended, too")
    func nobodysTree() throws {
        try self.withGuard(.subreaper) { _, agent in
            try agent.begin()
            let mark = Processes.newMark()
            // Neither session nor environment tell whose they are.
            let order = Orders.shell(
                "a", "(env -i setsid sh -c 'sleep \(mark) & wait' &); sleep 0.3; exit 5")
            try agent.send(.launch(order))
            #expect(try agent.end(of: order.name).status == .exited(code: 5))
            #expect(Processes.matching(mark).isEmpty)
        }
    }

    private static let lastNumber = "/proc/sys/kernel/ns_last_pid"

    /// Launches under rising tokens until the main process has `number`, which others may take.
    private func launch(as number: Int32, by agent: Agent) throws -> RunName {
        for token in Token(1)...5000 {
            let order = Orders.shell("again", token: token, "exec sleep 100")
            try "\(number - 1)".write(toFile: Self.lastNumber, atomically: false, encoding: .utf8)
            try agent.send(.launch(order))
            if try agent.processID(of: order.name) == number { return order.name }
            try agent.send(.stop(order.name, immediately: true))
            _ = try agent.end(of: order.name)
            try agent.send(.acknowledge(order.name))
        }
        throw CocoaError(.featureUnsupported)
    }

    @Test(
        "as a subreaper the guard tells runs apart whose main processes had the same number",
        .enabled(
            if: GuardHarness.isRoot && access(lastNumber, W_OK) == 0,
            "only root may say which number is the next"))
    func numberIsUsedAgain() throws {
        try self.withGuard(.subreaper) { _, agent in
            try agent.begin()
            let mark = Processes.newMark()
            var first = Orders.shell("first", "(setsid sleep \(mark) &); exit 0")
            first.awaitsLeftOvers = true
            try agent.send(.launch(first))
            let number = try agent.processID(of: first.name)
            #expect(comesTrue { Processes.matching("sleep\0\(mark)").count == 1 })
            #expect(comesTrue { Processes.state(number) == nil })
            let second = try self.launch(as: number, by: agent)
            try agent.send(.stop(first.name, immediately: true))
            #expect(try agent.end(of: first.name).cause == .stopped)
            #expect(Processes.matching("sleep\0\(mark)").isEmpty)
            #expect(Processes.exists(number))
            #expect(throws: Agent.Missing.self) {
                try agent.end(of: second, within: .milliseconds(100))
            }
        }
    }

    /// Executes itself for ever, as long as a directory is there.
    static func restless(_ directory: String) -> String {
        "export S='test -d \(directory) && exec sh -c \"$S\"'"
    }

    @Test("as a subreaper the guard spares a run's daemon that is just being executed")
    func restlessDaemon() throws {
        try self.withGuard(.subreaper) { harness, agent in
            try agent.begin()
            let daemon = Orders.shell(
                "daemon",
                """
                \(Self.restless(harness.directory)); (setsid sh -c 'echo "<$$>"; exec sh -c "$S"' &)
                sleep 100
                """)
            try agent.send(.launch(daemon))
            let output = try agent.output(of: daemon.name, until: ">")
            let processID = try #require(Int32(output.dropFirst().prefix { $0 != ">" }))
            // While something is left of this one, trees are looked at every few milliseconds.
            let other = Orders.shell(
                "other", "trap '' TERM; sleep 100 & exit 0", grace: .seconds(2))
            try agent.send(.launch(other))
            #expect(try agent.end(of: other.name).status == .exited(code: 0))
            #expect(Processes.exists(processID))
        }
    }

    /// Goal: nothing of an earlier guard is left, though a moment hides whose it is.
    ///
    /// Method: often enough that one round or another looks at such a moment.
    @Test("G8: without control groups the next guard ends what is just being executed, too")
    func restlessLeftOver() throws {
        for _ in 0..<30 {
            let directory = try GuardHarness.makeDirectory()
            let name = "hf-test-restless"
            let leftOver = Process()
            leftOver.executableURL = URL(fileURLWithPath: "/bin/sh")
            leftOver.arguments = ["-c", Self.restless(directory) + "; exec sh -c \"$S\""]
            leftOver.environment = ["HOLDFAST_GUARD_RUN": "\(name)/7/abc"]
            try leftOver.run()
            let harness = try GuardHarness(
                ["--contain", "subreaper"], directory: directory, name: name)
            defer { harness.end() }
            let agent = try harness.connect()
            defer { agent.close() }
            _ = try agent.hello()
            // One that has given its memory back may yet wait for the processor to become a zombie.
            #expect(!Processes.hasMemory(leftOver.processIdentifier))
        }
    }

    @Test(
        "G6: a whole tree of stubborn daemons is gone when its end is reported",
        arguments: classes.filter { one in one != .group })
    func stubbornTree(_ containment: Containment) throws {
        try self.withGuard(containment) { _, agent in
            try agent.begin()
            let mark = Processes.newMark()
            let order = Orders.shell(
                "a",
                """
                trap '' TERM
                for i in 1 2 3 4 5 6 7 8; do (setsid sh -c "trap '' TERM; sleep \(mark)" &); done
                echo forked; sleep \(mark)
                """)
            try agent.send(.launch(order))
            _ = try agent.output(of: order.name, until: "forked")
            // Nine shells, each with its sleep.
            #expect(comesTrue { Processes.matching(mark).count == 18 })
            try agent.send(.stop(order.name, immediately: true))
            #expect(try agent.end(of: order.name).cause == .stopped)
            #expect(Processes.matching(mark).isEmpty)
        }
    }

    @Test(
        "a child that forks without end is stopped as a whole",
        .enabled(if: GuardHarness.canWriteGroups, "only control groups outrun it"))
    func forksWithoutEnd() throws {
        try self.withGuard(.cgroup) { _, agent in
            try agent.begin()
            // Each process starts the next and ends, so there is always another number to kill.
            let order = Orders.shell(
                "a", "c() { echo t; sleep 0.001; c & }; c & c & c & sleep 100")
            try agent.send(.launch(order))
            _ = try agent.output(of: order.name, until: "t\nt\nt\nt\nt\nt\nt\nt\n")
            try agent.send(.stop(order.name, immediately: true))
            _ = try agent.end(of: order.name)
            #expect(agent.outputHasEnded(of: order.name))
        }
    }

    @Test("a child that closes all its descriptors is still accounted for", arguments: classes)
    func closesDescriptors(_ containment: Containment) throws {
        try self.withGuard(containment) { _, agent in
            try agent.begin()
            let order = Orders.shell("a", "exec 0<&- 1>&- 2>&-; sleep 0.2; exit 6")
            try agent.send(.launch(order))
            #expect(try agent.end(of: order.name).status == .exited(code: 6))
        }
    }

    @Test("an end is reported though the pipe is full and a stranger holds it", arguments: classes)
    func fullPipe(_ containment: Containment) throws {
        try self.withGuard(containment) { _, agent in
            try agent.begin()
            let order = Orders.shell("a", "yes | head -c 10000000; echo never")
            try agent.send(.launch(order))
            _ = try agent.processID(of: order.name)
            usleep(200_000)
            try agent.send(.stop(order.name, immediately: true))
            #expect(try agent.end(of: order.name).cause == .stopped)
        }
    }

    // MARK: - Tokens

    // MARK: - Agents

    @Test("G7: children and exits survive an agent", arguments: classes)
    func reconnect(_ containment: Containment) throws {
        try self.withGuard(containment) { harness, first in
            try first.begin()
            let lasting = Orders.shell("lasting", "echo alive; sleep 100")
            let brief = Orders.shell("brief", "sleep 0.3; echo last words; exit 42")
            try first.send(.launch(lasting))
            try first.send(.launch(brief))
            let processID = try first.processID(of: lasting.name)
            let briefID = try first.processID(of: brief.name)
            first.close()
            // A zombie no more: the guard has taken its end in.
            #expect(comesTrue { Processes.state(briefID) == nil })
            let second = try harness.connect()
            defer { second.close() }
            let hello = try second.hello()
            #expect(hello.agentNumber == 2)
            #expect(hello.session == Agent.session())
            #expect(hello.runs == [LiveRun(name: lasting.name, processID: processID)])
            #expect(try second.processID(of: lasting.name) == processID)
            #expect(try second.end(of: brief.name).status == .exited(code: 42))
            #expect(try second.output(of: brief.name, until: "words\n") == "last words\n")
            #expect(try second.output(of: lasting.name, until: "\n") == "alive\n")
            try second.send(.acknowledge(brief.name))
            try second.renew(sequence: 2)
            // Answered after the settling: the next agent might cut off what is unread.
            try second.wait { report in
                report == .renewed(epoch: 1, sequence: 2, isFenced: false)
            }
            second.close()
            let third = try harness.connect()
            defer { third.close() }
            _ = try third.processID(of: lasting.name)
            #expect(throws: Agent.Missing.self) {
                try third.end(of: brief.name, within: .milliseconds(200))
            }
        }
    }

    /// Packets that are no requests.
    static let noRequests: [[UInt8]] = [
        [0], [1], [2, 1], [1, 99], [1, 5, 255, 255, 255, 255], Array(repeating: 0xAA, count: 4096),
        Array(repeating: 1, count: Limits.guardFrameBytes + 1),
    ]

    @Test("garbage ends its connection and nothing else", arguments: noRequests)
    func badPackets(_ bytes: [UInt8]) throws {
        try self.withGuard { harness, agent in
            try agent.begin()
            let order = Orders.shell("a", "sleep 100")
            try agent.send(.launch(order))
            let processID = try agent.processID(of: order.name)
            let stranger = try PacketSocket(connectingTo: harness.socketPath)
            #expect(stranger.send(bytes) == .sent)
            let next = try harness.connect()
            defer { next.close() }
            #expect(try next.hello().runs.count == 1)
            #expect(Processes.exists(processID))
            #expect(harness.isRunning)
        }
    }

    @Test("a session that cannot be ends the connection")
    func impossibleSession() throws {
        try self.withGuard { _, agent in
            try agent.begin()
            try agent.send(.adopt(Agent.session(epoch: 9)))
            #expect(agent.isClosed())
        }
    }

    // MARK: - Its own life

    @Test(
        "G4: as the first process of a container it refuses to start",
        .enabled(if: GuardHarness.isRoot, "makes a namespace of processes"))
    func asInit() throws {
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

    @Test("a log that nobody reads holds up nothing")
    func fullLog() throws {
        let directory = try GuardHarness.makeDirectory()
        let log = "\(directory)/log"
        #expect(unlink(log) == 0 && mkfifo(log, 0o600) == 0)
        let pipe = open(log, O_RDWR | O_NONBLOCK | O_CLOEXEC)
        defer { close(pipe) }
        let page = [UInt8](repeating: 0, count: 4096)
        while write(pipe, page, page.count) > 0 {}
        let harness = try GuardHarness(directory: directory)
        defer { harness.end() }
        let agent = try harness.connect()
        defer { agent.close() }
        _ = try agent.hello()
    }

    @Test("a socket left by a killed guard is replaced, and its children are gone before hello")
    func staleSocket() throws {
        try self.withGuard { harness, agent in
            try agent.begin()
            let mark = Processes.newMark()
            let order = Orders.shell("a", "trap '' TERM; (setsid sleep \(mark) &); sleep \(mark)")
            try agent.send(.launch(order))
            _ = try agent.processID(of: order.name)
            #expect(comesTrue { Processes.matching(mark).count == 3 })
            try harness.killWithSentinel()
            #expect(agent.isClosed())
            #expect(agent.connection.guardHasEnded(within: 5000))
            let next = try GuardHarness(directory: harness.directory, name: harness.name)
            defer { next.end() }
            let newAgent = try next.connect()
            defer { newAgent.close() }
            let hello = try newAgent.hello()
            #expect(hello.runs.isEmpty)
            #expect(hello.agentNumber == 1)
            #expect(Processes.matching(mark).isEmpty)
        }
    }

    @Test(
        "G8: a guard that was started in another place empties the place of the one before it",
        .enabled(if: GuardHarness.canWriteGroups, "needs writable control groups"))
    func emptyOtherPlace() throws {
        try self.withGuard(.cgroup) { harness, agent in
            try agent.begin()
            let mark = Processes.newMark()
            let order = Orders.shell(
                "a", "(setsid sleep \(mark) &); sleep 0.2; echo on; sleep \(mark)")
            try agent.send(.launch(order))
            _ = try agent.output(of: order.name, until: "on")
            let place = try #require(agent.connection.runsPlace)
            try harness.killWithSentinel()
            #expect(!Processes.matching(mark).isEmpty)
            let next = try GuardHarness(
                ["--contain", "cgroup"], directory: harness.directory,
                name: harness.name + "-other")
            defer { GuardHarness.removeGroup(next.name) }
            _ = try next.connect().find { report in
                if case .hello = report { true } else { nil }
            }
            #expect(Processes.matching(mark).isEmpty)
            #expect(!FileManager.default.fileExists(atPath: place))
            next.signal(SIGTERM)
            #expect(next.waitForEnd() == 0)
        }
    }

    @Test(
        "G8: an agent that sees the guard die can empty what it left",
        .enabled(if: GuardHarness.canWriteGroups, "needs writable control groups"))
    func emptyLeftOvers() throws {
        try self.withGuard(.cgroup) { harness, agent in
            try agent.begin()
            let mark = Processes.newMark()
            let order = Orders.shell(
                "a", "trap '' TERM; (setsid sleep \(mark) &); sleep 0.2; echo on; sleep \(mark)")
            try agent.send(.launch(order))
            _ = try agent.output(of: order.name, until: "on")
            // The shell and both sleeps, the later of which it has yet to start.
            #expect(comesTrue { Processes.matching(mark).count == 3 })
            #expect(!agent.connection.emptyLeftOvers(within: .seconds(5)))
            #expect(Processes.matching(mark).count == 3)
            try harness.killWithSentinel()
            #expect(agent.connection.guardHasEnded(within: 5000))
            #expect(agent.connection.emptyLeftOvers(within: .seconds(20)))
            #expect(Processes.matching(mark).isEmpty)
        }
    }

    @Test(
        "SIGTERM stops the children, reports their ends, retires, ends with 0", arguments: classes)
    func terminated(_ containment: Containment) throws {
        try self.withGuard(containment) { harness, agent in
            try agent.begin()
            let obedient = Orders.shell(
                "obedient", "trap 'exit 0' TERM; echo on; while :; do sleep 0.01; done",
                grace: .seconds(10))
            let stubborn = Orders.shell("stubborn", "trap '' TERM; echo on; sleep 100")
            for order in [obedient, stubborn] {
                try agent.send(.launch(order))
                _ = try agent.output(of: order.name, until: "on")
            }
            harness.signal(SIGTERM)
            try agent.wait { report in report == .ending }
            let late = Orders.shell("late", "exit 0")
            try agent.send(.launch(late))
            try agent.wait { report in report == .refused(late.name, .ending) }
            #expect(try agent.end(of: obedient.name).status == .exited(code: 0))
            #expect(try agent.end(of: stubborn.name).cause == .guardEnding)
            // The guard waits two seconds for these, then ends without them.
            try? agent.send(.acknowledge(obedient.name))
            try? agent.send(.acknowledge(stubborn.name))
            try agent.wait { report in report == .retired(epoch: 1) }
            #expect(harness.waitForEnd() == 0)
            #expect(!FileManager.default.fileExists(atPath: harness.socketPath))
            let own = ControlGroupPlace.find() ?? "/nonexistent"
            #expect(!FileManager.default.fileExists(atPath: "\(own)/\(harness.name)"))
        }
    }

    @Test(
        "an ordinary user's guard works, and says how it holds trees",
        .enabled(if: GuardHarness.isRoot, "as another user this is what all tests are"))
    func ordinaryUser() throws {
        // The build folder need not be readable to others; the guard's program is.
        let directory = try GuardHarness.makeDirectory()
        let harness = try GuardHarness(user: 65534, directory: directory)
        defer { harness.end() }
        do {
            let agent = try harness.connect()
            defer { agent.close() }
            #expect(try agent.hello().containment == .subreaper)
            try agent.begin()
            let mark = Processes.newMark()
            let order = Orders.shell("a", "id -u; (setsid sleep \(mark) &) ; exit 5", user: 65534)
            try agent.send(.launch(order))
            #expect(try agent.end(of: order.name).status == .exited(code: 5))
            #expect(try agent.output(of: order.name, until: "\n") == "65534\n")
            #expect(Processes.matching(mark).isEmpty)
            let other = Orders.shell("b", "exit 0", user: 0)
            try agent.send(.launch(other))
            try agent.wait { report in report == .refused(other.name, .userNotAllowed) }
        } catch {
            Issue.record("\(error)\n\(harness.log)")
        }
    }
}
