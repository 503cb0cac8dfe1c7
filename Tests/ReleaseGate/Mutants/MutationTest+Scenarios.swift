import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastSimulation

/// Scripted scenarios for the mutants that random simulations rarely detect.
extension MutationTest {
    static var scenarioTests: [MutationTest] {
        [
            Self.scenario(
                .p7ForwardIsDeduplicated, "contention with duplicated messages",
                violates: Self.lostWriteInvariants,
                maxSeeds: Self.searchLimit
            ) {
                $0.simulation.plan.duplication = 0.9
                $0.simulation.plan.longDelay = .seconds(40)
                $0.generateContention()
            },
            Self.scenario(
                .p7ForwardChecksIncarnation,
                "contention with agent crashes and duplicated messages",
                violates: Self.lostWriteInvariants, maxSeeds: Self.searchLimit
            ) {
                $0.simulation.plan.duplication = 0.9
                $0.simulation.plan.longDelay = .seconds(5)
                $0.simulation.plan.agentCrashes = 15
                $0.simulation.plan.restartDelay = .milliseconds(5)
                $0.generateContention(delay: .milliseconds(10))
            },
            Self.scenario(
                .p7ReclaimAboveLimit, "all hosts apply at once, and forwards are delayed",
                violates: Self.lostWriteInvariants, Self.lateForwards(_:)),
            Self.scenario(.p7ForwardTimesOut, "contention, and all forwards are lost") {
                $0.simulation.intercept = { envelope, _, _ in
                    if case .forward = envelope.message { .drop } else { .pass }
                }
                $0.generateContention()
                $0.simulation.intercept = nil
            },
            Self.scenario(
                .p8ReadPrecedesPrepare, "contention with delayed messages",
                violates: Self.lostWriteInvariants, maxSeeds: Self.searchLimit
            ) {
                $0.simulation.plan.longDelays = 0.2
                $0.simulation.plan.longDelay = .milliseconds(300)
                $0.generateContention(delay: .milliseconds(10))
            },
            Self.scenario(
                .p9UnknownIsNotFailure, "a proposal arrives after its request has timed out",
                violates: Self.lostWriteInvariants, Self.lateProposal(_:)),
            Self.scenario(
                .p9NonceIsRecognized, "the responses to an accept request are lost",
                Self.lostResponses(_:)),
            Self.scenario(
                .p10Broadcast, "a key is stopped from another host", Self.stopFromAnotherHost(_:)),
            Self.scenario(
                .p10Digest, "the holder misses all messages about a stop", Self.missedStop(_:)),
            Self.scenario(
                .s1PreviousIsClosed, "a host briefly loses power",
                violates: [.noExecutionAfterClose]
            ) { scenario in
                scenario.simulation.cutPower(scenario.holder)
                scenario.simulation.restartGuard(scenario.holder, after: .milliseconds(10))
                scenario.replaceAgent()
                scenario.simulation.run(for: .seconds(5))
            },
            Self.scenario(
                .s2ReportedCloseFences, "one voter accepted a close, and the other is cut off",
                maxSeeds: 10
            ) { Self.closeAcceptedByOneVoter(&$0, delay: .zero) },
            Self.scenario(
                .s2RejectedHostWritesBack,
                "one voter accepted a close, and the other is cut off later",
                maxSeeds: 10
            ) { Self.closeAcceptedByOneVoter(&$0, delay: .seconds(2)) },
            Self.scenario(
                .s3PreVoteNeedsMajority, "one voter cannot reach the holder", maxSeeds: 5,
                Self.cutOffVoter(_:)),
            Self.scenario(
                .s4StaleIsIgnored, "heartbeats of a dead host are duplicated",
                Self.duplicatedHeartbeats(_:)),
            Self.scenario(
                .s5SendTimeBySequence, "acknowledgments are delayed for seconds",
                violates: [.noExecutionAfterClose], maxSeeds: 5,
                Self.delayedAcknowledgments(_:)),
            Self.scenario(
                .s7Quarantine, "one voter is cut off, and the other restarts",
                violates: [.noExecutionAfterClose],
                maxSeeds: 20,
                Self.restartedVoter(_:)),
            Self.scenario(
                .s9PastDeadlineProbes, "the holder can send but not receive",
                Self.holderReceivesNothing(_:)),
            Self.scenario(
                .s9MajorityOfProbes, "the holder receives from only one of four peers", hosts: 5,
                Self.holderReceivesFromOnePeer(_:)),
            Self.scenario(.s11GuardIsResponsive, "a guard is stopped for 40 s") { scenario in
                let idle = scenario.others[0]
                scenario.simulation.stopGuard(idle, for: .seconds(40))
                scenario.requireSessionClose(of: idle)
            },
            Self.scenario(.d6StrandedWorkStays, "all disks stall for 30 s") { scenario in
                let (holder, session) = (
                    scenario.holder, scenario.simulation.chosenSession(of: scenario.holder)
                )
                for host in 0..<3 {
                    scenario.simulation.stallDisk(host, for: .seconds(host == holder ? 45 : 30))
                }
                scenario.simulation.run(for: .seconds(32))
                scenario.require("the holder has its session") {
                    $0.chosenSession(of: holder)?.isOpen == true
                        && $0.chosenSession(of: holder)?.epoch == session?.epoch
                }
                scenario.simulation.run(for: .seconds(15))
            },
            Self.scenario(.d6ServicesLeave, "a log directory stalls for 20 s") { scenario in
                let (holder, key) = (scenario.holder, scenario.key)
                scenario.simulation.stallDirectory(holder, for: .seconds(20))
                scenario.require("the job moves", within: .seconds(19)) {
                    $0.holder(of: key) ?? holder != holder
                }
            },
            Self.scenario(.s11DiskCommits, "a disk stalls for 40 s") { scenario in
                let idle = scenario.others[0]
                scenario.simulation.stallDisk(idle, for: .seconds(40))
                scenario.simulation.run(for: .seconds(9))
                scenario.requireSessionClose(of: idle)
            },
            Self.scenario(
                .g4KernelTimer, "the guard of a run is stopped", violates: [.noExecutionAfterClose]
            ) { scenario in
                scenario.simulation.stopGuard(scenario.holder, for: .seconds(30))
                scenario.simulation.run(for: .seconds(12))
            },
            Self.scenario(
                .g10SentinelKills, "a guard dies while its agent is down",
                violates: [.noExecutionAfterClose]
            ) { scenario in
                scenario.simulation.killAgent(scenario.holder)
                scenario.simulation.killGuard(scenario.holder)
                scenario.simulation.run(for: .seconds(13))
            },
            Self.scenario(
                .g10AgentKills, "a guard dies with its sentinel", violates: [.noExecutionAfterClose]
            ) { scenario in
                scenario.simulation.killGuardAndSentinel(scenario.holder)
                scenario.simulation.run(for: .seconds(13))
            },
            Self.scenario(
                .s10ProofIsAwaited, "the job of a dead guard is slow to die",
                violates: [.noExecutionAfterClose],
                configure: { ($0.plan.slowKills, $0.plan.slowKillDuration) = (1, .seconds(1)) },
                { scenario in
                    scenario.simulation.killGuard(scenario.holder)
                    scenario.simulation.run(for: .seconds(3))
                }),
            Self.scenario(
                .c1OnlyChosenCounts, "one host receives nothing from the holder",
                violates: [.noExecutionAfterClose, .mutualExclusion]
            ) { scenario in
                scenario.simulation.cut(scenario.holder, scenario.others[0], for: .seconds(30))
                scenario.simulation.run(for: .seconds(10))
                // A host rarely looks at a key whose record has not changed.
                var spec = MutationScenario.spec
                spec.restart = RestartPolicy(delay: .seconds(1))
                scenario.simulation.request(
                    .change(scenario.key, .declare(spec)), on: scenario.others[0])
                scenario.simulation.run(for: .seconds(10))
            },
            Self.scenario(
                .g7ExitIsKept, "a run ends while its agent is down", Self.exitWhileAgentIsDown(_:)),
            Self.scenario(.c3BackOff, "a job is in a crash loop", Self.crashLoop(_:)),
            Self.scenario(
                .c3RestartPolicyIsObeyed, "a job that must not restart exits",
                violates: [.restartPolicy]
            ) { scenario in
                scenario.simulation.endChild(of: scenario.key, code: 0)
                scenario.simulation.run(for: .seconds(2))
            },
            Self.scenario(
                .c6PlacementIsRechecked, "a job's placement changes during a claim",
                Self.movedWhileClaimed(_:)),
            Self.scenario(
                .p8ListedByMajority, "a host that missed a new key lists all keys",
                violates: [.linearizable], configure: { $0.keyCount = 2 }
            ) { scenario in
                let host = scenario.others[1]
                scenario.simulation.isolate(host, for: .milliseconds(900))
                let key = scenario.simulation.key(1)
                scenario.simulation.request(
                    .change(key, .declare(MutationScenario.spec)), on: scenario.others[0])
                scenario.require("the job is applied", within: .milliseconds(800)) {
                    $0.chosen(key)?.job != nil
                }
                scenario.simulation.run(for: .milliseconds(900))
                scenario.simulation.request(.listKeys, on: host)
                scenario.simulation.run(for: .seconds(1))
            },
            Self.scenario(
                .c6RankDelay, "five hosts compete for a free key", hosts: 5,
                Self.competingClaims(_:)),
            Self.scenario(
                .c9AtMostOnceJobStays, "the host of an at-most-once job is drained",
                configure: { $0.hasTemplate = false }
            ) {
                Self.drain($0.holder, &$0)
                let (key, holder) = ($0.key, $0.holder)
                $0.require("the job stays on its host") { $0.holder(of: key) == holder }
            },
            Self.scenario(.c9FitsElsewhere, "the only eligible host of a job is drained") {
                scenario in
                var spec = MutationScenario.spec
                let host = scenario.simulation.names[scenario.holder].text
                spec.placement.require = [Label(name: "host", value: host)]
                scenario.simulation.request(
                    .change(scenario.key, .declare(spec)), on: scenario.holder)
                scenario.simulation.run(for: .seconds(3))
                let (key, first) = (scenario.key, scenario.simulation.chosen(scenario.key)?.token)
                Self.drain(scenario.holder, &scenario)
                scenario.require("the job stays on its host") { $0.chosen(key)?.token == first }
            },
        ]
    }

