import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastServer
import HoldfastSpec
import NIOCore

/// Asks the eligible hosts to rehearse the launches of jobs (G34).
///
/// Hosts are asked only on behalf of a client, so an idle cluster does no work and sends nothing.
/// Each host gets every distinct launch once, one page at a time.
///
/// Confined to the API loop.
final class PrerequisiteService {
    /// One survey, from its planning until every host has answered or timed out.
    private final class Round {
        let start = NIODeadline.now()
        /// When the last answer arrived.
        var lastAnswer = NIODeadline.now()
        var survey = PrerequisiteSurvey([], hosts: [])
        var pendingHosts: Set<HostName> = []
        var isFinished = false
        var acceptsRecentPasses = false
        var waiters: [() -> Void] = []
    }

    /// How long after the start of a round `holdfast status` stops waiting for it.
    private static let statusTimeout = TimeAmount.milliseconds(500)
    /// How long a host may take to answer one page.
    private static let pageTimeout = Duration.seconds(3)
    /// How long the answers of a round stand in for those that the next round still awaits.
    private static let answerLifetime = TimeAmount.seconds(60)

    private let context: APIServiceContext
    private let policy: HostJobLaunchPolicy
    private let responder: PrerequisiteResponder
    /// The latest and the previous round over the cluster's own jobs.
    private var rounds: (current: Round?, previous: Round?)
    private var node: APILoopNodeClient { self.context.node }

    init(_ context: APIServiceContext, policy: HostJobLaunchPolicy) {
        self.context = context
        self.policy = policy
        self.responder = PrerequisiteResponder(pool: context.node.blocking, loop: context.node.loop)
    }

    /// Checks jobs that need not be defined, and calls `completion` after at most `timeout`.
    func check(
        _ jobs: [(Key, JobSpec)], within timeout: Duration, onlyHere: Bool = false,
        _ completion: @escaping (PrerequisiteSurvey) -> Void
    ) {
        let round = Round()
        self.wait(for: round, until: round.start + .nanoseconds(timeout.wholeNanoseconds)) {
            completion(round.survey)
        }
        let plan = { self.start(round, onlyHere: onlyHere) { jobs } }
        if onlyHere { plan() } else { self.context.refreshAll { _ in plan() } }
    }

    /// Checks the cluster's jobs, and calls `completion` after at most `statusTimeout`.
    ///
    /// Every user can cause this work. Requests therefore share one round at a time, and a round is
    /// reused for four times as long as it took. The hosts do not repeat a recent pass.
    func checkDefinedJobs(_ completion: @escaping (PrerequisiteSurvey) -> Void) {
        let round = self.reusableRound ?? self.startRoundOverDefinedJobs()
        self.wait(for: round, until: round.start + Self.statusTimeout) {
            guard !round.isFinished, let previous = self.rounds.previous,
                .now() < previous.lastAnswer + Self.answerLifetime
            else { return completion(round.survey) }
            guard !round.pendingHosts.isEmpty else { return completion(previous.survey) }
            var survey = round.survey
            for host in round.pendingHosts where previous.survey.questions[host] != nil {
                survey.adoptAnswers(of: host, from: previous.survey)
            }
            completion(survey)
        }
    }

    func register(withMemberRouter router: Router) {
        router.handle(.localPrerequisites) { request in
            request.decode { self.answer($0) { request.reply(.success($0)) } }
        }
    }

    // MARK: Rounds

    private var reusableRound: Round? {
        guard let round = self.rounds.current else { return nil }
        let reuse = (round.lastAnswer - round.start) * 4
        return !round.isFinished || .now() < round.lastAnswer + reuse ? round : nil
    }

    private func startRoundOverDefinedJobs() -> Round {
        let round = Round()
        round.acceptsRecentPasses = true
        self.rounds = (round, self.rounds.current)
        self.context.refreshAll { _ in
            let keys = self.node.cache.keys
            self.start(round) {
                keys.compactMap { key, cached in
                    guard let job = cached.record.job, !job.isStoppedByUser,
                        cached.record.idleReason != .finished,
                        !ReservedKeyPrefixes.isReserved(key.text)
                    else { return nil }
                    return (key, cached.record.withUsedState(job.spec))
                }
                .sorted { $0.0 < $1.0 }
            }
        }
        return round
    }

