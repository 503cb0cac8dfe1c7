import HoldfastAPI
import HoldfastCore
import HoldfastServer
import NIOCore

/// Reads job logs from any host: local logs from their files, and remote logs through the other
/// host's agent.
///
/// Reads are flow-controlled. Output that a reader has not consumed stays in the log files.
/// Confined to its event loop.
final class LogRelay {
    /// The number of bytes that a reader may have left unconsumed before its read pauses.
    static let windowBytes = 128 * 1024
    private static let maxMemberStreams = 256

    private let logs: LogCollector
    private let host: HostName
    private let members: MemberClient
    /// The number of local logs that other hosts are reading.
    private var memberStreamCount = 0

    init(logs: LogCollector, host: HostName, members: MemberClient) {
        self.logs = logs
        self.host = host
        self.members = members
    }

    /// Streams a job's log from one host.
    ///
    /// - Parameters:
    ///   - key: The job's key.
    ///   - source: The host that has the log.
    ///   - start: The position at which to start.
    ///   - filter: The selection of output to send.
    ///   - follow: Whether to continue with new output.
    ///   - subscriber: Called on the loop for each signal. It never receives a backlog.
    /// - Returns: A handle for flow control and cancellation.
    func read(
        _ key: Key, from source: HostName, _ start: LogStartPosition,
        _ filter: JobLogReadOptions = JobLogReadOptions(), follow: Bool,
        _ subscriber: @escaping Subscriber<LogChunk>
    ) -> LogReadHandle {
        let query = LocalLogQuery(start, filter, follows: follow)
        return source == self.host
            ? self.readLocal(key, query, subscriber)
            : self.readRemote(key, source, query, subscriber)
    }

    private func readLocal(
        _ key: Key, _ query: LocalLogQuery, _ subscriber: @escaping Subscriber<LogChunk>
    ) -> LogReadHandle {
        let loop = self.members.loop
        let bound = NIOLoopBound(subscriber, eventLoop: loop)
        if let failure = self.logs.stallFailure {
            loop.execute { bound.value(.ended(failure)) }
            return LogReadHandle(didConsume: { _ in }, cancel: {})
        }
        subscriber(.opened)
        return self.logs.read(
            key, query.start, query.filter, follow: query.follows, windowBytes: Self.windowBytes
        ) { chunk in
            loop.execute { bound.value(chunk.bytes.isEmpty ? .ended(nil) : .element(chunk)) }
        }
    }

    private func readRemote(
        _ key: Key, _ source: HostName, _ query: LocalLogQuery,
        _ subscriber: @escaping Subscriber<LogChunk>
    ) -> LogReadHandle {
        var input = ByteBuffer()
        var unconsumedBytes = 0
        weak var flow: MemberExchange?
        func account(_ count: Int) {
            unconsumedBytes += count
            flow?.isPaused = unconsumedBytes >= Self.windowBytes
        }
        let exchange = self.members.start(.init(.localLog, key.text, encoding: query), on: source) {
            switch $0 {
            case .opened: subscriber(.opened)
            case .bytes(let bytes):
                input.discardReadBytes()
                input.writeImmutableBuffer(bytes)
                while let chunk = input.readLogChunk() {
                    account(chunk.bytes.count)
                    subscriber(.element(chunk))
                }
            case .ended(let failure):
                subscriber(.ended(failure.map { Self.explain($0, key, source) }))
            }
        }
        flow = exchange
        return LogReadHandle(didConsume: { account(-$0) }, cancel: exchange.cancel)
    }

    private static func explain(_ failure: MemberClient.Failure, _ key: Key, _ host: HostName)
        -> APIFailure
    {
        let why =
            switch failure {
            case .notSent(let why): why
            case .unanswered: "the connection to \(host) was interrupted"
            case .refused(let failure): "\(host): \(failure.why)"
            }
        return APIFailure(
            status: 503, summary: "cannot read the log of '\(key)'", why: why,
            next: "try again later, or run 'holdfast logs' on \(host)", exit: .unavailable)
    }

    // MARK: - Serving other hosts

    func register(withMemberRouter router: Router) {
        router.handle(.localLog) { request in
            guard self.memberStreamCount < Self.maxMemberStreams else {
                throw Self.explain(.notSent(why: "too many log readers"), request[.key], self.host)
            }
            request.decode { query in
                request.streamBytes { self.serve(request[.key], query, $0) }
            }
        }
    }

    /// Streams encoded chunks, and reads more only when the connection has taken the earlier ones.
    private func serve(_ key: Key, _ query: LocalLogQuery, _ send: @escaping Subscriber<[UInt8]>)
        -> Cancellation
    {
        var handle: LogReadHandle?
        var unsent = ByteBuffer()
        var unsentOutputBytes = 0
        var isPulling = false
        func takeUnsent() -> [UInt8]? {
            isPulling = unsentOutputBytes > 0
            guard isPulling else { return nil }
            handle?.didConsume(exchange(&unsentOutputBytes, with: 0))
            return Array(buffer: exchange(&unsent, with: ByteBuffer()))
        }
        func finish() {
            guard let handle = handle.take() else { return }
            handle.cancel()
            self.memberStreamCount -= 1
        }
        self.memberStreamCount += 1
        handle = self.readLocal(key, query) { event in
            switch event {
            case .opened: send(.opened)
            case .element(let chunk):
                unsent.write(chunk)
                unsentOutputBytes += chunk.bytes.count
                if !exchange(&isPulling, with: true) { send(.backlog(takeUnsent)) }
            case .backlog: break
            case .ended(let failure):
                finish()
                if let rest = takeUnsent() { send(.element(rest)) }
                send(.ended(failure))
            }
        }
        return finish
    }
}
