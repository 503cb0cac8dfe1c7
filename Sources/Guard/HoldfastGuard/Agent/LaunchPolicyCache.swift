import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux

/// Caches the launch policy of each user, and queues the requests that wait for a policy (G16).
///
/// A policy is the output of `holdfastd --print-policy`, which runs as a child of the guard. The
/// guard's thread never waits for it. Users are looked up again after each new agent connection. If
/// a lookup fails, the user's last policy stays in force.
final class LaunchPolicyCache {
    /// The action that the guard must take for a request.
    enum Decision {
        case handle(GuardRequest)
        case refuse(LaunchSpec)
        /// The rehearsal has only the allowed launches.
        case rehearse(Rehearsal, refused: [Token])
    }

    /// The parsed output of a lookup.
    ///
    /// `PrintPolicyCommand` describes the format.
    private enum LookupResult {
        case allowed(UInt32, LaunchPolicy)
        case denied(UInt32)
        case untrustedFile
        case failed(reason: String)
    }

    private struct Entry {
        /// The user's policy, or `nil` if the user is not allowed or no lookup has succeeded.
        var policy: LaunchPolicy?
        let lookupNumber: UInt64
        /// When to retry a failed lookup.
        var retryAt: ClockReading?
    }

    private struct Lookup {
        let helper: OutputCapturingChild
        /// The user to look up, or `nil` for the default job user.
        let userID: UInt32?
        let number: UInt64
        let deadline: ClockReading
    }

    private struct WaitingRequest {
        let request: GuardRequest
        /// The number of lookups that had been started when the request arrived.
        let lookupCount: UInt64
        let byteCount: Int
    }

    private static let entryLimit = 1024
    private static let waitingByteLimit = 32 * 1024 * 1024
    private static let lookupTimeoutSeconds: UInt32 = 30
    /// The shorter lookup timeout for a user who has a cached policy to fall back on.
    private static let refreshTimeoutSeconds: UInt32 = 5
    private static let retryPeriod = Duration.seconds(60)
    private static let lookupLimit = 4

    /// The lookup command, to which a user ID or `default` is appended.
    private let command: [String]
    private let allowedUsers: AllowedUsers
    private let poller: Poller
    private let eventData: UInt64
    private var entries: [UInt32: Entry] = [:]
    /// The waiting requests of each user, in order of arrival.
    ///
    /// No queue is empty.
    private var waiting: [UInt32: ArraySlice<WaitingRequest>] = [:]
    /// The user ID of each waiting launch.
    private var waitingLaunches: [RunID: UInt32] = [:]
    private var waitingByteCount = 0
    private var lookupCount: UInt64 = 0
    /// The number of lookups that were started before the current agent connected.
    private var outdatedCount: UInt64 = 0
    private var lookups: [Lookup] = []
    /// The finished lookups.
    ///
    /// They stay in the poller, which keeps waking the guard until no more requests can be decided.
    private var finishedLookups: [OutputCapturingChild] = []

    /// Creates a cache, or returns `nil` if the agent runs as root or as the guard's user and so
    /// needs no authorization.
    ///
    /// - Parameters:
    ///   - setup: The guard's command line and program path.
    ///   - allowedUsers: The users that `--users` allows.
    ///   - poller: Reports an event when `next` should be called.
    ///   - eventData: The data of that event.
    init?(
        _ setup: GuardProcessSettings, allowedUsers: AllowedUsers, poller: Poller, eventData: UInt64
    ) {
        guard let agent = setup.options.unprivilegedAgentUser else { return nil }
        self.command =
            [setup.path(ofSibling: "holdfastd"), "--config=\(setup.options.configurationPath)"]
            + ["--last-good=\(setup.options.lastGoodPath)"]
            + (setup.options.hasUserList ? ["--any-directory-owner"] : [])
            + ["--agent-user", "\(agent)", "--print-policy"]
        self.allowedUsers = allowedUsers
        self.poller = poller
        self.eventData = eventData
    }

    /// Whether the waiting requests use so much memory that the agent's connection should be
    /// closed.
    var isOverCapacity: Bool { self.waitingByteCount > Self.waitingByteLimit }

    /// Whether lookups or requests are pending.
    ///
    /// If so, call `next` periodically to enforce the lookup timeouts.
    var isBusy: Bool { !self.lookups.isEmpty || !self.waiting.isEmpty }

