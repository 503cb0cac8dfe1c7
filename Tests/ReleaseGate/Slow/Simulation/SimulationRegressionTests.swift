import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastSimulation
import Testing

/// Regression tests for bugs that the simulator found.
///
/// Each bug is covered by its seed or, if one is known, by a scenario that reproduces it directly.
@Suite struct SimulationRegressionTests {
    // The seeds found these bugs:
    // - 707: A deleted job forgot a running tick.
    // - 437: Attempts were counted under one policy and evaluated under another.
    // - 2015: A timer was set from a time that was only briefly different.
    // - 144: A tick was claimed despite a pause that was chosen while the claim was in flight.
    // - 392: Queued ticks were merged into one entry that spanned ticks with other outcomes.
    // - 259: A job was moved to other hosts while one of its previous hosts was claiming it.
    @Test(
        "Seeds of the schedules profile that once failed now pass",
        arguments: [707, 437, 2015, 392, 144, 259] as [UInt64])
    func scheduleSeeds(seed: UInt64) {
        var simulation = Simulation(FaultProfile.schedules.settings(seed: seed))
        simulation.runToEnd()
        #expect(simulation.violation == nil)
    }

    @Test(
        "C32: Moves in a large pool overlap no further than I40 allows",
        arguments: 1...12 as ClosedRange<UInt64>)
    func largePools(seed: UInt64) {
        var settings = FaultProfile.pools.settings(seed: seed)
        (settings.keyCount, settings.hasTemplate) = (8 + Int(seed % 6), true)
        var simulation = Simulation(settings)
        simulation.runToEnd()
        #expect(simulation.violation == nil)
    }

    // The seeds found these bugs:
    // - 911055: A deletion overtook an undo, and the job returned without its set.
    // - 7011012: A job whose return had been reverted was revived beside its first successor.
    // - 9623492: A migration was renamed just before its first run, and ran under both names.
    // - 13516117: A plan outlasted the revert of an earlier deployment, and missed the job that had returned.
    @Test(
        "Seeds of the sets profile that once failed now pass",
        arguments: [911_055, 7_011_012, 9_623_492, 13_516_117] as [UInt64])
    func setSeeds(seed: UInt64) {
        var simulation = Simulation(FaultProfile.sets.settings(seed: seed))
        simulation.runToEnd()
        #expect(simulation.violation == nil)
    }

    // The seeds found these bugs:
    // - 47: The voter knew only one other clock, and followed its own, which was behind.
    // - 7: A non-voter knew only the voter's clock, and followed its own, which was behind.
    // - 57: A second recovery reserved the store for the cluster that it was replacing.
    // - 912001592: A standby whose disk hung announced its takeover before it had stored it.
    // - 913001133: The age of a run included the restart delay before it.
    // Two more found errors of the checker:
    // - 845102454: A host that a restored copy did not know counted its sessions from 1.
    // - 845103196: A voter repeated a commit from its own loading over a standby's swap.
    @Test(
        "Seeds that once failed on an external store now pass",
        arguments: [
            (FaultProfile.schedules, 47), (.schedules, 7), (.recovery, 57),
            (.mixed, 912_001_592), (.recovery, 845_102_454), (.stores, 845_103_196),
            (.pools, 913_001_133),
        ] as [(FaultProfile, UInt64)])
    func storeSeeds(profile: FaultProfile, seed: UInt64) {
        var simulation = Simulation(profile.settings(seed: seed).on(.etcd))
        simulation.runToEnd()
        #expect(simulation.violation == nil)
    }

    // In seed 550108, a task was held in the moment between a queue's deletion and its return.
    @Test(
        "Seeds pass with a witness", arguments: [FaultProfile.controllers, .members, .supervision])
    func witnessSeeds(profile: FaultProfile) {
        var settings = profile.settings(seed: 550_108)
        settings.hasWitness = true
        var simulation = Simulation(settings)
        simulation.runToEnd()
        #expect(simulation.violation == nil)
    }

    // In both seeds, a request ended with an unknown outcome although no fault was injected:
    // - 114510015: A change that was forwarded in vain was not proposed again.
    // - 114510082: A change was forwarded over a congested link.
    @Test(
        "Seeds of the distance profile that once failed now pass",
        arguments: [114_510_015, 114_510_082] as [UInt64])
    func distanceSeeds(seed: UInt64) {
        var simulation = Simulation(FaultProfile.distance.settings(seed: seed))
        simulation.runToEnd()
        #expect(simulation.violation == nil, "holdfast-simulate --profile distance --seed \(seed)")
    }

    // - 7301445: A revert waited for a dependency that it would only delete afterward.
    // - 7301732: A broken instance that a release was about to replace made that release fail.
    @Test(
        "Seeds of the deployments profile that once failed now pass",
        arguments: [7_301_445, 7_301_732] as [UInt64])
    func deploymentSeeds(seed: UInt64) {
        var simulation = Simulation(FaultProfile.deployments.settings(seed: seed))
        simulation.runToEnd()
        #expect(simulation.violation == nil)
    }

