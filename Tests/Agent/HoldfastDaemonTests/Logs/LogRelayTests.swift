import Glibc
import HoldfastAPI
import HoldfastCore
import HoldfastRecords
import NIOCore
import NIOPosix
import Synchronization
import TestSupport
import Testing

@testable import HoldfastDaemon

@Suite("Log relay")
struct LogRelayTests {
    /// Connects the log relays of two hosts on one event loop, and records their messages.
    ///
    /// Host `a` reads the log of host `b`.
    final class RelayPair: Sendable {
        /// The logs of host `b`.
        let remoteLogs: LogFixture
        let localLogs: LogFixture
        private let relays: NIOLoopBoundBox<[HostName: LogRelay]>
        private let frames = Mutex<[(frame: LogRelayMessage, to: HostName)]>([])
        private let dropPredicate = Mutex<(@Sendable (LogRelayMessage) -> Bool)?>(nil)
        private let a: HostName
        private let b: HostName

        var sent: [(frame: LogRelayMessage, to: HostName)] { self.frames.withLock { $0 } }

        init() throws {
            self.remoteLogs = try LogFixture()
            self.localLogs = try LogFixture()
            (self.a, self.b) = (try HostName("a"), try HostName("b"))
            self.relays = .makeBoxSendingValue([:], eventLoop: self.remoteLogs.loop)
            try self.remoteLogs.loop.submit {
                for (host, other) in [(self.a, self.b), (self.b, self.a)] {
                    let fixture = host == self.a ? self.localLogs : self.remoteLogs
                    self.relays.value[host] = LogRelay(
                        loop: self.remoteLogs.loop, logs: fixture.collector, host: host
                    ) { frame, receiver in self.deliver(frame, from: host, to: other) }
                }
            }.wait()
        }

        func shutDown() throws {
            try self.remoteLogs.shutDown()
            try self.localLogs.shutDown()
        }

