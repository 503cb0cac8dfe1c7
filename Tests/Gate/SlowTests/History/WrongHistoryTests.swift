import HoldfastHistory
import Testing

/// A catalogue of what must not happen: each history is as short as the mistake allows.
///
/// Beside every wrong history stands the right one that differs from it in one thing, so that it
/// is refused for the mistake and for nothing else.
@Suite struct WrongHistoryTests {
    typealias H = Histories

    private func expect(wrong: [H.Recorded], right: [H.Recorded]) {
        #expect(H.isRefused(wrong))
        #expect(H.verdict(right).isLinearizable)
    }

    private static let written = [
        H.line("a", 0, 1, .replace("x"), .written(token: 1)),
        H.line("a", 2, 3, .replace("y"), .written(token: 2)),
    ]

    @Test("stale read: what was overwritten before the question is answered")
    func staleRead() {
        self.expect(
            wrong: Self.written + [H.line("b", 4, 5, .get, .found("x", token: 1))],
            right: Self.written + [H.line("b", 2, 5, .get, .found("x", token: 1))])
    }

    @Test("lost update: two swaps of the same value are both told that they won")
    func bothSwapsWin() {
        let start = [H.line("a", 0, 1, .replace("x"), .written(token: 1))]
        let first = H.line("a", 2, 9, .compareAndSwap(token: 1, "y"), .written(token: 2))
        self.expect(
            wrong: start + [
                first, H.line("b", 2, 9, .compareAndSwap(token: 1, "z"), .written(token: 3)),
            ],
            right: start + [
                first, H.line("b", 2, 9, .compareAndSwap(token: 1, "z"), .found("y", token: 2)),
            ])
    }

    @Test("lost update: a swap wins over a value that was replaced meanwhile")
    func lostUpdate() {
        self.expect(
            wrong: Self.written + [
                H.line("b", 4, 5, .compareAndSwap(token: 1, "z"), .written(token: 3))
            ],
            right: Self.written + [
                H.line("b", 4, 5, .compareAndSwap(token: 2, "z"), .written(token: 3))
            ])
    }

    @Test("lost write: what was acknowledged is not there")
    func lostAcknowledgedWrite() {
        let write = H.line("a", 0, 1, .putIfAbsent("x"), .written(token: 1))
        self.expect(
            wrong: [write, H.line("b", 2, 3, .get, .absent)],
            right: [write, H.line("b", 0, 3, .get, .absent)])
    }

    @Test("value from the future: a read knows what nobody has asked to write yet")
    func valueFromTheFuture() {
        let write = H.line("a", 2, 3, .replace("x"), .written(token: 1))
        self.expect(
            wrong: [H.line("b", 0, 1, .get, .found("x", token: 1)), write],
            right: [H.line("b", 0, 2, .get, .found("x", token: 1)), write])
    }

    @Test("value from nowhere: a read knows what nobody ever wrote")
    func valueFromNowhere() {
        self.expect(
            wrong: Self.written + [H.line("b", 4, 5, .get, .found("z", token: 2))],
            right: Self.written + [H.line("b", 4, 5, .get, .found("y", token: 2))])
    }

    @Test("going back: one client saw the new value, then another sees the old one")
    func readsGoBack() {
        let writes = [
            H.line("a", 0, 1, .replace("x"), .written(token: 1)),
            H.line("a", 2, 20, .replace("y"), .written(token: 2)),
        ]
        let new = H.line("b", 3, 4, .get, .found("y", token: 2))
        self.expect(
            wrong: writes + [new, H.line("c", 5, 6, .get, .found("x", token: 1))],
            right: writes + [new, H.line("c", 4, 6, .get, .found("x", token: 1))])
    }

    @Test("going back: an unknown write is seen and then unseen")
    func unknownGoesBack() {
        let unknown = H.unknown("a", 0, .putIfAbsent("x"))
        let seen = H.line("b", 1, 2, .get, .found("x", token: 1))
        self.expect(
            wrong: [unknown, seen, H.line("c", 3, 4, .get, .absent)],
            right: [unknown, seen, H.line("c", 2, 4, .get, .absent)])
    }

    @Test("denied and done: what was refused took effect")
    func deniedTookEffect() {
        let swap = H.line("b", 4, 5, .compareAndSwap(token: 1, "z"), .found("y", token: 2))
        self.expect(
            wrong: Self.written + [swap, H.line("c", 6, 7, .get, .found("z", token: 3))],
            right: Self.written + [swap, H.line("c", 6, 7, .get, .found("y", token: 2))])
    }

    @Test("denied and done: what was answered with \"it did not happen\" is read (P9)")
    func denialTookEffect() {
        for isDenied in [true, false] {
            var recorder = HistoryRecorder<String, Histories.Model>()
            let write = recorder.invoke(.putIfAbsent("x"), on: "k", by: "a", at: .seconds(0))
            if isDenied { recorder.deny(write) }
            let read = recorder.invoke(.get, on: "k", by: "b", at: .seconds(2))
            recorder.complete(read, .found("x", token: 1), at: .seconds(3))
            #expect(recorder.complaints(by: Histories.Model()).isEmpty == !isDenied)
        }
    }

