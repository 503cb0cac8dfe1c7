internal import Dispatch
internal import Glibc
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastLinux
internal import HoldfastSystem
internal import Synchronization
internal import SystemPackage

/// The standard streams of one run, as its client sees them.
///
/// One thread delivers the output and reconnects after an interruption. Another reads the input.
final class AttachedStream: Sendable {
    /// The progress of the stream.
    struct Status {
        /// Whether this client controls the run, or `nil` until the command has started.
        var isOwner: Bool?
        var hasOutputEnded = false
        /// Whether this client is read-only and has missed some output.
        var hasGap = false
        /// Whether any bytes were taken from the input descriptor.
        var hasReadInput = false
        /// The error that prevents the stream from continuing.
        var failure: (any UserFacingError)?
    }

    private struct State {
        var status = Status()
        var isRunOver = false
        var input = AttachReplayBuffer()
        /// The connection that carries the input, once the runner has accepted it.
        var connection: AttachConnection?
        var isInputBlocked = false
    }

    /// The interval at which waiting threads check whether the run is over, in milliseconds.
    private static let checkMilliseconds = 200

    let token: Token
    private let key: Key
    private let client: HoldfastClient
    private let input: CInt?
    private let output: @Sendable (OutputChannel, [UInt8]) -> Void
    private let clientID: UInt64
    private let state = Mutex(State())
    private let inputWindowOpened = DispatchSemaphore(value: 0)
    private let runEnded = DispatchSemaphore(value: 0)
    private let outputFinished = DispatchSemaphore(value: 0)

    /// Attaches to a run on another thread.
    ///
    /// - Throws: `CommandFailure` if the thread cannot be created.
    init(
        _ key: Key, _ token: Token, _ client: HoldfastClient, as clientID: UInt64, input: CInt?,
        output: @escaping @Sendable (OutputChannel, [UInt8]) -> Void
    ) throws(CommandFailure) {
        self.key = key
        self.token = token
        self.client = client
        self.clientID = clientID
        self.input = input
        self.output = output
        guard DetachedThread.start({ self.deliverOutput() }) else { throw self.threadFailure }
    }

    var status: Status { self.state.withLock(\.status) }
    private var isRunOver: Bool { self.state.withLock(\.isRunOver) }

    /// Stops reconnecting, and waits until the output that has arrived is delivered.
    ///
    /// After an interrupt, it gives up on a reader that has stalled. Repeated calls have no effect.
    func finish() {
        guard !self.state.withLock({ exchange(&$0.isRunOver, with: true) }) else { return }
        self.runEnded.signal()
        self.inputWindowOpened.signal()
        while self.outputFinished.wait(timeout: .now() + .seconds(2)) == .timedOut {
            if TerminationSignalRecorder.exitStatus != nil { return }
        }
    }

    private var threadFailure: CommandFailure {
        CommandFailure(
            summary: "cannot attach to '\(self.key)'", why: "cannot create a thread",
            next: "check the process limit ('ulimit -u')", exitStatus: .system)
    }

    // MARK: Output

    private func deliverOutput() {
        defer { self.outputFinished.signal() }
        var next: UInt64 = 0
        var delayMilliseconds = 10
        repeat {
            let before = next
            do throws(AttachConnection.Failure) {
                try self.connect(resumingAt: &next)
            } catch {
                if case .refused(let failure) = error,
                    [.notPermitted, .badData].contains(failure.exitStatus)
                {
                    return self.state.withLock { $0.status.failure = failure }
                }
            }
            delayMilliseconds = next > before ? 50 : min(2 * delayMilliseconds, 500)
        } while self.runEnded.wait(timeout: .now() + .milliseconds(delayMilliseconds)) == .timedOut
    }

