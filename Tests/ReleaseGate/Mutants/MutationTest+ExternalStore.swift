import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSimulation

/// Mutation tests that run simulations on an external store.
extension MutationTest {
    static let externalStoreTests: [MutationTest] = [
        Self.onStore(.crowd, .p9MarkerPrecedesAllProposals, violates: [.linearizable]),
        Self.onStore(
            .partitions, .v2ReplyWaitsForCommit,
            violates: [.durableBeforeReply, .linearizable, .leaseIsCovered]),
        Self.onStore(.partitions, .v2RenewalWaitsForLaterCommit, violates: [.leaseIsCovered]),
        Self.onStore(
            .partitions, .v2ReplyWaitsForLaterCommit,
            violates: [.durableBeforeReply, .linearizable]),
        Self.onStore(
            .partitions, .v3ReturnedHeadDecides,
            violates: [.durableBeforeReply, .linearizable, .oneConfiguration, .leaseIsCovered]),
        Self.onStore(
            .crowd, .v3SameCommitIsRepeated, violates: [.durableBeforeReply, .linearizable]),
        Self.onStore(.stores, .v4ChecksumIsCompared, violates: Self.lostRowInvariants),
        Self.onStore(.stores, .v4ReadSwapProvesNothing, violates: [.oneConfiguration]),
        Self.onStore(.crashes, .v4RowsAreLoaded, violates: Self.lostRowInvariants),
        Self.onStore(.crashes, .v4LocalRowsNeverCount, violates: Self.lostRowInvariants),
        MutationTest(
            .v5VersionRisesByTwo, .scenario("the voter dies as it starts to collect tombstones"),
            violates: [.oneConfiguration], maxSeeds: 1, Self.takeOverDuringCollection(_:)),
        Self.onStore(
            .partitions, .v5TakeoverStartsQuarantine,
            violates: [.noExecutionAfterClose, .mutualExclusion, .leaseIsCovered]),
        Self.onStore(.recovery, .v7OlderHeadIsMarked, violates: Self.lostRowInvariants),
        Self.onStore(.stores, .v7WatermarkIsStored, violates: [.lossIsNoticed]),
        Self.onStore(.stores, .v7HostsReportCommits, violates: [.lossIsNoticed]),
        Self.onStore(
            .recovery, .r13OneRelease,
            violates: Self.lostRowInvariants.union([.liveness, .oneConfiguration])),
        Self.onStore(.recovery, .v10UploadIsMarked, violates: Self.lostRowInvariants),
        Self.onStore(.stores, .v11TimeoutExceedsSlowCommit, violates: [.storeIsHarmless]),
        Self.onStore(.stores, .v12PromisesAreRequested, violates: [.storeIsHarmless]),
        Self.onStore(.outages, .v12PromiseFollowsHeartbeat, violates: [.leaseIsCovered]),
        Self.onStore(.outages, .v12EveryStandbyPromises, violates: [.leaseIsCovered]),
        Self.onStore(.outages, .v12AddedStandbyCounts, violates: [.leaseIsCovered]),
        Self.onStore(.outages, .v12RemovedStandbyCounts, violates: [.leaseIsCovered]),
        Self.onStore(.outages, .v12OnlyStandbysTakeOver, violates: [.leaseIsCovered]),
        MutationTest(
            .v12QuarantineFollowsPromise, .scenario("a host dies during a takeover"),
            violates: [.leaseIsCovered], maxSeeds: 40
        ) { seed in
            MutationScenario.run(
                seed,
                configure: {
                    $0 = $0.on(.etcd)
                    $0.hasWorker = true
                }
            ) {
                $0.simulation.killWorkerDuringTakeover()
            }
        },
        Self.rollBackSuccessor(.v12RolledBackDiskDoesNotPromise, hasWorker: false),
        Self.rollBackSuccessor(.v12RestartedStandbyAsksMembers, hasWorker: true),
        Self.onStore(.stores, .v13LossIsRepaired, violates: [.storeIsHarmless]),
        MutationTest(
            .v13StandbysConfirm, .scenario("the store loses a change while a standby hangs"),
            violates: [.lossIsNoticed], maxSeeds: 1
        ) { seed in
            MutationScenario.run(seed, configure: { $0 = $0.on(.etcd) }) {
                $0.simulation.loseChangeWhileStandbyHangs()
            }
        },
        Self.onStore(.stores, .v13AllRowsAreUploaded, violates: Self.lostRowInvariants),
        Self.onStore(.stores, .v13RepairIsResumed, violates: [.storeIsHarmless]),
        Self.onStore(.stores, .v14StandbyProvesCommit, violates: [.storeIsHarmless]),
        Self.onStore(.stores, .v14VoterOutlastsEmptyStore, violates: [.storeIsHarmless]),
        Self.interruptTakeover(.v14VoterOutlastsSwap, isStored: false, violates: .storeIsHarmless),
        Self.onStore(.stores, .v15VoterChecksRows, violates: [.storeIsHarmless]),
        Self.interruptTakeover(.v14RivalsHaveGivenUp, isStored: true, violates: .oneConfiguration),
    ]

