import HoldfastCore
import HoldfastSessions
import Testing

@Suite("SessionChange")
struct SessionChangeTests {
    private static let nonce = Nonce(high: 1, low: 1)
    private static let other = Nonce(high: 2, low: 2)
    private static let details = SessionHostMetadata(
        labels: [], address: "x", leaseDuration: .seconds(6))

    private static let newDetails = SessionHostMetadata(
        labels: [], address: "y", leaseDuration: .seconds(6))

    private static func open(_ epoch: Epoch, _ nonce: Nonce = nonce) -> SessionRecord {
        SessionRecord(epoch: epoch, nonce: nonce, phase: .open(details))
    }

    private static func closed(_ epoch: Epoch, _ nonce: Nonce = nonce) -> SessionRecord {
        SessionRecord(epoch: epoch, nonce: nonce, phase: .closed(.expired))
    }

    struct TestCase: Sendable, CustomTestStringConvertible {
        var title: String
        var change: SessionChange
        var record: SessionRecord?
        var isChosen = true
        var result: SessionChange.Result
        var testDescription: String { self.title }
    }

    static let testCases: [TestCase] = [
        TestCase(
            title: "S1: The first session opens in an empty register",
            change: .open(epoch: 1, nonce: nonce, details), result: .write(open(1))),
        TestCase(
            title: "S1, S10: The first session can skip retired epochs",
            change: .open(epoch: 2, nonce: nonce, details),
            result: .write(SessionRecord(epoch: 2, nonce: nonce, phase: .open(details)))),
        TestCase(
            title: "S1: Epoch 0 is invalid",
            change: .open(epoch: 0, nonce: nonce, details), result: .keep(.wrongEpoch)),
        TestCase(
            title: "S1: The next epoch opens after a chosen close",
            change: .open(epoch: 4, nonce: other, details), record: closed(3),
            result: .write(open(4, other))),
        TestCase(
            title: "S1 °: No session opens until the close is known to be chosen",
            change: .open(epoch: 4, nonce: other, details), record: closed(3), isChosen: false,
            result: .keep(.closingNotChosen)),
        TestCase(
            title: "S1: No session opens while another is open",
            change: .open(epoch: 4, nonce: other, details), record: open(3), result: .keep(.open)),
        TestCase(
            title: "S12: Another process cannot open the same epoch",
            change: .open(epoch: 3, nonce: other, details), record: open(3), result: .keep(.open)),
        TestCase(
            title: "S1: The details of an open session can be updated",
            change: .updateDetails(epoch: 3, nonce: nonce, newDetails), record: open(3),
            result: .write(SessionRecord(epoch: 3, nonce: nonce, phase: .open(newDetails)))),
        TestCase(
            title: "S2: An update does not reopen a closed session",
            change: .updateDetails(epoch: 3, nonce: nonce, newDetails), record: closed(3),
            result: .keep(.wrongEpoch)),
        TestCase(
            title: "S12: Another process cannot update a session",
            change: .updateDetails(epoch: 3, nonce: other, newDetails), record: open(3),
            result: .keep(.wrongEpoch)),
        TestCase(
            title: "P9: A retried open recognizes its own session",
            change: .open(epoch: 3, nonce: nonce, details), record: open(3),
            result: .keep(.already)),
        TestCase(
            title: "S1, S10: An epoch that was retired before it opened is skipped",
            change: .open(epoch: 5, nonce: nonce, details), record: closed(3),
            result: .write(SessionRecord(epoch: 5, nonce: nonce, phase: .open(details)))),
        TestCase(
            title: "S1: No epoch opens below a closed one",
            change: .open(epoch: 2, nonce: nonce, details), record: closed(3),
            result: .keep(.wrongEpoch)),
        TestCase(
            title: "S2 °: A closed epoch never opens again",
            change: .open(epoch: 3, nonce: nonce, details), record: closed(3),
            result: .keep(.wrongEpoch)),
        TestCase(
            title: "S2: An open session closes", change: .close(epoch: 3, nonce: nonce, .expired),
            record: open(3), result: .write(closed(3))),
        TestCase(
            title: "S2 °: A second close keeps the first reason",
            change: .close(epoch: 3, nonce: nonce, .byHolder), record: closed(3),
            result: .keep(.already)),
        TestCase(
            title: "S12: A close with another nonce is rejected",
            change: .close(epoch: 3, nonce: other, .expired), record: open(3),
            result: .keep(.wrongEpoch)),
        TestCase(
            title: "S2: A close of another epoch is rejected",
            change: .close(epoch: 2, nonce: nonce, .expired), record: open(3),
            result: .keep(.wrongEpoch)),
        TestCase(
            title: "S2: A close of an empty register is rejected",
            change: .close(epoch: 1, nonce: nonce, .expired), result: .keep(.wrongEpoch)),
    ]

    @Test("Each session change has the expected result", arguments: testCases)
    func appliesAsExpected(row: TestCase) {
        #expect(row.change.apply(to: row.record, isChosen: row.isChosen) == row.result)
    }

    @Test(
        "C1: A close of an epoch, or any later epoch, proves that the epoch has ended",
        arguments: [
            (closed(3), true), (closed(4), true), (open(4), true), (open(3), false),
            (closed(2), false), (open(2), false),
        ])
    func provesEpochClosed(record: SessionRecord, isProof: Bool) {
        #expect(record.proves(closed: 3) == isProof)
    }

    @Test("P9: An applied change is recognized by its epoch, nonce and phase alone")
    func detectsAppliedChange() {
        let open = SessionChange.open(epoch: 3, nonce: Self.nonce, Self.details)
        let close = SessionChange.close(epoch: 3, nonce: Self.nonce, .byHolder)
        #expect(open.isApplied(in: Self.open(3)))
        #expect(!open.isApplied(in: Self.open(3, Self.other)))
        #expect(!open.isApplied(in: Self.closed(3)))
        #expect(!open.isApplied(in: nil))
        #expect(close.isApplied(in: Self.closed(3)))
        #expect(!close.isApplied(in: Self.open(3)))
        #expect(!close.isApplied(in: Self.closed(4)))
        #expect(!close.isApplied(in: nil))
    }
}