    /// Serves one connection until it closes, or until it is silent after the end of the run.
    private func connect(resumingAt next: inout UInt64) throws(AttachConnection.Failure) {
        let connection = try AttachConnection(self.client)
        defer {
            self.state.withLock { $0.connection = nil }
            connection.close()
        }
        let connectionID = UInt64.random(in: 0...UInt64(Int64.max))
        try connection.open(
            EndpointRequest(.attachToRun, self.key.text).with(.runToken, self.token)
                .with(.attachConnection, connectionID))
        connection.send(
            AttachFrame.hello(client: self.clientID, connection: connectionID, next: next).bytes)
        var decoder = AttachFrameDecoder()
        while true {
            let wasRunOver = self.isRunOver
            guard let bytes = try connection.receive(within: .milliseconds(Self.checkMilliseconds))
            else {
                if wasRunOver { return }
                continue
            }
            decoder.append(bytes)
            do throws(WireFormatError) {
                while let frame = try decoder.next() { self.handle(frame, on: connection, &next) }
            } catch {
                throw .interrupted
            }
        }
    }

    private func handle(_ frame: AttachFrame, on connection: AttachConnection, _ next: inout UInt64)
    {
        switch frame {
        case .welcome(let isOwner):
            let isFirst = self.state.withLock { state in
                state.connection = connection
                for sequence in state.input.first..<state.input.end {
                    connection.send(state.input.frame(sequence) ?? [])
                }
                return exchange(&state.status.isOwner, with: isOwner) == nil
            }
            guard isFirst else { return }
            guard isOwner else {
                return Output.error(
                    "holdfast: another client started '\(self.key)'; this one is read-only "
                        + "and sends no input")
            }
            guard let input = self.input else { return self.sendInput([], on: .end) }
            if !DetachedThread.start({ self.forwardInput(from: input) }) {
                self.state.withLock { $0.status.failure = self.threadFailure }
            }
        case .chunk(let sequence, let channel, let bytes):
            if sequence != next { self.state.withLock { $0.status.hasGap = true } }
            if channel == .end {
                self.state.withLock { $0.status.hasOutputEnded = true }
            } else {
                self.output(channel == .standardError ? .standardError : .standardOutput, bytes)
            }
            next = sequence &+ 1
            connection.send(AttachFrame.acknowledge(next: next).bytes)
        case .acknowledge(let consumed):
            self.state.withLock { state in
                state.input.acknowledge(consumed)
                if !state.input.isFull, exchange(&state.isInputBlocked, with: false) {
                    self.inputWindowOpened.signal()
                }
            }
        case .hello, .hangUp: break
        }
    }

    // MARK: Input

    /// Sends a chunk, and waits while too much input is unacknowledged.
    private func sendInput(_ bytes: [UInt8], on channel: AttachFrame.Channel) {
        let isBlocked = self.state.withLock { state in
            let frame = state.input.append(bytes, on: channel)
            state.connection?.send(frame)
            state.isInputBlocked = state.input.isFull && channel != .end
            return state.isInputBlocked
        }
        if isBlocked { self.inputWindowOpened.wait() }
    }

    private func forwardInput(from descriptor: CInt) {
        var buffer = [UInt8](repeating: 0, count: AttachFrame.maxChunkBytes)
        var request = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
        while !self.isRunOver {
            guard poll(&request, 1, CInt(Self.checkMilliseconds)) > 0 else { continue }
            // Reading from the terminal would suspend a command that runs in the background.
            if case let group = tcgetpgrp(descriptor), group > 0, group != getpgrp() {
                _ = poll(nil, 0, CInt(Self.checkMilliseconds))
                continue
            }
            let wasRead = self.state.withLock { state in
                // The flag is set before the read, so that a retry never misses one in progress.
                state.isRunOver ? nil : exchange(&state.status.hasReadInput, with: true)
            }
            guard let wasRead else { return }
            let count = read(descriptor, &buffer, AttachFrame.maxChunkBytes)
            let error = Errno.last
            if count > 0 {
                self.sendInput(Array(buffer[..<count]), on: .standardInput)
                continue
            }
            self.state.withLock { $0.status.hasReadInput = wasRead }
            // nohup(1) replaces a terminal with a descriptor that is open only for writing.
            if count == 0 || error == .badFileDescriptor { return self.sendInput([], on: .end) }
            guard error != .interrupted, error != .resourceTemporarilyUnavailable else { continue }
            // The input is not ended, because the job must not take a part of it for the whole.
            let failure = CommandFailure(
                summary: "cannot read standard input", why: error.fragment,
                next: "the job is stopped; it may have processed part of the input",
                exitStatus: .inputOutput)
            return self.state.withLock { $0.status.failure = failure }
        }
    }
}
