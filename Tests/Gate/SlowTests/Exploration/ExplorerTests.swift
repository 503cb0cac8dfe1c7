import HoldfastExploration
import Testing

/// The search itself, in worlds so small that everything about them can be counted by hand.
@Suite("Explorer")
struct ExplorerTests {
    @Test("every state is reached once, at the least depth")
    func counts() {
        var explorer = Explorer(Cups())
        let found = explorer.search()
        // Two cups of 3 and 5 litres: 16 of the 24 pairs can be reached.
        #expect(found.states == 16)
        #expect(found.depth == 7)
        #expect(found.isComplete)
        #expect(found.breach == nil)
    }

    @Test("a breach comes with the shortest schedule, from the first step to the last")
    func shortest() {
        var explorer = Explorer(Cups(forbidden: 4))
        let found = explorer.search()
        #expect(!found.isComplete)
        #expect(found.breach?.promise == "4 litres")
        #expect(
            found.breach?.schedule == [
                "0 0: fill 5", "0 5: pour 5 into 3", "3 2: empty 3", "0 2: pour 5 into 3",
                "2 0: fill 5", "2 5: pour 5 into 3",
            ])
    }

    @Test("a step that breaks a promise is found though it leads nowhere new")
    func edge() {
        var explorer = Explorer(Cups(forbiddenStep: "3 5: empty 3"))
        let found = explorer.search()
        #expect(found.breach?.promise == "emptied")
        #expect(found.breach?.schedule.count == 3)
        #expect(found.breach?.schedule.last == "3 5: empty 3")
    }

    @Test("a search that a limit ended does not call itself complete")
    func limits() {
        var few = Explorer(Cups())
        #expect(!few.search(stateLimit: 5).isComplete)
        var shallow = Explorer(Cups())
        let found = shallow.search(depthLimit: 2)
        #expect(!found.isComplete)
        #expect(found.depth == 2)
        #expect(found.states == 6)
    }

    @Test("states that differ only by who is who are one, and the schedule still fits together")
    func symmetry() {
        var apart = Explorer(Tokens(areAlike: false))
        #expect(apart.search().states == 27)
        var alike = Explorer(Tokens(areAlike: true))
        #expect(alike.search().states == 10)
        var broken = Explorer(Tokens(areAlike: true, limit: 5))
        #expect(
            broken.search().breach?.schedule == [
                "000: 0", "100: 1", "110: 2", "111: 0", "211: 1",
            ])
    }
}

/// The puzzle of the two cups, 3 and 5 litres.
private struct Cups: SmallWorld {
    var forbidden: UInt32?
    var forbiddenStep: String?

    var start: WorldState { WorldState() }

    func addSteps(from state: WorldState, to steps: inout [Successor<String>]) {
        let (three, five) = (state[0], state[1])
        let down = min(three, 5 - five)
        let up = min(five, 3 - three)
        let all: [(String, UInt32, UInt32)] = [
            ("fill 3", 3, five), ("fill 5", three, 5), ("empty 3", 0, five),
            ("empty 5", three, 0), ("pour 3 into 5", three - down, five + down),
            ("pour 5 into 3", three + up, five - up),
        ]
        for (step, three, five) in all {
            var next = state
            (next[0], next[1]) = (three, five)
            let isForbidden = self.describe(step, in: state) == self.forbiddenStep
            steps.append(
                Successor(step: step, state: next, breach: isForbidden ? "emptied" : nil))
        }
    }

    func representative(of state: WorldState) -> WorldState { state }

    func breach(in state: WorldState) -> String? {
        state[1] == self.forbidden ? "\(state[1]) litres" : nil
    }

    func describe(_ step: String, in state: WorldState) -> String {
        "\(state[0]) \(state[1]): \(step)"
    }
}

/// Three counters from 0 to 2, any of which may rise.
private struct Tokens: SmallWorld {
    let areAlike: Bool
    var limit: UInt32 = 7

    var start: WorldState { WorldState() }

    func addSteps(from state: WorldState, to steps: inout [Successor<Int>]) {
        for place in 0..<3 where state[place] < 2 {
            var next = state
            next[place] += 1
            steps.append(Successor(step: place, state: next, breach: nil))
        }
    }

    func representative(of state: WorldState) -> WorldState {
        guard self.areAlike else { return state }
        var sorted = WorldState()
        for (place, word) in (0..<3).map({ state[$0] }).sorted().enumerated() {
            sorted[place] = word
        }
        return sorted
    }

    func breach(in state: WorldState) -> String? {
        state[0] + state[1] + state[2] >= self.limit ? "\(self.limit)" : nil
    }

    func describe(_ step: Int, in state: WorldState) -> String {
        "\(state[0])\(state[1])\(state[2]): \(step)"
    }
}
