import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastSimulation

/// Mistakes in a change of who votes.
extension PlantedBug {
    static let aboutMembers: [PlantedBug] = [
        Self.weather(.members, .m1FirstSuccessorStays, breaks: [.oneConfiguration], within: 200),
        Self.weather(.members, .m4SealedIsSilent, breaks: Self.lost, within: 60),
        Self.weather(
            .members, .m5MajorityOfSources, breaks: Self.lost.union([.replicaIsComplete]),
            within: 60),
        Self.weather(
            .members, .m6CopyIsNoVote, breaks: Self.lost.union([.launchOnlyWhatIsChosen]),
            within: 60),
        Self.weather(.members, .m7OneVersion, breaks: Self.lost, within: 60),
        PlantedBug(
            .m11CopiedAhead, .schedule("two hosts whose disks are gone are to vote"),
            breaks: [.liveness], within: 1, Self.voteForTheLost(_:)),
        PlantedBug(
            .m15FormerStaysOut, .schedule("a replaced directory replaces its successor"),
            breaks: [.oneConfiguration], within: 1, Self.replaceInTurn(_:)),
        PlantedBug(
            .m15ReplacesOnlyThatOne, .schedule("two directories replace one host at once"),
            breaks: [.liveness], within: 1, Self.replaceTwice(_:)),
        PlantedBug(
            .m16AheadIsTheNextVoter, .schedule("a replaced voter returns, and its name is to vote"),
            breaks: [.liveness], within: 1, Self.voteForTheAbsent(_:)),
    ]

    private static func replaceInTurn(_ seed: UInt64) -> Violation? {
        Stage.play(seed, hosts: 4, prepare: { $0.founderCount = 3 }) { stage in
            for (step, directory) in [1, 2, 1].enumerated() {
                stage.world.admit(Self.acceptor(directory), as: 3, isReplacement: step > 0, on: 0)
                stage.world.run(for: .seconds(1))
            }
        }
    }

    private static func replaceTwice(_ seed: UInt64) -> Violation? {
        Stage.play(seed, hosts: 4, prepare: { $0.founderCount = 3 }) { stage in
            stage.world.admit(Self.acceptor(0), as: 3, isReplacement: false, on: 0)
            stage.world.run(for: .seconds(1))
            let requests = [1, 2].compactMap {
                stage.world.admit(Self.acceptor($0), as: 3, isReplacement: true, on: $0)
            }
            stage.world.run(for: .seconds(2))
            stage.require("exactly one of the two is admitted") { world in
                requests.count {
                    if case .membership(.welcome) = world.answers[$0] { true } else { false }
                } == 1
            }
        }
    }

    private static func voteForTheAbsent(_ seed: UInt64) -> Violation? {
        Stage.play(seed, prepare: { $0.founderCount = 3 }) { stage in
            stage.world.loseDisk(0)
            stage.world.run(for: .seconds(8))
            stage.world.admit(Self.acceptor(0), as: 0, isReplacement: true, on: 1)
            stage.world.run(for: .seconds(1))
            stage.world.findDisk()
            stage.world.run(for: .seconds(2))
            stage.world.request(.seats(1, [stage.world.names[0]]), on: 2)
            // Without h1, h2 needs the vote of the old h0, and sends all messages for h0 to it.
            stage.world.killAgent(1)
            stage.world.run(for: .seconds(10))
            stage.require("the voters stay") { $0.chosenConfiguration?.voters.count == 3 }
        }
    }

    private static func voteForTheLost(_ seed: UInt64) -> Violation? {
        let prepare = { (settings: inout WorldSettings) in settings.founderCount = 1 }
        return Stage.play(seed, hosts: 5, prepare: prepare) { stage in
            for host in 1...4 { stage.world.join(host) }
            stage.require("three hosts vote", within: .seconds(20)) {
                $0.chosenConfiguration?.voters.count == 3
            }
            stage.world.run(for: .seconds(2))
            let next = [0, 3, 4].map { stage.world.names[$0] }
            for host in [3, 4] { stage.world.loseDisk(host) }
            stage.world.request(.seats(3, next), on: 0)
            // The change is given up after a minute.
            stage.world.run(for: .seconds(62))
        }
    }
}
