import HoldfastControllers
import HoldfastCore
import HoldfastRecords
import Testing

@testable import HoldfastDaemon

@Suite("Relay messages")
struct OpaquePeerMessageTests {
    @Test("Every kind survives a round trip, and only short sequence messages are urgent")
    func roundTrips() throws {
        let key = try Key("job")
        let messages: [OpaquePeerMessage] = [
            .log(.end(id: 2)), .sequence([1, 2, 3]),
            .audit(AuditBatch(entries: [.init(key: key, text: "stop", isData: false)])),
            .port(.listRequest(2)), .port(.locationRequest(key)),
            .port(.location(key, 2, try HostName("h1"))),
            .deadlockProbe(.init(from: .init(key: key, token: 2))),
            .clearLockQueue(key), .control(.request(id: 9, key, 2, .reload)),
            .control(.request(id: 9, key, 2, .control(.signal(10)))),
            .control(.response(id: 9, .failed("exited 1"))),
            .hostProblems([HostProblem(.diskFull, "full")]), .space(.shortage(nil)),
            .space(.shortage(.init(isCritical: true, isInStore: false))),
            .space(.query(id: 1, .init(prefixes: ["a/"], taskPrefix: "@u/", limit: 9))),
            .space(.answer(id: 1, bytes: 9)),
        ]
        #expect(
            messages.map(\.bytes.first) == [1, 2, 3, 4, 4, 4, 5, 6, 7, 7, 7, 9, 10, 10, 10, 10])
        for message in messages {
            #expect(try OpaquePeerMessage(bytes: message.bytes) == message)
            #expect(OpaquePeerMessage.isSequence(message.bytes) == (message == messages[1]))
            #expect(OpaquePeerMessage.isUrgent(message.bytes) == (message == messages[1]))
        }
        let long = OpaquePeerMessage.sequence([UInt8](repeating: 0, count: 5000))
        #expect(!OpaquePeerMessage.isUrgent(long.bytes))
    }

    @Test("An empty message, an unknown kind and trailing bytes are rejected")
    func malformed() {
        for bytes in [[], [0], [99], OpaquePeerMessage.log(.end(id: 2)).bytes + [0]] {
            #expect(throws: WireFormatError.self) { try OpaquePeerMessage(bytes: bytes) }
        }
    }

    @Test("Another host cannot name the command that runs inside a job")
    func commandIsRejected() throws {
        let request = RunControlMessage.request(
            id: 9, try Key("job"), 2, .control(.command(["/bin/sh"])))
        #expect(throws: WireFormatError.self) {
            try OpaquePeerMessage(bytes: OpaquePeerMessage.control(request).bytes)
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
