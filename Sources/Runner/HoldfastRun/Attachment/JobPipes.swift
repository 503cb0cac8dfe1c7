import CHoldfastLinux
import CHoldfastRun
import Glibc
import HoldfastCore
import HoldfastRunCore

/// The runner's ends of an attached job's standard input, standard output and standard error.
final class JobPipes {
    private struct Output {
        var channel: AttachFrame.Channel
        /// The read end, or `nil` after the end of the output.
        var pipe: WatchedDescriptor?
        /// The number of bytes that are still to be read after the job has exited.
        var remainingBytes = Int.max
        var loggedBytes = 0
    }

    /// The number of bytes of each output that are copied to the job's log.
    private static let logLimit = 1024 * 1024

    /// The job's ends of the pipes, by descriptor number, until the job has started.
    private(set) var jobEnds: [Int32] = []
    private var outputs: [Output] = []
    /// The write end of standard input, or `nil` once either side has closed the pipe.
    private var input: WatchedDescriptor?
    /// The input chunks that the pipe has not taken yet, in which `nil` is the end of the input.
    private var pendingInput: [ArraySlice<UInt8>?] = []
    private var pendingInputBytes = 0
    /// The number of input chunks that have been written or discarded.
    private(set) var consumedInput: UInt64 = 0

    init(for run: PreparedRun, epoll: Int32) throws(RunStepFailure) {
        for channel in [AttachFrame.Channel.standardInput, .standardOutput, .standardError] {
            var ends: [Int32] = [-1, -1]
            try System.check(holdfast_run_pipe(&ends), "create its pipes")
            // The job can then open /dev/stdin and /dev/stdout.
            _ = fchown(ends[0], run.spec.userID, run.spec.groupID)
            if channel == .standardInput {
                _ = fcntl(ends[0], F_SETFL, 0)
                self.input = WatchedDescriptor(ends[1], epoll: epoll)
                self.jobEnds.append(ends[0])
            } else {
                let pipe = WatchedDescriptor(ends[0], epoll: epoll)
                self.outputs.append(Output(channel: channel, pipe: pipe))
                self.jobEnds.append(ends[1])
            }
        }
    }

    func closeJobEnds() {
        for fd in exchange(&self.jobEnds, with: []) { close(fd) }
    }

    // MARK: - Output

    var isOutputFinished: Bool { self.outputs.allSatisfy { $0.pipe == nil } }

    /// Ends the output after the bytes that the pipes contain now.
    ///
    /// Processes that the job has left behind may keep the pipes open until the guard stops them.
    func limitOutput() {
        for index in self.outputs.indices {
            var count: Int32 = 0
            guard let pipe = self.outputs[index].pipe else { continue }
            _ = ioctl(pipe.number, UInt(FIONREAD), &count)
            self.outputs[index].remainingBytes = Int(count)
            if count == 0 { self.outputs[index].pipe = nil }
        }
    }

    /// Reads at most one chunk from each output, unless the buffer is full.
    func readOutput(into buffer: inout AttachReplayBuffer, log: inout JobLogPipeWriter) {
        // Both outputs get a turn, so that a flood on one does not hold up the other.
        guard !buffer.isFull else { return }
        for index in self.outputs.indices {
            var output = self.outputs[index]
            let limit = min(output.remainingBytes, AttachFrame.maxChunkBytes)
            guard let pipe = output.pipe, let bytes = System.read(pipe.number, upTo: limit) else {
                continue
            }
            output.remainingBytes -= bytes.count
            if bytes.isEmpty || output.remainingBytes == 0 { output.pipe = nil }
            if !bytes.isEmpty { buffer.append(bytes, on: output.channel) }
            if output.loggedBytes <= Self.logLimit {
                log.append(Array(bytes.prefix(Self.logLimit - output.loggedBytes)))
                output.loggedBytes += bytes.count
                if output.loggedBytes > Self.logLimit {
                    let name = output.channel == .standardOutput ? "output" : "error"
                    let notice = "the log has only the first 1 MiB of standard \(name)"
                    log.append([0x0A] + JobLogPipeWriter.line(notice))
                }
            }
            self.outputs[index] = output
        }
    }

    func watchOutput(_ isEnabled: Bool) {
        for output in self.outputs { output.pipe?.watch(reading: isEnabled) }
    }

    // MARK: - Input

    /// Queues a chunk of input, and ignores one that it has already received.
    ///
    /// - Returns: `false` if the client has skipped a chunk or exceeded its window.
    func receiveInput(_ sequence: UInt64, _ bytes: [UInt8]?) -> Bool {
        let expected = self.consumedInput + UInt64(self.pendingInput.count)
        guard sequence == expected else { return sequence < expected }
        guard self.pendingInputBytes + self.pendingInput.count <= 2 * AttachFrame.windowBytes
        else { return false }
        self.pendingInput.append(bytes?[...])
        self.pendingInputBytes += bytes?.count ?? 0
        return true
    }

    /// Writes the queued input until the pipe is full.
    ///
    /// Input for a job that has closed the pipe is discarded.
    func writeInput() {
        while let chunk = self.pendingInput.first {
            if chunk == nil { self.input = nil }
            if let bytes = chunk, let input = self.input {
                let count = bytes.withUnsafeBytes { write(input.number, $0.baseAddress, $0.count) }
                if count < 0, errno != EAGAIN {
                    self.input = nil
                } else if count < bytes.count {
                    self.pendingInput[0] = bytes.dropFirst(max(0, count))
                    self.pendingInputBytes -= max(0, count)
                    break
                }
            }
            self.pendingInputBytes -= self.pendingInput.removeFirst()?.count ?? 0
            self.consumedInput += 1
        }
        self.input?.watch(writing: !self.pendingInput.isEmpty)
    }

    /// Leaves an unfinished input to a process that holds it open until its last reader has gone.
    ///
    /// The guard stops the job's remaining processes only after the runner has exited. If the pipe
    /// closed with the runner, they would take a part of the input for the whole.
    func keepInputOpenAfterExit() {
        self.closeJobEnds()
        guard let input = self.input else { return }
        // A pipe without readers reports POLLERR, whichever events are requested.
        var request = pollfd(fd: input.number, events: 0, revents: 0)
        guard poll(&request, 1, 0) == 0, holdfast_run_fork() == 0 else { return }
        // The child inherits the blocked signals, so the stop signal does not end it.
        holdfast_close_others(input.number, input.number)
        while poll(&request, 1, -1) < 0, errno == EINTR {}
        _exit(0)
    }
}
