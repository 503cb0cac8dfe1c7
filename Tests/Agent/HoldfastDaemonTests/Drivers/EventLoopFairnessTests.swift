import Glibc
import HoldfastCore
import NIOCore
import NIOPosix
import Synchronization
import Testing

@testable import HoldfastDaemon

/// Checks that an event loop polls its sockets even while tasks follow each other without a pause.
@Suite("Event loop fairness")
struct EventLoopFairnessTests {
    private final class Reader: ChannelInboundHandler, Sendable {
        typealias InboundIn = ByteBuffer
        let hasRead = Atomic(false)

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            self.hasRead.store(true, ordering: .relaxed)
        }
    }

    /// A bounded chain of tasks that continues until the socket has been read.
    private final class TaskChain: Sendable {
        private let reader: Reader
        /// The number of steps left.
        ///
        /// The initial value exceeds what a loop can run in one second without polling its sockets.
        private let remaining = Atomic(1_000_000)
        let hasRead: EventLoopPromise<Bool>

        init(_ reader: Reader, _ loop: any EventLoop) {
            self.reader = reader
            self.hasRead = loop.makePromise(of: Bool.self)
        }

        /// Advances the chain by one step.
        ///
        /// - Returns: Whether another step should follow.
        func next() -> Bool {
            let hasRead = self.reader.hasRead.load(ordering: .relaxed)
            let left = self.remaining.subtract(1, ordering: .relaxed).newValue
            guard !hasRead, left > 0 else {
                self.hasRead.succeed(hasRead)
                return false
            }
            return true
        }
    }

    /// Starts a chain of tasks on an event loop, and sends one byte to a socket of that loop.
    ///
    /// - Returns: Whether the byte was read while the chain was still running.
    private static func readsSocketDuring(
        _ start: @escaping @Sendable (any EventLoop, TaskChain) -> Void
    ) async throws -> Bool {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        var sockets: [Int32] = [0, 0]
        let type = Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue)
        try #require(socketpair(AF_UNIX, type, 0, &sockets) == 0)
        let other = sockets[1]
        defer { close(other) }
        let reader = Reader()
        let channel = try await ClientBootstrap(group: group)
            .channelInitializer { $0.pipeline.addHandler(reader) }
            .withConnectedSocket(sockets[0]).get()
        let loop = group.next()
        let steps = TaskChain(reader, loop)
        let count = try await loop.submit {
            start(loop, steps)
            return write(other, "x", 1)
        }.get()
        try #require(count == 1)
        let hasRead = try await steps.hasRead.futureResult.get()
        try await channel.close().get()
        try await group.shutdownGracefully()
        return hasRead
    }

    /// Holds a timer that rearms itself.
    private final class RepeatingTimer {
        var timer: WakeUpTimer?

        func arm() { self.timer?.set(after: .nanoseconds(1), from: NodeDriver.now()) }
    }

    @Test("A timer that fires continuously does not starve socket reads")
    func busyTimer() async throws {
        let didRead = try await Self.readsSocketDuring { loop, steps in
            let repeating = RepeatingTimer()
            repeating.timer = WakeUpTimer(loop: loop) {
                if steps.next() { repeating.arm() } else { repeating.timer = nil }
            }
            repeating.arm()
        }
        #expect(didRead)
    }

    @Test("A mailbox that is never empty does not starve socket reads")
    func busyMailbox() async throws {
        let didRead = try await Self.readsSocketDuring { loop, steps in
            let mailbox = Mailbox<Int>(to: loop, timeSlice: .microseconds(10))
            mailbox.open { if steps.next() { mailbox.post($0 + 1) } }
            mailbox.post(0)
        }
        #expect(didRead)
    }
}
