import Foundation
import GuardTestSupport
import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux
import TestSupport
import Testing

/// Tests of SIGHUP, which makes the guard re-execute itself in the same process (G7).
@Suite("Guard reexec", .serialized)
struct GuardReexecTests: GuardSuite {
    /// A shell script that prints consecutive numbers, one per line.
    static let counterScript = "i=0; while :; do i=$((i+1)); echo $i; sleep 0.002; done"

    @Test(
        "A reexec preserves the process, children, session, tokens, exits and output",
        arguments: containmentClasses)
    func reexecPreservesState(_ containment: Containment) throws {
        try self.withGuard(containment) { harness, first in
            try first.startSession()
            let longRun = LaunchSpecs.shell("lasting", Self.counterScript)
            let shortRun = LaunchSpecs.shell("brief", "echo last words; exit 42")
            let revoked = LaunchSpecs.shell("revoked", token: 7, "exit 0")
            for spec in [longRun, shortRun] { try first.send(.launch(spec)) }
            try first.send(.revoke(revoked.name))
            let processID = try first.processID(of: longRun.name)
            _ = try first.waitForExit(of: shortRun.name)
            try first.wait { report in report == .revoked(revoked.name) }
            let before = try first.output(of: longRun.name, until: "\n20\n")
            let incarnation = try first.hello().incarnation
            try harness.reexec()
            #expect(first.isClosed())
            #expect(!first.connection.guardHasExited())
            let second = try harness.connect()
            defer { second.close() }
            let hello = try second.hello()
            #expect(hello.agentNumber == 2)
            #expect(hello.incarnation == incarnation)
            #expect(hello.containment == containment)
            #expect(hello.session == FakeAgent.session())
            #expect(!hello.isFenced)
            #expect(hello.runs == [LiveRun(name: longRun.name, processID: processID)])
            #expect(Processes.parent(of: processID) == harness.processID)
            #expect(try second.waitForExit(of: shortRun.name).status == .exited(code: 42))
            #expect(try second.output(of: shortRun.name, until: "words\n") == "last words\n")
            try second.send(.launch(revoked))
            try second.wait { report in report == .refused(revoked.name, .staleToken) }
            try second.renew(sequence: 2)
            try self.expectNoOutputLost(before, second, longRun.name)
            try self.expectGuardIsServing(harness, second)
            harness.signal(SIGTERM)
            try second.wait { report in report == .shuttingDown }
            // The guard waits only two seconds for these acknowledgments, so it may already have
            // exited.
            try? second.send(.acknowledge(shortRun.name))
            _ = try second.waitForExit(of: longRun.name)
            try? second.send(.acknowledge(longRun.name))
            #expect(harness.waitForExit() == 0)
            let testCgroup = CgroupPath.directory() ?? "/nonexistent"
            #expect(!FileManager.default.fileExists(atPath: "\(testCgroup)/\(harness.name)"))
        }
    }

    /// Checks that every number from the counter script arrives exactly once and in order, across
    /// the reexec.
    private func expectNoOutputLost(
        _ before: String, _ agent: FakeAgent, _ name: RunID
    ) throws {
        _ = try agent.processID(of: name)
        var text = before
        for _ in 0..<20 {
            text += try agent.output(of: name, until: "\n")
            usleep(2000)
        }
        let numbers = text.split(separator: "\n").dropLast().map { line in Int(line) }
        #expect(numbers == (1...max(1, numbers.count)).map { number in number })
    }

    /// Checks that the guard still launches a job and reports its exit.
    private func expectGuardIsServing(_ harness: GuardHarness, _ agent: FakeAgent) throws {
        let next = LaunchSpecs.shell("next", "ulimit -n; exit 9")
        try agent.send(.launch(next))
        #expect(try agent.waitForExit(of: next.name).status == .exited(code: 9))
        // Children must not inherit the open file limit that the guard raised for itself, even
        // after a reexec.
        let output = try agent.output(of: next.name, until: "\n")
        #expect(harness.openFileLimits.contains { limit in output == "\(limit)\n" })
        try agent.send(.acknowledge(next.name))
    }

