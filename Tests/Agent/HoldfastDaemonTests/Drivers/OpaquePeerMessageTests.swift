import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import TestSupport
import Testing

@testable import HoldfastDaemon

@Suite("Relay messages")
struct OpaquePeerMessageTests {
    @Test(
        "Every kind keeps its encoding and survives a round trip, and only short sequence messages are urgent"
    )
    func roundTrips() throws {
        let key = try Key("job")
        let messages: [OpaquePeerMessage] = [
            .sequence([1, 2, 3]),
            .audit(AuditBatch(entries: [.init(key: key, text: "stop", isData: false)])),
            .port(.listRequest(2)),
            .deadlockProbe(.init(from: .init(key: key, token: 2))),
            .clearLockQueue(key),
            .hostProblems([HostProblem(.diskFull, "full")]), .space(.shortage(nil)),
            .space(.shortage(.init(isCritical: true, isInStore: false))),
            .space(
                .query(
                    id: 1,
                    .init(prefixes: ["a/"], taskPrefix: "@u/", limit: 9, sharedQueues: ["q*"]))),
            .space(.answer(id: 1, bytes: 9)),
        ]
        #expect(
            messages.map(\.bytes.first) == [2, 3, 4, 5, 6, 9, 10, 10, 10, 10])
        for message in messages {
            #expect(try OpaquePeerMessage(bytes: message.bytes) == message)
            if message != messages[0] {
                #expect(
                    try OpaquePeerMessage(bytes: message.bytes + LaterFields.ignorable) == message)
            }
            #expect(OpaquePeerMessage.isSequence(message.bytes) == (message == messages[0]))
            #expect(OpaquePeerMessage.isUrgent(message.bytes) == (message == messages[0]))
        }
        let port = PublishedPort(port: JobPort(.socket(ByteEqualString("/s"))), user: "app")
        let refusal = KeyRefusal(status: 424, code: "c", summary: "s", why: "w", next: "n", exit: 3)
        let others: [OpaquePeerMessage] = [
            .port(.list([key: port])), .port(.listenErrors([key: "in use"], omitted: 2)),
            .space(.storeMissing), .port(.question(1, key, KeyQuestion(mayStart: true, after: 2))),
            .port(.answer(1, KeyAnswer(port: port, state: .ready(2, try HostName("h1"))))),
            .port(.answer(1, KeyAnswer(state: .pending(after: 2, refusal)))),
        ]
        // These messages have no version of their own.
        let envelope = Envelope(
            cluster: nil, version: 1, acceptor: Identifier128(high: 0, low: 0), messages: [.amnesic]
        )
        try GoldenBytes.check(
            "relay-messages", version: envelope.bytes[0], messages + others, \.bytes)
        let long = OpaquePeerMessage.sequence([UInt8](repeating: 0, count: 5000))
        #expect(!OpaquePeerMessage.isUrgent(long.bytes))
    }

    @Test("An empty message, an unknown kind and trailing bytes are rejected")
    func malformed() {
        for bytes in [[], [0], [99], OpaquePeerMessage.space(.storeMissing).bytes + [0]] {
            #expect(throws: WireFormatError.self) { try OpaquePeerMessage(bytes: bytes) }
        }
    }

    @Test("A byte budget rejects reservations beyond its capacity until bytes are released")
    func byteBudget() {
        let budget = QueuedBytesLimit(bytes: 10)
        #expect(budget.reserve(6) && !budget.reserve(5) && budget.reserve(4) && !budget.reserve(1))
        budget.release(6)
        #expect(budget.reserve(6))
    }
}
