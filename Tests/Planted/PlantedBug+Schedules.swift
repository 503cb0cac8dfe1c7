import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastSimulation

/// Bugs that chance seldom meets: schedules that go straight to them.
extension PlantedBug {
    static var inSchedules: [PlantedBug] {
        [
            Self.schedule(
                .p7ForwardTakenOnce, "a crowd, and every message twice", breaks: Self.lost,
                within: 20
            ) {
                $0.world.plan.repetition = 0.9
                $0.world.plan.longDelay = .seconds(40)
                $0.hurry()
            },
            Self.schedule(
                .p7ForwardToThisLife, "a crowd, agents that die, and every message twice",
                breaks: Self.lost, within: 20
            ) {
                $0.world.plan.repetition = 0.9
                $0.world.plan.longDelay = .seconds(5)
                $0.world.plan.agentCrashes = 15
                $0.world.plan.restartDelay = .milliseconds(5)
                $0.hurry(delay: .milliseconds(10))
            },
            Self.schedule(
                .p7TakenBackAbove, "all declare at once, and the primary hears of it late",
                breaks: Self.lost, Self.lateForwards(_:)),
            Self.schedule(.p7HedgesPrimary, "a crowd, and a primary that hears nobody") {
                $0.world.intercept = { envelope, _, _ in
                    if case .forward = envelope.message { .drop } else { .pass }
                }
                $0.hurry()
                $0.world.intercept = nil
            },
            Self.schedule(
                .p8AskedBefore, "a crowd, and some are slow", breaks: Self.lost, within: 60
            ) {
                $0.world.plan.lateness = 0.2
                $0.world.plan.longDelay = .milliseconds(300)
                $0.hurry(delay: .milliseconds(10))
            },
            Self.schedule(
                .p9UnknownIsNoFailure, "what was proposed arrives later than the answer",
                breaks: Self.lost, Self.lateProposal(_:)),
            Self.schedule(
                .p9NonceIsRecognised, "the answers to one acceptance are lost",
                Self.lostAnswers(_:)),
            Self.schedule(
                .p10Broadcast, "a key is stopped from another host", Self.stopFromElsewhere(_:)),
            Self.schedule(.p10Digest, "a holder misses all about a stop", Self.missedStop(_:)),
            Self.schedule(
                .s1NotOverOpen, "a host loses its power for a moment", breaks: [.closedIsOver]
            ) { stage in
                stage.world.cutPower(stage.holder)
                stage.world.restartGuard(stage.holder, after: .milliseconds(10))
                stage.replaceAgent()
                stage.world.run(for: .seconds(5))
            },
            Self.schedule(
                .s2PromisedClosingFences, "one voter took in a closing, the other is away",
                within: 10
            ) { Self.refusedByOne(&$0, healing: .zero) },
            Self.schedule(
                .s2RefusedHeals, "one voter took in a closing, then the other goes away",
                within: 10
            ) { Self.refusedByOne(&$0, healing: .seconds(2)) },
            Self.schedule(
                .s3MajorityWouldClose, "one voter alone cannot see the holder", within: 5,
                Self.blindVoter(_:)),
            Self.schedule(
                .s4StaleIsIgnored, "heartbeats of a dead host come again", Self.echo(_:)),
            Self.schedule(
                .s5SentBySequence, "acknowledgements are under way for seconds",
                breaks: [.closedIsOver], within: 5,
                Self.slowAnswers(_:)),
            Self.schedule(
                .s7Quarantine, "one voter is blind, the other restarts", breaks: [.closedIsOver],
                within: 20,
                Self.restartedVoter(_:)),
            Self.schedule(
                .s9PastDeadlineProbes, "the holder reaches all and hears nobody",
                Self.deafHolder(_:)),
            Self.schedule(
                .s9MajorityOfProbes, "the holder of five reaches all and hears one", hosts: 5,
                Self.hearsOne(_:)),
            Self.schedule(.s11GuardAnswers, "a guard is stopped for long") { stage in
                let idle = stage.others[0]
                stage.world.stopGuard(idle, for: .seconds(40))
                stage.requireClosing(of: idle)
            },
            Self.schedule(.s11DiskCommits, "a disk is stalled for long") { stage in
                let idle = stage.others[0]
                stage.world.stallDisk(idle, for: .seconds(40))
                stage.requireClosing(of: idle)
            },
            Self.schedule(
                .g4KernelTimer, "the guard of a run is stopped", breaks: [.closedIsOver]
            ) { stage in
                stage.world.stopGuard(stage.holder, for: .seconds(30))
                stage.world.run(for: .seconds(12))
            },
            Self.schedule(
                .g10SentinelKills, "a guard dies while its agent is down", breaks: [.closedIsOver]
            ) { stage in
                stage.world.killAgent(stage.holder)
                stage.world.killGuard(stage.holder)
                stage.world.run(for: .seconds(13))
            },
            Self.schedule(
                .g10AgentKills, "a guard dies with its sentinel", breaks: [.closedIsOver]
            ) { stage in
                stage.world.killGuardAndSentinel(stage.holder)
                stage.world.run(for: .seconds(13))
            },
            Self.schedule(
                .s10ProofIsAwaited, "the job of a dead guard is slow to die",
                breaks: [.closedIsOver],
                prepare: { ($0.plan.undying, $0.plan.undyingLength) = (1, .seconds(1)) },
                { stage in
                    stage.world.killGuard(stage.holder)
                    stage.world.run(for: .seconds(3))
                }),
            Self.schedule(
                .c1OnlyChosenCounts, "one host alone cannot see the holder",
                breaks: [.closedIsOver, .onePerKey]
            ) { stage in
                stage.world.cut(stage.holder, stage.others[0], for: .seconds(30))
                stage.world.run(for: .seconds(20))
            },
            Self.schedule(.g7ExitIsKept, "a run ends while its agent is away", Self.exitAlone(_:)),
            Self.schedule(.c3BackOff, "a job that ends at once", Self.crashLoop(_:)),
            Self.schedule(
                .c3RestsWhenOver, "a job that is to run once has ended", breaks: [.restsWhenOver]
            ) { stage in
                stage.world.endChild(of: stage.key, code: 0)
                stage.world.run(for: .seconds(2))
            },
            Self.schedule(
                .c6FitsWhenWon, "a job is declared for another host while one claims it",
                Self.movedWhileClaimed(_:)),
            Self.schedule(
                .p8ListedByMajority, "a host that missed a new key is asked which there are",
                breaks: [.linearizable], prepare: { $0.keyCount = 2 }
            ) { stage in
                let host = stage.others[1]
                stage.world.isolate(host, for: .milliseconds(900))
                let key = stage.world.key(1)
                stage.world.request(.change(key, .declare(Stage.spec)), on: stage.others[0])
                stage.require("it is declared", within: .milliseconds(800)) {
                    $0.chosen(key)?.job != nil
                }
                stage.world.run(for: .milliseconds(900))
                stage.world.request(.listKeys, on: host)
                stage.world.run(for: .seconds(1))
            },
            Self.schedule(.c6RankDelay, "a key is free for all", hosts: 5, Self.freeForAll(_:)),
            Self.schedule(.c9OnceStays, "the host of a job that is to run once is drained") {
                Self.drain($0.holder, &$0)
                let (key, holder) = ($0.key, $0.holder)
                $0.require("it goes on there") { $0.holder(of: key) == holder }
            },
            Self.schedule(.c9FitsElsewhere, "the only host that a job fits is drained") { stage in
                var spec = Stage.spec
                let host = stage.world.names[stage.holder].text
                spec.placement.require = [Label(name: "host", value: host)]
                stage.world.request(.change(stage.key, .declare(spec)), on: stage.holder)
                stage.world.run(for: .seconds(3))
                let (key, first) = (stage.key, stage.world.chosen(stage.key)?.token)
                Self.drain(stage.holder, &stage)
                stage.require("it goes on there") { $0.chosen(key)?.token == first }
            },
        ]
    }