    /// Calls `body` once, when the round has finished or at the deadline.
    private func wait(for round: Round, until deadline: NIODeadline, _ body: @escaping () -> Void) {
        guard !round.isFinished, .now() < deadline else { return body() }
        var pending: (() -> Void)? = body
        let timer = self.node.loop.assumeIsolated().scheduleTask(deadline: deadline) {
            pending.take()?()
        }
        round.waiters.append {
            timer.cancel()
            pending.take()?()
        }
    }

    private func start(
        _ round: Round, onlyHere: Bool = false, jobs: @escaping @Sendable () -> [(Key, JobSpec)]
    ) {
        let cache = self.node.cache
        let now = NodeDriver.now()
        let host = self.node.host
        let hosts = cache.candidates(at: now).filter {
            $0.host == host || !cache.isUnreachable($0.host, at: now)
        }
        round.survey.uncheckedHosts = onlyHere ? [host] : Set(hosts.map(\.host))
        self.node.blocking.run(in: .prerequisiteSurveys, timeout: nil) {
            onlyHere
                ? PrerequisiteSurvey(jobs(), on: host) : PrerequisiteSurvey(jobs(), hosts: hosts)
        } then: { survey in
            round.survey = survey ?? round.survey
            round.lastAnswer = .now()
            round.pendingHosts = Set(round.survey.questions.keys)
            for (host, questions) in round.survey.questions {
                self.ask(host, questions[...], in: round)
            }
            self.finishIfDone(round)
        }
    }

    private func ask(
        _ host: HostName, _ remaining: ArraySlice<RehearsedLaunch>, in round: Round,
        isComplete: Bool = true
    ) {
        var query = PrerequisiteQuery(firstOf: remaining)
        query.acceptsRecentPass = round.acceptsRecentPasses
        let page = query.launches
        self.send(query, to: host) { answer in
            if let answer {
                round.lastAnswer = .now()
                for (index, problems) in answer.verdicts where page.indices.contains(index) {
                    round.survey.record(problems, of: page[index], on: host)
                }
                let isComplete = isComplete && answer.verdicts.count == page.count
                let count = round.survey.problems[host]?.count ?? 0
                if page.count < remaining.count, count < PrerequisiteSurvey.maxProblemCount {
                    return self.ask(
                        host, remaining.dropFirst(page.count), in: round, isComplete: isComplete)
                }
                if isComplete { round.survey.uncheckedHosts.remove(host) }
            }
            round.pendingHosts.remove(host)
            self.finishIfDone(round)
        }
    }

    private func finishIfDone(_ round: Round) {
        guard round.pendingHosts.isEmpty else { return }
        round.isFinished = true
        if round === self.rounds.current { self.rounds.previous = nil }
        for waiter in exchange(&round.waiters, with: []) { waiter() }
    }

    // MARK: Queries

    /// Sends one page to a host, and passes `nil` to `completion` if no answer arrives in time.
    private func send(
        _ query: PrerequisiteQuery, to host: HostName,
        _ completion: @escaping (PrerequisiteQuery.Answer?) -> Void
    ) {
        guard host != self.node.host else { return self.answer(query, completion) }
        let request = EndpointRequest(.localPrerequisites, encoding: query)
        self.node.members.send(request, to: host, within: Self.pageTimeout) {
            completion(try? $0.get())
        }
    }

    private func answer(
        _ query: PrerequisiteQuery, _ completion: @escaping (PrerequisiteQuery.Answer) -> Void
    ) {
        guard let channel = self.node.guardChannel, channel.rehearses else {
            return completion(.init())
        }
        let health = self.node.cache.health
        let inspector = PrerequisiteInspector(
            host: self.node.host, policy: self.policy, guardProcessID: channel.processID,
            containment: health.status.containment
        ) { channel.rehearse($0) }
        self.responder.answer(query, using: { inspector.problems(with: $0) }, completion)
    }
}