    @Test("lapsed and done: what no longer happens after a moment happens after it")
    func lapsedTookEffect() {
        var lapsed = H.unknown("a", 0, .putIfAbsent("x"))
        lapsed.lapse = .milliseconds(5)
        self.expect(
            wrong: [
                lapsed, H.line("b", 6, 7, .get, .absent),
                H.line("b", 8, 9, .get, .found("x", token: 1)),
            ],
            right: [
                lapsed, H.line("b", 5, 7, .get, .absent),
                H.line("b", 8, 9, .get, .found("x", token: 1)),
            ])
    }

    @Test("done twice: a retry writes again over what came between")
    func retryAppliedTwice() {
        let history = [
            H.line("a", 0, 9, .replace("x"), .written(token: 1)),
            H.line("b", 2, 3, .get, .found("x", token: 1)),
            H.line("b", 4, 5, .replace("y"), .written(token: 2)),
        ]
        self.expect(
            wrong: history + [H.line("c", 10, 11, .get, .found("x", token: 3))],
            right: history + [H.line("c", 10, 11, .get, .found("y", token: 2))])
    }

    @Test("done twice: a write of unknown outcome is seen, overwritten, and seen again")
    func unknownAppliedTwice() {
        let history = [
            H.unknown("a", 0, .replace("x")), H.line("b", 1, 2, .get, .found("x", token: 1)),
            H.line("b", 3, 4, .replace("y"), .written(token: 2)),
        ]
        let again = H.line("c", 5, 6, .get, .found("x", token: 3))
        self.expect(
            wrong: history + [again],
            right: history + [H.unknown("d", 0, .replace("x")), again])
    }

    @Test("first write wins: two are told that they were the first")
    func twoFirstWrites() {
        let first = H.line("a", 0, 9, .putIfAbsent("x"), .written(token: 1))
        self.expect(
            wrong: [first, H.line("b", 0, 9, .putIfAbsent("y"), .written(token: 2))],
            right: [first, H.line("b", 0, 9, .putIfAbsent("y"), .found("x", token: 1))])
    }

    @Test("first write wins: it is refused though nothing is there")
    func refusedByNothing() {
        let deletion = [
            H.line("a", 0, 1, .replace("x"), .written(token: 1)),
            H.line("a", 2, 3, .delete, .deleted),
        ]
        self.expect(
            wrong: deletion + [H.line("b", 4, 5, .putIfAbsent("y"), .found("x", token: 1))],
            right: deletion + [H.line("b", 2, 5, .putIfAbsent("y"), .found("x", token: 1))])
    }

    @Test("resurrection: what was deleted is there again")
    func resurrection() {
        let deletion = [
            H.line("a", 0, 1, .replace("x"), .written(token: 1)),
            H.line("a", 2, 3, .delete, .deleted),
        ]
        self.expect(
            wrong: deletion + [H.line("b", 4, 5, .get, .found("x", token: 1))],
            right: deletion + [H.line("b", 4, 5, .get, .absent)])
    }

    @Test("deleted twice: one value, two clients who removed it")
    func deletedTwice() {
        let write = H.line("a", 0, 1, .replace("x"), .written(token: 1))
        let first = H.line("a", 2, 9, .delete, .deleted)
        self.expect(
            wrong: [write, first, H.line("b", 2, 9, .delete, .deleted)],
            right: [write, first, H.line("b", 2, 9, .delete, .absent)])
    }

    @Test("tokens fall: a deletion in between does not make them begin again (P12)")
    func tokensFall() {
        let deletion = [
            H.line("a", 0, 1, .replace("x"), .written(token: 5)),
            H.line("a", 2, 3, .delete, .deleted),
        ]
        self.expect(
            wrong: deletion + [H.line("b", 4, 5, .putIfAbsent("y"), .written(token: 5))],
            right: deletion + [H.line("b", 4, 5, .putIfAbsent("y"), .written(token: 6))])
    }

    @Test("what cannot be explained is told with what led to it, for people")
    func description() {
        let verdict = H.verdict(
            Self.written + [
                H.line("b", 4, 5, .get, .found("x", token: 1)),
                H.line("c", 4, 6, .get, .found("y", token: 2)),
                H.line("c", 7, 8, .get, .found("y", token: 2)),
            ])
        guard case .refused(let refutation) = verdict else {
            Issue.record("\(verdict)")
            return
        }
        #expect(
            "\(refutation)" == """
                  0.000000 to 0.001000  a  replace("x")  answered written(token: 1)
                  0.002000 to 0.003000  a  replace("y")  answered written(token: 2)
                  0.004000 to 0.006000  c  get  answered found("y", token: 2)
                explained so far, leaving State(value: Optional("y"), token: 2, isTokenKnown: true); \
                then none of these fits:
                  0.004000 to 0.005000  b  get  answered found("x", token: 1)
                """)
    }

    @Test("a search that reaches its limit says that it knows nothing, and how far it came")
    func undecided() {
        let writes = (0..<12).map {
            H.line("c\($0)", 0, 100, .replace("\($0)"), .written(token: UInt64($0 + 1)))
        }
        let history = writes + [H.line("r", 200, 201, .get, .found("nowhere", token: 12))]
        let check = LinearizabilityCheck(Histories.Model(), stepLimit: 10)
        guard case .undecided(_, let longest) = check.judge(history) else {
            Issue.record("\(check.judge(history))")
            return
        }
        // Within ten steps it comes to some writes, and not to the read.
        #expect(longest?.explained.isEmpty == false)
        #expect(longest?.unexplained.isEmpty == false)
        #expect(H.isRefused(history))
    }
}
