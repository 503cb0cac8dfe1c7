import HoldfastHistory

/// A history that is right by construction: operations take effect one after the other on a real
/// register, and each is stretched around its moment, so that they overlap at random.
struct RandomHistory {
    private var random: SplitMix
    private var value: (text: String, token: UInt64)?
    private var lastToken: UInt64 = 0
    private var knownTokens: [UInt64] = [0]
    private(set) var operations: [Histories.Recorded] = []

    /// Of every hundred operations, so many stay unanswered: half of them took no effect.
    init(seed: UInt64, count: Int, stretch: Int, unknownPercent: Int) {
        self.random = SplitMix(seed: seed)
        for moment in 1...count { self.add(at: moment * 10, stretch, unknownPercent) }
        self.operations.shuffle(using: &self.random)
    }

    private mutating func add(at moment: Int, _ stretch: Int, _ unknownPercent: Int) {
        let operation = self.draw(moment)
        let from = moment - self.below(stretch)
        let isUnknown = self.below(100) < unknownPercent
        let answer = isUnknown && self.below(2) == 0 ? nil : self.take(operation)
        if let answer, !isUnknown {
            self.operations.append(
                Histories.line("c", from, moment + self.below(stretch), operation, answer))
            return
        }
        var unknown = Histories.unknown("u", from, operation)
        if self.below(2) == 0 { unknown.lapse = .milliseconds(moment + self.below(stretch)) }
        self.operations.append(unknown)
    }

    private mutating func below(_ limit: Int) -> Int {
        Int.random(in: 0..<limit, using: &self.random)
    }

    private mutating func draw(_ moment: Int) -> Histories.Model.Operation {
        // Few values, so that a wrong answer has a chance of being right by accident.
        let text = ["x", "y", "z"][self.below(3)]
        switch self.below(8) {
        case 0..<3: return .get
        case 3: return .putIfAbsent(text)
        case 4: return .replace(text)
        case 5, 6:
            let index = max(0, self.knownTokens.count - 1 - self.below(3))
            return .compareAndSwap(token: self.knownTokens[index], text)
        default: return .delete
        }
    }

    private mutating func take(_ operation: Histories.Model.Operation) -> Histories.Model.Answer {
        let present = self.value.map { Histories.Model.Answer.found($0.text, token: $0.token) }
        switch operation {
        case .get: return present ?? .absent
        case .putIfAbsent(let text): return present ?? self.write(text)
        case .replace(let text): return self.write(text)
        case .compareAndSwap(let token, let text):
            return self.value?.token == token ? self.write(text) : present ?? .absent
        case .delete:
            self.value = nil
            return present == nil ? .absent : .deleted
        }
    }

    private mutating func write(_ text: String) -> Histories.Model.Answer {
        self.lastToken += UInt64(1 + self.below(2))
        self.knownTokens.append(self.lastToken)
        self.value = (text, self.lastToken)
        return .written(token: self.lastToken)
    }

    /// The same history with another answer to one operation.
    func mutated(seed: UInt64) -> [Histories.Recorded] {
        var random = SplitMix(seed: seed)
        var operations = self.operations
        let answered = operations.indices.filter { operations[$0].completion != nil }
        guard let index = answered.randomElement(using: &random) else { return operations }
        let answers: [Histories.Model.Answer] = [
            .absent, .deleted, .written(token: UInt64.random(in: 1...6, using: &random)),
            .found(
                ["x", "y", "z"][Int.random(in: 0..<3, using: &random)],
                token: UInt64.random(in: 1...6, using: &random)),
        ]
        operations[index].completion?.answer =
            answers[Int.random(in: 0..<answers.count, using: &random)]
        return operations
    }
}