    /// Checks that no exit is lost or duplicated during a reexec.
    ///
    /// The children exit at random times around the exec.
    @Test(
        "An exit during a reexec is reported once, with the correct status",
        arguments: containmentClasses)
    func exitDuringReexecIsReportedOnce(_ containment: Containment) throws {
        try self.withGuard(containment) { harness, first in
            try first.startSession(hard: .seconds(50))
            first.close()
            var random = SeededRandom(seed: 1)
            for index in 1...50 {
                let agent = try harness.connect()
                let code = UInt8(index)
                let milliseconds = Int.random(in: 0...40, using: &random)
                let seconds = Double(milliseconds) / 1000
                let spec = LaunchSpecs.shell("job-\(index)", "sleep \(seconds); exit \(code)")
                try agent.renew(sequence: UInt64(index), hard: .seconds(50))
                try agent.send(.launch(spec))
                _ = try agent.processID(of: spec.name)
                usleep(UInt32.random(in: 0...30_000, using: &random))
                try harness.reexec()
                let next = try harness.connect()
                #expect(try next.waitForExit(of: spec.name).status == .exited(code: code))
                #expect(try next.waitForExit(of: spec.name).cause == .natural)
                try next.send(.acknowledge(spec.name))
                try next.renew(sequence: UInt64(index), hard: .seconds(50))
                try next.wait { report in
                    report == .renewed(epoch: 1, sequence: UInt64(index), isFenced: false)
                }
                let count = next.count { report in
                    if case .exited = report { true } else { false }
                }
                #expect(count == 1)
                next.close()
            }
            let last = try harness.connect()
            defer { last.close() }
            #expect(try last.hello().runs.isEmpty)
        }
    }