    /// Creates a mutation test that runs `script` on a cluster with one running job.
    static func scenario(
        _ mutant: Mutant, _ name: String, violates: Set<Violation.Rule> = [.liveness],
        hosts: Int = 3, maxSeeds limit: UInt64 = 3,
        configure: @escaping @Sendable (inout SimulationSettings) -> Void = { _ in },
        _ script: @escaping @Sendable (inout MutationScenario) -> Void
    ) -> MutationTest {
        let runsOnce = [.g7ExitIsKept, .c3RestartPolicyIsObeyed, .c9AtMostOnceJobStays].contains(
            mutant)
        let spec = runsOnce ? Self.atMostOnceSpec : MutationScenario.spec
        return MutationTest(
            mutant, .scenario(name), violates: violates, maxSeeds: limit
        ) { seed in
            MutationScenario.run(seed, hosts: hosts, spec: spec, configure: configure, script)
        }
    }

    /// A job that is never restarted.
    private static var atMostOnceSpec: JobSpec {
        var spec = MutationScenario.spec
        spec.restart = RestartPolicy(condition: .never, delay: .zero)
        return spec
    }

    /// Drains `host` for three seconds.
    private static func drain(_ host: Int, _ scenario: inout MutationScenario) {
        let name = scenario.simulation.names[host]
        scenario.simulation.request(.drain(name, HostRecord.Drain(until: nil)), on: host)
        scenario.simulation.run(for: .seconds(3))
        scenario.simulation.request(.drain(name, nil), on: host)
        scenario.simulation.run(for: .seconds(1))
    }

