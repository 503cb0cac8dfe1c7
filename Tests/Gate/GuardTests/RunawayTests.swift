import Foundation
import GuardTestSupport
import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux
import Testing

/// Children that leave the control group made for them, as root may.
@Suite(
    "Runaways", .serialized,
    .enabled(if: GuardHarness.canWriteGroups && GuardHarness.isRoot, "only root may move itself"))
struct RunawayTests: GuardSuite {
    /// Where everybody is who is in nobody's hands.
    private static let elsewhere = ControlGroupPlace.find() ?? "/nonexistent"

    /// A line of the shell that starts a daemon outside, says "out", and goes on; with `env -i` as
    /// its prefix the daemon doesn't even carry a mark.
    private static func escape(_ mark: String, _ prefix: String = "") -> String {
        let daemon = "echo $$ > \(Self.elsewhere)/cgroup.procs; echo out; exec sleep \(mark)"
        return "(\(prefix) setsid sh -c '\(daemon)' &)"
    }

    private static let prefixes = ["", "env -i PATH=/usr/bin:/bin"]

    @Test(
        "G6: a run is not over while something of it lives outside of its group",
        arguments: prefixes, [false, true])
    func isEnded(prefix: String, isStopped: Bool) throws {
        try self.withGuard(.cgroup) { _, agent in
            try agent.begin()
            let mark = Processes.newMark()
            let last = isStopped ? "exec sleep 100" : "sleep 0.5; exit 4"
            let order = Orders.shell("a", "\(Self.escape(mark, prefix)); \(last)")
            try agent.send(.launch(order))
            _ = try agent.output(of: order.name, until: "out")
            #expect(comesTrue { Processes.matching("sleep\0\(mark)").count == 1 })
            if isStopped { try agent.send(.stop(order.name, immediately: false)) }
            let end = try agent.end(of: order.name)
            #expect(Processes.matching("sleep\0\(mark)").isEmpty)
            #expect(end.cause == (isStopped ? .stopped : .itself))
            if !isStopped { #expect(end.status == .exited(code: 4)) }
        }
    }

    @Test("G3: a run of which something cannot be frozen is killed at the deadline")
    func isKilledAtDeadline() throws {
        try self.withGuard(.cgroup) { _, agent in
            let mark = Processes.newMark()
            let order = Orders.shell("a", "\(Self.escape(mark)); sleep 0.2; echo on; sleep 100")
            let tame = Orders.shell("tame", "echo on; sleep 100")
            try agent.begin(wakeUpDelay: .seconds(10))
            try agent.send(.launch(tame))
            _ = try agent.output(of: tame.name, until: "on")
            _ = try Self.launch(order, by: agent, hard: .milliseconds(300))
            #expect(try agent.end(of: order.name).cause == .fenced)
            #expect(Processes.matching("sleep\0\(mark)").isEmpty)
            try agent.renew(sequence: 3)
            try agent.wait { report in
                report == .renewed(epoch: 1, sequence: 3, isFenced: false)
            }
            #expect(try Processes.exists(agent.processID(of: tame.name)))
        }
    }

    @Test(
        "G3: at the deadline nothing goes on outside, either, of what is left and waited for",
        arguments: [false, true])
    func isKilledAfterItsMain(isAlone: Bool) throws {
        try self.withGuard(.cgroup) { harness, agent in
            let mark = Processes.newMark()
            let rest = isAlone ? "" : "sleep 100 &"
            var order = Orders.shell("a", "\(Self.escape(mark)); \(rest) sleep 0.2; echo on")
            order.awaitsLeftOvers = true
            let (processID, _) = try Self.launch(
                order, by: agent, hard: .milliseconds(800), wakeUpDelay: .seconds(2))
            #expect(Processes.isGone(processID))
            let end = try agent.end(of: order.name)
            #expect(end.status == .exited(code: 0) && end.cause == .fenced)
            #expect(Processes.matching("sleep\0\(mark)").isEmpty)
            #expect(harness.isRunning)
        }
    }

    @Test(
        "G8: what left its group is ended after its guard's death, by the agent or the next guard",
        arguments: [false, true], [false, true])
    func isEndedAfterItsGuard(byAgent: Bool, areGroupsGone: Bool) throws {
        try self.withGuard(.cgroup) { harness, agent in
            try agent.begin()
            let mark = Processes.newMark()
            let order = Orders.shell("a", "\(Self.escape(mark)); exec sleep 100")
            try agent.send(.launch(order))
            _ = try agent.output(of: order.name, until: "out")
            #expect(comesTrue { Processes.matching("sleep\0\(mark)").count == 1 })
            try harness.killWithSentinel()
            // As systemd does, or any guard that starts beside it.
            if areGroupsGone { GuardHarness.removeGroup(harness.name) }
            #expect(Processes.matching("sleep\0\(mark)").count == 1)
            if byAgent {
                #expect(agent.connection.guardHasEnded(within: 5000))
                #expect(agent.connection.emptyLeftOvers(within: .seconds(20)))
            } else {
                let next = try GuardHarness(directory: harness.directory, name: harness.name)
                defer { next.end() }
                _ = try next.connect().hello()
            }
            #expect(Processes.matching("sleep\0\(mark)").isEmpty)
        }
    }

    /// Goal: a stranger is never killed for a moment in which nobody can tell whose it is.
    ///
    /// Method: some are executed all the time, and are looked at often.
    @Test("G8: who looks for what a dead guard left spares strangers that are just being executed")
    func sparesTheRestless() throws {
        try self.withGuard(.cgroup) { harness, agent in
            try agent.begin()
            let script = GuardProcessTests.restless(harness.directory) + "; exec sh -c \"$S\""
            let strangers = try (0..<4).map { _ in
                try Process.run(URL(fileURLWithPath: "/bin/sh"), arguments: ["-c", script])
            }
            defer {
                for stranger in strangers {
                    kill(stranger.processIdentifier, SIGKILL)
                    stranger.waitUntilExit()
                }
            }
            harness.signal(SIGKILL)
            _ = harness.waitForEnd()
            #expect(agent.connection.guardHasEnded(within: 5000))
            for _ in 0..<100 {
                #expect(agent.connection.emptyLeftOvers(within: .seconds(20)))
            }
            let living = strangers.count { stranger in stranger.isRunning }
            #expect(living == strangers.count)
        }
    }
}