    @Test(
        "A run whose main process waits for a lock keeps running and waiting after a reexec",
        arguments: containmentClasses)
    func runWaitingForLockSurvivesReexec(_ containment: Containment) throws {
        try self.withGuard(containment) { harness, first in
            try first.startSession()
            let spec = LaunchSpecs.shell("a", "exec sleep 100")
            try first.send(.launch(spec))
            let processID = try first.processID(of: spec.name)
            let attachment = Nonce(high: 8, low: 5)
            let started = try #require(ProcStat.of(processID)).startTicks
            try first.send(
                .attachment(
                    .attach(
                        ProcessAttachmentSpec(
                            attachment: attachment, key: "lock", processID: processID,
                            startTicks: started,
                            mode: .processOnly, onDeadline: .kill))))
            try first.wait { report in
                if case .attachment(.attached(attachment, _)) = report { true } else { false }
            }
            try harness.reexec()
            let second = try harness.connect()
            defer { second.close() }
            #expect(
                try second.hello().runs == [LiveRun(name: spec.name, processID: processID)])
            let present = try second.find { report in
                if case .attachment(.live(let present)) = report { present } else { nil }
            }
            #expect(present.attachment == attachment && present.processID == processID)
        }
    }

    @Test("100 reexecs under load keep the same children and leak no file descriptor")
    func repeatedReexecLeaksNoDescriptors() throws {
        try self.withGuard(Self.containmentClasses[0]) { harness, first in
            try first.startSession(hard: .seconds(55))
            let longRuns = (0..<20).map { index in
                LaunchSpecs.shell("lasting-\(index)", Self.counterScript)
            }
            for spec in longRuns { try first.send(.launch(spec)) }
            let live = try longRuns.map { spec in
                LiveRun(name: spec.name, processID: try first.processID(of: spec.name))
            }.sorted { left, right in left.name < right.name }
            // These are the standard streams and any descriptors that the guard inherited from the
            // test process.
            let inherited = Processes.descriptors(of: harness.processID)
                .filter { number, closesOnExec in !closesOnExec }
            first.close()
            try harness.reexec()
            let second = try harness.connect()
            _ = try second.hello()
            let before = Processes.descriptors(of: harness.processID).count
            second.close()
            for round in 1...100 {
                let agent = try harness.connect()
                try agent.renew(sequence: UInt64(round), hard: .seconds(55))
                // Each round uses a new key, because the previous run may not have exited yet.
                let spec = LaunchSpecs.shell("brief-\(round)", "exit 0")
                try agent.send(.launch(spec))
                if round.isMultiple(of: 3) { _ = try agent.waitForExit(of: spec.name) }
                try harness.reexec()
                agent.close()
            }
            let last = try harness.connect()
            defer { last.close() }
            let runs = try last.hello().runs
            #expect(runs.filter { run in !run.name.key.hasPrefix("brief") } == live)
            for run in runs where run.name.key.hasPrefix("brief") {
                _ = try last.waitForExit(of: run.name)
            }
            // The guard reports all other exits before this report.
            try last.wait { report in report == .attachment(.endOfList) }
            // A launch request that arrived after the reexec began was dropped. A real agent would
            // send it again.
            for round in 1...100 {
                last.acknowledgeIfExited(RunID(key: "brief-\(round)", token: 1))
            }
            #expect(
                waitUntil { Processes.descriptors(of: harness.processID).count == before })
            let open = Processes.descriptors(of: harness.processID)
                .filter { number, closesOnExec in !closesOnExec }
            #expect(open == inherited)
        }
    }

    @Test(
        "An unprivileged guard can also re-execute itself",
        .enabled(if: Privileges.canChangeUser, "without root, all other tests cover this"))
    func unprivilegedGuardReexecs() throws {
        let harness = try GuardHarness(user: 65534, directory: GuardHarness.makeDirectory())
        defer { harness.tearDown() }
        do {
            let first = try harness.connect()
            defer { first.close() }
            try first.startSession()
            let spec = LaunchSpecs.shell("a", Self.counterScript, user: 65534)
            try first.send(.launch(spec))
            let processID = try first.processID(of: spec.name)
            try harness.reexec()
            let second = try harness.connect()
            defer { second.close() }
            #expect(
                try second.hello().runs == [LiveRun(name: spec.name, processID: processID)])
            let other = LaunchSpecs.shell("b", "exit 0", user: 0)
            try second.send(.launch(other))
            try second.wait { report in report == .refused(other.name, .userNotAllowed) }
        } catch {
            Issue.record("\(error)\n\(harness.log)")
        }
    }

    // MARK: - Deadlines

    @Test(
        "G3: The re-executed guard enforces the deadline, even immediately after the exec", .timed,
        arguments: containmentClasses, [400, 130, 60])
    func deadlineIsEnforcedAfterReexec(_ containment: Containment, _ remainingMilliseconds: Int)
        throws
    {
        let timeLimit = TimeLimit()
        try self.withGuard(containment) { harness, first in
            let spec = LaunchSpecs.shell("a", Self.tickerScript)
            let (_, start) = try Self.launchWithShortLease(
                spec, by: first, hard: .milliseconds(700))
            try first.wait { report in
                report == .renewed(epoch: 1, sequence: 2, isFenced: false)
            }
            let passed = Clocks.read().holderElapsed(since: start)
            let wait = Duration.milliseconds(700 - remainingMilliseconds) - passed
            usleep(UInt32(max(0, wait.wholeNanoseconds / 1000)))
            try harness.reexec()
            let second = try harness.connect()
            defer { second.close() }
            if try !second.hello().isFenced {
                try second.wait { report in report == .fenced(epoch: 1) }
            }
            let elapsed = Clocks.read().holderElapsed(since: start)
            #expect(elapsed > .milliseconds(690))
            timeLimit.expect(elapsed, below: .seconds(4), "fencing")
            _ = try second.processID(of: spec.name)
            _ = Self.drainOutput(second, spec.name)
            usleep(100_000)
            #expect(Self.drainOutput(second, spec.name) == 0)
            try second.renew(sequence: 3)
            _ = try second.output(of: spec.name, until: "t\nt\n")
        }
    }

    @Test(
        "G4: The re-executed guard arms its kill timer for the same time as before",
        arguments: containmentClasses)
    func killTimerSurvivesReexec(_ containment: Containment) throws {
        try self.withGuard(containment) { harness, agent in
            let spec = LaunchSpecs.shell("a", Self.tickerScript)
            let (processID, start) = try Self.launchWithShortLease(
                spec, by: agent, hard: .seconds(4), wakeUpDelay: .milliseconds(200))
            try agent.wait { report in
                report == .renewed(epoch: 1, sequence: 2, isFenced: false)
            }
            try harness.reexec()
            // The reexec kill timer is gone, so only the new program's own timer can kill the
            // stopped guard.
            #expect(!harness.hasReexecKillTimer)
            harness.signal(SIGSTOP)
            try #require(agent.connection.guardHasExited(within: 20_000))
            #expect(Clocks.read().holderElapsed(since: start) > .milliseconds(4090))
            #expect(harness.waitForExit() == SIGKILL)
            #expect(Processes.isGone(processID))
        }
    }

    /// Scripts that hang without arming a kill timer, each with the signals that may terminate it.
    static let hangingPrograms: [(String, [Int32])] = [
        // Only SIGKILL terminates a stopped process.
        ("#!/bin/sh\nkill -STOP $$\n", [SIGKILL]),
        ("#!/bin/sh\nexec sleep 100\n", [SIGKILL, SIGALRM]),
        // This script kills the process of the reexec kill timer, which leaves only the alarm.
        (
            """
            #!/bin/sh
            ps -o pid=,comm= --ppid $$ | while read pid name; do
                if [ "$name" = hf-stand-in ]; then kill -9 $pid; fi
            done
            exec sleep 100

            """, [SIGALRM]
        ),
    ]

    @Test(
        "G4: A new program that hangs before it arms its timer is killed with its children",
        arguments: hangingPrograms, containmentClasses)
    func hangingProgramIsKilled(
        _ hanging: (script: String, signals: [Int32]), _ containment: Containment
    )
        throws
    {
        try self.withCopiedGuard(containment) { harness, agent, program in
            let spec = LaunchSpecs.shell("a", Self.tickerScript)
            try Self.replaceFile(program, by: hanging.script)
            let (processID, start) = try Self.launchWithShortLease(
                spec, by: agent, hard: .seconds(2), wakeUpDelay: .milliseconds(200))
            try agent.wait { report in
                report == .renewed(epoch: 1, sequence: 2, isFenced: false)
            }
            harness.signal(SIGHUP)
            #expect(agent.isClosed())
            #expect(Processes.exists(processID))
            try #require(agent.connection.guardHasExited(within: 20_000))
            #expect(Clocks.read().holderElapsed(since: start) > .milliseconds(2090))
            #expect(hanging.signals.contains(harness.waitForExit()))
            #expect(Processes.isGone(processID))
        }
    }

    // MARK: - Failures

    /// Ways to make the guard's program file impossible to execute, each with a description.
    static let brokenPrograms: [(String, @Sendable (String) throws -> Void)] = [
        ("missing", { path in try FileManager.default.removeItem(atPath: path) }),
        ("not executable", { path in #expect(chmod(path, 0o644) == 0) }),
        (
            "a directory",
            { path in
                try FileManager.default.removeItem(atPath: path)
                try FileManager.default.createDirectory(
                    atPath: path, withIntermediateDirectories: false)
            }
        ),
        ("no program", { path in try Self.replaceFile(path, by: "\u{7F}ELF and no more") }),
    ]

    @Test(
        "The guard keeps running as before if the new program cannot be executed",
        arguments: 0..<brokenPrograms.count)
    func failedReexecKeepsGuardRunning(_ index: Int) throws {
        try self.withCopiedGuard(Self.containmentClasses[0]) { harness, agent, program in
            let spec = LaunchSpecs.shell("a", Self.tickerScript)
            let (processID, start) = try Self.launchWithShortLease(
                spec, by: agent, hard: .milliseconds(1500), wakeUpDelay: .seconds(4))
            try Self.brokenPrograms[index].1(program)
            let before = Processes.descriptors(of: harness.processID)
            harness.signal(SIGHUP)
            try harness.wait(forLog: "reload failed")
            // Only the exec reveals a damaged file, and the guard has closed the connection by
            // then.
            let isDamaged = Self.brokenPrograms[index].0 == "no program"
            #expect(agent.isClosed(within: .milliseconds(isDamaged ? 1000 : 50)) == isDamaged)
            let current = isDamaged ? try harness.connect() : agent
            defer { if isDamaged { current.close() } }
            _ = try current.hello()
            #expect(Processes.exists(processID))
            #expect(!harness.hasReexecKillTimer)
            #expect(Processes.descriptors(of: harness.processID) == before)
            // The deadline must still apply, and neither the alarm nor the reexec kill timer may
            // remain armed.
            try current.wait { report in report == .fenced(epoch: 1) }
            #expect(Clocks.read().holderElapsed(since: start) > .milliseconds(1490))
            usleep(2_200_000)
            #expect(harness.isRunning)
        }
    }

    /// Perl statements that corrupt the serialized state, each with a part of the error message
    /// that the guard must log.
    static let corruptions = [
        ("substr($state, 4, 4) = pack('V', 99);", "unsupported version 99"),
        ("$state = substr($state, 0, length($state) - 1);", "the data is truncated"),
        ("$state .= 'x';", "unexpected trailing data"),
        ("$state = '';", "the data is truncated"),
        ("$state = 'x' x 1000;", "not a guard's state"),
    ]

    @Test(
        "A guard that cannot read its serialized state kills every run and logs the reason",
        .enabled(if: access("/usr/bin/perl", X_OK) == 0, "needs perl"),
        arguments: corruptions, containmentClasses)
    func corruptStateKillsAllRuns(
        _ corruption: (code: String, message: String), _ containment: Containment
    ) throws {
        try self.withCopiedGuard(containment) { harness, agent, program in
            try agent.startSession()
            let marker = Processes.uniqueMarker()
            let spec = LaunchSpecs.shell(
                "a", "trap '' TERM; (setsid sleep \(marker) &); echo on; sleep \(marker)")
            try agent.send(.launch(spec))
            _ = try agent.output(of: spec.name, until: "on")
            #expect(waitUntil { Processes.matching(marker).count == 3 })
            try Self.replaceFile(program, by: Self.corruptingScript(corruption.code))
            harness.signal(SIGHUP)
            try #require(agent.connection.guardHasExited(within: 20_000))
            #expect(harness.waitForExit() == ExitStatusCode.badData.rawValue)
            #expect(Processes.matching(marker).isEmpty)
            #expect(harness.log.contains(corruption.message))
            #expect(harness.log.contains("all jobs were killed"))
        }
    }

    @Test(
        "G4: A guard that cannot read its state also kills lock holders, with or without cgroups",
        .enabled(if: access("/usr/bin/perl", X_OK) == 0, "needs perl"),
        arguments: containmentClasses)
    func corruptStateKillsLockHolders(_ containment: Containment) throws {
        try self.withCopiedGuard(containment) { harness, agent, program in
            try agent.startSession()
            let holder = try LockHolderProcess.start()
            defer { holder.tearDown() }
            let attachment = Nonce(high: 8, low: 4)
            try holder.attach(holder.attachSpec("k", as: attachment), agent)
            try agent.send(.attachment(.grant(attachment, epoch: 1, 1)))
            try agent.wait { report in
                if case .attachment(.granted(attachment, _)) = report { true } else { false }
            }
            try Self.replaceFile(program, by: Self.corruptingScript(Self.corruptions[0].0))
            harness.signal(SIGHUP)
            #expect(harness.waitForExit() == ExitStatusCode.badData.rawValue)
            #expect(Processes.isGone(holder.processID))
        }
    }

    @Test(
        "G7: A holder whose cgroup was removed affects no job, and keeps its lock",
        .enabled(if: GuardHarness.canWriteCgroups && Privileges.canChangeUser))
    func removedCgroup() throws {
        try self.withGuard(.cgroup) { harness, agent in
            try agent.startSession()
            let (job, nonce) = (LaunchSpecs.shell("a", "exec sleep 100"), Nonce(high: 8, low: 5))
            try agent.send(.launch(job))
            let processID = try agent.processID(of: job.name)
            let holder = try LockHolderProcess.start("exec sleep 100")
            defer { holder.tearDown() }
            try holder.acquire(holder.attachSpec("k", as: nonce), agent)
            let path = try #require(CgroupPath.directory(processID: holder.processID))
            try Cgroup.open(path + "/..").move(holder.processID)
            try #require(rmdir(path) == 0)
            try harness.reexec()
            let next = try harness.connect()
            _ = try next.hello()
            #expect(Processes.exists(processID) && Processes.exists(holder.processID))
            holder.tearDown()
            try next.wait { $0 == .attachment(.detached(nonce, .exited)) }
        }
    }

    @Test(
        "G7: A job or holder that loses its descriptors in a reexec ends, and the others continue",
        .enabled(if: access("/usr/bin/perl", X_OK) == 0, "needs perl"),
        arguments: containmentClasses)
    func lostDescriptors(_ containment: Containment) throws {
        try self.withCopiedGuard(containment) { harness, agent, program in
            try agent.startSession()
            let jobs = ["a", "b"].map { LaunchSpecs.shell($0, "exec sleep 100") }
            for job in jobs { try agent.send(.launch(job)) }
            let processIDs = try jobs.map { try agent.processID(of: $0.name) }
            let (holder, nonce) = (try LockHolderProcess.start(), Nonce(high: 8, low: 6))
            defer { holder.tearDown() }
            try holder.attach(holder.attachSpec("k", as: nonce), agent)
            try agent.send(.attachment(.grant(nonce, epoch: 1, 1)))
            try agent.wait { if case .attachment(.granted) = $0 { true } else { false } }
            // A closed descriptor's number would be reused, so each is replaced by /dev/null.
            let code = """
                require POSIX;
                open(my $null, '<', '/dev/null') or die;
                for my $fd (map { /(\\d+)$/ } glob '/proc/self/fd/*') {
                    open(my $info, '<', "/proc/self/fdinfo/$fd") or next;
                    POSIX::dup2(fileno($null), $fd) if readlink("/proc/self/fd/$fd") =~ /holdfast-lock\\./
                        || grep { /^Pid:\\s+(\(processIDs[0])|\(holder.processID))$/ } <$info>;
                }
                """
            try Self.replaceFile(program, by: Self.corruptingScript(code))
            try harness.reexec()
            let next = try harness.connect()
            #expect(
                try next.waitForExit(of: jobs[0].name).status == .signaled(9, dumpedCore: false))
            #expect(Processes.isGone(holder.processID) && Processes.exists(processIDs[1]))
            #expect(
                waitUntil {
                    (try? next.send(.attachment(.grant(nonce, epoch: 1, 1)))) != nil
                        && next.count { $0 == .attachment(.detached(nonce, .unknown)) } > 0
                })
        }
    }

    @Test("A guard that is started by hand with --resume exits and changes nothing")
    func manualResumeIsRejected() throws {
        try self.withGuard(Self.containmentClasses[0]) { harness, agent in
            try agent.startSession()
            let spec = LaunchSpecs.shell("a", "sleep 100")
            try agent.send(.launch(spec))
            let processID = try agent.processID(of: spec.name)
            for (value, status) in [
                ("2", ExitStatusCode.usage), ("x", .usage), ("77", .system),
            ] {
                let other = try GuardHarness(
                    ["--resume=\(value)"], directory: harness.directory, name: harness.name)
                #expect(other.waitForExit() == status.rawValue)
            }
            #expect(Processes.exists(processID))
            #expect(!agent.isClosed(within: .zero))
        }
    }

    // MARK: - Helpers

    /// Runs `body` with a guard that was started from a private copy of the executable, and with
    /// the path of that copy.
    private func withCopiedGuard(
        _ containment: Containment, _ body: (GuardHarness, FakeAgent, String) throws -> Void
    ) throws {
        let directory = try GuardHarness.makeDirectory()
        let program = "\(directory)/holdfast-guard"
        try GuardHarness.install(GuardHarness.executable, at: program)
        let harness = try GuardHarness(
            ["--contain", containment.description], directory: directory, executable: program)
        defer { harness.tearDown() }
        do {
            let agent = try harness.connect()
            defer { agent.close() }
            try body(harness, agent, program)
        } catch {
            Issue.record("\(error)\n\(harness.log)")
        }
    }

    /// Replaces the file at `path` with a new executable file that contains `text`, as an upgrade
    /// does.
    static func replaceFile(_ path: String, by text: String) throws {
        try Data(text.utf8).write(to: URL(fileURLWithPath: path + ".text"))
        try GuardHarness.install(path + ".text", at: path)
    }

    /// Returns a Perl script that reads the serialized state, corrupts it with `code`, seals it
    /// again and executes the real guard.
    static func corruptingScript(_ code: String) -> String {
        """
        #!/usr/bin/perl
        use strict;
        my ($call) = `uname -m` =~ /x86_64/ ? 319 : 279;
        my ($number) = pop(@ARGV) =~ /^--resume=(\\d+)$/ or die;
        open(my $in, '<&=', $number) or die;
        sysseek($in, 0, 0);
        my $state = '';
        while (sysread($in, my $part, 65536)) { $state .= $part }
        \(code)
        my $name = "spoiled";
        my $memory = syscall($call, $name, 2);
        open(my $out, '+<&=', $memory) or die;
        syswrite($out, $state);
        fcntl($out, 1033, 15) or die;
        fcntl($out, 2, 0) or die;
        exec('\(GuardHarness.executable)', @ARGV, "--resume=$memory");

        """
    }
}
