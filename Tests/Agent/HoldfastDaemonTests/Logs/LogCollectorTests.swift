import Glibc
import HoldfastAPISupport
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

@Suite("Log collector")
struct LogCollectorTests {
    @Test("Only the logs of deleted jobs are removed, by age and by number")
    func deletedJobs() throws {
        let fixture = try LogFixture()
        defer { try? fixture.shutDown() }
        let pipe = try fixture.startRun()
        try fixture.write("in use\n", to: pipe)
        let ages = [
            "a%2fb": 900, "foreign": 900, "job": 900, "new": 0, "newer": -5, "old": 900,
            "third": 50,
        ]
        func delete(keeping count: Int) throws -> [String] {
            let (collector, jobs) = (fixture.collector, [try Key("a/b")])
            try fixture.loop.submit {
                _ = collector.deleteLogs(
                    except: jobs, keeping: count, ages: .seconds(30) ..< .seconds(600))
            }.wait()
            return fixture.fileNames.filter { !$0.hasPrefix(".") }.map { String($0.dropLast(4)) }
        }
        for (name, age) in ages {
            let path = "\(fixture.path)/\(name).log"
            close(creat(path, 0o600))
            if name != "foreign" { mkdir("\(fixture.path)/.\(name).log.marks", 0o700) }
            let written = timeval(tv_sec: time(nil) - age, tv_usec: 0)
            try #require(utimes(path, [written, written]) == 0)
        }
        #expect(try delete(keeping: 9) == ["a%2fb", "foreign", "job", "new", "newer", "third"])
        #expect(try delete(keeping: 1) == ["a%2fb", "foreign", "job", "new", "newer"])
        #expect(!fixture.fileNames.contains(".old.log.marks"))
        withExtendedLifetime(pipe) {}
    }