    // MARK: Registers

    private static func lostResponses(_ scenario: inout MutationScenario) {
        let proposer = scenario.others[0]
        scenario.simulation.intercept = { envelope, _, to in
            guard case .accepted = envelope.message else { return .pass }
            return to == proposer ? .drop : .pass
        }
        let request = scenario.simulation.request(.change(scenario.key, .stop), on: proposer)
        scenario.simulation.run(for: .milliseconds(300))
        scenario.simulation.intercept = nil
        scenario.simulation.run(for: .seconds(4))
        scenario.require("the client receives a success response") { simulation in
            guard let request, case .changed = simulation.responses[request] else { return false }
            return true
        }
    }

    private static func lateProposal(_ scenario: inout MutationScenario) {
        scenario.simulation.intercept = { envelope, _, _ in
            envelope.message.isAcceptForKey ? .hold(.seconds(15)) : .pass
        }
        var spec = MutationScenario.spec
        spec.command = ["job", "changed"]
        scenario.simulation.request(.change(scenario.key, .declare(spec)), on: scenario.others[0])
        scenario.simulation.run(for: .seconds(13))
        scenario.simulation.intercept = nil
        scenario.simulation.run(for: .seconds(5))
    }

    /// Delays forwarded changes, so that a preempted host proposes its change itself long before
    /// the primary does.
    private static func lateForwards(_ scenario: inout MutationScenario) {
        scenario.simulation.intercept = { envelope, _, _ in
            if case .forward = envelope.message { .hold(.milliseconds(700)) } else { .pass }
        }
        var count = 0
        func declare(on host: Int) {
            var spec = MutationScenario.spec
            count += 1
            spec.command = ["job", "\(count)"]
            scenario.simulation.request(.change(scenario.key, .declare(spec)), on: host)
        }
        for _ in 0..<20 {
            for host in scenario.simulation.names.indices { declare(on: host) }
            scenario.simulation.run(for: .milliseconds(500))
            declare(on: scenario.holder)
            scenario.simulation.run(for: .milliseconds(700))
            scenario.simulation.request(.read(scenario.key), on: scenario.others[0])
            scenario.simulation.run(for: .milliseconds(200))
        }
        scenario.simulation.intercept = nil
    }

