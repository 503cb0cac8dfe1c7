import HoldfastCore
import HoldfastSimulation

/// Mistakes in a change of who votes.
extension PlantedBug {
    static let aboutMembers: [PlantedBug] = [
        Self.weather(.members, .m1FirstSuccessorStays, breaks: [.oneConfiguration], within: 200),
        Self.weather(.members, .m4SealedIsSilent, breaks: Self.lost, within: 60),
        Self.weather(.members, .m5MajorityOfSources, breaks: Self.lost, within: 60),
        Self.weather(
            .members, .m6CopyIsNoVote, breaks: Self.lost.union([.launchOnlyWhatIsChosen]),
            within: 60),
        Self.weather(.members, .m7OneVersion, breaks: Self.lost, within: 60),
        PlantedBug(
            .m11CopiedAhead, .schedule("two hosts whose disks are gone are to vote"),
            breaks: [.liveness], within: 1, Self.voteForTheLost(_:)),
    ]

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
