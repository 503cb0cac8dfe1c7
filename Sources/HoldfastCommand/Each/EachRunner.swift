internal import Glibc
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastLinux
internal import HoldfastRecords
internal import HoldfastSpec

/// Runs the lines of `holdfast each`.
///
/// The input, the output and each attempt have their own thread, because each can block
/// indefinitely. The calling thread starts and stops attempts, so that timeouts and signals always
/// take effect.
final class EachRunner: Sendable {
    /// The permission to run one command at a time on a host, under one job name.
    private struct Slot: Hashable {
        var host: String
        var index: Int
    }

    private struct Attempt {
        var number: Int
        var run: ForegroundRun
        /// The start of the attempt, plus the time that it has waited for earlier lines.
        var clockStart = ContinuousClock.now
        /// Whether the command waits until the output of earlier lines is printed.
        var isBlocked = false
        var isCanceled = false
        var hasTimedOut = false
        var hasDroppedOutput = false
        /// Whether the attempt only has its result left to log.
        var hasEnded = false

        mutating func cancel() {
            self.isCanceled = true
            self.run.cancel()
        }
    }

    private struct State {
        var window: EachWindow
        var hosts: [String]
        /// The time until which each host that has failed is not used.
        var excludedUntil: [String: ContinuousClock.Instant] = [:]
        var attempts: [Slot: Attempt] = [:]
        var usedSlots: Set<Slot> = []
        var hasInputEnded = false
        var isPrinting = false
        /// The first error that is not the failure of a line.
        var failure: (any Error)?

        mutating func fail(_ error: any Error) {
            self.failure = self.failure ?? error
            self.window.close()
        }

        mutating func cancelAll() {
            self.window.close()
            for slot in self.attempts.keys { self.attempts[slot]?.cancel() }
        }

        var usableHosts: [String] {
            self.hosts.filter { self.excludedUntil[$0].map { $0 < .now } ?? true }
        }
    }

    private enum Step {
        case start(Slot, number: Int, text: [UInt8], ForegroundRun)
        case end
    }

    /// How often signals and timeouts are checked.
    private static let tick = Duration.milliseconds(50)
    private static let hostRefreshInterval = Duration.seconds(10)
    private static let hostExclusionTime = Duration.seconds(60)
    private static let startTimeout = Duration.seconds(15)
    /// The exit status that is logged for a timeout, as in timeout(1).
    private static let timeoutStatus: Int32 = 124

    private let command: EachCommand
    private let client: HoldfastClient
    private let log: EachJobLog?
    private let state: Monitor<State>
    private let name = ReservedKeyPrefixes.each + String(UInt64.random(in: 0..<1 << 48), radix: 36)

    init(_ command: EachCommand, _ client: HoldfastClient, log: EachJobLog?) throws {
        self.command = command
        self.client = client
        self.log = log
        self.state = Monitor(
            State(
                window: EachWindow(retries: command.retries),
                hosts: command.eligibleHosts(try client.send(.listHosts))))
    }

    /// Runs all lines, and returns the number of those that failed.
    ///
    /// - Throws: The error that kept lines from running, after the running commands have ended.
    func run() throws -> Int {
        guard DetachedThread.start({ self.readInput() }), DetachedThread.start({ self.print() })
        else { throw Self.threadFailure }
        var refreshedAt = ContinuousClock.now
        scheduling: while true {
            switch self.state.wait(for: Self.tick, until: self.nextStep) {
            case .end: break scheduling
            case .start(let slot, let number, let text, let run):
                if !DetachedThread.start({ self.attempt(text, number, in: slot, run) }) {
                    self.state.update {
                        $0.fail(Self.threadFailure)
                        $0.attempts[slot] = nil
                        _ = $0.window.finish(number, .notStarted)
                    }
                }
            case nil: try self.checkAgent()
            }
            if refreshedAt.duration(to: .now) > Self.hostRefreshInterval {
                refreshedAt = .now
                _ = DetachedThread.start { self.refreshHosts() }
            }
        }
        self.deleteJobs()
        var isPrinted = false
        while !isPrinted {
            isPrinted =
                self.state.wait(for: .seconds(1)) {
                    $0.window.first == nil && !$0.isPrinting ? true : nil
                } ?? (TerminationSignalRecorder.exitStatus != nil)
        }
        let (failure, count) = self.state.update { ($0.failure, $0.window.failedCount) }
        if let failure, TerminationSignalRecorder.exitStatus == nil { throw failure }
        return count
    }

    // MARK: Scheduling

