import Glibc
import HoldfastCore
import HoldfastDaemon
import HoldfastGuardCore
import HoldfastLinux
import Logging
import TestSupport
import Testing

/// The test's own process listens as the guard would.
@Suite("The agent's link with its guard")
struct GuardChannelTests {
    /// How long a link takes to come back to a guard that ended its connections at once.
    private static func returnTime(after count: Int) throws -> Duration {
        let path = "/tmp/hf-link-\(getpid())x\(UInt32.random(in: 0...UInt32.max))"
        let listener = try PacketListener(path: path)
        defer { unlink(path + ".lock") }
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        let link = GuardChannel(path: path, logger: logger) { _ in }
        link.start()
        defer { link.stop() }
        for _ in 0..<count { try Self.take(listener).shutDown() }
        let start = Clocks.read()
        _ = try Self.take(listener)
        return Clocks.read().holderElapsed(since: start)
    }

    private static func take(_ listener: PacketListener) throws -> PacketSocket {
        for _ in 0..<60_000 {
            if let (socket, _) = listener.take() { return socket }
            usleep(1000)
        }
        throw NoConnection()
    }

    @Test("what a guard of an earlier release would not read is known before it is sent")
    func earlierGuard() throws {
        let path = "/tmp/hf-link-\(getpid())x\(UInt32.random(in: 0...UInt32.max))"
        let listener = try PacketListener(path: path)
        defer { unlink(path + ".lock") }
        let connection = try GuardConnection(path: path)
        defer { connection.close() }
        let guardEnd = try Self.take(listener)
        var order = LaunchOrder(
            name: RunName(key: "k", token: 1), epoch: 1, executable: "/bin/true",
            arguments: ["true"], environment: [], directory: "/", userID: 0, groupID: 0,
            supplementaryGroups: [], stopSignal: 15, stopGrace: .zero, onDeadline: .freeze,
            freezeLimit: nil)
        #expect(connection.understands(order))
        order.attributes = [1: 0]
        for (greetings, isUnderstood) in [([], false), ([GuardFrame.attributeGreeting], true)] {
            for frame in greetings + (try GuardFrame.encode(GuardReport.ending)) {
                _ = guardEnd.send(frame, attached: nil)
            }
            _ = try connection.receive()
            #expect(connection.understands(order) == isUnderstood)
        }
    }

    private struct NoConnection: Error {}

    @Test("G7: a guard that replaces its program soon after we came is connected with at once")
    func briefOnce() throws {
        // Waiting to see whether the guard is dead would take longer than the limit.
        let timing = TimeLimit()
        timing.expect(try Self.returnTime(after: 1), below: .seconds(1), "reconnection")
    }

    @Test("a guard that ends one connection after the other is not pressed")
    func briefTwice() throws {
        #expect(try (0..<3).contains { _ in try Self.returnTime(after: 2) > .seconds(1) })
    }
}
