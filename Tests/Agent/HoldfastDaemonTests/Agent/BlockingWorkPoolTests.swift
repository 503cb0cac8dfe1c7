import Glibc
import HoldfastLinux
import NIOCore
import NIOPosix
import Synchronization
import Testing

@testable import HoldfastDaemon

@Suite("Blocking work pool", .timeLimit(.minutes(5)))
struct BlockingWorkPoolTests {
    /// Blocks each thread that calls `wait` until the barrier is opened.
    private final class Barrier: Sendable {
        let arrivals = Atomic(0)
        private let pipeDescriptors: [Int32]

        init() {
            var ends: [Int32] = [-1, -1]
            pipe(&ends)
            self.pipeDescriptors = ends
        }

        func wait() {
            self.arrivals.add(1, ordering: .relaxed)
            var request = pollfd(fd: self.pipeDescriptors[0], events: Int16(POLLIN), revents: 0)
            poll(&request, 1, 120_000)
        }

        func open() { _ = write(self.pipeDescriptors[1], "x", 1) }

        deinit { for end in self.pipeDescriptors { close(end) } }
    }

    private static func run<Value: Sendable>(
        _ body: @escaping @Sendable (BlockingWorkPool, EventLoopPromise<Value>) -> Void
    ) async throws -> Value {
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let promise = loop.makePromise(of: Value.self)
        loop.execute { body(BlockingWorkPool(loop: loop), promise) }
        return try await promise.futureResult.get()
    }

    @Test("Blocked work times out, uses few threads, and delays no other user")
    func blockedLane() async throws {
        let barrier = Barrier()
        let lane = BlockingWorkPool.Lane.requests(user: getuid() + 1)
        let log: [String] = try await Self.run { pool, promise in
            var log: [String] = []
            func finish() {
                let threads = barrier.arrivals.load(ordering: .relaxed)
                if threads > 4 { log.append("\(threads) threads") }
                pool.run(in: .requests(user: getuid() + 2), timeout: nil, { "other user" }) {
                    log.append($0 ?? "failed")
                    barrier.open()
                    pool.run(in: lane, timeout: nil, { "recovered" }) {
                        promise.succeed(log + [$0 ?? "failed"])
                    }
                }
            }
            var pending = 2000
            for _ in 0..<pending {
                pool.run(in: lane, timeout: .seconds(2), { barrier.wait() }) { result in
                    if result != nil { log.append("no timeout") }
                    pending -= 1
                    if pending == 0 { finish() }
                }
            }
        }
        #expect(log == ["other user", "recovered"])
    }

    @Test("One blocked work item does not stall its lane")
    func overtaking() async throws {
        let barrier = Barrier()
        let order: [Int] = try await Self.run { pool, promise in
            var order: [Int] = []
            pool.run(in: .timeZones, timeout: nil, { barrier.wait() }) { _ in
                promise.succeed(order + [1])
            }
            pool.run(in: .timeZones, timeout: nil, { 2 }) {
                order.append($0 ?? 0)
                barrier.open()
            }
        }
        #expect(order == [2, 1])
    }

    @Test("The parent of a process is read from its status file")
    func parentProcess() {
        #expect(ProcStat.parent(of: getpid()) == getppid())
        #expect(ProcStat.parent(of: .max) == nil)
    }
}