    private func nextStep(_ state: inout State) -> Step? {
        if let timeout = self.command.timeout {
            for (slot, attempt) in state.attempts
            where !attempt.isCanceled && !attempt.isBlocked && !attempt.hasEnded
                && attempt.clockStart.duration(to: .now) >= timeout
            {
                state.attempts[slot]?.hasTimedOut = true
                state.attempts[slot]?.cancel()
            }
        }
        if TerminationSignalRecorder.exitStatus != nil { state.cancelAll() }
        guard let number = state.window.pending.first else {
            return state.attempts.isEmpty && (state.hasInputEnded || state.window.isClosed)
                ? .end : nil
        }
        let hosts = state.usableHosts
        // If all commands wait for the output of a line that must run again, none frees its slot.
        let isStuck = number == state.window.first && state.attempts.values.allSatisfy(\.isBlocked)
        guard !hosts.isEmpty else {
            guard state.attempts.isEmpty || isStuck else { return nil }
            state.fail(
                CommandFailure(
                    summary: "line \(number) and later lines did not run",
                    why: "no matching host is available", next: "see 'holdfast hosts'",
                    exitStatus: .unavailable))
            return state.attempts.isEmpty ? .end : nil
        }
        guard state.attempts.count < EachCommand.maxConcurrency || isStuck else { return nil }
        for index in 1...(self.command.jobs + (isStuck ? 1 : 0)) {
            for slot in hosts.map({ Slot(host: $0, index: index) })
            where state.attempts[slot] == nil {
                guard let key = try? Key(self.key(of: slot)), let line = state.window.startNext()
                else { return nil }
                let run = ForegroundRun(key, self.client, startsWithin: Self.startTimeout)
                state.attempts[slot] = Attempt(number: number, run: run)
                state.usedSlots.insert(slot)
                return .start(slot, number: number, text: line.text, run)
            }
        }
        return nil
    }

    private func key(of slot: Slot) -> String { "\(self.name)/\(slot.host)/\(slot.index)" }

    private func refreshHosts() {
        guard let list = try? self.client.run({ try await $0.hosts() }) else { return }
        let hosts = self.command.eligibleHosts(list)
        if !hosts.isEmpty { self.state.update { $0.hosts = hosts } }
    }

    /// Throws if a command has timed out and the agent that must stop it does not respond.
    private func checkAgent() throws {
        guard
            let number = self.state.update({
                $0.attempts.values.filter(\.hasTimedOut).map(\.number).min()
            })
        else { return }
        do {
            try self.client.send(EndpointRequest(.listHosts), timeout: CommandDeadline.gracePeriod)
        } catch {
            guard error.status == 502 else { return }
            self.state.update { $0.cancelAll() }
            throw CommandFailure(
                summary: "line \(number) timed out, and the agent does not respond", why: error.why,
                next: "check 'holdfast status'; the commands that were running may have partly "
                    + "completed", exitStatus: .unavailable)
        }
    }

    /// Deletes the jobs of the slots.
    ///
    /// The cluster deletes any that remain after a day.
    private func deleteJobs() {
        var client = self.client
        if self.command.timeout != nil { client.timeout = CommandDeadline.gracePeriod }
        for key in self.state.update({ $0.usedSlots }).map(self.key) {
            do {
                _ = try client.wait { try await $0.deleteJob(key) }
            } catch {
                guard error.exitStatus == .unknownKey else { return }
            }
        }
    }

    private static var threadFailure: CommandFailure {
        CommandFailure(
            summary: "cannot create a thread", why: "",
            next: "lower -j, or raise the process limit ('ulimit -u')", exitStatus: .system)
    }

    // MARK: Attempts

