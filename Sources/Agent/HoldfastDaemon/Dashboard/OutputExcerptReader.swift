import HoldfastAPI
import HoldfastCore
import HoldfastServer
import NIOCore

/// Reads the end of a job's output for the dashboard, with bounds on time and memory.
///
/// Confined to the API loop.
final class OutputExcerptReader {
    /// The most that one read returns, and how long it waits for other hosts.
    struct Bounds {
        static let onPage = Self(lines: 200, bytes: 64 * 1024, time: .seconds(1))
        static let plain = Self(lines: 10_000, bytes: 1024 * 1024, time: .seconds(5))

        var lines: Int
        var bytes: Int
        var time: TimeAmount
    }

    /// The maximum number of concurrent reads for one user.
    ///
    /// All clients of the `http` address count as one user.
    private static let maxReadsPerUser = 8

    private let jobs: JobService
    private var readCounts: [UInt32: Int] = [:]

    init(_ jobs: JobService) { self.jobs = jobs }

    /// Calls `completion` with the last output of one run, or of all runs if `run` is `nil`.
    ///
    /// The result is a failure with status 403 if the client may not read the job's output.
    func read(
        _ key: Key, run: Token?, _ bounds: Bounds, for request: DashboardRequest,
        _ completion: @escaping ReplyHandler<String>
    ) {
        let denial = request.denied("cannot show the output of '\(key)'")
        // The other errors of a read can name users, and a non-voter asks a quorum for the key.
        guard request.redaction.seesSecrets || request.api.anonymousVisibility == nil else {
            return completion(.failure(denial))
        }
        let user = request.api.peer.quotaID
        guard self.readCounts[user, default: 0] < Self.maxReadsPerUser else {
            return completion(
                .failure(
                    APIFailure(
                        status: 503, summary: "cannot read the output of '\(key)'",
                        why: "too many reads are in progress", next: "reload the page",
                        exit: .temporary)))
        }
        self.readCounts[user, default: 0] += 1
        var (tail, formatter) = (
            OutputTail(limit: bounds.bytes), LogTextFormatter(namesFirstRun: run == nil)
        )
        let mask = SecretMask(
            self.jobs.node.cache.keys[key]?.record.job?.spec.environment.map(\.value) ?? [])
        var (isFinished, cancel, timer) = (false, Cancellation?.none, Scheduled<Void>?.none)
        func finish(_ failure: APIFailure?) {
            guard !exchange(&isFinished, with: true) else { return }
            timer.take()?.cancel()
            cancel.take()?()
            self.readCounts[user, default: 1] -= 1
            if self.readCounts[user] == 0 { self.readCounts[user] = nil }
            completion(failure.map { .failure($0) } ?? .success(mask.apply(to: tail.text)))
        }
        timer = self.jobs.node.loop.assumeIsolated().scheduleTask(in: bounds.time) {
            tail.append(Array("\n[holdfast: timed out; run 'holdfast logs' for the rest]\n".utf8))
            finish(nil)
        }
        let filter = JobLogReadOptions(runs: run.map { $0...$0 } ?? 0...Token.max)
        let stop = self.jobs.logs(key, LogQuery(lines: bounds.lines, filter: filter)) { owner in
            request.redaction.seesSecrets || request.redaction.owns(jobOf: owner) ? nil : denial
        } _: { event in
            switch event {
            case .opened: break
            case .element(let element): tail.append(formatter.bytes(of: element))
            case .backlog(let next):
                while let element = next() { tail.append(formatter.bytes(of: element)) }
            case .ended(let failure): finish(failure)
            }
        }
        if isFinished { stop() } else { cancel = stop }
    }
}
