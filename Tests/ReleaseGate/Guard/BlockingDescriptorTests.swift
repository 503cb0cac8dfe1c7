import Foundation
import GuardTestSupport
import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux
import Testing

/// Tests with descriptors whose close blocks in the kernel (G12).
@Suite(
    "Descriptors that block their close", .serialized,
    .enabled(if: HungFileSystem.isAvailable, "mounts a FUSE file system"))
struct BlockingDescriptorTests: GuardSuite {
    /// Starts a Python script, which stays alive after its last line.
    private static func start(_ script: String, _ harness: GuardHarness) throws -> LockHolderProcess
    {
        let path = harness.directory + "/attack.py"
        let text = """
            import os, socket, struct, threading, time
            def hold_lock(source, target):
                threading.Thread(target=os.splice, args=(source, target, 1), daemon=True).start()
                time.sleep(0.3)
            \(script)
            os.mkdir('\(harness.directory)/done'); time.sleep(60)
            """
        try Data(text.utf8).write(to: URL(filePath: path))
        return try LockHolderProcess.start("exec python3 \(path)")
    }

    private static func waitForScript(_ harness: GuardHarness) throws {
        try #require(waitUntil { access(harness.directory + "/done", F_OK) == 0 })
    }

    private static func expectServing(_ harness: GuardHarness) throws {
        let agent = try harness.connect()
        defer { agent.close() }
        try agent.startSession()
        try agent.renew(sequence: 77)
        try agent.wait { $0 == .renewed(epoch: 1, sequence: 77, isFenced: false) }
    }

    /// Checks that the guard exits on SIGTERM, and that the next guard serves.
    private static func expectRestart(of harness: GuardHarness, cleanUp: () -> Void) throws {
        harness.signal(SIGTERM)
        try #require(waitUntil { !harness.isRunning })
        let next = try GuardHarness(directory: harness.directory, name: harness.name)
        defer {
            cleanUp()
            next.tearDown()
        }
        try Self.expectServing(next)
    }

    @Test(
        "G12: Descriptors from the agent block neither the guard, nor its re-exec, nor its exit",
        arguments: [
            "send(locked)", "send(0, locked)", "agent.send(b'?'); send(locked)", "linger", "fuse",
        ])
    func agentCannotBlockGuard(attack: String) throws {
        try self.withGuard { harness, first in
            _ = try first.hello()
            let hung = try HungFileSystem(in: harness.directory, isFile: true)
            defer { hung.unmount() }
            let statements = [
                "linger": """
                sink = socket.create_server(('127.0.0.1', 0))
                full = socket.create_connection(sink.getsockname())
                full.send(bytes(1 << 24), socket.MSG_DONTWAIT)
                full.setsockopt(1, socket.SO_LINGER, struct.pack('2i', 1, 60))
                send(0, full.detach())
                """,
                "fuse": "socket.send_fds(agent, [b'?'], [os.open('\(hung.path)', os.O_RDONLY)])",
            ]
            // The guard is suspended, so that the sender does not have the last copy.
            let attacker = try Self.start(
                """
                silent, (locked, writer) = socket.socketpair(), os.pipe()
                hold_lock(silent[0].fileno(), writer)
                def send(*files): socket.send_fds(agent, [b'?'], files); os.close(files[-1])
                os.kill(\(harness.processID), \(SIGSTOP)); time.sleep(0.1)
                agent = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
                agent.connect('\(harness.socketPath)')
                \(statements[attack] ?? attack)
                os.kill(\(harness.processID), \(SIGCONT)); time.sleep(0.3)
                """, harness)
            func cleanUp() {
                hung.unmount()
                attacker.tearDown()
            }
            defer { cleanUp() }
            if attack == "fuse" { try hung.serve(until: .flush) }
            try Self.waitForScript(harness)
            try Self.expectServing(harness)
            try harness.reexec()
            try Self.expectServing(harness)
            try Self.expectRestart(of: harness, cleanUp: cleanUp)
        }
    }

    @Test(
        "G12: A reader that locks a log pipe blocks neither the sentinel nor the guard's exit",
        arguments: [true, false])
    func lockedPipeWithoutWriter(isAcknowledged: Bool) throws {
        // Each close of the guard is delayed, so a helper that lets go too early always does so first.
        let delay = "-D -o /dev/null -e trace=close -e inject=close:delay_enter=2000"
        let prefix = ["/usr/bin/strace"] + delay.split(separator: " ").map(String.init)
        try self.withGuard(through: isAcknowledged ? [] : prefix) { harness, agent in
            let spec = LaunchSpecs.shell("a", "echo unread")
            try agent.startSession()
            try agent.send(.launch(spec))
            _ = try agent.waitForExit(of: spec.name)
            let pipe = try #require(agent.pipe(of: spec.name))
            let attacker = try Self.start(
                """
                pipe = os.open('/proc/\(getpid())/fd/\(pipe)', os.O_RDONLY | os.O_NONBLOCK)
                os.set_blocking(pipe, True)
                full, other = socket.socketpair(); full.send(bytes(1 << 24), socket.MSG_DONTWAIT)
                hold_lock(pipe, full.fileno())
                """, harness)
            defer { attacker.tearDown() }
            try Self.waitForScript(harness)
            agent.closePipes()
            if isAcknowledged {
                let sentinel = try harness.sentinel()
                try agent.send(.acknowledge(spec.name))
                var blocked: [Int32] {
                    let path = "/proc/\(sentinel)/task"
                    let threads = (try? FileManager.default.contentsOfDirectory(atPath: path)) ?? []
                    return threads.compactMap { Int32($0) }.filter { Processes.state($0) == "D" }
                }
                try #require(waitUntil { !blocked.isEmpty })
                #expect(!blocked.contains(sentinel))
            }
            try Self.expectRestart(of: harness, cleanUp: attacker.tearDown)
        }
    }
}