    static func schedule(
        _ mutant: Mutant, _ name: String, breaks: Set<Violation.Rule> = [.liveness],
        hosts: Int = 3, within limit: UInt64 = 3,
        prepare: @escaping @Sendable (inout WorldSettings) -> Void = { _ in },
        _ act: @escaping @Sendable (inout Stage) -> Void
    ) -> PlantedBug {
        let isOnce = [.g7ExitIsKept, .c3RestsWhenOver, .c9OnceStays].contains(mutant)
        let spec = isOnce ? Self.once : Stage.spec
        return PlantedBug(
            mutant, .schedule(name), breaks: breaks, within: limit
        ) { seed in
            Stage.play(seed, hosts: hosts, spec: spec, prepare: prepare, act)
        }
    }

    /// At most one run.
    private static var once: JobSpec {
        var spec = Stage.spec
        spec.restart = RestartPolicy(condition: .never, delay: .zero)
        return spec
    }

    /// Has a host take nothing new for a few seconds.
    private static func drain(_ host: Int, _ stage: inout Stage) {
        let name = stage.world.names[host]
        stage.world.request(.drain(name, HostRecord.Drain(until: nil)), on: host)
        stage.world.run(for: .seconds(3))
        stage.world.request(.drain(name, nil), on: host)
        stage.world.run(for: .seconds(1))
    }

