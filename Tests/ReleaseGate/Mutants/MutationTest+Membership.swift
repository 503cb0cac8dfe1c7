import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastSimulation

/// Mutation tests for membership changes and the selection of voters.
extension MutationTest {
    static let membershipTests: [MutationTest] = [
        MutationTest(
            .m1FirstSuccessorStays, .scenario("a proposer dies before it learns its successor"),
            violates: [.oneConfiguration], maxSeeds: 20, Self.proposeSecondSuccessor(_:)),
        Self.randomized(.departures, .m22IntentOutlastsGuard, violates: [.departureIsComplete]),
        Self.randomized(.departures, .m22ReleaseIsAwaited, violates: [.departureIsComplete]),
        Self.randomized(.departures, .m22HandoverIsAwaited, violates: [.departureIsComplete]),
        MutationTest(
            .m22OfferedVoteIsAwaited,
            .scenario("the next sole voter leaves while its proposer hangs"),
            violates: [.liveness, .departureIsComplete], maxSeeds: 200, Self.leaveAsNextVoter(_:)),
        Self.randomized(.departures, .m22FailureIsUndone, violates: [.departureIsComplete]),
        Self.randomized(
            .members, .m4SealedIsSilent, violates: Self.lostWriteInvariants),
        Self.randomized(
            .members, .m5MajorityOfSources,
            violates: Self.lostWriteInvariants.union([.replicaIsComplete])),
        Self.randomized(
            .members, .m6CopyIsNotAVote,
            violates: Self.lostWriteInvariants.union([.launchRequiresClaim])),
        Self.randomized(.members, .m7OneVersion, violates: Self.lostWriteInvariants),
        MutationTest(
            .m11PrefetchIsComplete, .scenario("two hosts without disks are selected as voters"),
            violates: [.liveness], maxSeeds: 1, Self.promoteHostsWithoutDisks(_:)),
        MutationTest(
            .m15FormerIsNotReadmitted, .scenario("a replaced directory replaces its successor"),
            violates: [.oneConfiguration], maxSeeds: 1, Self.readmitReplacedDirectory(_:)),
        MutationTest(
            .m15ReplacesNamedDirectory, .scenario("two directories replace one host at once"),
            violates: [.liveness], maxSeeds: 20, Self.replaceConcurrently(_:)),
        MutationTest(
            .m16PrefetchFromNextVoter,
            .scenario("a replaced voter returns, and its successor is selected"),
            violates: [.liveness], maxSeeds: 1, Self.promoteAbsentSuccessor(_:)),
    ]

    private static func proposeSecondSuccessor(_ seed: UInt64) -> Violation? {
        MutationScenario.run(seed, configure: { $0.initialMemberCount = 3 }) { scenario in
            let names = scenario.simulation.names
            let version = scenario.simulation.chosenConfiguration?.version
            scenario.simulation.request(.setVoters(1, [names[2]]), on: 0)
            scenario.require("a successor is chosen", within: .seconds(10)) {
                $0.chosenConfiguration?.version != version
            }
            scenario.simulation.killAgent(0)
            scenario.simulation.request(.setVoters(1, [names[1]]), on: 1)
            scenario.simulation.run(for: .seconds(5))
        }
    }

    private static func leaveAsNextVoter(_ seed: UInt64) -> Violation? {
        MutationScenario.run(seed, hosts: 4, configure: { $0.initialMemberCount = 4 }) { scenario in
            scenario.simulation.run(for: .seconds(5))
            scenario.simulation.request(.setVoters(1, [scenario.simulation.names[3]]), on: 0)
            scenario.simulation.run(for: .milliseconds(seed % 100))
            scenario.simulation.hangAgent(0, for: .milliseconds(900))
            scenario.simulation.depart(.leave, on: 3)
            scenario.simulation.run(for: .seconds(15))
            scenario.require("a voter remains", within: .seconds(15)) { simulation in
                let voters = simulation.chosenConfiguration?.voters.map(\.acceptor) ?? []
                return (0..<4).contains { voters.contains(simulation.disk(of: $0).acceptor) }
            }
        }
    }

    private static func readmitReplacedDirectory(_ seed: UInt64) -> Violation? {
        MutationScenario.run(seed, hosts: 4, configure: { $0.initialMemberCount = 3 }) { scenario in
            for (step, directory) in [1, 2, 1].enumerated() {
                scenario.simulation.admit(
                    Self.acceptor(directory), as: 3, isReplacement: step > 0, on: 0)
                scenario.simulation.run(for: .seconds(1))
            }
        }
    }

    private static func replaceConcurrently(_ seed: UInt64) -> Violation? {
        MutationScenario.run(seed, hosts: 4, configure: { $0.initialMemberCount = 3 }) { scenario in
            scenario.simulation.admit(Self.acceptor(0), as: 3, isReplacement: false, on: 0)
            scenario.simulation.run(for: .seconds(1))
            let requests = [1, 2].compactMap {
                scenario.simulation.admit(Self.acceptor($0), as: 3, isReplacement: true, on: $0)
            }
            scenario.simulation.run(for: .seconds(2))
            scenario.require("exactly one of the two is admitted") { simulation in
                requests.count {
                    if case .membership(.admitted) = simulation.responses[$0] {
                        true
                    } else {
                        false
                    }
                } == 1
            }
        }
    }

    private static func promoteAbsentSuccessor(_ seed: UInt64) -> Violation? {
        // A jump of the cluster time would end the time in which the successor may come up.
        let configure = { (settings: inout SimulationSettings) in
            (settings.initialMemberCount, settings.needsSynchronizedClocks) = (3, true)
        }
        return MutationScenario.run(seed, configure: configure) { scenario in
            scenario.simulation.loseDisk(0)
            scenario.simulation.run(for: .seconds(8))
            scenario.simulation.admit(Self.acceptor(0), as: 0, isReplacement: true, on: 1)
            scenario.simulation.run(for: .seconds(1))
            scenario.simulation.returnLostDisk()
            scenario.simulation.run(for: .seconds(2))
            scenario.simulation.request(.setVoters(1, [scenario.simulation.names[0]]), on: 2)
            // Without h1, h2 needs the vote of the old h0, and sends all messages for h0 to it.
            scenario.simulation.killAgent(1)
            scenario.simulation.run(for: .seconds(10))
            scenario.require("the voters are unchanged") {
                $0.chosenConfiguration?.voters.count == 3
            }
        }
    }

    private static func promoteHostsWithoutDisks(_ seed: UInt64) -> Violation? {
        let configure = { (settings: inout SimulationSettings) in settings.initialMemberCount = 1 }
        return MutationScenario.run(seed, hosts: 5, configure: configure) { scenario in
            for host in 1...4 { scenario.simulation.join(host) }
            scenario.require("three hosts vote", within: .seconds(20)) {
                $0.chosenConfiguration?.voters.count == 3
            }
            scenario.simulation.run(for: .seconds(2))
            let next = [0, 3, 4].map { scenario.simulation.names[$0] }
            for host in [3, 4] { scenario.simulation.loseDisk(host) }
            scenario.simulation.request(.setVoters(3, next), on: 0)
            // The reconfiguration is abandoned after a minute.
            scenario.simulation.run(for: .seconds(62))
        }
    }
}
