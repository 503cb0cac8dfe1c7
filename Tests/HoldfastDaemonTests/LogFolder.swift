import Glibc
import HoldfastCore
import HoldfastDaemon
import HoldfastGuardCore
import HoldfastLinux
import HoldfastRecords
import Logging
import NIOCore
import NIOPosix
import Synchronization

/// A keeper of logs with a folder and a loop of its own, and runs that write as a test says.
final class LogFolder: Sendable {
    let path: String
    let keeper: LogKeeper
    let loop: any EventLoop
    private let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)

    struct NotInTime: Error {}

    init(journal: Journal? = nil) throws {
        self.path = try TemporaryFolder.make("log-test")
        self.loop = self.group.next()
        self.keeper = LogKeeper(
            directory: self.path, loop: self.loop, journal: journal,
            logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
    }

    func end() throws {
        try self.group.syncShutdownGracefully()
        Self.remove(self.path)
    }

    private static func remove(_ path: String) {
        guard unlink(path) != 0 else { return }
        for name in Self.names(in: path) { Self.remove("\(path)/\(name)") }
        rmdir(path)
    }

    /// Of the files there, sorted.
    var names: [String] { Self.names(in: self.path) }

    static func names(in path: String) -> [String] {
        guard let folder = opendir(path) else { return [] }
        defer { closedir(folder) }
        var names: [String] = []
        while let entry = readdir(folder) {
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

    /// Begins a run of `job`; what is written there is kept.
    func run(_ token: UInt64 = 1, _ policy: LogPolicy = LogPolicy()) throws -> OwnedDescriptor {
        let pipe = try LogPipe.make()
        self.keeper.keep(RunName(key: "job", token: token), policy: policy, pipe: pipe.reading)
        return pipe.writing
    }

    /// Returns once all of `text` is in the files; its last line must be like no other.
    func write(_ text: String, to pipe: OwnedDescriptor) throws {
        var rest = Array(text.utf8)[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes {
                Glibc.write(pipe.number ?? -1, $0.baseAddress, $0.count)
            }
            guard count > 0 else { throw NotInTime() }
            rest = rest.dropFirst(count)
        }
        let start = text.dropLast().lastIndex(of: "\n").map(text.index(after:)) ?? text.startIndex
        try self.wait { try self.read(.lines(1)) == text[start...] }
    }

    func read(_ lookBack: LogLookBack, _ filter: LogFilter = LogFilter()) throws -> String {
        let promise = self.loop.makePromise(of: String.self)
        let text = Mutex([UInt8]())
        _ = self.keeper.read(try Key("job"), lookBack, filter, follow: false, room: 1 << 40) {
            part in
            text.withLock { $0 += part.bytes }
            guard part.bytes.isEmpty else { return }
            promise.succeed(String(decoding: text.withLock { $0 }, as: UTF8.self))
        }
        return try promise.futureResult.wait()
    }

    /// Follows the log of `job`.
    ///
    /// What is written once this has returned is not missed: a pipe may be read before what was asked
    /// for on another thread is done.
    func follow(_ lookBack: LogLookBack, room: Int, _ followed: Followed) throws -> LogReading {
        let reading = self.keeper.read(try Key("job"), lookBack, follow: true, room: room) {
            followed.add($0)
        }
        try self.loop.submit {}.wait()
        return reading
    }

    func wait(until isDone: () throws -> Bool) throws {
        for _ in 0..<6000 {
            if try isDone() { return }
            usleep(10_000)
        }
        throw NotInTime()
    }
}

/// What a follower was told.
final class Followed: Sendable {
    private let bytes = Mutex<[UInt8]>([])

    var count: Int { self.bytes.withLock { $0.count } }
    var text: String { self.bytes.withLock { String(decoding: $0, as: UTF8.self) } }

    func add(_ part: LogPart) { self.bytes.withLock { $0 += part.bytes } }
}
