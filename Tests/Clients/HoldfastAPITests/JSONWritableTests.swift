import HoldfastAPI
import HoldfastCore
import HoldfastJSON
import Testing

@Suite("Documents that write their own JSON")
struct JSONWritableTests {
    private static let entry = """
        {"at":"a","base64":"b","basis":"cached","bindings":{"until":{"for":0.5}},"bucket":"c",\
        "bytes":1,"fence":2,"key":"\\u001b\\"ä","text":"\\n{","token":18446744073709551615,\
        "version":3}
        """

    /// Checks a document that has every field, and then each one with an optional field omitted.
    private func check<Document: JSONWritable & Decodable>(
        _ type: Document.Type, _ text: String
    ) throws {
        guard case .object(let fields) = try JSON(parsing: Array(text.utf8)) else {
            throw JSONError(reason: "expected an object")
        }
        let complete = try JSON.decode(type, from: text.utf8, isStrict: true)
        #expect(Mirror(reflecting: complete).children.count == fields.count, "a field is missing")
        let partial = fields.compactMap { omitted in
            try? JSON.decode(type, from: JSON.object(fields.filter { $0 != omitted }).serialized())
        }
        for document in [complete] + partial {
            // Pretty output always comes from `Encodable`.
            let general = try JSON(parsing: JSON.encode(document, pretty: true)).serialized()
            #expect(try JSON.encode(document) == general, "\(document)")
        }
    }

    @Test("The text equals that of the general encoder")
    func equalsGeneralEncoder() throws {
        try self.check(EntryDocument.self, Self.entry)
        try self.check(
            EntryWriteOutcome.self,
            #"{"entry":\#(Self.entry),"outcome":"a","refusal":"stale-fence","won":false}"#)
        try self.check(
            LockDocument.self,
            """
            {"ahead":1,"containment":"a","error":{"error":"b","cause":"c","hint":"d","exit":2},\
            "id":"e","key":"f","lock":{"permits":3,"holders":[],"waiters":[]},"pid":-4,\
            "state":"held","token":5}
            """)
        try self.check(
            EventDocument.self,
            #"{"at":"a","host":"b","index":1,"key":"c","kind":"d","text":"e","token":2}"#)
    }
}
