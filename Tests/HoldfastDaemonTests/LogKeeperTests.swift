import Glibc
import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux
import HoldfastRecords
import Logging
import NIOCore
import NIOPosix
import Synchronization
import Testing

@testable import HoldfastDaemon

@Suite("Keeping logs")
struct LogKeeperTests {
    @Test("who comes to a run gets all that it has written, and nothing of the one before")
    func presentRun() throws {
        let folder = try TemporaryFolder.make("log-test")
        defer {
            for name in ["job.log", ".job.log.runs"] { unlink("\(folder)/\(name)") }
            rmdir(folder)
        }
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let keeper = LogKeeper(
            directory: folder, loop: group.next(),
            logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
        let key = try Key("job")
        func read(_ lookBack: LogLookBack) throws -> String {
            let promise = group.next().makePromise(of: String.self)
            let text = Mutex([UInt8]())
            _ = keeper.read(key, lookBack, follow: false, room: 1 << 40) { part in
                text.withLock { $0 += part.bytes }
                guard part.bytes.isEmpty else { return }
                promise.succeed(String(decoding: text.withLock { $0 }, as: UTF8.self))
            }
            return try promise.futureResult.wait()
        }
        for token in [1, 2] as [UInt64] {
            let pipe = try LogPipe.make()
            keeper.keep(RunName(key: "job", token: token), policy: LogPolicy(), pipe: pipe.reading)
            #expect(try read(.presentRun) == "")
            let text = "run \(token)\n"
            _ = write(try #require(pipe.writing.number), text, text.utf8.count)
            close(try #require(pipe.writing.take()))
            var looks = 0
            while try read(.presentRun) != text, looks < 3000 {
                usleep(10_000)
                looks += 1
            }
            #expect(try read(.presentRun) == text)
        }
        #expect(try read(.lines(10)) == "run 1\nrun 2\n")
        try group.syncShutdownGracefully()
    }

    @Test("a run that has ended is still shown when its pipe comes once more, with its exit")
    func endedRun() throws {
        let folder = try LogFolder()
        let pipe = try folder.run()
        try folder.write("short\n", to: pipe)
        close(try #require(pipe.take()))
        // Nobody reads that pipe any more, and its file is closed.
        usleep(100_000)
        close(try #require(try folder.run().take()))
        try folder.loop.submit {}.wait()
        #expect(try folder.read(.presentRun) == "short\n")
        try folder.end()
    }

    @Test("what is read of a run after the next one has begun is still its own")
    func lateOutput() throws {
        let folder = try LogFolder()
        let (old, new) = (try folder.run(5), try folder.run(9))
        try folder.write("late\n", to: old)
        try folder.write("new\n", to: new)
        let runs = Mutex<[UInt64]>([])
        let promise = folder.loop.makePromise(of: Void.self)
        _ = folder.keeper.read(try Key("job"), .lines(9), follow: false, room: 99) { part in
            runs.withLock { $0.append(part.run) }
            if part.bytes.isEmpty { promise.succeed() }
        }
        try promise.futureResult.wait()
        #expect(runs.withLock { $0 } == [5, 9, 0])
        try folder.end()
    }

    @Test("look-backs reach another host as they are, and an older one as all that it has")
    func lookBacks() {
        #expect(LogLookBack(LogLookBack.presentRun.number) == .presentRun)
        #expect(LogLookBack(LogLookBack.lines(7).number) == .lines(7))
        #expect(LogLookBack.lines(.max).number == UInt32.max - 1)
    }

    @Test("a link in the place of a log is not followed")
    func link() throws {
        let folder = try TemporaryFolder.make("log-test")
        let (target, log) = (folder + "/target", folder + "/job.log")
        close(open(target, O_WRONLY | O_CREAT, 0o600))
        symlink(target, log)
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let keeper = LogKeeper(
            directory: folder, loop: group.next(),
            logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
        let followed = Mutex<[UInt8]>([])
        let reading = keeper.read(try Key("job"), .lines(0), follow: true, room: 1 << 40) { part in
            followed.withLock { $0 += part.bytes }
        }
        // Each of these comes after one more step of the reader, which has to be at the end of the log.
        for _ in 0..<20 {
            try group.next().scheduleTask(in: .milliseconds(1)) {}.futureResult.wait()
        }
        let pipe = try LogPipe.make()
        keeper.keep(RunName(key: "job", token: 1), policy: LogPolicy(), pipe: pipe.reading)
        _ = write(try #require(pipe.writing.number), "secret\n", 7)
        // Who follows is told after it was written, or could not be.
        for _ in 0..<3000 where followed.withLock({ $0.isEmpty }) { usleep(10_000) }
        reading.end()
        #expect(followed.withLock { String(decoding: $0, as: UTF8.self) } == "secret\n")
        var status = stat()
        #expect(stat(target, &status) == 0 && status.st_size == 0)
        try group.syncShutdownGracefully()
        unlink(log)
        unlink(target)
        unlink(folder + "/.job.log.runs")
        rmdir(folder)
    }

    private static func bytes(of path: String) -> [UInt8] {
        let file = open(path, O_RDONLY)
        defer { close(file) }
        var buffer = [UInt8](repeating: 0, count: 99)
        return Array(buffer[..<max(0, read(file, &buffer, buffer.count))])
    }

    @Test("of two keys that are spelled differently each has its own log, and its own followers")
    func spellings() throws {
        let folder = try TemporaryFolder.make("log-test")
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let keeper = LogKeeper(
            directory: folder, loop: group.next(),
            logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
        let followed = Mutex<[UInt8]>([])
        let reading = keeper.read(try Key("caf\u{E9}"), .lines(0), follow: true, room: 1 << 40) {
            part in
            followed.withLock { $0 += part.bytes }
        }
        let keys = ["caf\u{E9}", "cafe\u{301}"]
        let pipes = try keys.map { key in
            let pipe = try LogPipe.make()
            keeper.keep(RunName(key: key, token: 1), policy: LogPolicy(), pipe: pipe.reading)
            return pipe.writing
        }
        for (number, pipe) in pipes.enumerated() {
            _ = write(try #require(pipe.number), "\(number)\n", 2)
        }
        let names = ["caf%c3%a9.log", "cafe%cc%81.log"]
        for _ in 0..<3000 where followed.withLock({ $0.isEmpty }) { usleep(10_000) }
        for (number, name) in names.enumerated() {
            let path = "\(folder)/\(name)"
            for _ in 0..<3000 where Self.bytes(of: path).isEmpty { usleep(10_000) }
            #expect(Self.bytes(of: path) == Array("\(number)\n".utf8))
        }
        reading.end()
        try group.syncShutdownGracefully()
        #expect(followed.withLock { String(decoding: $0, as: UTF8.self) } == "0\n")
        for name in names + names.map({ ".\($0).runs" }) { unlink("\(folder)/\(name)") }
        rmdir(folder)
    }
}
