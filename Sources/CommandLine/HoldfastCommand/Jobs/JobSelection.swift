internal import ArgumentParser
internal import Glibc
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastRecords

/// The jobs that the names, patterns and templates of a command line select.
struct JobSelection {
    static let help = ArgumentHelp(
        "Job names, quoted patterns such as 'web*', or templates such as worker@.", valueName: "key"
    )

    /// The selected jobs, without duplicates.
    private(set) var keys: [Key] = []
    /// The cached status of each job that a pattern or a template has selected.
    private(set) var statuses: [Key: KeyDocument] = [:]
    /// Whether the command line names exactly one job, so that the output need not repeat its name.
    private(set) var isSingle: Bool
    private let verb: String

    /// Selects jobs.
    ///
    /// - Parameters:
    ///   - patterns: The arguments of the command.
    ///   - verb: The action, which completes "cannot …".
    ///   - client: The client for the agent.
    ///   - isSuitable: Returns whether a pattern or a template selects a matching job.
    /// - Throws: `CommandFailure` if a pattern selects nothing, or `APIFailure` if one of several
    ///   named jobs does not exist.
    init(
        _ patterns: [KeyPattern], to verb: String, _ client: HoldfastClient,
        where isSuitable: (KeyDocument) -> Bool = { _ in true }
    ) throws {
        (self.verb, self.isSingle) = (verb, patterns.count == 1)
        var seen = Set<Key>()
        for pattern in patterns {
            var keys: [Key] = []
            if let key = try Self.namedKey(pattern, client) {
                // A misspelled name must not leave the command half done.
                if patterns.count > 1 { _ = try client.send(EndpointRequest(.getKey, key.text)) }
                keys = [key]
            } else {
                let matches = try client.jobs(matching: pattern)
                // Advice that names a job must not affect others, even if its name looks like a pattern.
                let named = matches.filter { $0.key.utf8.elementsEqual(pattern.description.utf8) }
                if named.isEmpty { self.isSingle = false }
                for job in named.isEmpty ? matches : named {
                    try job.requireReadable(
                        "cannot \(verb) \(TerminalSanitizer.shellQuote(pattern.description))")
                }
                for job in named.isEmpty ? matches.filter(isSuitable) : named {
                    let key = try Key(job.key)
                    keys.append(key)
                    self.statuses[key] = job
                }
                guard !keys.isEmpty else {
                    throw CommandFailure(
                        summary:
                            "cannot \(verb) \(TerminalSanitizer.shellQuote(pattern.description))",
                        why: matches.isEmpty
                            ? "no matching jobs"
                            : "the command does not apply to any matching job in its present state",
                        next: "run 'holdfast ps' to list the jobs, and name them",
                        exitStatus: .unknownKey)
                }
            }
            self.keys += keys.filter { seen.insert($0).inserted }
        }
    }

    /// Returns the job that an argument names, or `nil` if it is a pattern.
    private static func namedKey(_ pattern: KeyPattern, _ client: HoldfastClient) throws -> Key? {
        // A backslash is an escape, unless a job has it in its name.
        if pattern.description.contains("\\"), let exact = try? Key(pattern.description) {
            do throws(APIFailure) {
                _ = try client.send(EndpointRequest(.getKey, exact.text))
                return exact
            } catch {
                guard error.exitStatus == .unknownKey else { throw error }
            }
        }
        return pattern.isLiteral ? try Key(pattern.prefix) : nil
    }

    /// Moves the jobs that are not running to the front, because their failure costs nothing.
    mutating func sortRunningJobsLast() {
        let isRunning = { [statuses] (key: Key) in
            statuses[key].map { $0.works == true || $0.state == .running } ?? true
        }
        self.keys = self.keys.filter { !isRunning($0) } + self.keys.filter(isRunning)
    }

    /// Acts on the jobs in turn, each with its own timeout, and stops at the first failure.
    func forEachUntilFailure(_ body: (Key) throws -> Void) throws {
        for (index, key) in self.keys.enumerated() {
            if index > 0 { CommandDeadline.restart() }
            do {
                try body(key)
            } catch {
                let rest = self.keys.dropFirst(index + 1).map(\.text)
                if !rest.isEmpty {
                    Output.error("holdfast: did not \(self.verb) \(Formatting.names(rest))")
                }
                throw error
            }
        }
    }

    /// Acts on all jobs, reports each failure, and exits with the status of the first.
    func forEach(_ body: (Key) throws -> Void) throws {
        guard self.keys.count > 1 else { return try self.forEachUntilFailure(body) }
        var status: ExitStatusCode?
        try self.forEachUntilFailure { key in
            do {
                try body(key)
            } catch let failure as any UserFacingError where failure.exitStatus != .unavailable {
                Output.report(failure)
                status = status ?? failure.exitStatus
            }
        }
        if let status { throw ExitCode(status.rawValue) }
    }
}

extension HoldfastClient {
    /// Returns the jobs and queues that match a pattern, with `worker@2` before `worker@10`.
    ///
    /// The internal jobs of queues and alerts match only a pattern that starts with their prefix.
    func jobs(matching pattern: KeyPattern) throws -> [KeyDocument] {
        var jobs: [KeyDocument] = []
        try self.forEachPage(matching: pattern, withJobs: true) { page in
            // A key without a job definition is a lock.
            jobs += page.filter {
                $0.desiredState != .absent
                    && ReservedKeyPrefixes.contains($0.key)
                        == ReservedKeyPrefixes.contains(pattern.prefix)
            }
        }
        return jobs.map { job in
            let name = job.key.utf8.reversed().drop { (0x30...0x39).contains($0) }.reversed()
            return (
                order: (
                    ByteEqualString(String(decoding: name, as: UTF8.self)), job.key.utf8.count,
                    ByteEqualString(job.key)
                ), job: job
            )
        }.sorted { $0.order < $1.order }.map(\.job)
    }

    /// Throws if the run in `document`, or a later one, has failed.
    func requireNoFailure(since document: KeyDocument) throws {
        let status = try self.wait { try await $0.describe(document.key, stale: true) }
        guard let run = document.token.flatMap(status.failure) else { return }
        throw CommandFailure(
            summary: "job '\(document.key)' failed",
            why: "it did not stay running: \(Formatting.outcome(run))",
            next: "run 'holdfast show \(shell: document.key)' for the cause", exitStatus: .negative)
    }

    /// Throws if a job that has just become ready does not stay so for the minimum healthy time.
    func requireStable(_ document: KeyDocument) throws {
        guard document.phase == .running, let token = document.token else { return }
        let time = try ApplyOptions.defaultMinHealthyTime()
        CommandDeadline.extend(toLeave: time)
        var tracker = RolloutTracker(
            [.init(document.key, above: token - 1)], minHealthyTime: time, timeout: nil)
        var status = document
        let start = ContinuousClock.now
        while true {
            if let outcome = tracker.update([document.key: status], at: start.duration(to: .now))
                .first
            {
                guard !outcome.isSuccess else { return }
                throw CommandFailure(
                    summary: "job '\(document.key)' failed", why: "it \(outcome.text)",
                    next: outcome.hint
                        ?? "run 'holdfast show \(shell: document.key)' for the cause",
                    exitStatus: .negative)
            }
            usleep(100_000)
            status = try self.wait { try await $0.describe(document.key, stale: true) }
        }
    }
}