    /// Discards the waiting requests, kills the running lookups, and marks all policies as
    /// outdated.
    func reset() {
        self.outdatedCount = self.lookupCount
        self.waiting = [:]
        self.waitingLaunches = [:]
        self.waitingByteCount = 0
        self.finishedLookups += self.lookups.map(\.helper)
        self.lookups = []
        self.releaseFinishedLookups()
    }

    /// Starts the lookup of the default job user.
    func prefetch() { self.startLookup(for: nil) }

    /// Returns the decision for a new request, or `nil` if the request must wait for a lookup.
    func submit(_ request: GuardRequest) -> Decision? {
        var byteCount = 512
        let userID: UInt32
        switch request {
        case .launch(let spec):
            userID = spec.userID
            if let allowed = self.apply(to: spec) {
                if let retryAt = self.entries[userID]?.retryAt, Clocks.read().hasReached(retryAt) {
                    self.startLookup(for: userID)
                }
                return .handle(.launch(allowed))
            }
            self.waitingLaunches[spec.name] = userID
            byteCount += spec.approximateByteCount
        case .rehearse(let rehearsal):
            guard let first = rehearsal.launches.first else { return self.decision(on: rehearsal) }
            userID = first.userID
            byteCount += rehearsal.launches.reduce(0) { $0 + $1.approximateByteCount }
        case .stop(let name, _):
            guard let user = self.waitingLaunches[name] else { return .handle(request) }
            userID = user
        // A revocation or retirement may overtake a waiting launch. The launch is then rejected
        // (G5).
        default: return .handle(request)
        }
        self.waiting[userID, default: []].append(
            WaitingRequest(request: request, lookupCount: self.lookupCount, byteCount: byteCount))
        self.waitingByteCount += byteCount
        return self.decide(for: userID)
    }

    /// Returns the decision for one waiting request, or `nil` if all of them still wait for a
    /// lookup.
    func next() -> Decision? {
        self.collectLookups()
        for userID in Array(self.waiting.keys) {
            if let decision = self.decide(for: userID) { return decision }
        }
        self.releaseFinishedLookups()
        return nil
    }

    /// Returns the decision for a user's oldest request, or starts the lookup that the request
    /// needs.
    private func decide(for userID: UInt32) -> Decision? {
        guard let first = self.waiting[userID]?.first else { return nil }
        // The user's groups may have changed, so only a fresh lookup can reject a launch.
        var isFresh: Bool { self.entries[userID]?.lookupNumber ?? 0 > first.lookupCount }
        if !isFresh, first.request.launches.contains(where: { self.apply(to: $0) == nil }) {
            self.startLookup(for: userID)
            // A lookup that fails to start stores its result immediately.
            guard isFresh else { return nil }
        }
        var decision = Decision.handle(first.request)
        if case .launch(let spec) = first.request {
            decision = self.apply(to: spec).map { .handle(.launch($0)) } ?? .refuse(spec)
            self.waitingLaunches[spec.name] = nil
        } else if case .rehearse(let rehearsal) = first.request {
            decision = self.decision(on: rehearsal)
        }
        self.waiting[userID]?.removeFirst()
        if self.waiting[userID]?.isEmpty == true { self.waiting[userID] = nil }
        self.waitingByteCount -= first.byteCount
        return decision
    }

    private func decision(on rehearsal: Rehearsal) -> Decision {
        var allowed = rehearsal
        let refused = allowed.restrict(by: self.apply)
        return .rehearse(allowed, refused: refused)
    }

    private func apply(to spec: LaunchSpec) -> LaunchSpec? {
        guard let entry = self.entries[spec.userID], entry.lookupNumber > self.outdatedCount else {
            return nil
        }
        return entry.policy?.apply(to: spec)
    }

    /// Stores the results of finished lookups, and kills the lookups that have timed out.
    private func collectLookups() {
        let now = Clocks.read()
        for lookup in self.lookups {
            let result: LookupResult
            if ProcStat.hasExited(lookup.helper.pidfd) {
                result = Self.decode(lookup.helper.finish(upTo: LaunchPolicy.byteLimit + 32))
            } else if now.hasReached(lookup.deadline) {
                ChildReaper.signal(lookup.helper.pidfd, 9)
                result = .failed(reason: "the lookup timed out")
            } else {
                continue
            }
            self.store(result, for: lookup.userID, number: lookup.number)
            self.lookups.removeAll { $0.number == lookup.number }
            self.finishedLookups.append(lookup.helper)
        }
    }

