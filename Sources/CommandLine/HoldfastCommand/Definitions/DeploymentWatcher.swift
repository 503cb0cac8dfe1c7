internal import Glibc
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore

/// Follows a deployment that the cluster performs, and reports its progress on standard error.
struct DeploymentWatcher {
    typealias Row = ApplyResult.JobResult

    /// The number of jobs up to which their outcomes are fetched while the deployment is open.
    private static let liveJobLimit = 1000
    /// How long the agent or the quorum may be away, as during an upgrade, before the command gives up.
    private static let patience = Duration.seconds(15)

    /// How long a tick that is about to start may delay the request.
    private static let tickPatience = Duration.seconds(5)

    private let client: HoldfastClient
    private(set) var deployment: DeploymentDocument
    /// The planned effect on each job, until a list of the deployment's jobs replaces it.
    private(set) var rows: [Row]
    private let indices: [ByteEqualString: Int]
    /// The jobs that the deployment changes or watches, once they were listed.
    private var listed: Set<Int> = []
    private var reported: Set<Int> = []

    /// Starts a deployment with `submit`, after which an interrupt says that it continues.
    ///
    /// - Throws: `APIFailure` if the deployment was refused, or may not have been committed.
    init(
        of source: String, _ client: HoldfastClient,
        submit: @escaping @Sendable (HoldfastClient) async throws -> ApplyResult
    ) throws {
        InterruptNotice.set(
            "holdfast: if the deployment has begun, it continues; see 'holdfast status'")
        let result = try TerminalWaitNotice.during("the cluster to accept \(source)") {
            try Self.submit(submit, client)
        }
        (self.client, self.deployment, self.rows) = (client, result.deployment, result.results)
        self.indices = Dictionary(result.results.enumerated().map { (ByteEqualString($1.key), $0) })
        { $1 }
    }

    /// Sends the request, and repeats it for a moment while it is refused for a tick that waits (C47).
    private static func submit(
        _ request: @escaping @Sendable (HoldfastClient) async throws -> ApplyResult,
        _ client: HoldfastClient
    ) throws -> ApplyResult {
        var deadline = ContinuousClock.Instant?.none
        var pause = Duration.milliseconds(100)
        while true {
            do {
                return try client.wait(checkWith: "holdfast status", for: request)
            } catch {
                let end = deadline ?? .now + Self.tickPatience
                guard error.document.options == ["--skip-ticks"], ContinuousClock.now < end else {
                    throw error
                }
                usleep(useconds_t(pause.wholeNanoseconds / 1000))
                deadline = end
                pause = min(pause * 2, .milliseconds(700))
                CommandDeadline.restart()
            }
        }
    }

    /// Waits for the end of the deployment, or only for one look at its jobs if `waits` is not set.
    ///
    /// - Parameters:
    ///   - waits: Whether to wait for the end.
    ///   - remedy: How to take the deployment back, if that is possible.
    ///   - report: Receives the jobs whose outcome has become known, and finally all others.
    /// - Throws: `CommandFailure` with status 75 if the outcome cannot be read.
    mutating func follow(
        waits: Bool, remedy: String?, report: ([Row], DeploymentDocument) throws -> Void
    ) throws {
        let number = self.deployment.number
        let notice = "holdfast: deployment \(number) continues; see 'holdfast status'"
        InterruptNotice.set(notice + (remedy.map { ", or \($0)" } ?? ""))
        defer { InterruptNotice.set(nil) }
        var seen: DeploymentDocument?
        var leftovers = LeftoverNotice()
        var (changedAt, shown) = (ContinuousClock.now, DeploymentDocument?.none)
        while true {
            let now = self.deployment
            let isLast = now.ended != nil || !waits
            if now != seen {
                let isNew = now.done != seen?.done || now.state != seen?.state
                if now.jobs > 0, now.jobs <= Self.liveJobLimit ? isNew : isLast && waits {
                    try self.fetchJobs()
                }
                if now.waitingFor != seen?.waitingFor { changedAt = .now }
                if now.state == .reverting, seen?.state != .reverting {
                    Output.error("holdfast: deployment \(number) has failed, and is being reverted")
                }
                seen = now
                try report(self.takeFinishedRows(isLast: isLast), now)
            }
            guard !isLast else { break }
            leftovers.check(self.client) { self.rows.filter { $0.runs == nil }.map(\.key) }
            // A log shows only the long waits.
            let delay: Duration = Output.errorIsTerminal ? .milliseconds(700) : .seconds(10)
            if changedAt.duration(to: .now) >= delay, now != shown,
                now.waitingFor != nil || now.jobs > Self.liveJobLimit
            {
                shown = now
                let text =
                    "\(now.done) of \(now.jobs) done"
                    + (now.waitingFor.map { ", waiting for \($0)" } ?? "")
                Output.error("holdfast: deployment \(number): \(TerminalSanitizer.sanitize(text))")
            }
            self.deployment = try self.retrying { client in
                try client.run { try await $0.deployment(number, wait: .milliseconds(200)) }
            }
        }
        if self.deployment.ended == nil { Output.error(notice) }
    }

