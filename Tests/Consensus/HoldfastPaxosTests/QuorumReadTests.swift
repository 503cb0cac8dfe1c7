import HoldfastCore
import HoldfastPaxos
import Testing

@Suite("QuorumRead")
struct QuorumReadTests {
    struct TestCase: Sendable, CustomTestStringConvertible {
        var title: String
        var voterCount: Int
        /// The ballot counter that each voter reports, in order.
        ///
        /// 0 means that the voter has accepted no record.
        var reports: [UInt64]
        /// The expected result and the number of reports that it takes, or `nil` if the read stays
        /// undecided.
        var result: (after: Int, QuorumRead.Step)?
        var testDescription: String { self.title }
    }

    private static func accepted(_ counter: UInt64) -> Accepted? {
        counter == 0
            ? nil
            : Accepted(
                ballot: Ballot(counter: counter, incarnation: 1),
                value: [UInt8(truncatingIfNeeded: counter)])
    }

    static let testCases: [TestCase] = [
        TestCase(
            title: "P8: A majority at one ballot agrees", voterCount: 3, reports: [4, 4],
            result: (2, .agreed(accepted(4)))),
        TestCase(
            title: "P8: An empty majority agrees on no record", voterCount: 3, reports: [0, 0],
            result: (2, .agreed(nil))),
        TestCase(
            title: "P8: A lagging voter is outvoted", voterCount: 3, reports: [4, 5, 5],
            result: (3, .agreed(accepted(5)))),
        TestCase(
            title: "P8: A voter that is ahead is outvoted", voterCount: 3, reports: [5, 4, 4],
            result: (3, .agreed(accepted(4)))),
        TestCase(
            title: "P8: Three different ballots disagree", voterCount: 3, reports: [1, 2, 3],
            result: (3, .disagreed)),
        TestCase(
            title: "P8: One report of three is undecided", voterCount: 3, reports: [4], result: nil),
        TestCase(
            title: "P8: A tie waits for the deciding voter", voterCount: 5, reports: [1, 1, 2, 2],
            result: nil),
        TestCase(
            title: "P8: A split without a majority disagrees", voterCount: 5,
            reports: [1, 1, 2, 3, 2], result: (5, .disagreed)),
        TestCase(
            title: "P8: Disagreement is reported before all voters respond", voterCount: 5,
            reports: [1, 2, 3, 4], result: (4, .disagreed)),
        TestCase(
            title: "P8: A sole voter decides alone", voterCount: 1, reports: [4],
            result: (1, .agreed(accepted(4)))),
    ]

    @Test("A read reports the expected result exactly once", arguments: testCases)
    func decidesAsExpected(row: TestCase) throws {
        var read = QuorumRead(voterCount: row.voterCount)
        var decision: (Int, QuorumRead.Step)?
        for (index, counter) in row.reports.enumerated() {
            let voter = try HostName("h\(index)")
            let step = read.reported(by: voter, Self.accepted(counter))
            #expect(decision == nil || step == nil)
            if let step { decision = (index + 1, step) }
        }
        #expect(decision?.0 == row.result?.after)
        #expect(decision?.1 == row.result?.1)
    }

    @Test("P8: A voter counts once, and reports after the decision are ignored")
    func countsEachVoterOnce() throws {
        var read = QuorumRead(voterCount: 3)
        let (a, b, c) = (try HostName("a"), try HostName("b"), try HostName("c"))
        #expect(read.reported(by: a, Self.accepted(4)) == nil)
        #expect(read.reported(by: a, Self.accepted(4)) == nil)
        #expect(read.reported(by: b, Self.accepted(4)) == .agreed(Self.accepted(4)))
        #expect(read.reported(by: c, Self.accepted(4)) == nil)
    }
}