    // MARK: Registers

    private static func lostAnswers(_ stage: inout Stage) {
        let asker = stage.others[0]
        stage.world.intercept = { envelope, _, to in
            guard case .accepted = envelope.message else { return .pass }
            return to == asker ? .drop : .pass
        }
        let asked = stage.world.request(.change(stage.key, .stop), on: asker)
        stage.world.run(for: .milliseconds(300))
        stage.world.intercept = nil
        stage.world.run(for: .seconds(4))
        stage.require("whoever asked is told of the success") { world in
            guard let asked, case .chosen = world.answers[asked] else { return false }
            return true
        }
    }

    private static func lateProposal(_ stage: inout Stage) {
        stage.world.intercept = { envelope, _, _ in
            envelope.message.isAcceptOfKey ? .hold(.seconds(15)) : .pass
        }
        var spec = Stage.spec
        spec.command = ["job", "changed"]
        stage.world.request(.change(stage.key, .declare(spec)), on: stage.others[0])
        stage.world.run(for: .seconds(13))
        stage.world.intercept = nil
        stage.world.run(for: .seconds(5))
    }

    /// Whoever is beaten has long proposed by itself when the primary does so for it.
    private static func lateForwards(_ stage: inout Stage) {
        stage.world.intercept = { envelope, _, _ in
            if case .forward = envelope.message { .hold(.milliseconds(700)) } else { .pass }
        }
        var count = 0
        func declare(on host: Int) {
            var spec = Stage.spec
            count += 1
            spec.command = ["job", "\(count)"]
            stage.world.request(.change(stage.key, .declare(spec)), on: host)
        }
        for _ in 0..<20 {
            for host in stage.world.names.indices { declare(on: host) }
            stage.world.run(for: .milliseconds(500))
            declare(on: stage.holder)
            stage.world.run(for: .milliseconds(700))
            stage.world.request(.read(stage.key), on: stage.others[0])
            stage.world.run(for: .milliseconds(200))
        }
        stage.world.intercept = nil
    }

    private static func stopFromElsewhere(_ stage: inout Stage) {
        let key = stage.key
        stage.world.request(.change(key, .stop), on: stage.others[0])
        stage.require("the stop is chosen", within: .seconds(1)) {
            $0.chosen(key)?.isRunWanted == false
        }
        // The process may take as long again to obey.
        stage.require("it is stopped at once", within: .milliseconds(230)) {
            $0.hosts(executing: key).isEmpty
        }
    }

    private static func missedStop(_ stage: inout Stage) {
        let (key, holder) = (stage.key, stage.holder)
        stage.world.intercept = { envelope, _, to in
            switch envelope.message {
            case .accept, .chosen: to == holder ? .drop : .pass
            default: .pass
            }
        }
        stage.world.request(.change(key, .stop), on: stage.others[0])
        stage.world.run(for: .milliseconds(500))
        stage.world.intercept = nil
        stage.require("the holder hears of it", within: .seconds(12)) {
            $0.hosts(executing: key).isEmpty
        }
    }

    // MARK: Sessions

