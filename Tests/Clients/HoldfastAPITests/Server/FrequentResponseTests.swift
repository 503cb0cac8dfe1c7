import HoldfastAPI
import HoldfastJSON
import HoldfastJSONEncoder
import Testing

@testable import HoldfastServer

@Suite("Responses that are written without JSONEncoder")
struct FrequentResponseTests {
    private func expectSameText(
        _ document: some Encodable & JSONFieldWritable, isFull: Bool = false
    ) throws {
        #expect(JSONFieldWriter.encode(document) == (try JSON.encode(document)))
        // A field that is added later must be set here, and so be compared.
        for field in Mirror(reflecting: document).children where isFull {
            #expect("\(field.value)" != "nil", "\(field.label ?? "")")
        }
    }

    @Test(
        "Both encodings give the same text",
        arguments: ["", "a/b {", #"{"a":"\n"}"#, "\n\t\0\u{1B}\u{7F}", "é\u{9B}\u{202E}😀"])
    func sameText(text: String) throws {
        var entry = EntryDocument(
            bucket: text, key: text, token: .max, version: 0, bytes: 7, at: text, basis: .cached)
        try self.expectSameText(entry)
        (entry.text, entry.base64, entry.fence, entry.bindings) = (text, text, 3, .init())
        entry.bindings?.host = .init(host: text, session: text)
        try self.expectSameText(entry, isFull: true)
        try self.expectSameText(EntryWriteOutcome(refusal: nil, entry: nil))
        try self.expectSameText(EntryWriteOutcome(refusal: .staleFence, entry: entry), isFull: true)

        try self.expectSameText(LockDocument(key: text, state: .released))
        let state = #"{"permits":1,"holders":[],"waiters":[]}"#
        var lock = LockDocument(
            key: text, state: .held, ahead: 2,
            lock: try JSON.decode(LockStateDocument.self, from: Array(state.utf8)), token: 9,
            id: text, containment: text, pid: -1,
            error: APIFailure.badRequest(text, why: text, next: text).document)
        lock.validUntil = 1234.5
        try self.expectSameText(lock, isFull: true)
    }

    @Test(
        "Both encodings give the same text for a key",
        arguments: [0, -1.5, 3, 1e-7, 1e21, 31_536_000.125])
    func key(seconds: Double) throws {
        var key = KeyDocument(
            key: "a", state: .running, reason: "r", host: "h", pid: 1, token: 2, session: "s",
            since: "t",
            leaseRemainingSeconds: seconds, basis: .cached, desiredState: .running, restarts: 3)
        (key.description, key.nextTickSeconds, key.ready, key.revision) = ("d", seconds, false, 4)
        (key.set, key.timeZone, key.waitCause, key.works) = ("f", "UTC", .nextTick, true)
        #expect(try PlainKeyDocument.encode(key) == JSON.encode(key))
        // `PlainKeyDocument` must write a new field, or check that it is absent.
        #expect(Mirror(reflecting: key).children.count == 22 + 24)
        key.warning = "a rare field"
        #expect(try PlainKeyDocument.encode(key) == JSON.encode(key))
    }
}
