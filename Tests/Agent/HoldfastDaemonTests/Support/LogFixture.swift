import Glibc
import HoldfastAPISupport
import HoldfastCore
import HoldfastDaemon
import HoldfastGuardCore
import HoldfastLinux
import HoldfastRecords
import Logging
import NIOCore
import NIOPosix
import Synchronization

/// A log collector with its own temporary directory and event loop, and helpers that simulate the
/// output of job runs.
final class LogFixture: Sendable {
    let path: String
    let collector: LogCollector
    let loop: any EventLoop
    private let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)

    struct TimedOut: Error {}

    init(journal: JournalForwarder? = nil) throws {
        self.path = try TemporaryTestDirectory.make("log-test")
        self.loop = self.group.next()
        self.collector = LogCollector(
            directory: self.path, loop: self.loop, journal: journal,
            logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
    }

    func shutDown() throws {
        try self.group.syncShutdownGracefully()
        Self.remove(self.path)
    }

    private static func remove(_ path: String) {
        guard unlink(path) != 0 else { return }
        for name in Self.fileNames(in: path) { Self.remove("\(path)/\(name)") }
        rmdir(path)
    }

    /// The sorted names of the files in the log directory.
    var fileNames: [String] { Self.fileNames(in: self.path) }

    static func fileNames(in path: String) -> [String] {
        guard let directory = opendir(path) else { return [] }
        defer { closedir(directory) }
        var names: [String] = []
        while let entry = readdir(directory) {
            names.append(
                withUnsafePointer(to: &entry.pointee.d_name) {
                    $0.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
                })
        }
        return names.filter { $0 != "." && $0 != ".." }.sorted()
    }

    func text(of name: String) -> String {
        let file = open("\(self.path)/\(name)", O_RDONLY)
        defer { close(file) }
        var text: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 65536)
        while case let count = Glibc.read(file, &buffer, buffer.count), count > 0 {
            text += buffer[..<count]
        }
        return String(decoding: text, as: UTF8.self)
    }

    /// Starts collecting the output of a run of the key `job`, and returns the write end of the
    /// run's pipe.
    func startRun(_ token: UInt64 = 1, _ policy: LogPolicy = LogPolicy()) throws -> OwnedDescriptor
    {
        let pipe = try LogPipe.make()
        self.collector.collect(
            RunID(key: "job", token: token), policy: policy, pipe: pipe.reading)
        return pipe.writing
    }

    /// Writes `text` to `pipe` and waits until all of it is in the log files.
    ///
    /// The last line of `text` must be unique.
    func write(_ text: String, to pipe: OwnedDescriptor) throws {
        var rest = Array(text.utf8)[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes {
                Glibc.write(pipe.rawValue ?? -1, $0.baseAddress, $0.count)
            }
            guard count > 0 else { throw TimedOut() }
            rest = rest.dropFirst(count)
        }
        let start = text.dropLast().lastIndex(of: "\n").map(text.index(after:)) ?? text.startIndex
        try self.wait { try self.read(.lines(1)) == text[start...] }
    }

    func read(_ start: LogStartPosition, _ filter: JobLogReadOptions = JobLogReadOptions()) throws
        -> String
    {
        let promise = self.loop.makePromise(of: String.self)
        let text = Mutex([UInt8]())
        _ = self.collector.read(try Key("job"), start, filter, follow: false, windowBytes: 1 << 40)
        {
            chunk in
            text.withLock { $0 += chunk.bytes }
            guard chunk.bytes.isEmpty else { return }
            promise.succeed(String(decoding: text.withLock { $0 }, as: UTF8.self))
        }
        return try promise.futureResult.wait()
    }

    /// Starts following the log of the key `job`.
    ///
    /// Waits until the follower is registered, so that it misses no later output. Otherwise the
    /// collector could read a pipe before it handles the request from this thread.
    func follow(_ start: LogStartPosition, windowBytes: Int, _ output: FollowerOutput) throws
        -> LogReadHandle
    {
        let handle = self.collector.read(
            try Key("job"), start, follow: true, windowBytes: windowBytes
        ) {
            output.add($0)
        }
        try self.loop.submit {}.wait()
        return handle
    }

    func wait(until isDone: () throws -> Bool) throws {
        for _ in 0..<6000 {
            if try isDone() { return }
            usleep(10_000)
        }
        throw TimedOut()
    }
}

/// Accumulates the output that a log follower receives.
final class FollowerOutput: Sendable {
    private let bytes = Mutex<[UInt8]>([])

    var count: Int { self.bytes.withLock { $0.count } }
    var text: String { self.bytes.withLock { String(decoding: $0, as: UTF8.self) } }

    func add(_ chunk: LogChunk) { self.bytes.withLock { $0 += chunk.bytes } }
}
