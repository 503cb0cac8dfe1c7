import Foundation
import GuardTestSupport
import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux
import Testing

/// What the guard does when nobody renews, with real children that write down when they run.
@Suite("The guard's fence", .serialized)
struct GuardFencingTests: GuardSuite {
    @Test(
        "G3: a run that makes processes all the time is frozen like any other",
        arguments: classes)
    func freezeForker(_ containment: Containment) throws {
        try self.withGuard(containment) { harness, agent in
            let order = Orders.shell(
                "a", "echo on; f() { while :; do /bin/true; done; }; f & f & f & f & f & f")
            _ = try Self.launch(
                order, by: agent, hard: .milliseconds(400), wakeUpDelay: .seconds(16))
            try agent.wait(within: .seconds(7)) { report in report == .fenced(epoch: 1) }
            #expect(harness.isRunning)
        }
    }

    @Test("G3: a frozen run is killed at its freeze limit", arguments: classes)
    func freezeLimit(_ containment: Containment) throws {
        try self.withGuard(containment) { _, agent in
            let order = Orders.shell("a", Self.ticker, freezeLimit: .milliseconds(300))
            let (_, start) = try Self.launch(order, by: agent, hard: .milliseconds(300))
            let (end, at) = try agent.findTimed { report in
                if case .exited(order.name, let end) = report { end } else { nil }
            }
            #expect(end.cause == .fenced)
            #expect(at.holderElapsed(since: start) > .milliseconds(590))
        }
    }

    @Test("the deadlines run though the agent is gone", arguments: classes)
    func agentGone(_ containment: Containment) throws {
        try self.withGuard(containment) { harness, agent in
            let order = Orders.shell("a", Self.ticker, onDeadline: .kill)
            let (processID, start) = try Self.launch(order, by: agent, hard: .milliseconds(500))
            try agent.wait { report in
                report == .renewed(epoch: 1, sequence: 2, isFenced: false)
            }
            agent.close()
            // This look may itself come after the deadline.
            #expect(
                Processes.exists(processID)
                    || Clocks.read().holderElapsed(since: start) > .milliseconds(500))
            #expect(Processes.isGone(processID))
            let next = try harness.connect()
            defer { next.close() }
            #expect(try next.hello().isFenced)
            #expect(try next.end(of: order.name).cause == .fenced)
        }
    }

    @Test(
        "G4: a guard that is stopped past its deadline is killed, its children with it",
        arguments: classes)
    func stoppedGuard(_ containment: Containment) throws {
        try self.withGuard(containment) { harness, agent in
            let order = Orders.shell("a", Self.ticker)
            let (processID, start) = try Self.launch(
                order, by: agent, hard: .seconds(3), wakeUpDelay: .milliseconds(200))
            try agent.wait { report in
                report == .renewed(epoch: 1, sequence: 2, isFenced: false)
            }
            harness.signal(SIGSTOP)
            #expect(Processes.exists(processID))
            #expect(agent.connection.guardHasEnded(within: 20_000))
            #expect(Clocks.read().holderElapsed(since: start) > .milliseconds(3090))
            #expect(Processes.isGone(processID))
        }
    }

    @Test("G4: a guard that fenced in time is not killed by the kernel")
    func timerDisarmed() throws {
        try self.withGuard(Self.classes[0]) { harness, agent in
            let order = Orders.shell("a", Self.ticker)
            _ = try Self.launch(
                order, by: agent, hard: .milliseconds(300), wakeUpDelay: .seconds(4))
            try agent.wait { report in report == .fenced(epoch: 1) }
            usleep(2_300_000)
            #expect(harness.isRunning)
            #expect(!agent.connection.guardHasEnded())
        }
    }

    @Test("G2: the guard cuts a lease that is too long")
    func cutLease() throws {
        try self.withGuard(Self.classes[0]) { _, agent in
            var session = Agent.session()
            session.fencingBudget = .milliseconds(400)
            try agent.send(.adopt(session))
            try agent.renew(hard: .seconds(3000))
            try agent.wait { report in report == .fenced(epoch: 1) }
        }
    }

    @Test("renewals keep a run going through many deadlines", arguments: classes)
    func renewals(_ containment: Containment) throws {
        try self.withGuard(containment) { _, agent in
            let order = Orders.shell("a", Self.ticker)
            _ = try Self.launch(order, by: agent, hard: .seconds(3))
            for sequence in UInt64(3)...14 {
                usleep(300_000)
                try agent.renew(sequence: sequence, hard: .seconds(3))
            }
            try agent.wait { report in
                report == .renewed(epoch: 1, sequence: 14, isFenced: false)
            }
            #expect(throws: Agent.Missing.self) {
                try agent.wait(within: .zero) { report in report == .fenced(epoch: 1) }
            }
        }
    }
}
