import HoldfastCore
import HoldfastSimulation

/// Bugs that random worlds come upon.
extension PlantedBug {
    static var inWeather: [PlantedBug] {
        Self.inCrowds + Self.amongPartitions + Self.amongGuards + Self.amongLocks
    }

    private static let amongLocks: [PlantedBug] = [
        Self.weather(.locks, .c4NoMoreThanPermits, breaks: [.onePerKey]),
        Self.weather(.locks, .c4FirstComeFirstServed, breaks: [.linearizable]),
        Self.weather(.locks, .c4WaitersWatch, breaks: [.liveness], within: 40),
        Self.weather(
            .locks, .c8LockGoneBeforeLeave, breaks: [.closedIsOver, .onePerKey], within: 60),
    ]

    static func weather(
        _ weather: Weather, _ mutant: Mutant, breaks: Set<Violation.Rule>,
        within limit: UInt64 = 10
    ) -> PlantedBug {
        PlantedBug(mutant, .weather(weather), breaks: breaks, within: limit) { seed in
            var world = World(weather.settings(seed: seed))
            world.runToEnd()
            return world.violation
        }
    }

    /// By what it shows that a decision was lost.
    static let lost: Set<Violation.Rule> = [
        .linearizable, .closedIsOver, .tokensRise, .onePerKey, .oneBallotOneValue,
    ]

    private static let inCrowds: [PlantedBug] = [
        Self.weather(.crowd, .p1PromisesOfMajority, breaks: Self.lost),
        Self.weather(.crowd, .p1AcceptancesOfMajority, breaks: [.linearizable]),
        Self.weather(.crowd, .p1HighestRecord, breaks: Self.lost),
        Self.weather(.crowd, .p2IncarnationInBallot, breaks: [.oneBallotOneValue]),
        Self.weather(.crowd, .p2CachedBallotOnce, breaks: Self.lost, within: 120),
        Self.weather(.crowd, .p3PrepareAbovePromise, breaks: Self.lost),
        Self.weather(.crowd, .p3AcceptFromPromise, breaks: Self.lost),
        Self.weather(.crowd, .p3RefusalIsNoAnswer, breaks: [.linearizable]),
        Self.weather(.crowd, .p4ReplyAfterWrite, breaks: [.durableBeforeReply, .linearizable]),
        Self.weather(.crowd, .p4ShownIsDurable, breaks: [.durableBeforeReply]),
        Self.weather(.crowd, .p5CeilingBeforePromise, breaks: [.durableBeforeReply]),
        Self.weather(.crashes, .p5CeilingBeforeNext, breaks: [.durableBeforeReply]),
        Self.weather(.crashes, .p5CeilingAtStart, breaks: Self.lost, within: 60),
        Self.weather(.crowd, .p6NextIsPromised, breaks: Self.lost, within: 60),
        Self.weather(.crashes, .p7CountersMovePast, breaks: [.liveness]),
        Self.weather(.crowd, .p7StrayHasLimit, breaks: [.linearizable], within: 60),
        Self.weather(.crowd, .p8SameBallot, breaks: [.linearizable]),
        Self.weather(.crowd, .p8CacheIsNoAnswer, breaks: [.linearizable], within: 80),
        Self.weather(.crowd, .p8ChosenIsAnswer, breaks: [.linearizable]),
        Self.weather(.crowd, .p9ReleaseByNonce, breaks: [.closedIsOver, .linearizable]),
        Self.weather(.crowd, .p9RetryMayBeUnknown, breaks: [.linearizable]),
        Self.weather(.crowd, .p10CacheIsNoRead, breaks: [.linearizable]),
    ]

    private static let amongPartitions: [PlantedBug] = [
        Self.weather(.partitions, .s2TimerRefusesClosing, breaks: [.closedIsOver]),
        Self.weather(
            .partitions, .s2ClosingRefusesBeats, breaks: [.noAcknowledgementAfterClosing]),
        Self.weather(.partitions, .s4BeatArmsTimer, breaks: [.closedIsOver]),
        Self.weather(.partitions, .s5MajorityAcknowledged, breaks: [.closedIsOver], within: 200),
        Self.weather(.partitions, .c1HolderIsClosed, breaks: [.onePerKey, .closedIsOver]),
        Self.weather(.partitions, .c2UnknownIsVacated, breaks: [.liveness]),
        Self.weather(.partitions, .c2RecordsAreScanned, breaks: [.liveness], within: 60),
    ]

    private static let amongGuards: [PlantedBug] = [
        Self.weather(.guards, .s10RetiredIsEmpty, breaks: [.closedIsOver], within: 200),
        Self.weather(.guards, .g6WholeTree, breaks: [.closedIsOver]),
        Self.weather(.guards, .g8LeftOversEmptied, breaks: [.closedIsOver], within: 120),
    ]
}
