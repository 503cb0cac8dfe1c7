import HoldfastHistory
import Testing

/// What must not happen to a lock: beside every wrong history stands the right one that differs
/// from it in one thing.
@Suite struct WrongLockHistoryTests {
    typealias H = LockHistories

    private func expect(wrong: [H.Recorded], right: [H.Recorded]) {
        let definition = BruteForce(model: H.Model())
        #expect(H.isRefused(wrong))
        #expect(!definition.accepts(H.Model().prepared(wrong)))
        #expect(H.verdict(right).isLinearizable)
        #expect(definition.accepts(H.Model().prepared(right)))
    }

    /// `a` holds, and `b` waits.
    private static let start = [
        H.joins("a", 0, 1), H.holds("a", 0, 1, 5), H.joins("b", 2, 3),
    ]

    @Test("two holders: a lock is granted while another has it (C4)")
    func twoHolders() {
        self.expect(
            wrong: Self.start + [H.holds("b", 2, 9, 6), H.leaves("a", 10, 11)],
            right: Self.start + [H.holds("b", 2, 10, 6), H.leaves("a", 10, 11)])
    }

    @Test("two holders: the one before has died, but only later (C8)")
    func diedLater() {
        self.expect(
            wrong: Self.start + [H.holds("b", 2, 9, 6), H.unknown("a", 10, .leave("a"))],
            right: Self.start + [H.holds("b", 2, 9, 6), H.unknown("a", 9, .leave("a"))])
    }

    @Test("one more than permits: three hold a semaphore of two")
    func oneTooMany() {
        func all(of permits: UInt32) -> [H.Recorded] {
            ["a", "b", "c"].enumerated().flatMap { number, place in
                [
                    H.joins(place, 0, 1, of: permits),
                    H.holds(place, 0, 9, UInt64(number + 1)),
                ]
            }
        }
        self.expect(wrong: all(of: 2), right: all(of: 3))
    }

    @Test("nobody overtakes one that was never told, unless several may hold (seed 12660)")
    func passedUnheard() {
        func all(of permits: UInt32) -> [H.Recorded] {
            [
                H.joins("a", 0, 1, of: permits), H.joins("b", 2, 3, of: permits),
                H.holds("b", 2, 9, 6),
            ]
        }
        self.expect(wrong: all(of: 1), right: all(of: 2))
    }

    @Test("tokens fall: the next holder has one that is lower, or the same (P12)")
    func tokensFall() {
        let left = Self.start + [H.leaves("a", 4, 5)]
        for token in [4, 5] as [UInt64] {
            self.expect(
                wrong: left + [H.holds("b", 2, 9, token)], right: left + [H.holds("b", 2, 9, 6)])
        }
    }

    @Test("tokens fall: nobody having it for a while does not make them begin again (P12)")
    func tokensBeginAnew() {
        let left = [H.joins("a", 0, 1), H.holds("a", 0, 1, 5), H.leaves("a", 2, 3)]
        self.expect(
            wrong: left + [H.joins("c", 4, 5), H.holds("c", 4, 5, 1)],
            right: left + [H.joins("c", 4, 5), H.holds("c", 4, 5, 6)])
    }

    @Test("two tokens: one holding is told under another token (G7)")
    func twoTokens() {
        self.expect(
            wrong: Self.start + [H.holds("a", 4, 5, 6)],
            right: Self.start + [H.holds("a", 4, 5, 5)])
    }

    @Test("out of turn: who came later has it before one who waits (C4)")
    func outOfTurn() {
        let left = Self.start + [H.joins("c", 4, 5), H.leaves("a", 6, 7)]
        self.expect(
            wrong: left + [H.holds("c", 4, 9, 6)], right: left + [H.holds("b", 2, 9, 6)])
    }

