package import HoldfastCore
package import HoldfastNode
import HoldfastRecords
import HoldfastSessions

/// Finds the runs that this host's callers wait for, and decides the routes of its proxy (C10, C39).
///
/// Inputs only note work. After each, the driver asks `nextWakeUp` when to refresh the cache's health
/// and call `reconcile`. A voter holds back a pending answer for a second, so a search is a long poll.
package struct KeyRouter: Sendable {
    package enum Event: Sendable {
        /// Clients of the proxy need a route, or another than the one that has just refused them.
        case clientsWait(Key, mayStart: Bool)
        case clientsLeft(Key)
        /// The proxy has dropped a route, because nothing uses it.
        case routeUnused(Key)
        /// A request to the API needs one answer, which `Effect.reply` has under this number.
        case request(UInt64, Key, KeyQuestion)
        /// A host, which can be this one, has answered the question with this ID.
        case answer(UInt64, KeyAnswer, from: HostName)
        /// The guard has connected, and has these runs.
        case guardHasRuns([Key: Token])
        case runExited(Key, Token)
        case hostDisconnected
        /// The proxy has started, and has no routes yet.
        case proxyStarted
    }

    /// An action of the driver, which must perform them in order.
    package enum Effect: Equatable, Sendable {
        /// Pass a question to the `KeyDemandController` of a host, which can be this one.
        case ask(HostName, id: UInt64, Key, KeyQuestion)
        case reply(UInt64, KeyAnswer)
        case setRoute(Key, KeyRoute)
        /// Reset the streams to a host whose session has ended.
        case abortStreams(HostName)
        /// Set the error for the waiting clients whose time runs out.
        case explainWait(Key, KeyRefusal)
        /// Refuse the waiting clients, because nothing will start the key.
        case turnAway(Key, KeyRefusal)
        /// Free the ports of a run, to which no route leads any longer.
        case releasePorts(Key, Token)
        /// Free the ports that an earlier agent has assigned, except those of these runs.
        case releaseInheritedPorts(except: [Key: Token])
    }

    /// The search for the run that clients of the proxy wait for.
    private struct Search {
        var question: KeyQuestion
        /// The ID of the question that has no answer yet.
        var outstanding: UInt64?
        var dueNanoseconds = Int64.min
    }

    private struct Inquiry {
        let key: Key
        let question: KeyQuestion
        let voter: HostName
        /// The number of the API's request, or `nil` for a search.
        let request: UInt64?
        let deadlineNanoseconds: Int64
    }

    /// How long another host may take to answer, which covers a wait for a run and a slow read.
    private static let answerTimeout = Duration.seconds(3)
    /// The pause before a search continues whose answer has not helped its clients.
    private static let retryDelay = Duration.milliseconds(100)

    package var ports: RunPorts
    private var lastQuestionID: UInt64
    private var searches: [Key: Search] = [:]
    private var requests: [(number: UInt64, key: Key, question: KeyQuestion)] = []
    private var inquiries: [UInt64: Inquiry] = [:]
    private var answers: [(inquiry: Inquiry, id: UInt64, answer: KeyAnswer)] = []
    /// The keys for which the proxy has clients.
    private var used: Set<Key> = []
    /// The routes that voters have named for `used`.
    private var named: [Key: KeyRoute] = [:]
    private var changed: Set<Key> = []
    private var lostHosts: [HostName] = []
    private var guardRuns: [Key: Token]?
    /// The facts about this host on which all routes depend.
    private var role: (session: SessionID?, isVoter: Bool) = (nil, false)
    /// The monotonic time at which `reconcile` must be called.
    private var dueNanoseconds = Int64.max

    package init(randomness: SeededRandom, portRange: ClosedRange<UInt16> = RunPorts.range) {
        var randomness = randomness
        // An answer to an earlier agent must match no question.
        self.lastQuestionID = randomness.next() % (Limits.counter / 2)
        self.ports = RunPorts(range: portRange, randomness: randomness)
    }

    /// Returns the time until `reconcile` must be called, or `nil` if nothing is waiting.
    package func nextWakeUp(after now: EventTime) -> Duration? {
        guard self.dueNanoseconds < .max else { return nil }
        let time = now.clocks.monotonicNanoseconds
        return .nanoseconds(max(self.dueNanoseconds, time) - time)
    }

    // MARK: Inputs

    package mutating func receive(_ event: Event) {
        switch event {
        case .clientsWait(let key, let mayStart):
            self.searches[key, default: Search(question: KeyQuestion(mayStart: mayStart))].question
                .mayStart = mayStart
            self.searches[key]?.dueNanoseconds = .min
            self.used.insert(key)
            self.changed.insert(key)
        case .clientsLeft(let key):
            self.searches[key] = nil
            return
        case .routeUnused(let key):
            self.used.remove(key)
            self.named[key] = nil
            self.named.shrink()
            return
        case .request(let number, let key, let question):
            self.requests.append((number, key, question))
        case .answer(let id, let answer, let host):
            guard let inquiry = self.inquiries[id], inquiry.voter == host else { return }
            self.inquiries[id] = nil
            self.answers.append((inquiry, id, answer))
        case .guardHasRuns(let runs): self.guardRuns = runs
        case .runExited(let key, let token):
            if self.guardRuns?[key] == token { self.guardRuns?[key] = nil }
            guard self.ports.isHeld(by: key, token) else { return }
            self.ports.runDidExit(key, token)
            self.changed.insert(key)
        case .proxyStarted: self.changed.formUnion(self.ports.keys)
        case .hostDisconnected: guard !self.inquiries.isEmpty else { return }
        }
        self.dueNanoseconds = .min
    }

    /// Notes a change of the cache, and returns whether it concerns a route.
    package mutating func observe(_ update: Learner.Update) -> Bool {
        switch update {
        case .key(let key, _, _):
            guard self.used.contains(key) || self.ports.isHeld(by: key) else { return false }
            self.changed.insert(key)
        case .session(let host, let before?, let now)
        where before.isOpen && now.record.proves(closed: before.epoch):
            for (key, route) in self.named where route.host == host {
                self.named[key] = KeyRoute(token: route.token, port: route.port)
            }
            self.lostHosts.append(host)
            self.changeAll()
        default: return false
        }
        self.dueNanoseconds = .min
        return true
    }

    private mutating func changeAll() {
        self.changed.formUnion(self.used)
        self.changed.formUnion(self.ports.keys)
    }

    // MARK: Decisions

    package mutating func reconcile(_ cache: ClusterCache, at now: EventTime) -> [Effect] {
        let role = (cache.health.openSession, cache.isVoter)
        if role != exchange(&self.role, with: role) { self.changeAll() }
        let guardRuns = self.guardRuns.take()
        if let guardRuns {
            self.ports.adopt(
                guardRuns.filter {
                    // A run can outlive the definition that gave it a port.
                    guard let record = cache.keys[$0]?.record, let job = record.job,
                        record.token == $1, record.holder?.generation == job.generation
                    else { return true }
                    return job.spec.port != nil
                })
            self.changeAll()
        }
        self.giveUpOnSilentVoters(cache, at: now)
        let verdicts = exchange(&self.answers, with: []).flatMap {
            self.handle($0.answer, to: $0.inquiry, id: $0.id, cache, at: now)
        }
        let aborts = exchange(&self.lostHosts, with: []).map(Effect.abortStreams)
        let effects =
            aborts + self.updateRoutes(cache) + verdicts + self.askDueQuestions(cache, at: now)
        self.scheduleWakeUp(cache, at: now)
        return effects + (guardRuns.map { [.releaseInheritedPorts(except: $0)] } ?? [])
    }

    /// Answers as pending what a voter has not answered in time, so that it is asked again.
    private mutating func giveUpOnSilentVoters(_ cache: ClusterCache, at now: EventTime) {
        let overdue = self.inquiries.filter {
            $1.deadlineNanoseconds <= now.clocks.monotonicNanoseconds
                || $1.voter != cache.host && cache.isUnreachable($1.voter, at: now)
        }
        for (id, inquiry) in overdue.sorted(by: { $0.key < $1.key }) {
            let refusal = KeyRefusal(
                status: 503, summary: KeyRefusal.summary(of: inquiry.key),
                why: "\(inquiry.voter) has not answered",
                next: "try again, or run 'holdfast status'",
                exit: ExitStatusCode.unavailable.rawValue)
            let answer = KeyAnswer(state: .pending(after: inquiry.question.after, refusal))
            self.receive(.answer(id, answer, from: inquiry.voter))
        }
    }

    private mutating func handle(
        _ answer: KeyAnswer, to inquiry: Inquiry, id: UInt64, _ cache: ClusterCache,
        at now: EventTime
    ) -> [Effect] {
        if let number = inquiry.request { return [.reply(number, answer)] }
        let key = inquiry.key
        guard var search = self.searches[key], search.outstanding == id else { return [] }
        var route = KeyRoute(token: self.named[key]?.token ?? 0, port: answer.port)
        search.outstanding = nil
        search.dueNanoseconds = now.clocks.monotonicNanoseconds + Self.retryDelay.wholeNanoseconds
        self.changed.insert(key)
        defer { self.named[key] = route }
        switch answer.state {
        case .ready(let token, let host):
            route.token = token
            // The route to a local run needs its record.
            route.host = host == cache.host ? nil : host
            search.question.after = nil
            self.searches[key] = search
            return []
        case .pending(let after, let refusal):
            search.question.after = after
            if search.question.mayStart { search.dueNanoseconds = .min }
            self.searches[key] = search
            return [.explainWait(key, refusal)]
        case .refused(let refusal):
            self.searches[key] = nil
            return [.turnAway(key, refusal)]
        }
    }

    /// Returns the changed routes, and then frees the ports of the runs that have ended.
    private mutating func updateRoutes(_ cache: ClusterCache) -> [Effect] {
        var routes: [Effect] = []
        var releases: [Effect] = []
        for key in exchange(&self.changed, with: []).sorted() {
            var route = cache.route(to: key, named: self.named[key])
            // Another key may have the port of a run that the guard no longer has.
            if route.localRun != nil && !self.ports.isHeld(by: key, route.token) {
                route.host = nil
                route.localRun = nil
            }
            routes.append(.setRoute(key, route))
            releases += self.ports.releaseEndedRuns(of: key, cache).map { .releasePorts(key, $0) }
        }
        return routes + releases
    }

    private mutating func askDueQuestions(_ cache: ClusterCache, at now: EventTime) -> [Effect] {
        var effects: [Effect] = []
        for (number, key, question) in exchange(&self.requests, with: []) {
            effects.append(self.ask(question, about: key, for: number, cache, at: now))
        }
        let due = self.searches.filter {
            $1.outstanding == nil && $1.dueNanoseconds <= now.clocks.monotonicNanoseconds
        }
        for (key, search) in due.sorted(by: { $0.key < $1.key }) {
            effects.append(self.ask(search.question, about: key, for: nil, cache, at: now))
            self.searches[key]?.outstanding = self.lastQuestionID
        }
        return effects
    }

    private mutating func ask(
        _ question: KeyQuestion, about key: Key, for request: UInt64?, _ cache: ClusterCache,
        at now: EventTime
    ) -> Effect {
        let voter = cache.voter(for: question, about: key, at: now)
        let deadline = now.clocks.monotonicNanoseconds + Self.answerTimeout.wholeNanoseconds
        self.lastQuestionID += 1
        self.inquiries[self.lastQuestionID] = Inquiry(
            key: key, question: question, voter: voter, request: request,
            deadlineNanoseconds: voter == cache.host ? .max : deadline)
        return .ask(voter, id: self.lastQuestionID, key, question)
    }

    private mutating func scheduleWakeUp(_ cache: ClusterCache, at now: EventTime) {
        var due = self.inquiries.values.lazy.map(\.deadlineNanoseconds).min() ?? .max
        for search in self.searches.values where search.outstanding == nil {
            due = min(due, search.dueNanoseconds)
        }
        if self.ports.isInUse {
            // C10: each reconciliation extends the proxy's copy of the lease.
            let renewal = min(cache.health.status.lease.heartbeatInterval / 2, .milliseconds(500))
            due = min(due, now.clocks.monotonicNanoseconds + renewal.wholeNanoseconds)
        }
        self.dueNanoseconds = due
    }
}