    private static func decode(_ bytes: [UInt8]) -> LookupResult {
        let line = bytes.prefix { $0 != UInt8(ascii: "\n") }
        let words = String(decoding: line, as: UTF8.self).split(separator: " ")
        switch (words.first, words.last.flatMap { UInt32($0) }) {
        case ("untrusted", _): return .untrustedFile
        case ("deny", let userID?): return .denied(userID)
        case ("allow", let userID?):
            let rest = Array(bytes.dropFirst(line.count + 1))
            if let policy = try? LaunchPolicy(decoding: rest) { return .allowed(userID, policy) }
        default: break
        }
        return .failed(reason: "holdfastd cannot read the configuration or look up the user")
    }

    private func store(_ result: LookupResult, for requested: UInt32?, number: UInt64) {
        var (userID, entry) = (requested, Entry(lookupNumber: number))
        switch result {
        case .allowed(let user, let policy):
            (userID, entry.policy) = (user, policy)
            // Another group could give a child more rights than any user in `--users` has.
            if self.allowedUsers != .any, user != 0 { entry.policy?.allowsOtherGroups = false }
        case .denied(let user): userID = user
        case .untrustedFile:
            for user in Array(self.entries.keys) { self.entries[user]?.policy = nil }
        case .failed(let reason):
            entry.policy = userID.flatMap { self.entries[$0]?.policy }
            entry.retryAt = Clocks.read().advanced(by: Self.retryPeriod)
            GuardLog.write(
                entry.policy == nil
                    ? "cannot get a user's policy, and no earlier policy allows its jobs"
                    : "cannot get a user's policy; keeping the last one",
                ["cause": reason, "command": self.command(for: userID).joined(separator: " ")])
        }
        guard let userID, self.entries[userID]?.lookupNumber ?? 0 < number else { return }
        if self.entries[userID] == nil, self.entries.count >= Self.entryLimit {
            let unused = self.entries.first { $0.value.policy == nil } ?? self.entries.first
            if let unused { self.entries[unused.key] = nil }
        }
        self.entries[userID] = entry
    }

    private func command(for userID: UInt32?) -> [String] {
        self.command + [userID.map { "\($0)" } ?? "default"]
    }

    /// Starts a lookup, unless one is already running for the user or the concurrency limit is
    /// reached.
    private func startLookup(for userID: UInt32?) {
        guard self.lookups.count < Self.lookupLimit,
            !self.lookups.contains(where: { $0.userID == userID })
        else { return }
        self.lookupCount += 1
        let hasPolicy = userID.flatMap { self.entries[$0]?.policy } != nil
        let seconds = hasPolicy ? Self.refreshTimeoutSeconds : Self.lookupTimeoutSeconds
        do throws(SystemCallFailure) {
            // The helper's own alarm is set later than the deadline, so that the guard can report
            // the timeout.
            let helper = try OutputCapturingChild(
                self.command(for: userID), timeoutSeconds: seconds + 5)
            try self.poller.add(helper.pidfd.rawValue ?? -1, self.eventData)
            self.lookups.append(
                Lookup(
                    helper: helper, userID: userID, number: self.lookupCount,
                    deadline: Clocks.read().advanced(by: .seconds(seconds))))
        } catch {
            let reason = "cannot start holdfastd: \(error.why)"
            self.store(.failed(reason: reason), for: userID, number: self.lookupCount)
        }
    }

    /// Releases the helper processes of finished lookups, which kills any that are still running.
    private func releaseFinishedLookups() {
        for helper in self.finishedLookups { self.poller.remove(helper.pidfd.rawValue ?? -1) }
        self.finishedLookups = []
    }
}

extension GuardRequest {
    fileprivate var launches: [LaunchSpec] {
        if case .launch(let spec) = self { return [spec] }
        if case .rehearse(let rehearsal) = self { return rehearsal.launches }
        return []
    }
}

extension LaunchSpec {
    /// An estimate of the memory that the variable-length fields use, in bytes.
    fileprivate var approximateByteCount: Int {
        let texts =
            self.arguments + self.environment + self.programRules.directories
            + self.programRules.shells + [self.executable, self.directory]
        let listBytes = 4 * self.supplementaryGroups.count + self.plan.count
        return texts.reduce(listBytes) { $0 + $1.utf8.count + 16 }
    }
}