    /// The others no longer hear the holder; one of them alone takes in the closing.
    ///
    /// Then that one and the holder are all there is.
    private static func refusedByOne(_ stage: inout Stage, healing: Duration) {
        let (key, holder) = (stage.key, stage.holder)
        let (one, other) = (stage.others[0], stage.others[1])
        func trouble(heardBy hears: Int?) -> @Sendable (Envelope, Int, Int) -> World.Verdict {
            { envelope, from, to in
                switch envelope.message {
                case .heartbeat: from == holder && to != hears ? .drop : .pass
                case .promise, .wouldCloseAnswer: to == other ? .drop : .pass
                default: from == one && envelope.message.isAcceptOfSession ? .drop : .pass
                }
            }
        }
        stage.world.intercept = trouble(heardBy: nil)
        stage.world.run(for: .milliseconds(7500))
        stage.world.intercept = trouble(heardBy: other)
        stage.world.run(for: .milliseconds(2500))
        stage.world.intercept = nil
        stage.world.run(for: healing)
        for host in [holder, one] {
            stage.world.cut(host, other, for: .seconds(60))
            stage.world.cut(other, host, for: .seconds(60))
        }
        stage.require("the key runs again", within: .seconds(30)) {
            !$0.hosts(executing: key).isEmpty
        }
        stage.world.run(for: .seconds(15))
        stage.require("the key still runs") { !$0.hosts(executing: key).isEmpty }
    }

    private static func blindVoter(_ stage: inout Stage) {
        let (holder, blind) = (stage.holder, stage.others[0])
        let run = stage.world.run(executing: stage.key)
        for _ in 0..<3 {
            stage.world.cut(holder, blind, for: .seconds(8))
            stage.world.cut(blind, holder, for: .seconds(8))
            stage.world.run(for: .seconds(12))
        }
        let key = stage.key
        stage.require("the same run goes on") { $0.run(executing: key) == run }
    }

    private static func echo(_ stage: inout Stage) {
        let (key, holder) = (stage.key, stage.holder)
        stage.world.plan.repetition = 1
        stage.world.plan.longDelay = .seconds(200)
        stage.world.run(for: .seconds(5))
        stage.world.plan.repetition = 0
        stage.world.cutPower(holder)
        stage.require("the key moves in time", within: .seconds(9)) {
            $0.holder(of: key).map { $0 != holder } ?? false
        }
        stage.world.run(for: .seconds(20))
    }

    /// One voter has long wanted to give the holder up; the other, with the holder, keeps it.
    private static func restartedVoter(_ stage: inout Stage) {
        let (holder, blind, other) = (stage.holder, stage.others[0], stage.others[1])
        stage.world.cut(holder, blind, for: .seconds(60))
        stage.world.run(for: .seconds(10))
        stage.world.killAgent(other)
        stage.world.restartAgent(other, after: .milliseconds(10))
        // No heartbeat of the holder comes to its aid.
        stage.world.cut(holder, other, for: .milliseconds(1500))
        stage.world.run(for: .seconds(10))
    }

    /// What was heard at its beginning is told when the holder has long been silent.
    private static func slowAnswers(_ stage: inout Stage) {
        let holder = stage.holder
        stage.hold(answersTo: holder, for: .seconds(3))
        stage.world.run(for: .milliseconds(1050))
        stage.silence(holder)
        stage.world.run(for: .seconds(12))
        stage.world.intercept = nil
    }

    private static func deafHolder(_ stage: inout Stage) {
        let (key, holder) = (stage.key, stage.holder)
        for host in stage.others { stage.world.cut(host, holder, for: .seconds(60)) }
        stage.require("the key moves", within: .seconds(15)) {
            $0.holder(of: key).map { $0 != holder } ?? false
        }
    }

    private static func hearsOne(_ stage: inout Stage) {
        let (key, holder) = (stage.key, stage.holder)
        for host in stage.others.dropFirst() { stage.world.cut(host, holder, for: .seconds(60)) }
        stage.require("the key moves", within: .seconds(15)) {
            $0.holder(of: key).map { $0 != holder } ?? false
        }
    }

    // MARK: Jobs

    private static func exitAlone(_ stage: inout Stage) {
        let (key, holder) = (stage.key, stage.holder)
        stage.world.killAgent(holder)
        stage.world.run(for: .milliseconds(10))
        stage.world.endChild(of: key, code: 0)
        stage.world.restartAgent(holder, after: .milliseconds(100))
        stage.world.run(for: .seconds(10))
        stage.require("it is known how it ended") {
            $0.chosen(key)?.last?.how == .exited(code: 0) && $0.hosts(executing: key).isEmpty
        }
    }

