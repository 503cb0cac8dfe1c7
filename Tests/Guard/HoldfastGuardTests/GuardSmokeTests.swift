import Foundation
import GuardTestSupport
import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux
import TestSupport
import Testing

/// Basic tests of launching, stopping and fencing with a real guard.
///
/// These tests are quick and tolerate a busy machine. The remaining tests of the guard are in
/// `Tests/ReleaseGate/Guard`.
@Suite("Guard smoke tests", .serialized)
struct GuardSmokeTests: GuardSuite {
    @Test(
        "The guard runs a child and reports its output, exit status and run time", .timed,
        arguments: containmentClasses)
    func childOutputAndExitAreReported(_ containment: Containment) throws {
        let timeLimit = TimeLimit()
        try self.withGuard(containment) { _, agent in
            let hello = try agent.hello()
            #expect(hello.agentNumber == 1)
            #expect(hello.containment == containment)
            #expect(hello.session == nil)
            try agent.startSession()
            let spec = LaunchSpecs.shell("a", "echo out; echo err >&2; exit 7")
            try agent.send(.launch(spec))
            let runExit = try agent.waitForExit(of: spec.name)
            #expect(runExit.status == .exited(code: 7))
            #expect(runExit.cause == .natural)
            #expect(runExit.duration > .zero)
            timeLimit.expect(runExit.duration, below: .seconds(10), "the run")
            let output = try agent.output(of: spec.name, until: "err\n")
            #expect(output == "out\nerr\n")
        }
    }

    @Test("A child that handles SIGTERM exits with its own status", arguments: containmentClasses)
    func childExitsOnSIGTERM(_ containment: Containment) throws {
        try self.withGuard(containment) { _, agent in
            try agent.startSession()
            let spec = LaunchSpecs.shell(
                "a", "trap 'exit 3' TERM; echo ready; while :; do sleep 0.01; done",
                grace: .seconds(15))
            try agent.send(.launch(spec))
            _ = try agent.output(of: spec.name, until: "ready")
            try agent.send(.stop(spec.name, immediately: false))
            #expect(try agent.waitForExit(of: spec.name).status == .exited(code: 3))
        }
    }

    @Test(
        "G6: A daemon that forked twice and left the session is part of its run",
        arguments: containmentClasses.filter { one in one != .group })
    func doubleForkedDaemonBelongsToRun(_ containment: Containment) throws {
        try self.withGuard(containment) { harness, agent in
            try agent.startSession()
            let marker = Processes.uniqueMarker()
            let spec = LaunchSpecs.shell(
                "a", "(setsid sleep \(marker) &) ; echo forked; exit 5", grace: .seconds(1))
            try agent.send(.launch(spec))
            _ = try agent.output(of: spec.name, until: "forked")
            // Processes that outlive the main process receive SIGTERM immediately, which terminates
            // sleep.
            #expect(try agent.waitForExit(of: spec.name).status == .exited(code: 5))
            #expect(Processes.matching(marker).isEmpty)
        }
    }

    @Test("C8: A revoked token is not launched, even for a later agent")
    func revokedTokenIsNotLaunched() throws {
        try self.withGuard { harness, agent in
            try agent.startSession()
            let spec = LaunchSpecs.shell("a", token: 5, "sleep 100")
            try agent.send(.revoke(spec.name))
            try agent.wait { report in report == .revoked(spec.name) }
            let next = try harness.connect()
            defer { next.close() }
            #expect(try next.hello().agentNumber == 2)
            try next.send(.launch(spec))
            try next.wait { report in report == .refused(spec.name, .staleToken) }
        }
    }

    @Test("C8: Revoking a live run kills it before the revocation is confirmed")
    func revokeKillsLiveRun() throws {
        try self.withGuard { _, agent in
            try agent.startSession()
            let spec = LaunchSpecs.shell("a", token: 5, "trap '' TERM; sleep 100")
            try agent.send(.launch(spec))
            let processID = try agent.processID(of: spec.name)
            try agent.send(.revoke(spec.name))
            try agent.wait { report in report == .revoked(spec.name) }
            #expect(!Processes.exists(processID))
            #expect(try agent.waitForExit(of: spec.name, within: .zero).cause == .stopped)
        }
    }

    @Test(
        "S10: Retiring an epoch kills its runs before the retirement is confirmed",
        arguments: containmentClasses)
    func retirementKillsRuns(_ containment: Containment) throws {
        try self.withGuard(containment) { _, agent in
            try agent.startSession()
            let spec = LaunchSpecs.shell("a", "trap '' TERM; sleep 100")
            try agent.send(.launch(spec))
            let processID = try agent.processID(of: spec.name)
            try agent.send(.retire(epoch: 1))
            try agent.wait { report in report == .retired(epoch: 1) }
            #expect(!Processes.exists(processID))
            try agent.startSession(epoch: 2)
            let next = LaunchSpecs.shell("a", token: 2, "exit 0", epoch: 2)
            try agent.send(.launch(next))
            #expect(try agent.waitForExit(of: next.name).status == .exited(code: 0))
        }
    }