    private static func stopFromAnotherHost(_ scenario: inout MutationScenario) {
        let key = scenario.key
        scenario.simulation.request(.change(key, .stop), on: scenario.others[0])
        scenario.require("the stop is chosen", within: .seconds(1)) {
            $0.chosen(key)?.shouldRun == false
        }
        // The process may need as much time again to exit.
        scenario.require("the job stops immediately", within: .milliseconds(230)) {
            $0.hosts(executing: key).isEmpty
        }
    }

    private static func missedStop(_ scenario: inout MutationScenario) {
        let (key, holder) = (scenario.key, scenario.holder)
        scenario.simulation.intercept = { envelope, _, to in
            switch envelope.message {
            case .accept, .acceptChosen, .chosen, .chosenBallot: to == holder ? .drop : .pass
            default: .pass
            }
        }
        scenario.simulation.request(.change(key, .stop), on: scenario.others[0])
        scenario.simulation.run(for: .milliseconds(500))
        scenario.simulation.intercept = nil
        scenario.require("the holder stops the job", within: .seconds(12)) {
            $0.hosts(executing: key).isEmpty
        }
    }

    // MARK: Sessions

    /// Makes exactly one voter accept the close of the holder's session, by dropping the holder's
    /// heartbeats.
    ///
    /// After `delay`, the third host is partitioned, so that this voter and the holder are the only
    /// possible majority.
    private static func closeAcceptedByOneVoter(_ scenario: inout MutationScenario, delay: Duration)
    {
        let (key, holder) = (scenario.key, scenario.holder)
        let (one, other) = (scenario.others[0], scenario.others[1])
        func interceptor(heartbeatsReach receiver: Int?)
            -> @Sendable (Envelope, Int, Int) -> Simulation.MessageAction
        {
            { envelope, from, to in
                switch envelope.message {
                case .heartbeat: from == holder && to != receiver ? .drop : .pass
                case .promise, .preCloseResponse: to == other ? .drop : .pass
                default: from == one && envelope.message.isAcceptForSession ? .drop : .pass
                }
            }
        }
        scenario.simulation.intercept = interceptor(heartbeatsReach: nil)
        scenario.simulation.run(for: .milliseconds(7500))
        scenario.simulation.intercept = interceptor(heartbeatsReach: other)
        scenario.simulation.run(for: .milliseconds(2500))
        scenario.simulation.intercept = nil
        scenario.simulation.run(for: delay)
        for host in [holder, one] {
            scenario.simulation.cut(host, other, for: .seconds(60))
            scenario.simulation.cut(other, host, for: .seconds(60))
        }
        scenario.require("the key runs again", within: .seconds(30)) {
            !$0.hosts(executing: key).isEmpty
        }
        scenario.simulation.run(for: .seconds(15))
        scenario.require("the key still runs") { !$0.hosts(executing: key).isEmpty }
    }

    private static func cutOffVoter(_ scenario: inout MutationScenario) {
        let (holder, voter) = (scenario.holder, scenario.others[0])
        let run = scenario.simulation.run(executing: scenario.key)
        for _ in 0..<3 {
            scenario.simulation.cut(holder, voter, for: .seconds(8))
            scenario.simulation.cut(voter, holder, for: .seconds(8))
            scenario.simulation.run(for: .seconds(12))
        }
        let key = scenario.key
        scenario.require("the same run continues") { $0.run(executing: key) == run }
    }

