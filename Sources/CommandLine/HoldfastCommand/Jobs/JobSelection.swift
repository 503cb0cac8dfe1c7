internal import ArgumentParser
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastJSON
internal import HoldfastRecords
internal import HoldfastSpec

/// The jobs that the names, patterns and templates of a command line select.
struct JobSelection {
    static let help = ArgumentHelp(
        "Job names, quoted patterns such as 'web*', or templates such as worker@.", valueName: "key"
    )

    /// The selected jobs, without duplicates.
    private(set) var keys: [Key] = []
    /// The cached status of each job that a pattern or a template has selected.
    private(set) var statuses: [Key: KeyDocument] = [:]
    /// The jobs that only the pattern `*` selects, which opens or closes a maintenance window (C40).
    private(set) var windowKeys: Set<Key> = []
    /// Whether an argument is that pattern.
    private(set) var hasWindow = false
    /// The jobs that an argument names exactly.
    private(set) var namedKeys: Set<Key> = []
    /// Whether the command line names exactly one job, so that the output need not repeat its name.
    private(set) var isSingle: Bool
    /// The jobs whose request was sent ahead of their turn, and may have taken effect.
    var requested: Set<Key> = []
    private let verb: String

    /// Selects jobs.
    ///
    /// - Parameters:
    ///   - patterns: The arguments of the command.
    ///   - verb: The action, which completes "cannot …".
    ///   - client: The client for the agent.
    ///   - stale: Whether the host's cached list suffices without a quorum.
    ///   - changesWindow: Whether `*` opens or closes the window, so that it need not select a job.
    ///   - isSuitable: Returns whether a pattern or a template selects a matching job.
    /// - Throws: `CommandFailure` if a pattern selects nothing, or `APIFailure` if one of several
    ///   named jobs does not exist.
    init(
        _ patterns: [KeyPattern], to verb: String, _ client: HoldfastClient, stale: Bool = false,
        changesWindow: Bool = false, where isSuitable: (KeyDocument) -> Bool = { _ in true }
    ) throws {
        (self.verb, self.isSingle) = (verb, patterns.count == 1)
        var seen = Set<Key>()
        for pattern in try Self.resolve(patterns, client) {
            var (keys, isNamed) = ([Key](), true)
            if pattern.isLiteral {
                let key = try Key(pattern.prefix)
                // A misspelled name must not leave the command half done.
                if patterns.count > 1 { _ = try client.send(EndpointRequest(.getKey, key.text)) }
                keys = [key]
            } else {
                let matches = try client.jobs(matching: pattern, stale: stale)
                // A stored template is a job itself.
                let named = matches.filter { $0.key.utf8.elementsEqual(pattern.description.utf8) }
                if named.isEmpty { (self.isSingle, isNamed) = (false, false) }
                for job in named.isEmpty ? matches : named {
                    try job.requireReadable(
                        "cannot \(verb) \(TerminalSanitizer.shellQuote(pattern.description))")
                }
                for job in named.isEmpty ? matches.filter(isSuitable) : named {
                    let key = try Key(job.key)
                    keys.append(key)
                    self.statuses[key] = job
                }
                guard !keys.isEmpty || (changesWindow && pattern.description == "*") else {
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
            let added = keys.filter { seen.insert($0).inserted }
            self.keys += added
            if isNamed { self.namedKeys.formUnion(keys) }
            if !isNamed, pattern.description == "*" {
                self.hasWindow = true
                self.windowKeys.formUnion(added)
            } else {
                self.windowKeys.subtract(keys)
            }
        }
    }

    /// Returns what the arguments of a command mean: one that is the name of a job is no pattern.
    ///
    /// Advice that names a job must not affect others, even if its name has `*`, `?` or `\`.
    static func resolve(_ patterns: [KeyPattern], _ client: HoldfastClient) throws -> [KeyPattern] {
        try patterns.map { pattern in
            let name = pattern.description
            guard name.utf8.contains(where: "*?\\".utf8.contains), (try? Key(name)) != nil else {
                return pattern
            }
            let first = try client.send(
                EndpointRequest(.listKeys).with(.prefix, name).with(.limit, 1).with(
                    .omitDefinitions, true
                ).with(.stale, true)
            ).keys.first
            guard let first, first.lock == nil, first.key.utf8.elementsEqual(name.utf8) else {
                return pattern
            }
            return KeyPattern(exactly: name)
        }
    }

    /// Puts each job after its dependencies, and otherwise first those that are not running.
    ///
    /// The failure of those costs nothing.
    mutating func sortForRestart(_ client: HoldfastClient) throws {
        for key in self.keys where self.statuses[key] == nil {
            do throws(APIFailure) {
                self.statuses[key] = try client.send(EndpointRequest(.getKey, key.text))
            } catch  where error.exitStatus != .unknownKey {
                var failure = error
                failure.document.message = "cannot \(self.verb) '\(key)'"
                if failure.document.code == ErrorCode.noQuorum.rawValue {
                    failure.document.hint = APIFailure.noQuorum("", reachable: 0, of: 1).next
                }
                throw failure
            } catch {}
        }
        let isRunning = { [statuses] (key: Key) in
            statuses[key].map { $0.works == true || $0.state == .running } ?? true
        }
        let keys = self.keys.filter { !isRunning($0) } + self.keys.filter(isRunning)
        let jobs = keys.map { (key: $0, dependencies: self.dependencies(of: $0)) }
        self.keys = jobs.dependencyLevels.flatMap { $0.sorted() }.map { keys[$0] }
    }

    /// Returns the dependencies of a job whose status is known.
    func dependencies(of key: Key) -> [Key] {
        self.statuses[key]?.job.map { DependencyGraph.Vertex($0).dependencies } ?? []
    }

    /// Acts on the jobs in turn, each with its own timeout, and stops at the first failure.
    ///
    /// `body` receives only the first of the jobs that `group` maps to the same name.
    func forEachUntilFailure(grouping group: (Key) -> Key = { $0 }, _ body: (Key) throws -> Void)
        throws
    {
        var done = Set<Key>()
        for (index, key) in self.keys.enumerated() where done.insert(group(key)).inserted {
            if index > 0 { CommandDeadline.restart() }
            do {
                try body(key)
            } catch {
                let rest = self.keys.filter {
                    !done.contains(group($0)) && !self.requested.contains($0)
                }.map(\.text)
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
    func jobs(matching pattern: KeyPattern, stale: Bool = false) throws -> [KeyDocument] {
        var jobs: [KeyDocument] = []
        try self.forEachPage(matching: pattern, withJobs: true, stale: stale) { page in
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
}

extension KeyDocument {
    /// Whether the job has `restart: never`, which even a redacted definition shows.
    var neverRestarts: Bool {
        self.timeZone == nil && self.tasks == nil
            && self.job?.fields[JobField.restart.rawValue]?["policy"] == .string("never")
    }
}
