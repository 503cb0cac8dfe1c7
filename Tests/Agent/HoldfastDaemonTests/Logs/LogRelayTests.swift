import Glibc
import HoldfastAPI
import HoldfastCore
import HoldfastRecords
import HoldfastServer
import NIOCore
import NIOPosix
import Synchronization
import TestSupport
import Testing

@testable import HoldfastDaemon

@Suite("Log relay")
struct LogRelayTests {
    /// Connects the log relays of two hosts on one event loop, through a real server.
    ///
    /// Host `a` reads the log of host `b`.
    final class RelayPair: Sendable {
        /// The logs of host `b`.
        let remoteLogs: LogFixture
        let localLogs: LogFixture
        let isReachable = Mutex(true)
        private let relay: NIOLoopBoundBox<LogRelay?>
        private let channels = Mutex<[any Channel]>([])
        private let a: HostName
        private let b: HostName

        init() throws {
            self.remoteLogs = try LogFixture()
            self.localLogs = try LogFixture()
            self.a = try HostName("a")
            self.b = try HostName("b")
            let loop = self.remoteLogs.loop
            self.relay = .makeEmptyBox(eventLoop: loop)
            try loop.submit {
                let router = Router([.localLog])
                let server = APIServer(
                    path: "", access: APIAuthorizationPolicy(agentUserID: getuid()), router: router,
                    dashboard: nil, auditsValues: false, on: loop, onAudit: { _, _ in },
                    onFault: { _ in })
                let members = MemberClient(loop: loop) { _, completion in
                    var ends: [CInt] = [-1, -1]
                    guard self.isReachable.withLock({ $0 }),
                        socketpair(AF_UNIX, CInt(SOCK_STREAM.rawValue), 0, &ends) == 0
                    else { return loop.assumeIsolated().execute { completion(nil) } }
                    server.serveMember(on: ends[0], with: router)
                    ClientBootstrap(group: loop).withConnectedSocket(ends[1]).assumeIsolated()
                        .whenSuccess { channel in
                            self.channels.withLock { $0.append(channel) }
                            completion(channel)
                        }
                }
                LogRelay(logs: self.remoteLogs.collector, host: self.b, members: members)
                    .register(withMemberRouter: router)
                self.relay.value = LogRelay(
                    logs: self.localLogs.collector, host: self.a, members: members)
            }.wait()
        }

        func shutDown() throws {
            self.interrupt()
            try self.remoteLogs.shutDown()
            try self.localLogs.shutDown()
        }

        /// Returns the merged log of both hosts, as read on host `a`.
        func merge(_ lines: Int, _ filter: JobLogReadOptions = JobLogReadOptions()) throws -> String
        {
            let promise = self.remoteLogs.loop.makePromise(of: String.self)
            let key = try Key("job")
            self.remoteLogs.loop.execute {
                guard let relay = self.relay.value else { return }
                var text: [UInt8] = []
                var formatter = LogTextFormatter()
                _ = LogMerger([self.a, self.b], LogQuery(lines: lines, filter: filter)) {
                    signal in
                    switch signal {
                    case .opened: break
                    case .element(let event): text += formatter.bytes(of: event)
                    case .backlog(let next):
                        while let event = next() { text += formatter.bytes(of: event) }
                    case .ended(nil): promise.succeed(String(decoding: text, as: UTF8.self))
                    case .ended(let failure?): promise.succeed(failure.why)
                    }
                }.start(key, relay)
            }
            return try promise.futureResult.wait()
        }

        /// Closes all connections between the hosts.
        func interrupt() {
            for channel in self.channels.withLock({ exchange(&$0, with: []) }) {
                try? channel.close().wait()
            }
        }

        /// Follows the log of host `b` as a client of host `a` does, and returns its cancellation.
        func follow(_ output: FollowerOutput) throws -> NIOLoopBound<Cancellation> {
            let key = try Key("job")
            let loop = self.remoteLogs.loop
            return try loop.submit {
                let follower = LogFollower(
                    key, JobLogReadOptions(), loop: loop, relay: try #require(self.relay.value),
                    currentHost: { _ in self.b }, refusal: { nil }, isShown: { _ in true }
                ) {
                    guard case .backlog(let next) = $0 else { return }
                    while let event = next() { output.add(LogChunk(event.bytes)) }
                }
                return NIOLoopBound(
                    follower.start(from: self.b, lines: 100_000) { _ in {} }, eventLoop: loop)
            }.wait()
        }

