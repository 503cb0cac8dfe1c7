import Foundation
import GuardTestSupport
import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux
import TestSupport
import Testing

/// Tests of the sentinel, which kills jobs and lock holders when the guard dies (G10).
@Suite("Sentinel", .serialized)
struct SentinelTests {
    private static let noProcesses = DeadGuardProcessKiller(
        runsPath: nil, tag: RunEnvironmentTag(name: "hf-test-nothing", incarnation: nil),
        socketPath: "/nonexistent")

    private static func grantLocks(_ count: Int, to processID: Int32, _ agent: FakeAgent) throws {
        let started = try #require(ProcStat.of(processID)).startTicks
        for number in 1...count {
            let nonce = Nonce(high: 9, low: UInt64(number))
            try agent.send(
                .attachment(
                    .attach(
                        ProcessAttachmentSpec(
                            attachment: nonce, key: "key \(number)", processID: processID,
                            startTicks: started, mode: .processOnly, onDeadline: .kill))))
            try agent.wait { report in
                if case .attachment(.attached(nonce, _)) = report { true } else { false }
            }
            try agent.send(.attachment(.grant(nonce, epoch: 1, 1)))
            try agent.wait { report in
                if case .attachment(.granted(nonce, _)) = report { true } else { false }
            }
        }
    }

    @Test("G10: Replacing the sentinel of 600 locks kills no holder, and the new one watches them")
    func replacedSentinelWatchesAllHolders() throws {
        let harness = try GuardHarness()
        defer { harness.tearDown() }
        let agent = try harness.connect()
        try agent.startSession(hard: .seconds(50))
        let holder = Process()
        holder.executableURL = URL(fileURLWithPath: "/bin/sleep")
        holder.arguments = ["60"]
        try holder.run()
        defer { if holder.isRunning { holder.terminate() } }
        try Self.grantLocks(600, to: holder.processIdentifier, agent)
        let first = try harness.sentinel()
        kill(first, SIGKILL)
        try harness.wait(forLog: "starting a new one")
        // The guard responds only after it has registered all holders with the new sentinel.
        try agent.renew(sequence: 2)
        try agent.wait { report in report == .renewed(epoch: 1, sequence: 2, isFenced: false) }
        #expect(Processes.isGone(first))
        usleep(300_000)
        #expect(Processes.exists(holder.processIdentifier))
        #expect(agent.count { if case .attachment(.detached) = $0 { true } else { false } } == 0)
        #expect(!harness.log.contains("cannot start the sentinel"), "\(harness.log)")
        let next = try harness.sentinel()
        #expect(next != first)
        harness.signal(SIGKILL)
        #expect(Processes.isGone(holder.processIdentifier))
    }

    @Test("G10: A subreaper guard kills unattributed processes, but not its own sentinel")
    func subreaperSparesSentinel() throws {
        let harness = try GuardHarness(["--contain", "subreaper"])
        defer { harness.tearDown() }
        let agent = try harness.connect()
        try #require(agent.hello().containment == .subreaper)
        try agent.startSession(hard: .seconds(50))
        let holder = Process()
        holder.executableURL = URL(fileURLWithPath: "/bin/sleep")
        holder.arguments = ["60"]
        try holder.run()
        defer { if holder.isRunning { holder.terminate() } }
        try Self.grantLocks(1, to: holder.processIdentifier, agent)
        let sentinel = try harness.sentinel()
        try Self.stopRun("a", agent)
        #expect(try harness.sentinel() == sentinel)
        #expect(Processes.exists(sentinel))
        try harness.reexec()
        let next = try harness.connect()
        _ = try next.hello()
        try Self.stopRun("b", next)
        #expect(try harness.sentinel() == sentinel)
        #expect(!harness.log.contains("starting a new one"), "\(harness.log)")
    }

    @Test("G3: The guard waits for a sentinel that does not read only until the timeout", .timed)
    func sendToStoppedSentinelTimesOut() throws {
        let sentinel = try Sentinel(killing: Self.noProcesses)
        defer { sentinel.stop() }
        // Wait until the sentinel has closed its inherited descriptors. If it were stopped earlier,
        // it would hold descriptors that other tests expect to be closed.
        #expect(waitUntil { Processes.descriptors(of: sentinel.processID).count <= 5 })
        kill(sentinel.processID, SIGSTOP)
        let file = OwnedDescriptor(open("/dev/null", O_RDONLY | O_CLOEXEC))
        let number = try #require(file.rawValue)
        func fill(_ timeout: Duration) throws -> Duration {
            for _ in 0..<100_000 {
                let start = Clocks.read()
                do {
                    try sentinel.register(number, 1, timeout: timeout)
                } catch {
                    return Clocks.read().holderElapsed(since: start)
                }
            }
            throw POSIXError(.ENOBUFS)
        }
        let timeLimit = TimeLimit()
        for _ in 1...9 {
            timeLimit.expect(try fill(.zero), below: .milliseconds(50), "a call with zero timeout")
        }
        #expect(try fill(.milliseconds(200)) >= .milliseconds(200))
        kill(sentinel.processID, SIGCONT)
        try sentinel.register(number, 1, timeout: .seconds(10))
        try sentinel.unregister(1, timeout: .seconds(10))
    }

    @Test("G10: A second registration of an ID closes the first descriptor")
    func repeatedRegistration() throws {
        let sentinel = try Sentinel(killing: Self.noProcesses)
        defer { sentinel.stop() }
        for (path, id) in [("/dev/zero", 1), ("/dev/null", 1), ("/dev/full", 2)] {
            let file = OwnedDescriptor(open(path, O_RDONLY | O_CLOEXEC))
            try sentinel.register(try #require(file.rawValue), UInt32(id), timeout: .seconds(10))
            try #require(waitUntil { Self.openFiles(of: sentinel).contains(path) })
            _ = consume file
        }
        #expect(!Self.openFiles(of: sentinel).contains("/dev/zero"))
    }

    private static func openFiles(of sentinel: Sentinel) -> [String] {
        let directory = "/proc/\(sentinel.processID)/fd"
        return ((try? FileManager.default.contentsOfDirectory(atPath: directory)) ?? []).compactMap
        {
            try? FileManager.default.destinationOfSymbolicLink(atPath: "\(directory)/\($0)")
        }
    }

    @Test("G10: A sentinel that cannot receive a descriptor exits, so that the guard notices")
    func sentinelExitsWithoutFreeDescriptors() throws {
        let sentinel = try Sentinel(killing: Self.noProcesses)
        defer { sentinel.stop() }
        let file = OwnedDescriptor(open("/dev/null", O_RDONLY | O_CLOEXEC))
        let number = try #require(file.rawValue)
        try sentinel.register(number, 1, timeout: .seconds(10))
        #expect(waitUntil { Processes.descriptors(of: sentinel.processID).count == 6 })
        let limiter = try Process.run(
            URL(fileURLWithPath: "/usr/bin/prlimit"),
            arguments: ["--pid", "\(sentinel.processID)", "--nofile=0:0"])
        limiter.waitUntilExit()
        try #require(limiter.terminationStatus == 0)
        try sentinel.register(number, 1, timeout: .seconds(10))
        #expect(Processes.isGone(sentinel.processID))
    }

    private static func stopRun(_ key: String, _ agent: FakeAgent) throws {
        let spec = LaunchSpecs.shell(key, "trap '' TERM; while :; do sleep 0.01; done")
        try agent.send(.launch(spec))
        _ = try agent.processID(of: spec.name)
        try agent.send(.stop(spec.name, immediately: false))
        #expect(try agent.waitForExit(of: spec.name).cause == .stopped)
    }
}
