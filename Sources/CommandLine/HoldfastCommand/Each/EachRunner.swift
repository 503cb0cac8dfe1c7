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
        var text: [UInt8]
        var run: ForegroundRun
        let start = ContinuousClock.now
        /// The start of the attempt, plus the time that it has waited for earlier lines.
        var clockStart = ContinuousClock.now
        /// Whether the command waits until the output of earlier lines is printed.
        var isBlocked = false
        var canceledAt: ContinuousClock.Instant?
        var hasTimedOut = false
        var hasDroppedOutput = false
        /// Whether the result of the attempt is decided.
        var hasEnded = false

        mutating func cancel() {
            self.canceledAt = self.canceledAt ?? .now
            self.run.cancel()
        }
    }

    /// The end of an attempt, before timeouts and cancellation are taken into account.
    private struct Ending {
        var outcome: EachWindow.Outcome
        /// The exit status for the job log.
        var status = ExitStatusCode.inputOutput.rawValue
        /// The reason not to use the host for a while.
        var hostFailure: String?
        /// Whether the command was asked to stop, and its end was not confirmed in time.
        var isAbandoned = false
    }

    private struct State {
        var window: EachWindow
        var hosts: [String]
        /// The time until which each host that has failed is not used.
        var excludedUntil: [String: ContinuousClock.Instant] = [:]
        var lastHostFailure: String?
        var attempts: [Slot: Attempt] = [:]
        /// The slots of abandoned attempts, whose hosts are not used until the attempts end.
        var abandoned: Set<Slot> = []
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
            self.hosts.filter { host in
                self.excludedUntil[host].map { $0 < .now } ?? true
                    && !self.abandoned.contains { $0.host == host }
            }
        }
    }

    private enum Step {
        case start(Slot, number: Int, text: [UInt8], ForegroundRun)
        case abandon(Slot)
        case end
    }

    /// How often signals and timeouts are checked.
    private static let tick = Duration.milliseconds(50)
    private static let hostRefreshInterval = Duration.seconds(10)
    private static let hostExclusionTime = Duration.seconds(60)
    /// The time to delete the jobs if an attempt has already used up the grace period.
    private static let lateDeletionTimeout = Duration.milliseconds(500)
    /// The time for an earlier invocation's commands to end, which they do by themselves a minute after it.
    private static let earlierJobsTimeout = Duration.seconds(90)
    private static let startTimeout = Duration.seconds(15)
    /// The exit status that is logged for a timeout, as in timeout(1).
    private static let timeoutStatus: Int32 = 124

    private let command: EachCommand
    private let client: HoldfastClient
    private let log: EachJobLog?
    private let state: Monitor<State>
    /// The time spent to reach the agent, which counts toward the first timeout of each slot.
    private let connectTime: Duration
    /// The prefix of this invocation's keys.
    private let name: String

    static func randomName() -> String { String(UInt64.random(in: 0..<1 << 48), radix: 36) }

    init(_ command: EachCommand, _ client: HoldfastClient, log: EachJobLog?) throws {
        self.command = command
        self.client = client
        self.log = log
        self.name = (log?.ownPrefix ?? ReservedKeyPrefixes.each) + Self.randomName()
        self.state = Monitor(
            State(
                window: EachWindow(retries: command.retries),
                hosts: command.eligibleHosts(try client.send(.listHosts))))
        self.connectTime = (CommandDeadline.limit ?? .zero) - (CommandDeadline.remaining ?? .zero)
    }

    /// Runs all lines, and returns the number of those that failed.
    ///
    /// - Throws: The error that kept lines from running, after the running commands have ended.
    func run() throws -> Int {
        if let log, log.isReused { try self.endEarlierJobs(of: log) }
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
            case .abandon(let slot):
                let reason = "the stop was not confirmed, so it may still run on \(slot.host)"
                self.finish(
                    slot,
                    Ending(
                        outcome: .failed(reason, mayRetry: false),
                        hostFailure: "\(slot.host) or the agent does not respond", isAbandoned: true
                    ))
            case nil: break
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

    /// Deletes the jobs that earlier invocations have left, and waits until none of them runs.
    ///
    /// A job that starts later never executes its command, because that waits for its client.
    private func endEarlierJobs(of log: EachJobLog) throws {
        let deadline = ContinuousClock.now + Self.earlierJobsTimeout
        var deleted: Set<String> = []
        try TerminalWaitNotice.during("the commands of an earlier 'holdfast each' to end") {
            while TerminationSignalRecorder.exitStatus == nil {
                var jobs: [KeyDocument] = []
                try self.client.forEachPage(
                    of: EndpointRequest(.listKeys).with(.omitDefinitions, true), prefix: log.prefix
                ) { jobs += $0 }
                for job in jobs { try job.requireReadable("no line was started") }
                // A copy or the original of this log may be in use, so its jobs are only awaited.
                let keys = jobs.map(\.key).filter {
                    $0.hasPrefix(log.ownPrefix) && !deleted.contains($0)
                }
                if !keys.isEmpty {
                    let result = try self.client.send(
                        try EndpointRequest(.deleteJobs, body: BulkJobDeletionRequest(keys: keys)))
                    if result.failures.isEmpty, result.notAttempted == 0 { deleted.formUnion(keys) }
                }
                guard let job = jobs.first(where: { $0.host != nil }) else { return }
                guard ContinuousClock.now < deadline else {
                    throw CommandFailure(
                        summary: "no line was started",
                        why: "a command of an earlier 'holdfast each' with this job log still runs "
                            + "on \(job.host ?? "")",
                        next:
                            "see 'holdfast show \(shell: job.key)', and try again when it has ended",
                        exitStatus: .temporary)
                }
                // The job may just have been deleted.
                if (try? self.client.nextState(after: job)) == nil { usleep(50_000) }
            }
        }
    }

    // MARK: Scheduling

    private func nextStep(_ state: inout State) -> Step? {
        if let timeout = self.command.timeLimit {
            for (slot, attempt) in state.attempts
            where attempt.canceledAt == nil && !attempt.isBlocked && !attempt.hasEnded
                && attempt.clockStart.duration(to: .now) >= timeout
            {
                state.attempts[slot]?.hasTimedOut = true
                state.attempts[slot]?.cancel()
            }
        }
        if TerminationSignalRecorder.exitStatus != nil { state.cancelAll() }
        for (slot, attempt) in state.attempts where !attempt.hasEnded {
            // A command that was never asked to stop has no use for its grace period.
            let isAgentSilent = attempt.hasTimedOut && !attempt.run.isStopAccepted
            let limit =
                CommandDeadline.gracePeriod + (isAgentSilent ? .zero : self.command.stopGrace)
            if let time = attempt.canceledAt, time + limit < .now { return .abandon(slot) }
        }
        guard let number = state.window.pending.first else {
            return state.attempts.isEmpty && (state.hasInputEnded || state.window.isClosed)
                ? .end : nil
        }
        // An abandoned command may still be running, so it counts toward the total.
        let maxAttempts = self.command.maxRunning - state.abandoned.count
        let hosts = maxAttempts > 0 ? state.usableHosts : []
        // If all commands wait for the output of a line that must run again, none frees its slot.
        let isStuck = number == state.window.first && state.attempts.values.allSatisfy(\.isBlocked)
        guard !hosts.isEmpty else {
            guard state.attempts.isEmpty || isStuck else { return nil }
            state.fail(
                CommandFailure(
                    summary: "line \(number) and later lines did not run",
                    why: state.lastHostFailure ?? "no matching host is available",
                    next: "see 'holdfast hosts'",
                    exitStatus: .unavailable))
            return state.attempts.isEmpty ? .end : nil
        }
        // The total needs no exception, because a line that runs again has left room for itself.
        guard state.attempts.count < maxAttempts else { return nil }
        for index in 1...(self.command.jobs + (isStuck ? 1 : 0)) {
            for slot in hosts.map({ Slot(host: $0, index: index) })
            where state.attempts[slot] == nil {
                guard let key = try? Key(self.key(of: slot)), let line = state.window.startNext()
                else { return nil }
                let run = ForegroundRun(key, self.client, startsWithin: Self.startTimeout)
                state.attempts[slot] = Attempt(number: number, text: line.text, run: run)
                if state.usedSlots.insert(slot).inserted {
                    state.attempts[slot]?.clockStart -= self.connectTime
                }
                return .start(slot, number: number, text: line.text, run)
            }
        }
        return nil
    }

    private func key(of slot: Slot) -> String { "\(self.name)/\(slot.host)/\(slot.index)" }

    private func refreshHosts() {
        guard let list = try? self.client.run({ try await $0.call(EndpointRequest(.listHosts)) })
        else { return }
        let hosts = self.command.eligibleHosts(list)
        if !hosts.isEmpty { self.state.update { $0.hosts = hosts } }
    }

    /// Deletes the jobs of the slots.
    ///
    /// The cluster deletes any that remain after a day.
    private func deleteJobs() {
        let (slots, isLate) = self.state.update { ($0.usedSlots, !$0.abandoned.isEmpty) }
        guard !slots.isEmpty else { return }
        let usual = self.command.timeLimit == nil ? .seconds(30) : CommandDeadline.gracePeriod
        let request = BulkJobDeletionRequest(keys: slots.map(self.key))
        _ = try? self.client.send(
            try EndpointRequest(.deleteJobs, body: request),
            timeout: isLate ? Self.lateDeletionTimeout : usual)
    }

    private static var threadFailure: CommandFailure {
        CommandFailure(
            summary: "cannot create a thread", why: "",
            next: "lower -j, or raise the process limit ('ulimit -u')", exitStatus: .system)
    }

    // MARK: Attempts

    private func attempt(_ text: [UInt8], _ number: Int, in slot: Slot, _ run: ForegroundRun) {
        var ending = Ending(outcome: .succeeded)
        do {
            let job = try self.command.makeJob(
                text, number: number, slot: slot.index, on: slot.host)
            let end = try run.run(job) { self.receive(.output($0, $1), of: number, in: slot) }
            if end.wasLost {
                ending.outcome = .failed("lost with its host \(slot.host)", mayRetry: true)
                ending.hostFailure = "\(slot.host) was lost"
            } else if end.shellExitStatus != 0 {
                ending.outcome = .failed(Formatting.outcome(end), mayRetry: true)
                ending.status = end.shellExitStatus
            } else if !run.isOutputComplete {
                ending.outcome = .failed("some of its output is missing", mayRetry: true)
            } else {
                ending.status = 0
            }
        } catch let failure as EachCommand.InvalidLine {
            ending.outcome = .failed(failure.reason, mayRetry: false)
            ending.status = ExitStatusCode.badData.rawValue
        } catch let failure as CommandFailure where failure.exitStatus == .notRunning {
            ending.outcome = .notStarted
            ending.hostFailure = "\(slot.host) did not start a command in time"
        } catch let failure as APIFailure where failure.exitStatus == .notPermitted {
            // Every other line would be refused too.
            self.state.update { $0.fail(failure) }
            ending.outcome = .canceled
        } catch {
            // The command may still be running, so the line is not repeated.
            ending.outcome = .failed("\(error)", mayRetry: false)
            ending.hostFailure = "\(error)"
        }
        self.finish(slot, ending)
    }

    /// Records and logs the result of the attempt in `slot`, unless it already has one.
    private func finish(_ slot: Slot, _ ending: Ending) {
        var ending = ending
        let result = self.state.update { state -> (attempt: Attempt, isFinal: Bool)? in
            // The late end of an abandoned attempt only shows that its host responds again.
            if !ending.isAbandoned, state.abandoned.remove(slot) != nil { return nil }
            guard let attempt = state.attempts[slot], !attempt.hasEnded else { return nil }
            state.attempts[slot]?.hasEnded = true
            if attempt.hasTimedOut {
                self.applyTimeout(
                    to: &ending, hasOtherHost: state.usableHosts.contains { $0 != slot.host })
            } else if attempt.canceledAt != nil || TerminationSignalRecorder.exitStatus != nil,
                ending.status != 0 || attempt.hasDroppedOutput, !ending.isAbandoned
            {
                ending.outcome = .canceled
            }
            if let failure = ending.hostFailure { state.lastHostFailure = failure }
            if ending.isAbandoned {
                state.abandoned.insert(slot)
            } else if ending.hostFailure != nil {
                state.excludedUntil[slot.host] = .now + Self.hostExclusionTime
            }
            let isFinal = state.window.finish(attempt.number, ending.outcome)
            if let halt = self.command.halt, state.window.failedCount >= halt.failures {
                if !state.window.isClosed {
                    state.window.append(
                        .notice("halting; no more lines are started"), to: attempt.number)
                }
                if halt.stopsRunningCommands { state.cancelAll() } else { state.window.close() }
            }
            return (attempt, isFinal)
        }
        guard let (attempt, isFinal) = result else { return }
        do {
            if isFinal {
                try self.log?.record(
                    attempt.text, number: attempt.number, host: slot.host,
                    duration: .now - attempt.start, status: ending.status)
            }
        } catch {
            self.state.update { $0.fail(error) }
        }
        self.state.update { $0.attempts[slot] = nil }
    }

    /// Changes the ending of an attempt whose timeout has expired.
    private func applyTimeout(to ending: inout Ending, hasOtherHost: Bool) {
        let text = "timed out after \(DurationFormat.format(self.command.timeLimit ?? .zero))"
        switch ending.outcome {
        // A host that is down must not fail a line that another host can run.
        case .notStarted where hasOtherHost: return
        case .notStarted:
            ending.outcome = .failed("\(text), before it started", mayRetry: true)
            ending.hostFailure = nil
        case .failed(let reason, mayRetry: false):
            ending.outcome = .failed("\(text); \(reason)", mayRetry: false)
        case .failed, .succeeded, .canceled: ending.outcome = .failed(text, mayRetry: true)
        }
        ending.status = Self.timeoutStatus
    }

    /// Buffers a command's output, and blocks while there is no room for it.
    private func receive(_ chunk: EachWindow.Chunk, of number: Int, in slot: Slot) {
        var blockedAt: ContinuousClock.Instant?
        self.state.wait { state -> Void? in
            guard let attempt = state.attempts[slot], !attempt.hasEnded else { return () }
            let hasRoom = state.window.hasRoomForOutput(of: number)
            if let since = blockedAt.take() { state.attempts[slot]?.clockStart += .now - since }
            let isCanceled = attempt.canceledAt != nil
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
        do {
            while let (line, number) = try input.nextItem() {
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