    private static func crashLoop(_ stage: inout Stage) {
        var spec = Stage.spec
        spec.restart = RestartPolicy(delay: .seconds(1), maximumDelay: .seconds(60))
        stage.world.plan.shortLives = 1
        stage.world.plan.failures = 1
        stage.world.plan.life = .milliseconds(10)
        let before = stage.world.figures.launches
        stage.world.request(.change(stage.key, .declare(spec)), on: 0)
        stage.world.run(for: .seconds(20))
        let launches = stage.world.figures.launches - before
        stage.world.plan.shortLives = 0
        stage.require("\(launches) launches are few") { _ in (2...7).contains(launches) }
        stage.world.request(.change(stage.key, .start), on: 0)
    }

    /// The one host that it is for claims it, which takes long; meanwhile it is declared for
    /// another, which hears nothing of that yet.
    private static func movedWhileClaimed(_ stage: inout Stage) {
        let (key, one, other) = (stage.key, stage.others[0], stage.others[1])
        stage.world.hangAgent(other, for: .seconds(3))
        stage.world.intercept = { envelope, from, _ in
            guard from == one else { return .pass }
            switch envelope.message {
            case .prepare(_, .key(key), _), .forward: return .hold(.milliseconds(400))
            case .accept(_, .key(key), _, _): return .hold(.milliseconds(400))
            default: return .pass
            }
        }
        func declare(for host: Int) {
            var spec = Stage.spec
            let label = Label(name: "host", value: stage.world.names[host].text)
            spec.placement = Placement(require: [label])
            stage.world.request(.change(key, .declare(spec)), on: stage.holder)
        }
        declare(for: one)
        stage.require("it is given back", within: .seconds(3)) {
            $0.chosen(key).map { $0.holder == nil } ?? false
        }
        stage.world.run(for: .milliseconds(100))
        declare(for: other)
        stage.world.run(for: .milliseconds(1500))
        stage.world.intercept = nil
        stage.world.run(for: .seconds(3))
    }

    private static func freeForAll(_ stage: inout Stage) {
        let before = stage.world.figures.conflicts
        for _ in 0..<10 {
            stage.world.endChild(of: stage.key, code: 1)
            stage.world.run(for: .seconds(2))
        }
        let conflicts = stage.world.figures.conflicts - before
        stage.require("\(conflicts) conflicts are few") { _ in conflicts < 20 }
    }
}

extension Stage {
    /// Everybody asks for everything, faster than anything is chosen.
    fileprivate mutating func hurry(delay: Duration = .milliseconds(40)) {
        var random = Randomness(seed: self.world.settings.seed)
        self.world.plan.delay = delay
        self.world.plan.syncDelay = .milliseconds(10)
        for _ in 0..<400 {
            let request: NodeRequest =
                switch random.below(6) {
                case 0: .change(self.key, .start)
                case 1: .change(self.key, .stop)
                case 2: .change(self.key, .restart)
                case 3: .change(self.key, .declare(self.world.drawSpec()))
                default: .read(self.key)
                }
            self.world.request(request, on: random.below(self.world.names.count))
            self.world.run(for: random.upTo(.milliseconds(30)))
        }
        self.world.plan = .calm
        self.world.request(.change(self.key, .start), on: 0)
    }

    fileprivate mutating func hold(answersTo host: Int, for span: Duration) {
        self.world.intercept = { envelope, _, to in
            guard to == host, case .heartbeatAcknowledged = envelope.message else { return .pass }
            return .hold(span)
        }
    }

    /// Nothing by which the others could tell that it lives.
    fileprivate mutating func silence(_ host: Int) {
        self.world.intercept = { envelope, from, _ in
            switch envelope.message {
            case .heartbeat, .probe: from == host ? .drop : .pass
            default: .pass
            }
        }
    }

    fileprivate mutating func replaceAgent() {
        self.world.killAgent(self.holder)
        self.world.restartAgent(self.holder, after: .milliseconds(20))
    }

    /// S11: whoever cannot keep its word gives up its session.
    fileprivate mutating func requireClosing(of host: Int) {
        self.require("the session of \(host) ends", within: .seconds(15)) {
            $0.chosenSession(of: host)?.isOpen == false
        }
        self.world.run(for: .seconds(30))
    }
}

extension PeerMessage {
    fileprivate var isAcceptOfKey: Bool {
        guard case .accept(_, let register, _, _) = self else { return false }
        return register.bucket == RegisterID.keyBucket
    }

    fileprivate var isAcceptOfSession: Bool {
        guard case .accept(_, let register, _, _) = self else { return false }
        return register.bucket == RegisterID.sessionBucket
    }
}
