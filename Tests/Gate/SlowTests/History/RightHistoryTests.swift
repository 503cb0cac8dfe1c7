import HoldfastHistory
import Testing

/// Histories that some order explains.
@Suite struct RightHistoryTests {
    typealias H = Histories

    @Test(
        "a history that some order explains is accepted",
        arguments: [
            ("nothing was asked", []),
            (
                "one after the other",
                [
                    H.line("a", 0, 1, .get, .absent),
                    H.line("a", 2, 3, .putIfAbsent("x"), .written(token: 1)),
                    H.line("b", 4, 5, .putIfAbsent("y"), .found("x", token: 1)),
                    H.line("b", 6, 7, .compareAndSwap(token: 1, "z"), .written(token: 4)),
                    H.line("a", 8, 9, .compareAndSwap(token: 1, "w"), .found("z", token: 4)),
                    H.line("a", 10, 11, .delete, .deleted),
                    H.line("b", 12, 13, .delete, .absent),
                    H.line("b", 14, 15, .compareAndSwap(token: 4, "v"), .absent),
                    H.line("a", 16, 17, .putIfAbsent("u"), .written(token: 5)),
                    H.line("b", 18, 19, .get, .found("u", token: 5)),
                ]
            ),
            (
                "a read that overlaps a write sees it or not",
                [
                    H.line("a", 0, 10, .replace("x"), .written(token: 1)),
                    H.line("b", 1, 2, .get, .absent),
                    H.line("c", 3, 4, .get, .found("x", token: 1)),
                ]
            ),
            (
                "the write that was asked last took effect first",
                [
                    H.line("a", 0, 10, .replace("x"), .written(token: 2)),
                    H.line("b", 1, 9, .replace("y"), .written(token: 1)),
                    H.line("c", 11, 12, .get, .found("x", token: 2)),
                ]
            ),
            (
                "what meets at one instant overlaps",
                [
                    H.line("a", 0, 5, .replace("x"), .written(token: 1)),
                    H.line("b", 5, 6, .get, .absent),
                ]
            ),
        ])
    func explained(_: String, history: [H.Recorded]) {
        #expect(H.verdict(history).isLinearizable)
    }

    @Test("the order that is given explains the history when it is walked through")
    func witness() throws {
        let history = [
            H.line("a", 0, 10, .replace("x"), .written(token: 2)),
            H.line("b", 1, 9, .replace("y"), .written(token: 1)),
            H.unknown("d", 2, .delete),
            H.line("c", 11, 12, .get, .absent),
        ]
        guard case .linearizable(let order) = H.verdict(history) else {
            Issue.record("\(H.verdict(history))")
            return
        }
        #expect(order == [1, 0, 2, 3])
    }

    @Test(
        "an unknown write may have happened, may happen later, and may never happen",
        arguments: [
            [H.line("b", 5, 6, .get, .found("x", token: 3))],
            [H.line("b", 5, 6, .get, .absent)],
            [
                H.line("b", 5, 6, .get, .absent), H.line("b", 7, 8, .get, .absent),
                H.line("b", 90, 91, .get, .found("x", token: 3)),
            ],
            // Its token is unknown until somebody is told; a swap may know it all the same.
            [H.line("b", 5, 6, .compareAndSwap(token: 3, "y"), .written(token: 4))],
            [H.line("b", 5, 6, .delete, .deleted), H.line("b", 7, 8, .get, .absent)],
        ])
    func unknown(later: [H.Recorded]) {
        #expect(H.verdict([H.unknown("a", 0, .putIfAbsent("x"))] + later).isLinearizable)
    }

    @Test("a hundred unknown outcomes that nobody saw do not keep a verdict waiting")
    func manyUnknown() {
        var history = (0..<100).map { H.unknown("u", $0, .replace("lost \($0)")) }
        history += (0..<100).map {
            H.line(
                "a", 200 + 2 * $0, 201 + 2 * $0, .replace("\($0)"), .written(token: UInt64($0 + 1)))
        }
        history.append(H.line("b", 900, 901, .get, .found("lost 57", token: 1000)))
        let check = LinearizabilityCheck(Histories.Model(), stepLimit: 20_000)
        #expect(check.judge(history).isLinearizable)
    }

    @Test("keys are judged each by itself")
    func partition() {
        var recorder = HistoryRecorder<String, Histories.Model>()
        for key in ["k", "l"] {
            let write = recorder.invoke(.putIfAbsent(key), on: key, by: "a", at: .seconds(1))
            recorder.complete(write, .written(token: 1), at: .seconds(2))
        }
        let read = recorder.invoke(.get, on: "l", by: "b", at: .seconds(3))
        recorder.complete(read, .found("k", token: 1), at: .seconds(4))
        #expect(recorder.keys == ["k", "l"])
        #expect(recorder.complaints(by: Histories.Model()).map(\.key) == ["l"])
    }
}