    private static let lostRowInvariants = Self.lostWriteInvariants.union([
        .durableBeforeReply, .oneConfiguration,
    ])

    private static func interruptTakeover(
        _ mutant: Mutant, isStored: Bool, violates: Violation.Rule
    ) -> MutationTest {
        MutationTest(
            mutant, .scenario("a standby loses the store while it takes over"),
            violates: [violates], maxSeeds: 40
        ) { seed in
            MutationScenario.run(seed, hosts: 2, configure: { $0 = $0.on(.etcd) }) {
                $0.simulation.interruptTakeover(afterVersionIsStored: isStored)
            }
        }
    }

    private static func takeOverDuringCollection(_ seed: UInt64) -> Violation? {
        let configure = { (settings: inout SimulationSettings) in
            settings = settings.on(.etcd)
            settings.tombstoneThreshold = 3
        }
        return MutationScenario.run(seed, configure: configure) { scenario in
            let voter = scenario.simulation.chosenConfiguration?.voters.first?.host
            let host = scenario.simulation.names.firstIndex { $0 == voter } ?? 0
            scenario.simulation.triggerTombstoneGC(on: host, thenWait: .zero)
            scenario.simulation.killAgent(host)
            scenario.simulation.run(for: .seconds(5))
        }
    }

    /// Creates a test in which a standby takes over, loses that from its disk, and meets the old voter.
    ///
    /// Either a host without the engine knows the later version, or the old voter has seen a later
    /// state of the disk.
    private static func rollBackSuccessor(_ mutant: Mutant, hasWorker: Bool) -> MutationTest {
        MutationTest(
            mutant, .scenario("a standby that has taken over is rolled back"),
            violates: [.noExecutionAfterClose, .mutualExclusion], maxSeeds: 10
        ) { seed in
            var spec = MutationScenario.spec
            spec.placement.prefer = [Label(name: "host", value: "h0")]
            let configure = { (settings: inout SimulationSettings) in
                settings = settings.on(.etcd)
                settings.hasWorker = hasWorker
                settings.convergencePhase = .seconds(40)
            }
            return MutationScenario.run(
                seed, hosts: hasWorker ? 3 : 2, spec: spec, configure: configure
            ) {
                $0.simulation.rollBackSuccessor(losingEarlierWrite: !hasWorker)
            }
        }
    }

    private static func onStore(
        _ profile: FaultProfile, _ mutant: Mutant, violates: Set<Violation.Rule>
    ) -> MutationTest {
        let kind = Kind.scenario("profile \(profile.rawValue) on a store")
        return MutationTest(mutant, kind, violates: violates, maxSeeds: Self.searchLimit) { seed in
            var simulation = Simulation(profile.settings(seed: seed).on(.etcd))
            simulation.runToEnd()
            return simulation.violation
        }
    }
}