    @Test("out of turn: told in the end, places were not as the tokens say (C4)")
    func tokensOutOfTurn() {
        let line = [H.joins("b", 2, 3, of: 2), H.joins("c", 4, 5, of: 2)]
        self.expect(
            wrong: line + [H.holds("b", 2, 9, 7), H.holds("c", 4, 9, 6)],
            right: line + [H.holds("b", 2, 9, 6), H.holds("c", 4, 9, 7)])
    }

    @Test("out of turn: one waits and waits, and another that came later has it (C4)")
    func overtaken() {
        let after = [H.leaves("a", 6, 7), H.holds("c", 4, 9, 6)]
        self.expect(
            wrong: Self.start + [H.joins("c", 4, 5), H.unknown("b", 10, .leave("b"))] + after,
            right: Self.start + [H.joins("c", 3, 5), H.unknown("b", 10, .leave("b"))] + after)
    }

    @Test("granted all the same: who has left the queue gets it after that (C2)")
    func grantedToWhoLeft() {
        let freed = Self.start + [H.leaves("a", 4, 5), H.leaves("b", 6, 7)]
        self.expect(
            wrong: freed + [H.holds("b", 8, 9, 6)], right: freed + [H.holds("b", 2, 9, 6)])
    }

    @Test("a release that is undone: what was given back is taken, and nobody has it (C4)")
    func releaseUndone() {
        let left = [H.joins("a", 0, 1), H.holds("a", 0, 1, 5), H.leaves("a", 2, 4)]
        self.expect(
            wrong: left + [H.tries("c", 5, 6, .busy)], right: left + [H.tries("c", 4, 6, .busy)])
    }

    @Test("a release that is undone: whoever did, holds on (C8)")
    func releasedAndHolding() {
        let left = [H.joins("a", 0, 1), H.holds("a", 0, 1, 5), H.leaves("a", 2, 4)]
        self.expect(
            wrong: left + [H.holds("a", 5, 6, 5)], right: left + [H.holds("a", 4, 6, 5)])
    }

    @Test("busy for nothing: a permit is left, and nobody waits for it")
    func busyForNothing() {
        let line = [H.joins("a", 0, 1, of: 2), H.holds("a", 0, 1, 5)]
        let other = H.joins("b", 2, 3, of: 2)
        self.expect(
            wrong: line + [H.tries("c", 4, 5, of: 2, .busy)],
            right: line + [other, H.tries("c", 4, 5, of: 2, .busy)])
    }

    @Test("in spite of others: who does not wait gets it before one who does (C4)")
    func triedPastWaiters() {
        let left = Self.start + [H.leaves("a", 4, 5)]
        self.expect(
            wrong: left + [H.tries("c", 6, 7, .joined(nil)), H.holds("c", 6, 7, 6)],
            right: left + [
                H.leaves("b", 4, 5), H.tries("c", 6, 7, .joined(nil)),
                H.holds("c", 6, 7, 6),
            ])
    }

    @Test("other permits: what one has is refused to who asks for as many")
    func otherPermits() {
        self.expect(
            wrong: Self.start + [H.tries("c", 4, 5, of: 1, .otherPermits)],
            right: Self.start + [H.tries("c", 4, 5, of: 2, .otherPermits)])
    }

    @Test("who was never told anything may have had it in between, and may be in the way")
    func neverTold() {
        func ghost(_ from: Int) -> H.Recorded {
            H.unknown("g", from, .join("g", permits: 1, waits: true))
        }
        let history = [H.tries("a", 1, 2, .busy), H.joins("b", 3, 4), H.holds("b", 3, 4, 9)]
        self.expect(wrong: history + [ghost(3)], right: history + [ghost(2)])
    }

    @Test("the state of a lock is told for people")
    func description() throws {
        let model = H.Model()
        var state = model.initial
        for recorded in Self.start {
            state = try #require(
                model.step(state, recorded.operation, recorded.completion?.answer))
        }
        #expect("\(state)" == "1 permits; a holds #5, b may wait; the last token is 5")
    }
}