    /// Throws if the deployment was superseded or abandoned.
    func requireOwnOutcome() throws(CommandFailure) {
        let deployment = self.deployment
        guard deployment.ended != nil, ![.succeeded, .failed].contains(deployment.state) else {
            return
        }
        guard let successor = deployment.supersededBy else {
            throw CommandFailure(
                summary: "deployment \(deployment.number) has not finished",
                why: deployment.failure ?? "it was ended",
                next: "see 'holdfast ps', and run the command again to finish it",
                exitStatus: .negative)
        }
        throw CommandFailure(
            summary: "deployment \(deployment.number) was superseded",
            why:
                "the later deployment \(successor) has some of the same jobs, so this one has stopped",
            next: "see 'holdfast status'; run this command again only to replace that deployment",
            exitStatus: .negative)
    }

    private mutating func fetchJobs() throws {
        let request = EndpointRequest(.listDeploymentJobs, "\(self.deployment.number)")
        let jobs = try self.retrying { client in
            var jobs: [Row] = []
            try client.forEachPage(of: request) {
                CommandDeadline.restart()
                jobs += $0
            }
            return jobs
        }
        for var job in jobs {
            guard let index = self.indices[ByteEqualString(job.key)] else { continue }
            job.previousSet = job.outcome == .deferred ? nil : self.rows[index].previousSet
            job.restoredRevision = self.rows[index].restoredRevision
            if job.outcome == .deferred, self.deployment.ended == nil {
                job.skippedTicks = self.rows[index].skippedTicks
            }
            self.rows[index] = job
            self.listed.insert(index)
        }
    }

    private mutating func takeFinishedRows(isLast: Bool) -> [Row] {
        var finished: [Row] = []
        for index in self.rows.indices {
            let row = self.rows[index]
            let isSkipped =
                row.outcome == .unchanged && !self.listed.isEmpty && !self.listed.contains(index)
            guard isLast || isSkipped || row.runs != nil else { continue }
            if isLast, !self.listed.contains(index), row.outcome != .unchanged,
                self.deployment.ended != nil, self.deployment.state != .succeeded
            {
                // Another deployment has taken the job over.
                self.rows[index].outcome = .unknown
            }
            // A job can fail after it has succeeded, and is then reported again.
            let id = row.runs == false ? -1 - index : index
            if self.reported.insert(id).inserted { finished.append(self.rows[index]) }
        }
        return finished
    }

    /// Repeats a read while the agent or the quorum is away for a moment.
    private func retrying<Value>(_ read: (HoldfastClient) throws -> Value) throws(CommandFailure)
        -> Value
    {
        let deadline =
            ContinuousClock.now + min(CommandDeadline.limit ?? Self.patience, Self.patience)
        while true {
            // The timeout is for each wait of the deployment, which the cluster enforces.
            CommandDeadline.restart()
            do {
                return try read(self.client)
            } catch {
                let failure = error as? any UserFacingError
                guard ContinuousClock.now < deadline,
                    [.unavailable, .temporary].contains(failure?.exitStatus)
                else {
                    throw CommandFailure(
                        summary: "the outcome of deployment \(self.deployment.number) is unknown",
                        why: failure?.why ?? "\(error)",
                        next:
                            "the deployment does not need this command; see 'holdfast status' and 'holdfast events'",
                        exitStatus: .temporary)
                }
                usleep(250_000)
            }
        }
    }
}
