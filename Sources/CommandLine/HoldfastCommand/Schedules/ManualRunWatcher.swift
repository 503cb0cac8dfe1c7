internal import Glibc
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCalendar
internal import HoldfastCore
internal import Synchronization

/// Waits for the outcome of a manual run, and shows its output on standard error.
struct ManualRunWatcher {
    /// How long to keep asking while the agent or the quorum is unavailable.
    private static let outageTimeout = Duration.seconds(60)
    private static let retryDelayMicroseconds: useconds_t = 200_000

    private let key: Key
    private let client: HoldfastClient
    private let formatter: RelativeTimeFormatter
    /// The token of the last attempt whose output was shown.
    private var shownToken: Token?

    init(_ key: Key, _ formatter: RelativeTimeFormatter, _ client: HoldfastClient) {
        (self.key, self.formatter, self.client) = (key, formatter, client)
    }

    /// Waits until the manual run that was requested at `time` has an outcome.
    mutating func outcome(ofRunAt time: String) throws(APIFailure) -> ScheduleTickDocument {
        var (answeredAt, state) = (ContinuousClock.now, "")
        let (key, client, formatter) = (self.key, self.client, self.formatter)
        var job: KeyDocument?
        while true {
            do throws(APIFailure) {
                // The job is read first, so that any later change of the run ends the next wait.
                if let seen = job.take() {
                    job = try client.nextState(after: seen)
                } else {
                    job = try client.send(EndpointRequest(.getKey, key.text))
                }
                let tick = try client.send(
                    EndpointRequest(.explainTick, key.text).with(.tickTime, time))
                guard tick.isManual else {
                    state = "it is no longer in the history; raise 'history_limit'"
                    break
                }
                self.showOutput(of: tick)
                guard [.pending, .running].contains(tick.outcome) else { return tick }
                answeredAt = .now
                state =
                    "it is "
                    + TerminalSanitizer.sanitize(formatter.replacingTimestamps(in: tick.text))
            } catch {
                state = "\(error.summary): \(error.why)"
                // The run continues while the agent restarts.
                guard [.unavailable, .temporary].contains(error.exitStatus),
                    answeredAt.duration(to: .now) < Self.outageTimeout
                else { break }
                usleep(Self.retryDelayMicroseconds)
            }
            guard CommandDeadline.remaining != .zero else { break }
        }
        throw APIFailure(
            status: 504, summary: "stopped waiting for the run of '\(key)'", why: state,
            next: "the run was not canceled; see 'holdfast history \(shell: key)' for its "
                + "result", exit: .temporary)
    }

    /// Shows the output of an attempt that has started, until it ends.
    private mutating func showOutput(of tick: ScheduleTickDocument) {
        guard let token = tick.token, tick.started != nil, tick.outcome != .failedToStart,
            token > self.shownToken ?? 0
        else { return }
        // An attempt can begin and end between two reads.
        var filter = JobLogReadOptions(runs: (self.shownToken.map { $0 + 1 } ?? token)...token)
        if self.shownToken == nil, tick.attempts ?? 1 > 1, let time = Timestamp.parse(tick.tick) {
            (filter.runs, filter.since) = (0...token, time)
        }
        filter.followsUntilExit = tick.outcome == .running
        self.shownToken = token
        let escaper = Mutex(OutputEscaper())
        do {
            try LogSelection(filter: filter).read(
                self.key, with: self.client
            ) { chunk in
                if let reason = chunk.missing {
                    Output.error(
                        TerminalSanitizer.sanitize(
                            "holdfast: the output from \(chunk.host) is unavailable: \(reason)"))
                }
                Output.write(escaper.withLock { $0.escape(chunk.bytes) }, to: .standardError)
            }
        } catch  where CommandDeadline.remaining != .zero {
            Output.error(TerminalSanitizer.sanitize("holdfast: \(error.summary): \(error.why)"))
        } catch {}
    }
}
