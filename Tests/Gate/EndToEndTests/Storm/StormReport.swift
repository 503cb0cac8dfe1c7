import Glibc

@testable import ClusterHarness

/// What a storm tells while it rages and at its end: one line for each round.
struct StormReport {
    let name: String
    private(set) var rounds = 0
    private var line = ""
    private var start = 0.0
    private var longest = 0.0

    init(_ name: String) { self.name = name }

    /// What was said last to happen, for whoever reads a failure.
    var current: String { self.line }

    mutating func begin(_ number: Int, _ plan: StormPlan) {
        self.rounds += 1
        self.line = "round \(number): \(plan)"
        self.start = Instant.now()
    }

    mutating func end(_ back: Storm.Return, limit: Double) {
        var text =
            "\(self.line): back after \(back.seconds.tenths) s"
            + " (\((Instant.now() - self.start).tenths) s in all)"
        self.longest = max(self.longest, back.seconds)
        if let missed = back.missed { text += ", late: after \(limit) s \(missed)" }
        self.say(text)
    }

    func say(_ text: String) {
        print("\(self.name): \(text)")
        fflush(nil)
    }

    func sum() {
        self.say("\(self.rounds) rounds, longest return \(self.longest.tenths) s")
    }
}
