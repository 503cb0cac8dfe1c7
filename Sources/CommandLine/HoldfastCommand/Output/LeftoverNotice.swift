internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore

/// Tells a user who waits for a run that only its leftover processes keep it alive.
struct LeftoverNotice {
    /// The guard names the leftovers of a run once in this time.
    private static let interval = Duration.seconds(1)
    /// The maximum number of jobs that one check reads.
    private static let jobLimit = 8

    private var checkedAt = ContinuousClock.now
    /// The token of the latest run that was reported, by the key of its job.
    private var reportedRuns: [String: Token] = [:]

    /// Prints the leftovers of a job's run, unless it has none or they were printed before.
    mutating func report(_ job: KeyDocument, as name: String? = nil) {
        guard let text = job.statusText, text.hasPrefix(OrphanProcessPolicy.waitingPrefix),
            let token = job.token, self.reportedRuns.updateValue(token, forKey: job.key) != token
        else { return }
        Output.error(TerminalSanitizer.sanitize("holdfast: \(name ?? "'\(job.key)'"): \(text)"))
    }

    /// Reads a sample of the jobs that `keys` returns and reports them, at most once a second.
    mutating func check(_ client: HoldfastClient, _ keys: () -> [String]) {
        guard self.checkedAt.duration(to: .now) >= Self.interval else { return }
        for key in keys().shuffled().prefix(Self.jobLimit) {
            let job = try? client.wait { try await $0.describe(key, stale: true) }
            if let job { self.report(job) }
        }
        self.checkedAt = .now
    }
}