        /// Returns the merged log of both hosts, as read on host `a`.
        func merge(_ lines: Int, _ filter: JobLogReadOptions = JobLogReadOptions()) throws -> String
        {
            let promise = self.remoteLogs.loop.makePromise(of: String.self)
            let key = try Key("job")
            self.remoteLogs.loop.execute {
                guard let relay = self.relays.value[self.a] else { return }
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

        func dropMessages(_ predicate: (@Sendable (LogRelayMessage) -> Bool)?) {
            self.dropPredicate.withLock { $0 = predicate }
        }

        private func deliver(_ frame: LogRelayMessage, from sender: HostName, to receiver: HostName)
        {
            self.frames.withLock { $0.append((frame, receiver)) }
            if self.dropPredicate.withLock({ $0 })?(frame) ?? false { return }
            self.remoteLogs.loop.execute {
                self.relays.value[receiver]?.receive(frame, from: sender)
            }
        }

        /// Delivers a message to host `a` as if host `b` had sent it.
        func injectIntoReader(_ frame: LogRelayMessage) {
            self.remoteLogs.loop.execute {
                self.relays.value[self.a]?.receive(frame, from: self.b)
            }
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
                guard let relay = self.relays.value[self.a] else { throw LogFixture.TimedOut() }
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

    private static let text = (1...30_000).map { "request \($0)\n" }.joined()

    @Test("A relayed log arrives complete and never exceeds the reader's window")
    func flowControl() throws {
        let pair = try RelayPair()
        try pair.remoteLogs.write(Self.text, to: try pair.remoteLogs.startRun())
        let (slow, fast) = (FollowerOutput(), FollowerOutput())
        let isOver = Mutex(false)
        _ = try pair.read(follow: true, consumesAll: false, slow) {}
        _ = try pair.read(follow: false, consumesAll: true, fast) { isOver.withLock { $0 = true } }
        try pair.remoteLogs.wait { isOver.withLock { $0 } }
        #expect(fast.text == Self.text)
        try pair.remoteLogs.wait { slow.count == LogRelayMessage.windowBytes }
        for (frame, _) in pair.sent {
            if case .chunk(_, _, let part, _) = frame { #expect(part.bytes.count <= 16 * 1024) }
        }
        try pair.shutDown()
    }

    @Test("Output that is lost with a connection is retransmitted and delivered once", .gateOnly)
    func retransmission() throws {
        let pair = try RelayPair()
        let pipe = try pair.remoteLogs.startRun()
        try pair.remoteLogs.write(Self.text, to: pipe)
        let output = FollowerOutput()
        let count = Mutex(0)
        // Drop six consecutive messages in either direction, which covers a window of chunks and
        // its window updates.
        pair.dropMessages { _ in
            count.withLock {
                $0 += 1; return (9...14).contains($0)
            }
        }
        let handle = try pair.read(follow: true, consumesAll: true, output) {}
        try pair.remoteLogs.wait { output.count >= Self.text.utf8.count }
        try pair.remoteLogs.write("the end\n", to: pipe)
        try pair.remoteLogs.wait { output.text.hasSuffix("the end\n") }
        #expect(output.text == Self.text + "the end\n")
        try pair.remoteLogs.loop.submit { handle.value.cancel() }.wait()
        try pair.shutDown()
    }

    @Test("A notice that exceeds the window is accepted, and the window is then zero", .gateOnly)
    func noticeBeyondWindow() throws {
        let pair = try RelayPair()
        try pair.remoteLogs.write(Self.text, to: try pair.remoteLogs.startRun())
        let output = FollowerOutput()
        let handle = try pair.read(follow: true, consumesAll: false, output) {}
        try pair.remoteLogs.wait { output.count == LogRelayMessage.windowBytes }
        guard case .readLog(let id, _, _, _, _)? = pair.sent.first?.frame else {
            Issue.record("no read request was sent")
            return
        }
        let notice = Array("[holdfast: 7 bytes left out]\n".utf8)
        pair.injectIntoReader(
            .chunk(id: id, offset: UInt64(output.count), LogChunk(notice), isLast: false))
        // The reader sends this window update at its next poll.
        let count = LogRelayMessage.windowBytes + notice.count
        let full = LogRelayMessage.windowUpdate(
            id: id, offset: UInt64(count), window: 0, retransmit: true)
        try pair.remoteLogs.wait { pair.sent.contains { $0.frame == full } }
        #expect(output.count == count)
        try pair.remoteLogs.loop.submit { handle.value.cancel() }.wait()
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
        pair.dropMessages { _ in true }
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

    @Test("A stale end message does not restart a log stream that has been reopened")
    func staleEndMessage() throws {
        var sent: [LogRelayMessage] = []
        var text: [UInt8] = []
        let log = IncomingLogStream(
            id: 1, try Key("job"), from: try HostName("b"), .lines(1), follows: true,
            send: { sent.append($0) }
        ) { signal in
            if case .element(let part) = signal { text += part.bytes }
        }
        func receive(_ part: String, at offset: UInt64) {
            #expect(!log.receive(LogChunk(Array(part.utf8)), at: offset, isLast: false))
            log.didConsume(part.utf8.count)
        }
        receive("old\n", at: 0)
        // The remote agent has restarted. It reports the end of the stream before and after the
        // reader repeats its request.
        #expect(!log.receiveEnd())
        #expect(!log.poll())
        #expect(!log.receiveEnd())
        receive("one\n", at: 0)
        #expect(!log.poll())
        receive("two\n", at: 4)
        #expect(String(decoding: text, as: UTF8.self) == "old\none\ntwo\n")
        let requests = sent.filter { if case .readLog = $0 { true } else { false } }
        #expect(requests.count == 2)
    }

    @Test("Relay messages survive an encoding round trip")
    func encodingRoundTrip() throws {
        let frames: [LogRelayMessage] = [
            .readLog(id: 1, try Key("job"), lines: 7, follow: true),
            .readLog(
                id: 1, try Key("job"), lines: 7, follow: false,
                filter: JobLogReadOptions(
                    runs: 2...3, since: WallTime(milliseconds: 4), hasTimestamps: true)),
            .end(id: 3), .cancel(id: 4),
            .chunk(id: 5, offset: 6, LogChunk([7], run: 8, lineCount: 9), isLast: true),
            .windowUpdate(id: 8, offset: 9, window: 10, retransmit: true),
        ]
        for frame in frames.map(OpaquePeerMessage.log) {
            #expect(try OpaquePeerMessage(bytes: frame.bytes) == frame)
        }
    }
}