        /// Reads the log of host `b` on host `a`.
        ///
        /// If `consumesAll` is `false`, the test must call `didConsume` to open the flow control
        /// window.
        func read(
            follow: Bool, consumesAll: Bool, _ output: FollowerOutput,
            ended: @escaping @Sendable () -> Void
        ) throws -> NIOLoopBound<LogReadHandle> {
            let key = try Key("job")
            return try self.remoteLogs.loop.submit {
                let box = NIOLoopBoundBox<LogReadHandle?>(nil, eventLoop: self.remoteLogs.loop)
                guard let relay = self.relay.value else { throw LogFixture.TimedOut() }
                let handle = relay.read(key, from: self.b, .lines(100_000), follow: follow) {
                    switch $0 {
                    case .opened, .backlog: break
                    case .element(let chunk):
                        output.add(chunk)
                        if consumesAll { box.value?.didConsume(chunk.bytes.count) }
                    case .ended: ended()
                    }
                }
                box.value = handle
                return NIOLoopBound(handle, eventLoop: self.remoteLogs.loop)
            }.wait()
        }
    }

    private static let text = (1...100_000).map { "request \($0)\n" }.joined()

    @Test("A relayed log arrives complete, and a reader that consumes nothing gets only its start")
    func flowControl() throws {
        let pair = try RelayPair()
        try pair.remoteLogs.write(Self.text, to: try pair.remoteLogs.startRun())
        let slow = FollowerOutput()
        let fast = FollowerOutput()
        let isOver = Mutex(false)
        let handle = try pair.read(follow: true, consumesAll: false, slow) {}
        _ = try pair.read(follow: false, consumesAll: true, fast) { isOver.withLock { $0 = true } }
        try pair.remoteLogs.wait { isOver.withLock { $0 } }
        #expect(fast.text == Self.text)
        #expect((LogRelay.windowBytes...LogRelay.windowBytes + 224 * 1024).contains(slow.count))
        try pair.remoteLogs.loop.submit { handle.value.didConsume(1 << 30) }.wait()
        try pair.remoteLogs.wait { slow.count == fast.count }
        try pair.shutDown()
    }

    @Test("A follower that loses its connection gets every byte once")
    func resumption() throws {
        let pair = try RelayPair()
        let pipe = try pair.remoteLogs.startRun()
        try pair.remoteLogs.write(Self.text, to: pipe)
        let output = FollowerOutput()
        let cancel = try pair.follow(output)
        try pair.remoteLogs.wait { output.count > 0 }
        pair.interrupt()
        try pair.remoteLogs.write("the end\n", to: pipe)
        try pair.remoteLogs.wait { output.text.hasSuffix("the end\n") }
        #expect(output.text == Self.text + "the end\n")
        try pair.remoteLogs.loop.submit { cancel.value() }.wait()
        try pair.shutDown()
    }

    @Test("A job's output from several hosts is merged in the order of its runs")
    func merge() throws {
        let pair = try RelayPair()
        func run(_ token: UInt64, on fixture: LogFixture) throws {
            let pipe = try fixture.startRun(token)
            try fixture.write("run \(token) begins\nrun \(token) ends\n", to: pipe)
            close(try #require(pipe.take()))
        }
        try run(1, on: pair.remoteLogs)
        #expect(try pair.merge(9) == "run 1 begins\nrun 1 ends\n")
        try run(2, on: pair.localLogs)
        try run(3, on: pair.localLogs)
        try run(4, on: pair.remoteLogs)
        let end = "run 3 ends\n==> run 4 on b <==\nrun 4 begins\nrun 4 ends\n"
        let middle =
            "==> run 2 on a <==\nrun 2 begins\nrun 2 ends\n==> run 3 on a <==\nrun 3 begins\n"
        #expect(
            try pair.merge(9) == "run 1 begins\nrun 1 ends\n" + middle + end)
        #expect(try pair.merge(3) == end)
        #expect(
            try pair.merge(3, JobLogReadOptions(runs: 1...2))
                == "run 1 ends\n==> run 2 on a <==\nrun 2 begins\nrun 2 ends\n")
        #expect(try pair.merge(2) == "run 4 begins\nrun 4 ends\n")
        pair.isReachable.withLock { $0 = false }
        #expect(try pair.merge(1) == "[holdfast: b is unreachable]\nrun 3 ends\n")
        try pair.shutDown()
    }

    @Test("The end of a run counts as the end of a line")
    func mergeWithoutNewlines() throws {
        let pair = try RelayPair()
        for token in UInt64(1)...6 {
            let fixture = [2, 5].contains(token) ? pair.remoteLogs : pair.localLogs
            let pipe = try fixture.startRun(token)
            try fixture.write("\(token)a\n\(token)b" + (token == 3 ? "\n" : ""), to: pipe)
            close(try #require(pipe.take()))
        }
        let all = (1...6).flatMap { ["\($0)a", "\($0)b"] }
        for count in 1...13 {
            let lines = try pair.merge(count).split(separator: "\n").filter { !$0.hasPrefix("==>") }
            #expect(lines.map(String.init) == Array(all.suffix(count)))
        }
        try pair.shutDown()
    }
}
