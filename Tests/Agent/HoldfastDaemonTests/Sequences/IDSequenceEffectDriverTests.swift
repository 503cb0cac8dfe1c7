import Glibc
import HoldfastAPISupport
import HoldfastCore
import HoldfastDaemon
import HoldfastSequences
import Logging
import NIOCore
import NIOPosix
import TestSupport
import Testing

/// Tests the sequence driver of a single host with a real database file.
@Suite("Sequence driver")
struct IDSequenceEffectDriverTests {
    private static let orders: IDSequenceName = {
        do { return try IDSequenceName("orders") } catch { preconditionFailure("\(error)") }
    }()

    /// Runs a sequence driver on the database at `path` until `body` returns.
    ///
    /// `body` receives a function that sends a request and waits for its result.
    private static func withDriver(
        _ path: String, _ body: ((IDSequenceRequest) -> SequenceResult?) throws -> Void
    ) throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let loop = group.next()
        let commands = Mailbox<IDSequenceLoopCommand>(to: loop)
        let client = IDSequenceAllocatorClient(commands: commands)
        let driver = try loop.submit {
            let driver = IDSequenceEffectDriver(
                host: SingleHostCluster.host, path: path, client: client,
                logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }, loop: loop
            ) { _, _ in }
            commands.open { driver.handle($0) }
            driver.handle(.event(.members([SingleHostCluster.host])))
            return NIOLoopBound(driver, eventLoop: loop)
        }.wait()
        try body { request in
            let promise = loop.makePromise(of: SequenceResult.self)
            loop.execute { client.request(request, on: loop) { promise.succeed($0) } }
            return try? promise.futureResult.wait()
        }
        try loop.submit { try driver.value.stop() }.wait()
        try group.syncShutdownGracefully()
    }

    private static func withTemporaryDirectory(_ body: (String) throws -> Void) throws {
        let directory = try TemporaryTestDirectory.make("sequences")
        defer {
            for name in ["numbers", "numbers-wal", "rest"] { unlink("\(directory)/\(name)") }
            rmdir(directory)
        }
        try body(directory)
    }

    private static func numbers(_ numbers: ClosedRange<UInt64>) -> SequenceResult {
        .success(.numbers([numbers]))
    }

    @Test("A sequence continues after a restart, and the host keeps its own number")
    func restart() throws {
        try Self.withTemporaryDirectory { directory in
            let path = directory + "/numbers"
            try Self.withDriver(path) { submit in
                #expect(submit(.mine(Self.orders)) == .success(.number(1)))
                #expect(submit(.next(Self.orders, count: 9)) == Self.numbers(2...10))
            }
            try Self.withDriver(path) { submit in
                #expect(submit(.mine(Self.orders)) == .success(.number(1)))
                #expect(submit(.next(Self.orders, count: 1)) == Self.numbers(11...11))
            }
        }
    }

    @Test(
        "A full disk fails requests, and no number is lost once space is available",
        .enabled(if: Privileges.canMount, "requires permission to mount a file system"))
    func fullDisk() throws {
        try Self.withTemporaryDirectory { directory in
            try #require(mount("tmpfs", directory, "tmpfs", 0, "size=1m") == 0)
            defer { umount(directory) }
            try Self.withDriver(directory + "/numbers") { submit in
                #expect(submit(.next(Self.orders, count: 3)) == Self.numbers(1...3))
                let rest = open(directory + "/rest", O_WRONLY | O_CREAT, 0o600)
                let page = [UInt8](repeating: 1, count: 4096)
                while write(rest, page, page.count) == page.count {}
                close(rest)
                for _ in 0..<3 {
                    let failed = submit(.next(Self.orders, count: 1))
                    #expect(failed == .failure(.failure(.notWritten)))
                }
                unlink(directory + "/rest")
                var result = submit(.next(Self.orders, count: 1))
                for _ in 0..<100 where result == .failure(.failure(.notWritten)) {
                    usleep(100_000)
                    result = submit(.next(Self.orders, count: 1))
                }
                #expect(result == Self.numbers(4...4))
            }
        }
    }

    @Test("A corrupt database fails requests immediately, with the reason")
    func corruptDatabase() throws {
        try Self.withTemporaryDirectory { directory in
            let path = directory + "/numbers"
            let file = open(path, O_WRONLY | O_CREAT, 0o600)
            #expect(write(file, "garbage", 7) == 7)
            close(file)
            try Self.withDriver(path) { submit in
                for request in [IDSequenceRequest.mine(Self.orders), .info(nil)] {
                    guard case .failure(.storageFailed(let reason)) = submit(request) else {
                        Issue.record("\(request) did not fail")
                        return
                    }
                    #expect(reason.contains("truncated"))
                }
            }
        }
    }
}
