import HoldfastCore
import HoldfastNode
import HoldfastRecords

/// Performs `leave`, `leave --destroy` and `remove` as a list of steps, each of which is one request (M22).
///
/// Every step can be repeated, so the same command finishes what a killed agent has begun.
struct DepartureController: Controller {
    typealias Tag = (departure: Departure, mayRetry: Bool)

    /// A command in progress, and the steps that remain of it.
    private struct Intent: Sendable {
        let departure: Departure
        var clients: [ControllerOperationID]
        var revocation: [UInt8]
        var steps: [Departure.Step] = []
        /// The outcome once no step remains.
        var outcome = Departure.Outcome.notInCluster
        /// The steps that reverse those done so far.
        var undo: [Departure.Step] = []
        var earlierDrain: HostRecord.Drain?
        var isPartial = false
        var isWaiting = false
        var response: NodeResponse?
        /// When the present step was first sent, and the response of an attempt that may still take effect.
        var attempts: (start: ClockReading, unknown: NodeResponse?)?
    }

    /// How long a step waits for the takeover that a removal causes on an external store (V9).
    private static let takeoverTimeout = Duration.seconds(20)

    private var arrivals: [Intent] = []
    private var intents: [Intent] = []
    /// Whether a member has answered a join request by saying that this host was removed.
    private var wasReportedRemoved = false
    /// The decision to discard the data, which stands until the agent restarts.
    private var disposal: Departure.Disposal?

    mutating func accept(_ work: ControllerOperation, id: ControllerOperationID) -> Bool {
        guard case .depart(let departure, let revocation, let isRemoved) = work else {
            return false
        }
        self.wasReportedRemoved = isRemoved
        self.arrivals.append(Intent(departure: departure, clients: [id], revocation: revocation))
        return true
    }

    func backoff(after response: NodeResponse, for tag: Tag) -> Duration? {
        tag.mayRetry && response.isUnanswered ? .milliseconds(100) : nil
    }

    mutating func receive(_ response: NodeResponse, for tag: Tag) -> Bool {
        for index in self.intents.indices where self.intents[index].departure == tag.departure {
            (self.intents[index].isWaiting, self.intents[index].response) = (false, response)
        }
        return true
    }

    mutating func reconcile(_ cache: ClusterCache, at now: EventTime) -> [ControllerRequest<Tag>] {
        for intent in exchange(&self.arrivals, with: []) { self.admit(intent, cache) }
        var requests: [ControllerRequest<Tag>] = []
        for var intent in exchange(&self.intents, with: []) {
            if let response = intent.response.take() { self.advance(&intent, response, cache, now) }
            guard let step = intent.steps.first else {
                if case .left(let disposal) = intent.outcome { self.disposal = disposal }
                requests += intent.clients.map { .effect(.reply($0, .departure(intent.outcome))) }
                continue
            }
            if !exchange(&intent.isWaiting, with: true) {
                intent.attempts = intent.attempts ?? (now.clocks, nil)
                let tag = (intent.departure, Self.mayRetry(intent, cache))
                requests.append(.node(Self.request(for: step, &intent, cache, now), tag))
            }
            self.intents.append(intent)
        }
        return requests
    }

    /// Lets a command share the result of an equal one, refuses it, or plans it.
    private mutating func admit(_ intent: Intent, _ cache: ClusterCache) {
        func isLocal(_ intent: Intent) -> Bool { Self.host(of: intent, cache) == cache.host }
        let running = self.intents.indices.filter { !self.intents[$0].steps.isEmpty }
        if let index = running.first(where: { self.intents[$0].departure == intent.departure }) {
            return self.intents[index].clients += intent.clients
        }
        var intent = intent
        let isBusy = running.contains { isLocal(self.intents[$0]) || isLocal(intent) }
        (intent.steps, intent.outcome) = isBusy ? ([], .busy) : self.plan(intent.departure, cache)
        self.intents.append(intent)
    }

    private func plan(_ departure: Departure, _ cache: ClusterCache)
        -> ([Departure.Step], Departure.Outcome)
    {
        switch departure {
        case .remove where self.disposal != nil: return ([], .busy)
        // This host cannot write after its removal.
        case .remove(cache.host): return ([.revokeInvitations, .remove, .awaitHandover], .removed)
        case .remove: return ([.remove, .revokeInvitations, .awaitHandover], .removed)
        case _ where cache.configuration == nil: return ([], .notInCluster)
        case .destroy(let name) where name != cache.configuration?.name: return ([], .notDestroyed)
        case .leave, .destroy: break
        }
        if let disposal = self.disposal { return ([], .left(disposal)) }
        // The cluster continues without a removed host, which has only its own data to discard.
        if self.isRemoved(cache) { return ([.releaseSession, .awaitHandover], .left(.setAside)) }
        guard departure == .leave else {
            if cache.hosts.allSatisfy({ $0 == cache.host }) {
                return ([.releaseSession], .left(.destroyCluster))
            }
            return Self.isStranded(cache.health)
                ? ([.releaseSession], .left(.setAside)) : ([], .notDestroyed)
        }
        if cache.hasLostAllServers { return ([], .hasLastCopy) }
        return (
            [
                .check, .drain, .stopRuns, .releaseSession, .revokeInvitations, .remove,
                .awaitHandover,
            ],
            .left(.delete)
        )
    }