    @Test("A request for all records gets a response although its host stops being a voter")
    func readerOfFormerVoter() {
        var simulation = Simulation(FaultProfile.members.settings(seed: 327_011_272))
        simulation.runToEnd()
        #expect(simulation.violation == nil)
    }

    @Test("A heartbeat that only an isolated voter of a sealed version acknowledges is no lease")
    func heartbeatOfSealedVersion() {
        var simulation = Simulation(FaultProfile.durations.settings(seed: 427_488_972))
        simulation.runToEnd()
        #expect(simulation.violation == nil)
    }

    /// A seed produces a different simulation whenever the simulator's random draws change.
    ///
    /// These seeds are kept because they are cheap. The scenarios below are not affected by such
    /// changes.
    @Test(
        "Seeds of the mixed profile that once failed now pass",
        arguments: [105, 141, 172, 210, 312, 334, 1739, 6481, 10203, 10714, 106_118_678_692_559])
    func mixedSeeds(seed: UInt64) {
        var simulation = Simulation(Self.withoutClones(.random(seed: seed)))
        simulation.runToEnd()
        #expect(simulation.violation == nil, "holdfast-simulate --seed \(seed)")
    }

    // Seed 937: A machine was paused between the guard's last clock check and the exec. The lease
    // check mistook this for a launch without a lease.
    @Test("Seeds of longer simulations that once failed now pass", arguments: [6504, 8105, 937])
    func longerSeeds(seed: UInt64) {
        var simulation = Simulation(
            Self.withoutClones(.random(seed: seed, faultPhase: .seconds(85))))
        simulation.runToEnd()
        #expect(simulation.violation == nil, "holdfast-simulate --seed \(seed) --seconds 85")
    }

    // The seeds found these bugs:
    // - 5786: A clone was counted among the peers that know a disk's watermark.
    // - 7603: A write to the disk of a clone was counted as a vote.
    // - 2043, 13199: A disk rollback lost only commits that are rewritten before any host votes.
    @Test(
        "Seeds of longer simulations with clones that once failed now pass",
        arguments: [2043, 5786, 7603, 13199] as [UInt64])
    func cloneSeeds(seed: UInt64) {
        var simulation = Simulation(.random(seed: seed, faultPhase: .seconds(85)))
        simulation.runToEnd()
        #expect(simulation.violation == nil, "holdfast-simulate --seed \(seed) --seconds 85")
    }

    // The seeds, identified by their last digits, found these bugs:
    // - 461, 687, 736: The voters were removed before other hosts had taken their slots, and no
    //   host proposed a reconfiguration.
    // - 500, 693: A deleted record was announced again after some hosts had collected it.
    // - 660: Messages about versions triggered each other.
    // - 551, 665: The replacement of a voter got no responses, because the old voter had returned.
    // - 798: The same happened to a voter that needed the rows of such a host.
    // - 741: A host lost its vote during a request for all records, and dropped the request.
    // - 048500: The sole voter was removed and restarted. No peer responded to its watermark
    //   request, so it never transferred its rows.
    @Test(
        "Seeds of the members profile that once failed now pass",
        arguments: [
            660, 126_166_053_089_461, 126_166_053_089_500, 126_166_053_089_687,
            126_166_053_089_693, 126_166_053_089_736, 100_906_897_311_551, 100_906_897_311_665,
            100_906_897_311_798, 19_574_633_514_741, 258_101_051_048_500, 12_423_456_836_433,
            12_423_456_836_440, 12_423_456_836_743, 161_121_930_692_439, 161_121_930_692_659,
            270_805_020_665_057, 143_739_126_822_521, 69_414_945_786_632,
        ] as [UInt64])
    func membershipSeeds(seed: UInt64) {
        var simulation = Simulation(FaultProfile.members.settings(seed: seed))
        simulation.runToEnd()
        #expect(simulation.violation == nil, "holdfast-simulate --profile members --seed \(seed)")
    }

    // Followers kept a lock record that only the lost voters had stored, and proposed changes to it
    // indefinitely.
    @Test("A recovery outranks the records that followers have cached")
    func cachedRecordAfterRecovery() {
        var simulation = Simulation(FaultProfile.recovery.settings(seed: 61_226_038))
        simulation.runToEnd()
        #expect(simulation.violation == nil, "holdfast-simulate --profile recovery --seed 61226038")
    }

    // During cluster formation, a host had reported eight commits to its peers. Its data directory
    // was rolled back to zero commits, and its next incarnation wrote eight more before the peers
    // responded. A host now reports no commit before it votes. `AmnesiaTests` tests this directly.
    @Test("Commits before the first vote do not mask a rollback (D4, seed 6684)")
    func lostBeforeVoting() {
        var simulation = Simulation(.random(seed: 6684, faultPhase: .seconds(85)))
        simulation.runToEnd()
        #expect(simulation.violation == nil, "holdfast-simulate --seed 6684 --seconds 85")
    }