    private static func duplicatedHeartbeats(_ scenario: inout MutationScenario) {
        let (key, holder) = (scenario.key, scenario.holder)
        scenario.simulation.plan.duplication = 1
        scenario.simulation.plan.longDelay = .seconds(200)
        scenario.simulation.run(for: .seconds(5))
        scenario.simulation.plan.duplication = 0
        scenario.simulation.cutPower(holder)
        scenario.require("the key moves in time", within: .seconds(9)) {
            $0.holder(of: key).map { $0 != holder } ?? false
        }
        scenario.simulation.run(for: .seconds(20))
    }

    /// Restarts the only voter that still renews the holder's lease.
    ///
    /// The other voter's lease timer has long expired.
    private static func restartedVoter(_ scenario: inout MutationScenario) {
        let (holder, cutOffVoter, other) = (scenario.holder, scenario.others[0], scenario.others[1])
        scenario.simulation.cut(holder, cutOffVoter, for: .seconds(60))
        scenario.simulation.run(for: .seconds(10))
        scenario.simulation.killAgent(other)
        scenario.simulation.restartAgent(other, after: .milliseconds(10))
        // The restarted voter receives no heartbeat from the holder for now.
        scenario.simulation.cut(holder, other, for: .milliseconds(1500))
        scenario.simulation.run(for: .seconds(10))
    }

    /// Delays heartbeat acknowledgments, so that they arrive long after the holder's last heartbeat
    /// was delivered.
    private static func delayedAcknowledgments(_ scenario: inout MutationScenario) {
        let holder = scenario.holder
        scenario.delayAcknowledgments(to: holder, for: .seconds(3))
        scenario.simulation.run(for: .milliseconds(1050))
        scenario.dropHeartbeats(from: holder)
        scenario.simulation.run(for: .seconds(12))
        scenario.simulation.intercept = nil
    }

    private static func holderReceivesNothing(_ scenario: inout MutationScenario) {
        let (key, holder) = (scenario.key, scenario.holder)
        for host in scenario.others { scenario.simulation.cut(host, holder, for: .seconds(60)) }
        scenario.require("the key moves", within: .seconds(15)) {
            $0.holder(of: key).map { $0 != holder } ?? false
        }
    }

    private static func holderReceivesFromOnePeer(_ scenario: inout MutationScenario) {
        let (key, holder) = (scenario.key, scenario.holder)
        for host in scenario.others.dropFirst() {
            scenario.simulation.cut(host, holder, for: .seconds(60))
        }
        scenario.require("the key moves", within: .seconds(15)) {
            $0.holder(of: key).map { $0 != holder } ?? false
        }
    }

    // MARK: Jobs

    private static func exitWhileAgentIsDown(_ scenario: inout MutationScenario) {
        let (key, holder) = (scenario.key, scenario.holder)
        scenario.simulation.killAgent(holder)
        scenario.simulation.run(for: .milliseconds(10))
        scenario.simulation.endChild(of: key, code: 0)
        scenario.simulation.restartAgent(holder, after: .milliseconds(100))
        scenario.simulation.run(for: .seconds(10))
        scenario.require("the exit status is recorded") {
            $0.chosen(key)?.lastOutcome?.termination == .exited(code: 0)
                && $0.hosts(executing: key).isEmpty
        }
    }

    private static func crashLoop(_ scenario: inout MutationScenario) {
        var spec = MutationScenario.spec
        spec.command.append("crashing")
        spec.restart = RestartPolicy(delay: .seconds(1), maximumDelay: .seconds(60))
        scenario.simulation.plan.spontaneousExits = 1
        scenario.simulation.plan.failedExits = 1
        scenario.simulation.plan.maximumLifetime = .milliseconds(10)
        let before = scenario.simulation.statistics.launches
        scenario.simulation.request(.change(scenario.key, .declare(spec)), on: 0)
        scenario.simulation.run(for: .seconds(20))
        let launches = scenario.simulation.statistics.launches - before
        scenario.simulation.plan.spontaneousExits = 0
        scenario.require("there are 2 to 7 launches (found \(launches))") { _ in
            (2...7).contains(launches)
        }
        scenario.simulation.request(.change(scenario.key, .start), on: 0)
    }

