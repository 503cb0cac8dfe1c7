import HoldfastAPI
import HoldfastCore
import NIOCore

/// Follows a job's output for one client, and switches hosts when the job moves.
///
/// It leaves a host once the client has consumed all output and none has arrived for `drainDelay`.
/// Confined to its event loop.
final class LogFollower {
    private let key: Key
    private let filter: JobLogReadOptions
    private let loop: any EventLoop
    private let relay: LogRelay
    private let currentHost: (Key) -> HostName?
    private let refusal: () -> APIFailure?
    private let isShown: (LogChunk) -> Bool
    private let sink: ClientLogStreamBuffer
    /// The host whose log is being read, or `nil` if the job has never run.
    private var source: HostName?
    /// The hosts that the job has moved to since it left `source`, in order.
    private var nextHosts: [HostName] = []
    /// The number of the current read.
    ///
    /// Signals from earlier reads are ignored.
    private var generation = 0
    private var readHandle: LogReadHandle?
    /// Where the current read continues if it is interrupted.
    private var position = LogStartPosition.currentRun
    /// The number of bytes that the client has not consumed yet.
    private var unconsumedBytes = 0
    private var lastReceived = NIODeadline.now()
    private var isFinished = false
    private var unsubscribe: () -> Void = {}

    /// How long to wait for the last output from a host that the job has left.
    private static let drainDelay = TimeAmount.seconds(1)

    /// Creates a follower for one job's log.
    ///
    /// - Parameters:
    ///   - key: The job's key.
    ///   - filter: The selection of output to send.
    ///   - loop: The event loop on which all methods and `subscriber` are called.
    ///   - relay: The relay that reads the logs. It must use the same loop.
    ///   - currentHost: Returns the host that holds a key, according to this host's cache.
    ///   - refusal: Returns an error if the client may no longer read the job's output.
    ///   - isShown: Returns whether the client may read a chunk.
    ///   - subscriber: Receives the job's output.
    init(
        _ key: Key, _ filter: JobLogReadOptions, loop: any EventLoop, relay: LogRelay,
        currentHost: @escaping (Key) -> HostName?, refusal: @escaping () -> APIFailure?,
        isShown: @escaping (LogChunk) -> Bool, _ subscriber: @escaping Subscriber<LogStreamEvent>
    ) {
        self.key = key
        self.filter = filter
        self.loop = loop
        self.relay = relay
        self.currentHost = currentHost
        self.refusal = refusal
        self.isShown = isShown
        self.sink = ClientLogStreamBuffer(subscriber)
    }

    /// Starts to stream the log.
    ///
    /// - Parameters:
    ///   - source: The first host to read from, or `nil` if the job has never run.
    ///   - lines: The number of existing lines to send first.
    ///   - changes: Registers a callback that runs on the loop after each change of the key, and
    ///     returns a function that unregisters it.
    /// - Returns: A function that cancels the stream.
    func start(
        from source: HostName?, lines: Int, changes: (@escaping () -> Void) -> () -> Void
    ) -> Cancellation {
        self.unsubscribe = changes {
            // Defer the check, because the cached key may be only partly updated in this loop
            // iteration.
            let bound = NIOLoopBound(self, eventLoop: self.loop)
            self.loop.execute { bound.value.handleKeyChange() }
        }
        if let source {
            self.read(source, .lines(lines))
        } else {
            self.sink.open()
        }
        return { self.cancel() }
    }

    private func cancel() {
        self.isFinished = true
        self.readHandle?.cancel()
        self.readHandle = nil
        self.unsubscribe()
        self.unsubscribe = {}
    }

    /// Follows the job to its current host, where reading starts at the beginning of the current
    /// run.
    ///
    /// The stream ends if the key now belongs to a user whose output this client may not read.
    private func handleKeyChange() {
        if !self.isFinished, let failure = self.refusal() {
            self.cancel()
            return self.sink.finish(failure)
        }
        guard !self.isFinished, let host = self.currentHost(self.key),
            host != self.nextHosts.last ?? self.source
        else { return }
        guard self.source != nil else { return self.read(host, .currentRun) }
        self.nextHosts.append(host)
        if self.nextHosts.count == 1 { self.scheduleHostSwitch() }
    }

    private func scheduleHostSwitch() {
        let bound = NIOLoopBound(self, eventLoop: self.loop)
        self.loop.scheduleTask(in: Self.drainDelay) { bound.value.switchHostIfDrained() }
    }

    private func switchHostIfDrained() {
        guard !self.isFinished, !self.nextHosts.isEmpty else { return }
        if self.unconsumedBytes == 0, self.lastReceived + Self.drainDelay <= .now() {
            self.readHandle?.cancel()
            self.read(self.nextHosts.removeFirst(), .currentRun)
        }
        if !self.nextHosts.isEmpty { self.scheduleHostSwitch() }
    }

    private func read(_ source: HostName, _ start: LogStartPosition) {
        self.source = source
        self.position = start
        self.lastReceived = .now()
        self.resume(source)
    }

    private func resume(_ source: HostName) {
        self.generation += 1
        let expectedGeneration = self.generation
        self.readHandle = self.relay.read(
            self.key, from: source, self.position, self.filter, follow: true
        ) {
            [weak self] signal in
            guard let self, !self.isFinished, expectedGeneration == self.generation else { return }
            self.receive(signal)
        }
    }

    private func receive(_ signal: ResponseStreamEvent<LogChunk>) {
        switch signal {
        case .opened: self.sink.open()
        case .element(let chunk): self.forward(chunk)
        case .backlog(let next): while let chunk = next() { self.forward(chunk) }
        case .ended(let failure):
            // Keep the stream open, because the job will soon fail over to another host.
            if failure?.exitStatus == .unavailable, !self.sink.hasOpened,
                self.currentHost(self.key) != nil
            {
                self.sink.open()
            }
            guard self.sink.hasOpened, let source = self.source else {
                self.cancel()
                self.sink.finish(failure)
                return
            }
            let (bound, expectedGeneration) = (
                NIOLoopBound(self, eventLoop: self.loop), self.generation
            )
            self.loop.scheduleTask(in: Self.drainDelay) {
                guard !bound.value.isFinished, bound.value.generation == expectedGeneration else {
                    return
                }
                bound.value.resume(source)
            }
        }
    }

    private func forward(_ chunk: LogChunk) {
        self.lastReceived = .now()
        if let cursor = chunk.cursor { self.position = .after(cursor) }
        guard let source = self.source, self.isShown(chunk) else {
            self.readHandle?.didConsume(chunk.bytes.count)
            return
        }
        self.unconsumedBytes += chunk.bytes.count
        self.sink.add(
            .output(chunk.bytes, host: source, run: chunk.run), generation: self.generation
        ) {
            [weak self, handle = self.readHandle] count in
            self?.unconsumedBytes -= count
            handle?.didConsume(count)
        }
    }
}
