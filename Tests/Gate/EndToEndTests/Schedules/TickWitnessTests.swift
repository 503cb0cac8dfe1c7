import Testing

/// What the witness of ticks calls a mistake: a test that trusts it must be able to fail.
@Suite("TickWitness")
struct TickWitnessTests {
    private static func mistakes(_ lines: String...) -> [String] {
        TickWitness(lines.joined(separator: "\n") + "\n").mistakes
    }

    @Test("runs one after the other, some of them killed, are none")
    func sound() {
        let witness = TickWitness(
            "begin T1 1 5\nend T1 1 5\nbegin T2 1 6\nbegin T2 2 7\nend T2 2 7\n")
        #expect(witness.mistakes.isEmpty)
        #expect(witness.runs.map(\.token) == [5, 6, 7])
        #expect(witness.runs.map(\.hasEnded) == [true, false, true])
    }

    @Test("a tick that ran twice is one, though its tokens rise")
    func twice() {
        #expect(
            Self.mistakes("begin T1 1 5", "end T1 1 5", "begin T1 1 6", "end T1 1 6") == [
                "T1 attempt 1 ran 2 times"
            ])
    }

    @Test("two that overlap are one")
    func overlap() {
        #expect(
            Self.mistakes("begin T1 1 5", "begin T2 1 6", "end T1 1 5", "end T2 1 6") == [
                "end T1 1 5, after another had begun"
            ])
    }

    @Test("a token that does not rise is one")
    func tokens() {
        #expect(
            Self.mistakes("begin T1 1 5", "begin T2 1 5") == ["token 5 began after token 5"])
    }

    @Test("a line that no run writes is one")
    func garbage() {
        #expect(Self.mistakes("begin T1 1") == ["a line that nobody wrote: begin T1 1"])
    }
}
