import Glibc

@testable import ClusterHarness

/// The cost of basic system operations on this machine, measured in the same run.
///
/// Baselines are lower bounds for the other measurements.
struct Baselines {
    /// The time to overwrite 4 KiB of a file and call fdatasync(2).
    private(set) var sync = LatencySample()
    /// The round-trip time of 200 bytes to another thread over loopback TCP.
    private(set) var loopback = LatencySample()
    private(set) var unixSocket = LatencySample()
    /// The duration of posix_spawn(3), which returns when the child has called exec.
    private(set) var spawn = LatencySample()
    /// The time from spawning the benchmark's job command until its first line is read.
    private(set) var firstLine = LatencySample()
    /// The time from killing a child process until waitpid(2) returns it.
    private(set) var killAndReap = LatencySample()
    /// The time to run `/bin/true` from start to exit.
    private(set) var emptyProgram = LatencySample()

    /// The minimum time for a majority to make a claim durable, in seconds: one sync and two round
    /// trips (P5).
    var claimSeconds: Double { self.sync.median + 2 * self.loopback.median }

    /// The minimum time to change a register that the same host changed last, in seconds: one sync
    /// and one round trip (P6).
    var changeSeconds: Double { self.sync.median + self.loopback.median }

    private static let messageBytes = 200

    /// Measures all baselines, using the disk that contains `directory`.
    static func measure(_ directory: String) throws -> Baselines {
        var baselines = Baselines()
        baselines.sync = try Self.measureSync(directory + "/floor")
        baselines.loopback = try Self.measureRoundTrip(try Self.connectLoopback())
        baselines.unixSocket = try Self.measureRoundTrip(try Self.connectPair())
        let startPipe = try JobStartPipe(directory + "/floor.pipe")
        for _ in 0..<100 {
            var start = BenchmarkClock.now()
            let sleeper = try ChildProcess(["/bin/sleep", "100"], output: "/dev/null")
            baselines.spawn.add(BenchmarkClock.now() - start)
            // Let the child finish starting and go to sleep.
            BenchmarkClock.sleep(0.002)
            start = BenchmarkClock.now()
            sleeper.kill()
            baselines.killAndReap.add(BenchmarkClock.now() - start)

            start = BenchmarkClock.now()
            let child = try ChildProcess(startPipe.command, output: "/dev/null")
            baselines.firstLine.add(try startPipe.next(within: 5).readAt - start)
            child.kill()

            start = BenchmarkClock.now()
            _ = try ChildProcess.run(["/bin/true"])
            baselines.emptyProgram.add(BenchmarkClock.now() - start)
        }
        return baselines
    }

    private static func measureSync(_ path: String) throws(BenchmarkError) -> LatencySample {
        let file = open(path, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0o600)
        guard file >= 0 else { throw .system("make \(path)") }
        defer {
            close(file)
            unlink(path)
        }
        let page = [UInt8](repeating: 7, count: 4096)
        for number in 0..<256 { pwrite(file, page, page.count, number * page.count) }
        fsync(file)
        var sample = LatencySample()
        for number in 0..<500 {
            let start = BenchmarkClock.now()
            guard pwrite(file, page, page.count, number % 256 * page.count) == page.count,
                fdatasync(file) == 0
            else { throw .system("write \(path)") }
            sample.add(BenchmarkClock.now() - start)
        }
        return sample
    }

    // MARK: Round trips

    private static func connectPair() throws(BenchmarkError) -> (Int32, Int32) {
        var ends: [Int32] = [0, 0]
        guard socketpair(AF_UNIX, Int32(SOCK_STREAM.rawValue), 0, &ends) == 0 else {
            throw .system("make a pair of sockets")
        }
        return (ends[0], ends[1])
    }

    private static func connectLoopback() throws(BenchmarkError) -> (Int32, Int32) {
        let listener = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        defer { close(listener) }
        let near = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        var address = sockaddr_in()
        var length = socklen_t(MemoryLayout<sockaddr_in>.size)
        let isConnected = withUnsafeMutablePointer(to: &address) { address in
            address.pointee.sin_family = sa_family_t(AF_INET)
            address.pointee.sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
            return address.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                bind(listener, $0, length) == 0 && listen(listener, 1) == 0
                    && getsockname(listener, $0, &length) == 0 && connect(near, $0, length) == 0
            }
        }
        let far = accept(listener, nil, nil)
        guard isConnected, far >= 0 else { throw .system("connect over loopback") }
        var one: Int32 = 1
        for end in [near, far] {
            setsockopt(end, Int32(IPPROTO_TCP), TCP_NODELAY, &one, 4)
        }
        return (near, far)
    }

    /// Measures round trips between two connected sockets, using a thread that echoes each message.
    ///
    /// Closes both sockets.
    private static func measureRoundTrip(_ ends: (Int32, Int32)) throws(BenchmarkError)
        -> LatencySample
    {
        let (near, far) = ends
        let holder = Unmanaged.passRetained(EchoServer(far))
        var thread = pthread_t()
        let result = pthread_create(
            &thread, nil,
            { @Sendable argument in
                guard let argument else { return nil }
                Unmanaged<EchoServer>.fromOpaque(argument).takeRetainedValue().run()
                return nil
            }, holder.toOpaque())
        guard result == 0 else {
            holder.release()
            throw BenchmarkError("cannot start a thread")
        }
        defer {
            close(near)
            pthread_join(thread, nil)
        }
        var bytes = [UInt8](repeating: 1, count: Self.messageBytes)
        var sample = LatencySample()
        for _ in 0..<3000 {
            let start = BenchmarkClock.now()
            guard write(near, bytes, bytes.count) == bytes.count,
                recv(near, &bytes, bytes.count, Int32(MSG_WAITALL)) == bytes.count
            else { throw .system("echo") }
            sample.add(BenchmarkClock.now() - start)
        }
        return sample
    }

    private final class EchoServer: Sendable {
        private let descriptor: Int32

        init(_ file: Int32) { self.descriptor = file }

        func run() {
            var bytes = [UInt8](repeating: 0, count: Baselines.messageBytes)
            while recv(self.descriptor, &bytes, bytes.count, Int32(MSG_WAITALL)) == bytes.count,
                write(self.descriptor, bytes, bytes.count) == bytes.count
            {}
            close(self.descriptor)
        }
    }
}