    /// Restricts a job to one host and delays that host's claim.
    ///
    /// Meanwhile, moves the job to a second host whose agent hangs.
    private static func movedWhileClaimed(_ scenario: inout MutationScenario) {
        let (key, one, other) = (scenario.key, scenario.others[0], scenario.others[1])
        scenario.simulation.hangAgent(other, for: .seconds(3))
        scenario.simulation.intercept = { envelope, from, _ in
            guard from == one else { return .pass }
            switch envelope.message {
            case .prepare(_, .key(key), _), .forward: return .hold(.milliseconds(400))
            case .accept(_, .key(key), _, _): return .hold(.milliseconds(400))
            default: return .pass
            }
        }
        func declare(for host: Int) {
            var spec = MutationScenario.spec
            let label = Label(name: "host", value: scenario.simulation.names[host].text)
            spec.placement = Placement(require: [label])
            scenario.simulation.request(.change(key, .declare(spec)), on: scenario.holder)
        }
        declare(for: one)
        scenario.require("the key is freed", within: .seconds(3)) {
            $0.chosen(key).map { $0.holder == nil } ?? false
        }
        scenario.simulation.run(for: .milliseconds(100))
        declare(for: other)
        scenario.simulation.run(for: .milliseconds(1500))
        scenario.simulation.intercept = nil
        scenario.simulation.run(for: .seconds(3))
    }

    private static func competingClaims(_ scenario: inout MutationScenario) {
        let before = scenario.simulation.statistics.conflicts
        for _ in 0..<10 {
            scenario.simulation.endChild(of: scenario.key, code: 1)
            scenario.simulation.run(for: .seconds(2))
        }
        let conflicts = scenario.simulation.statistics.conflicts - before
        scenario.require("there are fewer than 20 conflicts (found \(conflicts))") { _ in
            conflicts < 20
        }
    }
}

extension MutationScenario {
    /// Sends random requests through all hosts, faster than the changes can be chosen.
    fileprivate mutating func generateContention(delay: Duration = .milliseconds(40)) {
        var random = SeededRandom(seed: self.simulation.settings.seed)
        self.simulation.plan.delay = delay
        self.simulation.plan.syncDelay = .milliseconds(10)
        for _ in 0..<400 {
            let request: NodeRequest =
                switch random.below(6) {
                case 0: .change(self.key, .start)
                case 1: .change(self.key, .stop)
                case 2: .change(self.key, .restart)
                case 3: .change(self.key, .declare(self.simulation.drawSpec()))
                default: .read(self.key)
                }
            self.simulation.request(request, on: random.below(self.simulation.names.count))
            self.simulation.run(for: random.duration(upTo: .milliseconds(30)))
        }
        self.simulation.plan = .faultFree
        self.simulation.request(.change(self.key, .start), on: 0)
    }

    fileprivate mutating func delayAcknowledgments(to host: Int, for duration: Duration) {
        self.simulation.intercept = { envelope, _, to in
            guard to == host, case .heartbeatAcknowledged = envelope.message else { return .pass }
            return .hold(duration)
        }
    }

    /// Drops all heartbeats and probes of `host`.
    fileprivate mutating func dropHeartbeats(from host: Int) {
        self.simulation.intercept = { envelope, from, _ in
            switch envelope.message {
            case .heartbeat, .probe: from == host ? .drop : .pass
            default: .pass
            }
        }
    }

    fileprivate mutating func replaceAgent() {
        self.simulation.killAgent(self.holder)
        self.simulation.restartAgent(self.holder, after: .milliseconds(20))
    }

    /// Requires the session of `host` to close, because its guard or its disk is unresponsive
    /// (S11).
    fileprivate mutating func requireSessionClose(of host: Int) {
        self.require("the session of \(host) ends", within: .seconds(15)) {
            $0.chosenSession(of: host)?.isOpen == false
        }
        self.simulation.run(for: .seconds(30))
    }
}

extension PeerMessage {
    fileprivate var isAcceptForKey: Bool {
        switch self {
        case .accept(_, let register, _, _), .acceptChosen(_, let register, _):
            register.bucket == RegisterID.keyBucket
        default: false
        }
    }

    fileprivate var isAcceptForSession: Bool {
        guard case .accept(_, let register, _, _) = self else { return false }
        return register.bucket == RegisterID.sessionBucket
    }
}
