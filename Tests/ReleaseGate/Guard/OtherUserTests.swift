import Foundation
import GuardTestSupport
import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux
import TestSupport
import Testing

/// Tests in which a root guard dies on a host with an unprivileged agent and a hostile user (G8,
/// G10, S10).
@Suite(
    "Guard death with an unprivileged agent and a hostile user", .serialized,
    .enabled(if: GuardHarness.canWriteCgroups && Privileges.canChangeUser, "acts as other users"))
struct OtherUserTests {
    private static let agentUser = 65534
    private static let hostileUserPrefix = "setpriv --reuid 65533 --regid 65533 --clear-groups"
    private static let arguments = ["--contain", "cgroup", "--agent", "nobody"]

    /// Runs `body` as the agent's user.
    ///
    /// It makes the raw system call, which, unlike the C function, affects only this thread.
    private static func asAgent<Value>(_ body: () -> Value) -> Value {
        typealias SystemCall = @convention(c) (Int, Int, Int, Int) -> Int
        let call = unsafeBitCast(dlsym(nil, "syscall"), to: SystemCall.self)
        #if arch(x86_64)
            let setresuid = 117
        #else
            let setresuid = 147
        #endif
        #expect(call(setresuid, Self.agentUser, Self.agentUser, 0) == 0)
        defer { #expect(call(setresuid, 0, 0, 0) == 0) }
        return body()
    }

    private static func agentProvesCleanup(_ agent: FakeAgent, within timeout: Duration) -> Bool {
        Self.asAgent { agent.connection.killOrphans(within: timeout) }
    }

    /// Starts a shell script as a user that is unrelated to the guard.
    private static func startHostileProcess(_ script: String) throws -> Process {
        try Process.run(
            URL(fileURLWithPath: "/bin/sh"),
            arguments: ["-c", "exec \(Self.hostileUserPrefix) sh -c \"$0\"", script])
    }

    /// Runs `body` with a guard whose job has a daemon that is tagged only in its environment.
    private static func withDaemon(
        leavesGroup: Bool, _ body: (GuardHarness, FakeAgent, _ daemon: Int32) throws -> Void
    ) throws {
        let harness = try GuardHarness(Self.arguments)
        defer { harness.tearDown() }
        let agent = try harness.connect()
        defer { agent.close() }
        try agent.startSession()
        let marker = Processes.uniqueMarker()
        let script = "setsid prlimit --locks=unlimited sleep \(marker) & wait"
        try agent.send(.launch(LaunchSpecs.shell("a", script)))
        var found: Int32?
        try #require(
            waitUntil {
                found = Processes.matching("sleep\0\(marker)").first(
                    where: Processes.named("sleep").contains)
                return found != nil
            })
        let daemon = try #require(found)
        if leavesGroup {
            try Cgroup.open(try #require(CgroupPath.directory())).move(daemon)
        }
        try body(harness, agent, daemon)
    }

    private static func startNext(after first: GuardHarness) throws -> GuardHarness {
        try GuardHarness(Self.arguments, directory: first.directory, name: first.name)
    }

    @Test(
        "S10: The agent gets proof of cleanup from the sentinel or from a guard that shuts down",
        arguments: [9, 15])
    func agentGetsReceipt(signal: Int32) throws {
        try Self.withDaemon(leavesGroup: true) { harness, agent, daemon in
            harness.signal(signal)
            _ = harness.waitForExit()
            #expect(Self.agentProvesCleanup(agent, within: .seconds(20)))
            #expect(Processes.isGone(daemon))
        }
    }

    @Test("S10: Without the sentinel, the agent has no proof until the next guard has scanned")
    func noProofUntilNextGuardScans() throws {
        try Self.withDaemon(leavesGroup: true) { harness, agent, daemon in
            let tagLimit = RunEnvironmentTag(name: "", incarnation: try agent.hello().incarnation)
                .rlimitValue
            try harness.killWithSentinel()
            let forged = harness.socketPath + ".emptied"
            #expect(symlink("\(tagLimit)", forged) == 0 && lchown(forged, 65533, 65533) == 0)
            #expect(!Self.agentProvesCleanup(agent, within: .milliseconds(500)))
            #expect(Processes.exists(daemon))
            let next = try Self.startNext(after: harness)
            defer { next.tearDown() }
            #expect(try next.connect().hello().containment == .cgroup)
            #expect(Self.agentProvesCleanup(agent, within: .zero))
            #expect(Processes.isGone(daemon))
        }
    }

    @Test("G10: A user cannot lock the cgroups against the agent or the next guard")
    func userCannotLockCgroups() throws {
        try Self.withDaemon(leavesGroup: false) { harness, agent, daemon in
            let (runs, marker) = (
                try #require(agent.connection.runsDirectory), Processes.uniqueMarker()
            )
            try harness.killWithSentinel()
            let attacker = try Self.startHostileProcess(
                """
                for group in \(runs) \(runs)/..; do flock -n $group true 2>/dev/null && exit; done
                flock -n \(runs)/cgroup.kill true 2>/dev/null || exec sleep \(marker)
                """)
            defer { kill(attacker.processIdentifier, SIGKILL) }
            try #require(waitUntil { !Processes.matching("sleep\0\(marker)").isEmpty })
            _ = Self.agentProvesCleanup(agent, within: .zero)
            #expect(Processes.isGone(daemon))
            let next = try Self.startNext(after: harness)
            defer { next.tearDown() }
            #expect(try next.connect().hello().containment == .cgroup)
        }
    }

    @Test("G10: The agent learns why it cannot kill the cgroup")
    func failedCgroupKillIsReported() throws {
        try Self.withDaemon(leavesGroup: false) { harness, agent, _ in
            try harness.killWithSentinel()
            try Cgroup.open(try #require(agent.connection.runsDirectory)).permitKill(by: 0)
            var failure: SystemCallFailure?
            let isProven = Self.asAgent {
                agent.connection.killOrphans(within: .zero) { failure = $0 }
            }
            #expect(!isProven && failure?.errorNumber == EACCES)
        }
    }
}
