import Glibc
import HoldfastCore
import HoldfastDaemon
import HoldfastGuardClient
import HoldfastGuardCore
import HoldfastLinux
import Logging
import TestSupport
import Testing

/// Tests the agent's connection to the guard.
///
/// The test process listens in place of the guard.
@Suite("Guard channel")
struct GuardConnectionManagerTests {
    /// Closes `count` connections as soon as they are accepted, and returns how long the channel
    /// then takes to reconnect.
    private static func reconnectDelay(after count: Int) throws -> Duration {
        let path = "/tmp/hf-link-\(getpid())x\(UInt32.random(in: 0...UInt32.max))"
        let listener = try UnixSeqpacketListener(path: path)
        defer { unlink(path + ".lock") }
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        let channel = GuardConnectionManager(path: path, logger: logger) { _ in }
        channel.start()
        defer { channel.stop() }
        for _ in 0..<count { try Self.acceptConnection(listener).shutDown() }
        let start = Clocks.read()
        _ = try Self.acceptConnection(listener)
        return Clocks.read().holderElapsed(since: start)
    }

    private static func acceptConnection(_ listener: UnixSeqpacketListener) throws
        -> UnixSeqpacketSocket
    {
        for _ in 0..<60_000 {
            if let (socket, _) = listener.accept() { return socket }
            usleep(1000)
        }
        throw AcceptTimeout()
    }

    @Test("The agent detects before sending that an older guard cannot parse a launch spec")
    func olderGuard() throws {
        let path = "/tmp/hf-link-\(getpid())x\(UInt32.random(in: 0...UInt32.max))"
        let listener = try UnixSeqpacketListener(path: path)
        defer { unlink(path + ".lock") }
        let connection = try GuardConnection(path: path)
        defer { connection.close() }
        let guardEnd = try Self.acceptConnection(listener)
        var spec = LaunchSpec(
            name: RunID(key: "k", token: 1), epoch: 1, executable: "/bin/true",
            arguments: ["true"], environment: [], directory: "/", userID: 0, groupID: 0,
            supplementaryGroups: [], stopSignal: 15, stopGrace: .zero, onDeadline: .freeze,
            freezeLimit: nil)
        var hello = GuardHello(
            agentNumber: 1, incarnation: 1, containment: .subreaper, session: nil, isFenced: false,
            isShuttingDown: false, retiredThrough: 0, runs: [])
        let plain = spec
        spec.attributes = [1: 0]
        for (field, isSupported) in [(spec.highestField - 1, false), (spec.highestField, true)] {
            hello.highestLaunchField = field
            for frame in try GuardFrame.encode(.hello(hello)) {
                _ = guardEnd.send(frame, attached: nil)
            }
            _ = try connection.receive()
            #expect(connection.supports(plain))
            #expect(connection.supports(spec) == isSupported)
        }
    }

    private struct AcceptTimeout: Error {}

    @Test("G7: The agent reconnects at once if the guard re-executes just after connecting", .timed)
    func immediateReconnect() throws {
        // Waiting to confirm that the guard is dead would exceed this time limit.
        let timing = TimeLimit()
        timing.expect(try Self.reconnectDelay(after: 1), below: .seconds(1), "reconnection")
    }

    @Test("The agent backs off if the guard closes several connections in a row")
    func reconnectBackoff() throws {
        #expect(try (0..<3).contains { _ in try Self.reconnectDelay(after: 2) > .seconds(1) })
    }
}
