/// What runs of a schedule wrote down themselves, each at its beginning and at its end.
struct TickWitness {
    struct Run {
        var tick: String
        var attempt: Int
        var token: UInt64
        var hasEnded = false
    }

    private(set) var runs: [Run] = []
    /// What must not be, in words.
    private(set) var mistakes: [String] = []

    /// A command that writes such a file; it lasts a fifth of a second.
    static func command(_ path: String) -> String {
        "echo \"begin $HOLDFAST_TICK $HOLDFAST_ATTEMPT $HOLDFAST_TOKEN\" >> \(path); sleep 0.2; "
            + "echo \"end $HOLDFAST_TICK $HOLDFAST_ATTEMPT $HOLDFAST_TOKEN\" >> \(path)"
    }

    init(_ text: String) {
        for line in text.split(separator: "\n") {
            let words = line.split(separator: " ").map(String.init)
            guard words.count == 4, let attempt = Int(words[2]), let token = UInt64(words[3]) else {
                self.mistakes.append("a line that nobody wrote: \(line)")
                continue
            }
            if words[0] == "begin" {
                self.begin(Run(tick: words[1], attempt: attempt, token: token))
            } else if let last = self.runs.last, last.token == token {
                self.runs[self.runs.count - 1].hasEnded = true
            } else {
                self.mistakes.append("\(line), after another had begun")
            }
        }
        let once = Dictionary(grouping: self.runs) { "\($0.tick) attempt \($0.attempt)" }
        for (what, runs) in once.sorted(by: { $0.key < $1.key }) where runs.count > 1 {
            self.mistakes.append("\(what) ran \(runs.count) times")
        }
    }

    private mutating func begin(_ run: Run) {
        if let last = self.runs.last, last.token >= run.token {
            self.mistakes.append("token \(run.token) began after token \(last.token)")
        }
        self.runs.append(run)
    }
}