    // A deletion was rejected because no majority knew the job. An earlier proposal of the
    // deletion, based on one voter's record, was later written back. `ProposalTests` tests this
    // directly.
    @Test("A rejected change does not take effect later (P9, seed 19544)")
    func rejectedChangeStaysRejected() {
        var simulation = Simulation(.random(seed: 19544, faultPhase: .seconds(85)))
        simulation.runToEnd()
        #expect(simulation.violation == nil, "holdfast-simulate --seed 19544 --seconds 85")
    }

    /// Returns `settings` without clones, which were added to random simulations after these seeds
    /// were found.
    private static func withoutClones(_ settings: SimulationSettings) -> SimulationSettings {
        var settings = settings
        settings.hasGenerationCounter = false
        settings.plan.clones = 0
        return settings
    }

    @Test(
        "A run whose stop is chosen before its launch is stopped after the launch",
        arguments: 1...20)
    func stopBeforeLaunch(seed: UInt64) {
        // On a single host with a fast disk, a change is chosen before the launch is prepared.
        var scenario = Scenario(seed: seed, hosts: 1)
        scenario.simulation.plan.syncDelay = .microseconds(100)
        scenario.simulation.run(for: .seconds(3))
        let key = scenario.key
        scenario.simulation.request(.change(key, .declare(Scenario.spec)), on: 0)
        let isClaimed = scenario.simulation.run(within: .seconds(5)) {
            $0.chosen(key)?.holder != nil
        }
        #expect(isClaimed)
        scenario.simulation.request(.change(key, .restart), on: 0)
        scenario.expectConvergence()
        #expect(scenario.simulation.chosen(key)?.job?.generation ?? 0 > 1)
    }

    @Test(
        "Two hosts that lost contact form a majority again after they reconnect", arguments: 1...10)
    func twoHostsReconnect(seed: UInt64) throws {
        var scenario = Scenario(seed: seed)
        let holder = try scenario.startJob()
        // With the third voter down, the two remaining hosts need each other for a majority.
        scenario.simulation.cutPower(scenario.host(otherThan: holder))
        // The other host accepts a session close that never reaches the holder's own voter.
        scenario.simulation.intercept = { envelope, from, to in
            switch envelope.message {
            case .heartbeat, .probe: from == holder ? .drop : .pass
            case .preCloseResponse: to == holder ? .drop : .pass
            default: from != holder && envelope.message.isAcceptForSession ? .drop : .pass
            }
        }
        scenario.simulation.isolate(holder, for: .seconds(12))
        scenario.simulation.run(for: .seconds(14))
        scenario.simulation.intercept = { envelope, from, _ in
            from != holder && envelope.message.isAcceptForSession ? .drop : .pass
        }
        scenario.simulation.run(for: .seconds(3))
        scenario.simulation.intercept = nil
        scenario.simulation.run(for: .seconds(20))
        #expect(scenario.simulation.holder(of: scenario.key) != nil)
        scenario.expectConvergence()
    }

    @Test(
        "A host whose guard dies without a quorum recovers when the quorum returns",
        arguments: 1...5)
    func guardDiesWithoutQuorum(seed: UInt64) throws {
        var scenario = Scenario(seed: seed)
        let holder = try scenario.startJob()
        scenario.simulation.isolate(holder, for: .seconds(5))
        scenario.simulation.run(for: .milliseconds(Int64(seed) * 500))
        scenario.simulation.killGuard(holder)
        scenario.simulation.restartGuard(holder, after: .milliseconds(100))
        scenario.simulation.run(for: .seconds(20))
        scenario.expectConvergence()
        #expect(scenario.simulation.chosenSession(of: holder)?.isOpen == true)
    }

    @Test("A host that lost its session opens a new one and keeps it", arguments: 1...5)
    func nextSessionStaysOpen(seed: UInt64) throws {
        var scenario = Scenario(seed: seed)
        let holder = try scenario.startJob()
        // A guard without runs has no kernel timer armed, so it survives a long stop.
        let idle = scenario.host(otherThan: holder)
        scenario.simulation.isolate(idle, for: .milliseconds(6500))
        scenario.simulation.run(for: .milliseconds(3000 + Int64(seed) * 300))
        scenario.simulation.stopGuard(idle, for: .seconds(6))
        scenario.simulation.run(for: .seconds(20))
        let before = scenario.simulation.chosenSession(of: idle)
        scenario.simulation.run(for: .seconds(30))
        #expect(scenario.simulation.chosenSession(of: idle) == before)
        #expect(before?.isOpen == true)
        scenario.expectConvergence()
    }

    @Test("Responses to an earlier incarnation of an agent are ignored", arguments: 1...10)
    func responsesToEarlierIncarnation(seed: UInt64) {
        var settings = SimulationSettings.faultFree(seed: seed, keyCount: 3)
        settings.faultPhase = .seconds(60)
        settings.plan.longDelays = 0.3
        settings.plan.longDelay = .seconds(5)
        settings.plan.agentCrashes = 15
        settings.plan.restartDelay = .milliseconds(100)
        settings.plan.requests = 6
        var simulation = Simulation(settings)
        simulation.runToEnd()
        #expect(simulation.violation == nil)
    }
}
