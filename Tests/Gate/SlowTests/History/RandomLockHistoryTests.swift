import HoldfastHistory
import Testing

/// Goal: the search tells right histories of a lock from wrong ones, crowds and all.
///
/// Method: places come, hold and go on a real line, one after the other, and each step is stretched
/// around its moment; half of those that go are never heard of again. Short histories with one
/// answer changed must be judged as the definition judges them.
@Suite struct RandomLockHistoryTests {
    private struct Line {
        var random: SplitMix
        var line: [(place: String, token: UInt64?)] = []
        var lastToken: UInt64 = 0
        var moment = 100
        var count = 0
        var operations: [LockHistories.Recorded] = []
        let permits: UInt32
        let stretch: Int

        init(seed: UInt64, count: Int, permits: UInt32, stretch: Int) {
            self.random = SplitMix(seed: seed)
            self.permits = permits
            self.stretch = stretch
            while self.operations.count < count { self.act() }
            self.operations.shuffle(using: &self.random)
        }

        private mutating func below(_ limit: Int) -> Int {
            Int.random(in: 0..<limit, using: &self.random)
        }

        private mutating func add(
            _ place: String, _ operation: LockHistories.Model.Operation,
            _ answer: LockHistories.Model.Answer?
        ) {
            let from = self.moment - self.below(self.stretch)
            guard let answer else {
                return self.operations.append(LockHistories.unknown(place, from, operation))
            }
            self.operations.append(
                LockHistories.line(
                    place, from, self.moment + self.below(self.stretch), operation, answer))
        }

        private mutating func act() {
            self.moment += 10
            switch self.below(5) {
            case 0, 1: self.join()
            case 2, 3: self.grant()
            default: self.leave()
            }
        }

        private mutating func join() {
            self.count += 1
            let place = "p\(self.count)"
            let waits = self.below(4) > 0
            let isBusy = !waits && self.line.count >= Int(self.permits)
            self.add(
                place, .join(place, permits: self.permits, waits: waits),
                isBusy ? .busy : .joined(nil))
            if !isBusy { self.line.append((place, nil)) }
        }

        private mutating func grant() {
            let first = self.line.prefix(Int(self.permits)).firstIndex { $0.token == nil }
            guard let first else { return }
            self.lastToken += UInt64(1 + self.below(2))
            self.line[first].token = self.lastToken
            let place = self.line[first].place
            self.add(place, .hold(place), .granted(token: self.lastToken))
        }

        private mutating func leave() {
            guard !self.line.isEmpty else { return }
            let place = self.line.remove(at: self.below(self.line.count)).place
            self.add(place, .leave(place), self.below(2) == 0 ? .left : nil)
        }

        /// The same with another answer to one operation.
        func mutated(seed: UInt64) -> [LockHistories.Recorded] {
            var random = SplitMix(seed: seed)
            var operations = self.operations
            let answered = operations.indices.filter { operations[$0].completion != nil }
            guard let index = answered.randomElement(using: &random) else { return operations }
            let token = UInt64.random(in: 1...6, using: &random)
            switch operations[index].completion?.answer {
            case .joined, .otherPermits, nil: operations[index].completion?.answer = .busy
            case .busy: operations[index].completion?.answer = .joined(nil)
            case .granted: operations[index].completion?.answer = .granted(token: token)
            case .left:
                // Gone sooner than it was.
                let sooner = operations[index].invoked - .milliseconds(25)
                operations[index].invoked = sooner
                operations[index].completion?.time = sooner
            }
            return operations
        }
    }

    @Test("what was recorded from a real line is accepted, however it overlaps", arguments: 1...40)
    func accepted(seed: UInt64) {
        for stretch in [1, 15, 60] {
            let line = Line(
                seed: seed, count: 150, permits: UInt32(1 + seed % 3), stretch: stretch)
            let verdict = LockHistories.verdict(line.operations)
            #expect(verdict.isLinearizable, "seed \(seed), stretch \(stretch): \(verdict)")
        }
    }

    @Test("short histories are judged as by trying every order", arguments: 0..<8)
    func bruteForce(chunk: UInt64) {
        let definition = BruteForce(model: LockHistories.Model())
        var counts = (right: 0, wrong: 0)
        for seed in (chunk * 500)..<(chunk * 500 + 500) {
            let right = Line(
                seed: seed, count: 2 + Int(seed % 6), permits: UInt32(1 + seed % 2),
                stretch: [1, 15, 40][Int(seed % 3)])
            let model = LockHistories.Model()
            #expect(definition.accepts(model.prepared(right.operations)), "seed \(seed)")
            #expect(LockHistories.verdict(right.operations).isLinearizable, "seed \(seed)")
            let mutated = right.mutated(seed: seed)
            let isRight = definition.accepts(model.prepared(mutated))
            if isRight { counts.right += 1 } else { counts.wrong += 1 }
            #expect(LockHistories.verdict(mutated).isLinearizable == isRight, "seed \(seed)")
            #expect(LockHistories.isRefused(mutated) == !isRight, "seed \(seed)")
        }
        // Both verdicts are common, or this compares nothing.
        #expect(counts.right > 50, "\(counts)")
        #expect(counts.wrong > 100, "\(counts)")
    }
}
