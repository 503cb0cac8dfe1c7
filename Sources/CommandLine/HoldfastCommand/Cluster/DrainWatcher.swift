internal import Glibc
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore

/// Waits for the services that leave drained hosts, whose moves the agents perform and limit in time (C32).
///
/// After `holdfast drain`, it also waits for the work that cannot move.
struct DrainWatcher {
    /// How long a drained host may take to notice that a blocked service can move.
    private static let reactionTime = Duration.milliseconds(1500)

    private let hosts: Set<String>
    private let client: HoldfastClient
    /// The services to leave out, or `nil` if the command itself has asked for the drain.
    private var ignored: Set<String>?

    init(hosts: Set<String>, client: HoldfastClient) { (self.hosts, self.client) = (hosts, client) }

    /// Excludes the services whose move has already failed.
    mutating func ignoreEarlierFailures() throws {
        self.ignored = Set(try self.fetch().filter { $0.move?.state == .failed }.map(\.key))
    }

    /// Returns once every moved service works, the awaited work has ended and, if the command has a timeout, the hosts are empty.
    ///
    /// - Throws: `CommandFailure` for the first failed move, once the others in progress have ended, or at the timeout.
    func wait() throws {
        let blocked = try TerminalWaitNotice.during("the services to move") { try self.watch() }
        for job in blocked.prefix(10) {
            Output.error(
                TerminalSanitizer.sanitize(
                    "warning: '\(job.key)' stays on \(job.host ?? ""): \(job.move?.reason ?? "")"))
        }
        if blocked.count > 10 {
            Output.error(
                "warning: \(Formatting.count(blocked.count - 10, "more service")) cannot move")
        }
    }

    /// Waits until the drain is over, and returns the services that cannot move.
    private func watch() throws -> [KeyDocument] {
        var (watched, activeAt) = ([String: String](), ContinuousClock.now)
        var failed: KeyDocument?
        var work = AwaitedWork(
            on: self.ignored == nil ? self.hosts : [],
            except: getenv("HOLDFAST_KEY").map { String(cString: $0) })
        var hasNamedWork = false
        while true {
            let (start, hasTimedOut) = (ContinuousClock.now, CommandDeadline.remaining == .zero)
            let keys = try self.fetch()
            // A service is followed even if another operation moves it on.
            for key in keys
            where key.move.map({ self.hosts.contains($0.from) || self.isHosted(key) }) == true {
                watched[key.key] = key.move?.from
            }
            let jobs = keys.filter {
                watched[$0.key] != nil && self.ignored?.contains($0.key) != true
            }.map { job in
                var job = job
                job.move = job.move ?? watched[job.key].flatMap { self.restart(of: job, from: $0) }
                return job
            }
            failed = failed ?? jobs.first { $0.move?.state == .failed }
            let moving = jobs.first { $0.move?.isInProgress == true }
            if let failed, moving == nil || hasTimedOut { throw Self.failure(of: failed) }
            if self.ignored == nil,
                let job = jobs.first(where: {
                    $0.move == nil && $0.phase == .running && self.isHosted($0)
                })
            {
                throw CommandFailure(
                    summary: "'\(job.key)' still runs on \(self.names)",
                    why: "the drain has ended, or the job can no longer move",
                    next: "check 'holdfast hosts', and run the command again",
                    exitStatus: .temporary)
            }
            let blocked = jobs.filter { $0.move?.state == .blocked && self.isHosted($0) }
            // A dependency that another drain is moving blocks a service only for a moment.
            let inProgress = Set(keys.filter { $0.move?.isInProgress == true }.map(\.key))
            if moving != nil
                || blocked.contains(where: { !inProgress.isDisjoint(with: $0.blockedBy ?? []) })
            {
                activeAt = .now
            }
            var remaining = work.unfinished(among: keys)
            if !remaining.isEmpty, !exchange(&hasNamedWork, with: true) {
                Output.error("waiting for \(Formatting.names(remaining.map(\.key))) to finish")
            }
            if CommandDeadline.limit != nil {
                let awaited = Set(remaining.map(\.key))
                remaining += keys.filter {
                    self.isHosted($0) && !awaited.contains($0.key) && $0.key != work.ownKey
                }
            }
            if moving == nil, remaining.isEmpty,
                blocked.isEmpty || activeAt + Self.reactionTime < start
            {
                for key in keys {
                    try key.requireReadable("\(self.names) is drained, but may not be empty")
                }
                return blocked
            }
            if hasTimedOut { throw self.timeout(remaining: remaining, moving: moving) }
            // Listing all keys is expensive in a large cluster.
            let pause = min(
                start.duration(to: .now) * 4, CommandDeadline.remaining ?? .seconds(60),
                .seconds(60))
            usleep(useconds_t(pause.wholeNanoseconds / 1000))
            // The drain cannot end before this key changes.
            let awaited = keys.first { $0.key == (moving ?? remaining.first)?.key }
            if awaited.flatMap({ try? self.client.nextState(after: $0) }) == nil { usleep(200_000) }
        }
    }

    /// Returns the progress of a service that has left its host without a move, as after a crash.
    private func restart(of job: KeyDocument, from host: String) -> KeyDocument.Move? {
        guard job.desiredState == .running, job.works != true, job.last?.hasSucceeded != true,
            job.timeZone == nil
        else { return nil }
        // One failure may have been the fault of the old host.
        let mayWork =
            job.failure == nil || job.host != nil || job.phase == .backoff && job.restarts <= 1
        return .init(state: mayWork ? .moving : .failed, from: host, reason: job.failure?.message)
    }

    private var names: String { self.hosts.sorted().joined(separator: ", ") }

    private func isHosted(_ key: KeyDocument) -> Bool {
        key.host.map(self.hosts.contains) == true
            || key.lock?.holders.contains { self.hosts.contains($0.host) } == true
    }

    private func fetch() throws -> [KeyDocument] {
        self.hosts.isEmpty
            ? []
            : try self.client.send(EndpointRequest(.listKeys).with(.omitDefinitions, true)).keys
    }

    private static func failure(of job: KeyDocument) -> CommandFailure {
        let host = job.move?.from ?? ""
        return CommandFailure(
            summary: "cannot move '\(job.key)' off \(host)", why: job.move?.reason ?? "",
            next:
                "do not shut \(host) down yet; see 'holdfast show \(shell: job.key)', fix the cause or stop the job, "
                + "and run 'holdfast drain \(shell: host)' to try again",
            exitStatus: .negative)
    }

    private func timeout(remaining: [KeyDocument], moving: KeyDocument?) -> CommandFailure {
        if remaining.isEmpty, let job = moving {
            return CommandFailure(
                summary: "\(self.names) is empty, but '\(job.key)' does not work elsewhere yet",
                why: "its state is \(job.stateText)" + (job.host.map { " on \($0)" } ?? "")
                    + (job.reason.map { ": \($0)" } ?? ""),
                next: "run the command again with a longer --timeout", exitStatus: .temporary)
        }
        let shown = remaining.prefix(5).map { job in
            job.key + (job.move?.reason.map { " (\($0))" } ?? "")
        }
        return CommandFailure(
            summary: "\(self.names) still has \(remaining.count) "
                + (remaining.count == 1 ? "job or lock" : "jobs or locks"),
            why: shown.joined(separator: ", ") + (remaining.count > 5 ? ", …" : ""),
            next: "the drain continues. Run the command again to wait longer, or see 'holdfast ps'",
            exitStatus: .temporary)
    }
}
