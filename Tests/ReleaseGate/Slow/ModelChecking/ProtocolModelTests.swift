import Foundation
import HoldfastModelChecking
import HoldfastSessions
import Testing

/// Checks the invariants of the production state machines in every state of small finite models.
///
/// `Tests/Golden/models` records each model's state count and maximum depth, so that a model cannot
/// shrink unnoticed. These numbers change when a state machine gains or loses states, or when a model
/// gains or loses steps. If a number decreased, explain in the commit message why no coverage was lost.
@Suite("Model checks of the protocol")
struct ProtocolModelTests {
    /// Checks the models, and compares their sizes with the golden file `name` or updates it.
    private static func verify(_ name: String, _ models: [(String, some FiniteModel)]) throws {
        var text = ""
        for (label, model) in models {
            var checker = ModelChecker(model)
            let result = checker.search(stateLimit: 1_000_000)
            #expect(result.violation == nil)
            try #require(result.isComplete)
            text += "\(label): \(result.states) states, depth \(result.depth)\n"
        }
        let file = URL(filePath: #filePath + "/../../../../Golden/models/\(name).txt").standardized
        if ProcessInfo.processInfo.environment["HOLDFAST_UPDATE_GOLDEN"] == "1" {
            try Data(text.utf8).write(to: file)
        }
        let stored = try String(contentsOf: file, encoding: .utf8)
        #expect(text == stored, "If this is intended, run 'Tests/gate models --update-golden'.")
    }

    private static func findViolation<Model: FiniteModel>(_ model: Model) -> ModelCheckResult
        .Violation?
    {
        var checker = ModelChecker(model)
        return checker.search(stateLimit: 1_000_000).violation
    }

    @Test("Registers satisfy I3, I4 and I5 under message loss, duplication and restarts")
    func registers() throws {
        try Self.verify(
            "registers", PaxosModel.Bounds.small.map { ($0.name, PaxosModel($0.bounds)) })
    }

    @Test("Reconfiguration satisfies I3 and I4 under delays and restarts")
    func reconfiguration() throws {
        try Self.verify(
            "reconfiguration",
            ReconfigurationModel.Bounds.small.map { ($0.name, ReconfigurationModel($0.bounds)) })
    }

    @Test("Sessions satisfy I6 and I7 under delays, closes, write-backs and lost timers")
    func sessions() throws {
        try Self.verify(
            "sessions", SessionModel.Bounds.small.map { ($0.name, SessionModel($0.bounds)) })
    }

    @Test("Claims satisfy I1, I2, I6 and I8 under delays, session closes and restarts")
    func claims() throws {
        try Self.verify("claims", ClaimModel.Bounds.small.map { ($0.name, ClaimModel($0.bounds)) })
    }

    @Test("Sequence views satisfy N3, N4 and N6 when three hosts split and merge")
    func views() throws {
        try Self.verify("sequences", [("one split", SequenceModel.split)])
    }

    @Test("Promises satisfy I6 under late swaps, restarts and changes of the standbys")
    func outages() throws {
        try Self.verify("outages", OutageModel.Bounds.small.map { ($0, OutageModel($1)) })
    }

    @Test("Changes of the lease duration satisfy I6 under delays and restarts")
    func durations() throws {
        try Self.verify(
            "durations", LeaseDurationModel.Bounds.small.map { ($0, LeaseDurationModel($1)) })
    }

    // MARK: - Bugs that the checker must detect

    @Test("The checker detects a voter that collects a tombstone which is not chosen")
    func unchosenTombstone() throws {
        var bounds = ReconfigurationModel.Bounds(
            ["abc", "abc"], ballots: ReconfigurationModel.Bounds.ballots(1, 1), collects: true)
        bounds.collectsUnchosen = true
        #expect(Self.findViolation(ReconfigurationModel(bounds)) != nil)
    }

    @Test(
        "The checker detects the removal of each clause of V12 to V14",
        arguments: OutageModel.Clause.allCases)
    func outageClauses(clause: OutageModel.Clause) {
        let (invariant, bounds) = clause.counterexample
        let violation = Self.findViolation(OutageModel(bounds, without: clause))
        #expect(violation?.message.hasPrefix(invariant + ": ") == true)
    }

    @Test("The checker detects two proposers that share an incarnation (P2)")
    func sharedIncarnation() {
        var bounds = PaxosModel.Bounds(ballots: 2)
        bounds.incarnations = [1, 1]
        let violation = Self.findViolation(PaxosModel(bounds))
        #expect(violation?.message == "I3: two values at ballot 1.1")
        // The steps are two prepares, four promises, and one proposal from each proposer.
        #expect(violation?.trace.count == 8)
    }

    /// The reconfiguration model reimplements these two rules of `Node`, so the test disables them
    /// in the model.
    @Test("The checker detects a sealed voter that responds, and a mixed-version quorum (M4, M7)")
    func sealAndVersionRules() {
        let ballots = ReconfigurationModel.Bounds.ballots(2, 0)
        var sealed = ReconfigurationModel.Bounds(["abc", "abd"], ballots: ballots)
        sealed.respondsWhileSealed = true
        #expect(Self.findViolation(ReconfigurationModel(sealed))?.message.hasPrefix("I4: ") == true)
        var mixedVersions = ReconfigurationModel.Bounds(["abc", "abd"], ballots: ballots)
        mixedVersions.mixesVersions = true
        #expect(
            Self.findViolation(ReconfigurationModel(mixedVersions))?.message.hasPrefix("I4: ")
                == true)
    }

    @Test("The checker detects a hard deadline that violates the lease inequality (S6)")
    func lateHardDeadline() {
        var bounds = SessionModel.Bounds(ticks: 3, closers: [[3]])
        #expect(Self.findViolation(SessionModel(bounds)) == nil)
        bounds.extraFence = .seconds(1)
        let violation = Self.findViolation(SessionModel(bounds))
        #expect(
            violation?.message == "I6: epoch 1 is chosen closed, and its processes execute")
        #expect(violation?.trace.count == 12)
    }

    /// The models do not slew clocks, so their durations need no margin for slewing.
    @Test("The lease durations of the models satisfy S6", arguments: 2...5)
    func durationsSatisfyLeaseInequality(leaseTicks: Int) {
        let inequality = "fence + wake_up + kill"
        let errors = ModelClock(leaseTicks: leaseTicks).settings.validate()
        #expect(!errors.contains { $0.message.contains(inequality) })
        let unsafe = ModelClock(leaseTicks: leaseTicks, extraFence: .seconds(1)).settings.validate()
        #expect(unsafe.contains { $0.field == .fence && $0.message.contains(inequality) })
    }
}