    @Test("S11: The guard serves the newest agent and closes the older agent's connection")
    func newestAgentReplacesOlder() throws {
        try self.withGuard { harness, first in
            try first.startSession()
            let second = try harness.connect()
            defer { second.close() }
            _ = try second.hello()
            #expect(first.isClosed())
            #expect(!first.connection.guardHasExited())
        }
    }

    @Test("A second guard on the same socket exits, and the first keeps running")
    func secondGuardIsRejected() throws {
        try self.withGuard { harness, agent in
            _ = try agent.hello()
            let second = try GuardHarness(
                directory: harness.directory, name: harness.name + "-second")
            #expect(second.waitForExit() == ExitStatusCode.temporary.rawValue)
            #expect(harness.log.contains("another guard is listening"))
            try agent.startSession()
            GuardHarness.removeCgroup(second.name)
        }
    }

    @Test(
        "G3: Without a renewal a run is frozen at the deadline, and the next renewal thaws it",
        .timed,
        arguments: containmentClasses)
    func runIsFrozenAndThawed(_ containment: Containment) throws {
        let timeLimit = TimeLimit()
        try self.withGuard(containment) { _, agent in
            let spec = LaunchSpecs.shell("a", Self.tickerScript)
            let (_, start) = try Self.launchWithShortLease(
                spec, by: agent, hard: .milliseconds(400))
            let (_, reportedAt) = try agent.findWithTime { report in
                report == .fenced(epoch: 1) ? true : nil
            }
            let elapsed = reportedAt.holderElapsed(since: start)
            #expect(elapsed > .milliseconds(390))
            timeLimit.expect(elapsed, below: .seconds(4), "freezing the run")
            // Drain the earlier output. No more output may follow.
            _ = Self.drainOutput(agent, spec.name)
            usleep(200_000)
            #expect(Self.drainOutput(agent, spec.name) == 0)
            let late = LaunchSpecs.shell("late", "exit 0")
            try agent.send(.launch(late))
            try agent.wait { report in report == .refused(late.name, .fenced) }
            try agent.renew(sequence: 3)
            try agent.wait { report in
                report == .renewed(epoch: 1, sequence: 3, isFenced: false)
            }
            _ = try agent.output(of: spec.name, until: "t\nt\n")
        }
    }

    @Test(
        "G3: A process that waits in vfork(2) is frozen, unless another of its threads runs",
        arguments: [0, 1])
    func vforkParentIsFrozen(otherThreadCount: Int) throws {
        try self.withGuard(.subreaper) { _, agent in
            // With CLONE_VFORK, the parent waits for as long as its child lives.
            let program = """
                import ctypes, threading, time
                libc, stack = ctypes.CDLL(None), ctypes.create_string_buffer(65536)
                for _ in range(\(otherThreadCount)): threading.Thread(target=time.sleep, args=[60]).start()
                top = ctypes.c_void_p(ctypes.addressof(stack) + 65520)
                libc.clone(libc.system, top, 0x4111, b"echo on; sleep 60")
                """
            let spec = LaunchSpecs.shell("a", "exec /usr/bin/python3 -c '\(program)'")
            _ = try Self.launchWithShortLease(
                spec, by: agent, hard: .milliseconds(100),
                wakeUpDelay: .seconds(otherThreadCount == 0 ? 10 : 2))
            try agent.wait { report in report == .fenced(epoch: 1) }
            guard otherThreadCount == 0 else {
                return #expect(try agent.waitForExit(of: spec.name).cause == .fenced)
            }
            #expect(throws: (any Error).self) {
                try agent.waitForExit(of: spec.name, within: .milliseconds(100))
            }
        }
    }

    @Test(
        "G3: A run with the action `kill` or `stop` is dead soon after the deadline", .timed,
        arguments: containmentClasses, [LeaseDeadlinePolicy.kill, .stop])
    func runIsKilledAtDeadline(_ containment: Containment, _ action: LeaseDeadlinePolicy) throws {
        let timeLimit = TimeLimit()
        try self.withGuard(containment) { _, agent in
            let spec = LaunchSpecs.shell("a", Self.tickerScript, onDeadline: action)
            let (_, start) = try Self.launchWithShortLease(
                spec, by: agent, hard: .milliseconds(400))
            let (runExit, reportedAt) = try agent.findWithTime { report in
                if case .exited(spec.name, let runExit) = report { runExit } else { nil }
            }
            #expect(runExit.cause == .fenced)
            #expect(runExit.status == .signaled(9, dumpedCore: false))
            let elapsed = reportedAt.holderElapsed(since: start)
            #expect(elapsed > .milliseconds(390))
            timeLimit.expect(elapsed, below: .seconds(4), "killing the run")
        }
    }

    @Test("S10: Frozen runs die when their epoch is retired", arguments: containmentClasses)
    func retirementKillsFrozenRuns(_ containment: Containment) throws {
        try self.withGuard(containment) { _, agent in
            let spec = LaunchSpecs.shell("a", Self.tickerScript)
            _ = try Self.launchWithShortLease(spec, by: agent, hard: .milliseconds(200))
            try agent.wait { report in report == .fenced(epoch: 1) }
            try agent.send(.retire(epoch: 1))
            try agent.wait { report in report == .retired(epoch: 1) }
            #expect(try agent.waitForExit(of: spec.name, within: .zero).cause == .fenced)
        }
    }
}