    private func attempt(_ text: [UInt8], _ number: Int, in slot: Slot, _ run: ForegroundRun) {
        let start = ContinuousClock.now
        var outcome = EachWindow.Outcome.succeeded
        var (status, isHostUsable) = (ExitStatusCode.inputOutput.rawValue, true)
        do {
            let job = try self.command.makeJob(text, number: number, on: slot.host)
            let end = try run.run(job) { self.receive(.output($0, $1), of: number, in: slot) }
            if end.wasLost {
                (outcome, isHostUsable) = (
                    .failed("lost with its host \(slot.host)", mayRetry: true), false
                )
            } else if end.shellExitStatus != 0 {
                (outcome, status) = (
                    .failed(Formatting.outcome(end), mayRetry: true), end.shellExitStatus
                )
            } else if !run.isOutputComplete {
                outcome = .failed("some of its output is missing", mayRetry: true)
            } else {
                status = 0
            }
        } catch let failure as EachCommand.InvalidLine {
            (outcome, status) = (
                .failed(failure.reason, mayRetry: false), ExitStatusCode.badData.rawValue
            )
        } catch let failure as CommandFailure where failure.exitStatus == .notRunning {
            (outcome, isHostUsable) = (.notStarted, false)
        } catch {
            // The command may still be running, so neither the line nor the slot is used again.
            (outcome, isHostUsable) = (.failed("\(error)", mayRetry: false), false)
        }
        let isFinal = self.state.update { state in
            let attempt = state.attempts[slot]
            state.attempts[slot]?.hasEnded = true
            if attempt?.hasTimedOut == true, let timeout = self.command.timeout {
                let mayRetry = isHostUsable || outcome == .notStarted
                isHostUsable = mayRetry
                outcome = .failed(
                    "timed out after \(DurationFormat.format(timeout))", mayRetry: mayRetry)
                status = Self.timeoutStatus
            } else if attempt?.isCanceled == true || TerminationSignalRecorder.exitStatus != nil,
                status != 0 || attempt?.hasDroppedOutput == true
            {
                outcome = .canceled
            }
            if !isHostUsable { state.excludedUntil[slot.host] = .now + Self.hostExclusionTime }
            let isFinal = state.window.finish(number, outcome)
            if let halt = self.command.halt, state.window.failedCount >= halt.failures {
                if !state.window.isClosed {
                    state.window.append(.notice("halting; no further line is started"), to: number)
                }
                if halt.stopsRunningCommands { state.cancelAll() } else { state.window.close() }
            }
            return isFinal
        }
        do {
            if isFinal {
                try self.log?.record(
                    text, number: number, host: slot.host, duration: .now - start, status: status)
            }
        } catch {
            self.state.update { $0.fail(error) }
        }
        self.state.update { $0.attempts[slot] = nil }
    }

    /// Buffers a command's output, and blocks while there is no room for it.
    private func receive(_ chunk: EachWindow.Chunk, of number: Int, in slot: Slot) {
        var blockedAt: ContinuousClock.Instant?
        self.state.wait { state -> Void? in
            let hasRoom = state.window.hasRoomForOutput(of: number)
            if let since = blockedAt.take() { state.attempts[slot]?.clockStart += .now - since }
            let isCanceled = state.attempts[slot]?.isCanceled ?? true
            if !hasRoom, !isCanceled, number != state.window.first { blockedAt = .now }
            state.attempts[slot]?.isBlocked = blockedAt != nil
            if hasRoom { return state.window.append(chunk, to: number) }
            guard isCanceled else { return nil }
            // The command must be able to exit, so its output is dropped.
            state.attempts[slot]?.hasDroppedOutput = true
            return ()
        }
    }

    // MARK: Input and output

    private func readInput() {
        var input = EachInput(STDIN_FILENO, separator: self.command.null ? 0 : 0x0A)
        var number = 0
        do {
            while let line = try input.next() {
                number += 1
                if try self.log?.hasSucceeded(line, number: number) == true { continue }
                let isOpen = self.state.wait { state -> Bool? in
                    guard state.window.hasRoomForLine else { return nil }
                    state.window.add(line, number: number)
                    return !state.window.isClosed
                }
                guard isOpen == true else { break }
            }
        } catch {
            self.state.update { $0.fail(error) }
        }
        self.state.update { $0.hasInputEnded = true }
    }

    private func print() {
        // The channels whose last tagged line is incomplete.
        var open: Set<OutputChannel> = []
        while let (text, chunks, isLast) = self.state.wait(until: { state in
            let output = state.window.takeOutput()
            if output != nil { state.isPrinting = true }
            return output
        }) {
            for chunk in chunks {
                switch chunk {
                case .notice(let notice):
                    Output.error("holdfast: " + TerminalSanitizer.sanitize(notice))
                case .output(let channel, let bytes) where self.command.tag:
                    var rest = bytes[...]
                    while !rest.isEmpty {
                        let line = rest[...(rest.firstIndex(of: 0x0A) ?? rest.endIndex - 1)]
                        let tag = open.insert(channel).inserted ? text + [0x09] : []
                        Output.write(tag + line, to: channel)
                        if line.last == 0x0A { open.remove(channel) }
                        rest = rest.dropFirst(line.count)
                    }
                case .output(let channel, let bytes): Output.write(bytes, to: channel)
                }
            }
            while isLast, let channel = open.popFirst() { Output.write([0x0A], to: channel) }
            self.state.update { $0.isPrinting = false }
        }
    }
}