    @Test("Reading the current run returns all its output and none from the previous run")
    func currentRun() throws {
        let directory = try TemporaryTestDirectory.make("log-test")
        defer {
            for name in ["job.log", ".job.log.runs"] { unlink("\(directory)/\(name)") }
            rmdir(directory)
        }
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let collector = LogCollector(
            directory: directory, loop: group.next(),
            logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
        let key = try Key("job")
        func read(_ start: LogStartPosition) throws -> String {
            let promise = group.next().makePromise(of: String.self)
            let text = Mutex([UInt8]())
            _ = collector.read(key, start, follow: false, windowBytes: 1 << 40) { chunk in
                text.withLock { $0 += chunk.bytes }
                guard chunk.bytes.isEmpty else { return }
                promise.succeed(String(decoding: text.withLock { $0 }, as: UTF8.self))
            }
            return try promise.futureResult.wait()
        }
        for token in [1, 2] as [UInt64] {
            let pipe = try LogPipe.make()
            collector.collect(
                RunID(key: "job", token: token), policy: LogPolicy(), pipe: pipe.reading)
            #expect(try read(.currentRun) == "")
            let text = "run \(token)\n"
            _ = write(try #require(pipe.writing.rawValue), text, text.utf8.count)
            close(try #require(pipe.writing.take()))
            var attempts = 0
            while try read(.currentRun) != text, attempts < 3000 {
                usleep(10_000)
                attempts += 1
            }
            #expect(try read(.currentRun) == text)
        }
        #expect(try read(.lines(10)) == "run 1\nrun 2\n")
        try group.syncShutdownGracefully()
    }

    @Test("A finished run stays readable when its pipe is delivered again with its exit")
    func finishedRun() throws {
        let logs = try LogFixture()
        let pipe = try logs.startRun()
        try logs.write("short\n", to: pipe)
        close(try #require(pipe.take()))
        // Wait until the collector has stopped reading the pipe and has closed the log file.
        usleep(100_000)
        close(try #require(try logs.startRun().take()))
        try logs.loop.submit {}.wait()
        #expect(try logs.read(.currentRun) == "short\n")
        try logs.shutDown()
    }

    @Test("Output that is read after the next run has started belongs to the original run")
    func lateOutput() throws {
        let logs = try LogFixture()
        let (old, new) = (try logs.startRun(5), try logs.startRun(9))
        try logs.write("late\n", to: old)
        try logs.write("new\n", to: new)
        let runs = Mutex<[UInt64]>([])
        let promise = logs.loop.makePromise(of: Void.self)
        _ = logs.collector.read(try Key("job"), .lines(9), follow: false, windowBytes: 99) {
            chunk in
            runs.withLock { $0.append(chunk.run) }
            if chunk.bytes.isEmpty { promise.succeed() }
        }
        try promise.futureResult.wait()
        #expect(runs.withLock { $0 } == [5, 9, 0])
        try logs.shutDown()
    }

    @Test("The collector does not follow a symbolic link at the path of a log file")
    func symbolicLink() throws {
        let directory = try TemporaryTestDirectory.make("log-test")
        let (target, log) = (directory + "/target", directory + "/job.log")
        close(open(target, O_WRONLY | O_CREAT, 0o600))
        symlink(target, log)
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let collector = LogCollector(
            directory: directory, loop: group.next(),
            logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
        let output = Mutex<[UInt8]>([])
        let handle = collector.read(try Key("job"), .lines(0), follow: true, windowBytes: 1 << 40) {
            chunk in
            output.withLock { $0 += chunk.bytes }
        }
        // Each task lets the reader advance one step. The reader must reach the end of the log
        // first.
        for _ in 0..<20 {
            try group.next().scheduleTask(in: .milliseconds(1)) {}.futureResult.wait()
        }
        let pipe = try LogPipe.make()
        collector.collect(RunID(key: "job", token: 1), policy: LogPolicy(), pipe: pipe.reading)
        _ = write(try #require(pipe.writing.rawValue), "secret\n", 7)
        // The follower is notified after the write to the file has succeeded or failed.
        for _ in 0..<3000 where output.withLock({ $0.isEmpty }) { usleep(10_000) }
        handle.cancel()
        #expect(output.withLock { String(decoding: $0, as: UTF8.self) } == "secret\n")
        var status = stat()
        #expect(stat(target, &status) == 0 && status.st_size == 0)
        // A later agent's reader learns of the loss, even before the log can mention it.
        let successor = LogCollector(
            directory: directory, loop: group.next(),
            logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
        for word in ["skipped", "dropped"] {
            let text = Mutex<[UInt8]>([])
            let isOver = Mutex(false)
            _ = successor.read(try Key("job"), .lines(9), follow: false, windowBytes: 1 << 40) {
                chunk in
                text.withLock { $0 += chunk.bytes }
                isOver.withLock { $0 = chunk.bytes.isEmpty }
            }
            for _ in 0..<3000 where !isOver.withLock({ $0 }) { usleep(10_000) }
            #expect(
                text.withLock { String(decoding: $0, as: UTF8.self) }.hasPrefix(
                    "[holdfast: 7 bytes \(word)"))
            unlink(log)
        }
        try group.syncShutdownGracefully()
        unlink(log)
        unlink(target)
        unlink(directory + "/.job.log.runs")
        rmdir(directory)
    }

    private static func bytes(of path: String) -> [UInt8] {
        let file = open(path, O_RDONLY)
        defer { close(file) }
        var buffer = [UInt8](repeating: 0, count: 99)
        return Array(buffer[..<max(0, read(file, &buffer, buffer.count))])
    }

    @Test("Keys that differ only in Unicode normalization have separate logs and followers")
    func unicodeNormalization() throws {
        let directory = try TemporaryTestDirectory.make("log-test")
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let collector = LogCollector(
            directory: directory, loop: group.next(),
            logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
        let output = Mutex<[UInt8]>([])
        let handle = collector.read(
            try Key("caf\u{E9}"), .lines(0), follow: true, windowBytes: 1 << 40
        ) {
            chunk in
            output.withLock { $0 += chunk.bytes }
        }
        let keys = ["caf\u{E9}", "cafe\u{301}"]
        let pipes = try keys.map { key in
            let pipe = try LogPipe.make()
            collector.collect(RunID(key: key, token: 1), policy: LogPolicy(), pipe: pipe.reading)
            return pipe.writing
        }
        for (number, pipe) in pipes.enumerated() {
            _ = write(try #require(pipe.rawValue), "\(number)\n", 2)
        }
        let names = ["caf%c3%a9.log", "cafe%cc%81.log"]
        for _ in 0..<3000 where output.withLock({ $0.isEmpty }) { usleep(10_000) }
        for (number, name) in names.enumerated() {
            let path = "\(directory)/\(name)"
            for _ in 0..<3000 where Self.bytes(of: path).isEmpty { usleep(10_000) }
            #expect(Self.bytes(of: path) == Array("\(number)\n".utf8))
        }
        handle.cancel()
        try group.syncShutdownGracefully()
        #expect(output.withLock { String(decoding: $0, as: UTF8.self) } == "0\n")
        for name in names + names.map({ ".\($0).runs" }) { unlink("\(directory)/\(name)") }
        rmdir(directory)
    }
}
