import HoldfastHistory
import Testing

/// Goal: the search refuses what is wrong, and nothing else.
///
/// Method: histories that are right by construction must be accepted, long and short; short ones,
/// with one answer changed, must be judged as the definition judges them.
@Suite struct RandomHistoryTests {
    @Test(
        "what was recorded from a real register is accepted, however operations overlap",
        arguments: 1...40)
    func accepted(seed: UInt64) {
        for stretch in [1, 15, 60] {
            let history = RandomHistory(
                seed: seed, count: 120, stretch: stretch, unknownPercent: Int(seed % 3) * 5)
            let verdict = Histories.verdict(history.operations)
            #expect(verdict.isLinearizable, "seed \(seed), stretch \(stretch): \(verdict)")
        }
    }

    @Test("short histories are judged as by trying every order", arguments: 0..<12)
    func bruteForce(chunk: UInt64) {
        let definition = BruteForce(model: Histories.Model())
        var counts = (right: 0, wrong: 0)
        for seed in (chunk * 1000)..<(chunk * 1000 + 1000) {
            let right = RandomHistory(
                seed: seed, count: 2 + Int(seed % 5), stretch: [1, 15, 40][Int(seed % 3)],
                unknownPercent: 25)
            #expect(definition.accepts(right.operations), "seed \(seed)")
            #expect(Histories.verdict(right.operations).isLinearizable, "seed \(seed)")
            let mutated = right.mutated(seed: seed)
            let isRight = definition.accepts(mutated)
            if isRight { counts.right += 1 } else { counts.wrong += 1 }
            #expect(Histories.verdict(mutated).isLinearizable == isRight, "seed \(seed)")
            #expect(Histories.isRefused(mutated) == !isRight, "seed \(seed)")
        }
        // Both verdicts are common, or this compares nothing.
        #expect(counts.right > 100)
        #expect(counts.wrong > 300)
    }

    @Test("the order that is given explains what it was given for", arguments: 1...200)
    func witness(seed: UInt64) {
        let history = RandomHistory(seed: seed, count: 30, stretch: 40, unknownPercent: 20)
            .operations
        guard case .linearizable(let order) = Histories.verdict(history) else {
            Issue.record("seed \(seed)")
            return
        }
        var state = Histories.Model().initial
        for index in order {
            let next = Histories.Model().step(
                state, history[index].operation, history[index].completion?.answer)
            guard let next else {
                Issue.record("seed \(seed): \(history[index]) does not fit")
                return
            }
            state = next
        }
        let left = history.indices.filter { !order.contains($0) }
        #expect(left.allSatisfy { history[$0].completion == nil })
        for (place, index) in order.enumerated() {
            let late = order[(place + 1)...].first { other in
                history[other].completion.map { $0.time < history[index].invoked } ?? false
            }
            #expect(late == nil, "seed \(seed)")
        }
    }
}