    /// Continues with the next step, repeats the present one, or begins to undo the earlier ones.
    private func advance(
        _ intent: inout Intent, _ response: NodeResponse, _ cache: ClusterCache, _ now: EventTime
    ) {
        let step = intent.steps[0]
        let host = Self.host(of: intent, cache)
        // The peers can reject this host before it learns that its removal is chosen.
        let isGone = host == cache.host && cache.health.isRemoved
        let hasSucceeded =
            switch (step, response) {
            case (_, .membership(.done)), (_, .entry(_, nil)): true
            // The release kills the runs that are left.
            case (.stopRuns, _), (.resume, _), (.restoreDrain, _): true
            case (.awaitHandover, _): intent.outcome == .removed
            case (.revokeInvitations, _): isGone
            case (.remove, _) where host == cache.host: isGone || cache.health.knowsOwnRemoval
            case (.remove, _):
                cache.hostRecords[host]?.isMember == false && !cache.hosts.contains(host)
            case (.check, _), (.drain, _), (.releaseSession, _): false
            }
        let attempts = intent.attempts.take()
        // A session that was given up must be opened again, even if its release is late.
        if step == .releaseSession, intent.undo.isEmpty { intent.undo = [.resume] }
        guard !hasSucceeded else {
            intent.steps.removeFirst()
            intent.isPartial = intent.isPartial || step != .check
            if step == .remove { intent.undo.removeAll { $0 == .restoreDrain } }
            if step == .check {
                // A drain of the operator outlasts a failed command.
                let isDrained = cache.hostRecords[host]?.isDrained(at: cache.clusterTime(at: now))
                intent.earlierDrain = isDrained == true ? cache.hostRecords[host]?.drain : nil
                intent.undo = [.resume, .restoreDrain]
            }
            return
        }
        let unknown = response.isUnknown ? response : attempts?.unknown
        if Self.mayRetry(intent, cache), response.isUnanswered, let start = attempts?.start,
            now.clocks.holderElapsed(since: start) < Self.takeoverTimeout
        {
            intent.attempts = (start, unknown)
        } else if step == .check || step == .drain, self.isRemoved(cache) {
            // An interrupted command has removed this host, which has only now learned that.
            (intent.steps, intent.outcome) = self.plan(intent.departure, cache)
            intent.undo = []
        } else {
            intent.outcome = .failed(step, unknown ?? response, isPartial: intent.isPartial)
            // mutant m22FailureIsUndone: [Departure.Step]()
            intent.steps = step == .check || step == .drain ? [] : intent.undo
        }
    }

    private static func request(
        for step: Departure.Step, _ intent: inout Intent, _ cache: ClusterCache, _ now: EventTime
    ) -> NodeRequest {
        let host = Self.host(of: intent, cache)
        switch step {
        case .check: return .departure(.check)
        case .drain: return .drain(host, HostRecord.Drain(until: nil))
        case .stopRuns: return .departure(.stopRuns)
        case .releaseSession:
            return .departure(.releaseSession(precedesRemoval: intent.steps.contains(.remove)))
        case .revokeInvitations:
            // An earlier value would revive the invitations that were created under it.
            intent.revocation[0] &+= 1
            let put = EntryPut(value: intent.revocation, condition: .any, at: now.wall)
            return .changeEntry(.revocation, .put(put), within: nil)
        case .remove: return .remove(host)
        case .awaitHandover: return .departure(.awaitHandover(host))
        case .resume: return .departure(.resume)
        case .restoreDrain: return .drain(host, intent.earlierDrain)
        }
    }

    /// Returns whether the present step may fail only because this command has caused a takeover.
    ///
    /// The voter of an external store hands over at once, and no host serves until its successor has loaded the rows.
    private static func mayRetry(_ intent: Intent, _ cache: ClusterCache) -> Bool {
        guard let engine = cache.configuration?.engine, engine != .builtin else { return false }
        return intent.steps.first == .revokeInvitations
            || intent.steps.first == .remove && Self.host(of: intent, cache) == cache.host
    }

    private static func host(of intent: Intent, _ cache: ClusterCache) -> HostName {
        if case .remove(let host) = intent.departure { host } else { cache.host }
    }

    /// Returns whether the cluster continues without this host, which may still vote until it is replaced (M12).
    private func isRemoved(_ cache: ClusterCache) -> Bool {
        cache.health.isRemoved || self.wasReportedRemoved
            || cache.health.knowsOwnRemoval && !cache.hasLostAllServers
    }

    /// Returns whether the quorum is lost, and no reachable host has the data to recover from.
    private static func isStranded(_ health: NodeHealth) -> Bool {
        let status = health.status
        return !status.quorum.isAvailable && health.knowsPeerLiveness
            && !status.recoverySources.contains(where: \.canRecover)
            && (status.store != nil || !status.silentVoters.isEmpty)
    }
}

extension NodeResponse {
    fileprivate var isUnknown: Bool { self == .unknown || self == .membership(.unknown) }

    fileprivate var isUnanswered: Bool {
        self.isUnknown || self == .noQuorum || self == .membership(.noQuorum)
    }
}
