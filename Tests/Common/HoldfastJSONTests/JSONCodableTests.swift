import HoldfastJSON
import HoldfastJSONEncoder
import Testing

@Suite("Codable support for JSON")
struct JSONCodableTests {
    private struct Request: Codable, Equatable {
        enum Color: String, Codable { case red, green }

        struct Part: Codable, Equatable {
            var size: Double

            enum CodingKeys: String, TypoSuggestingCodingKey { case size }
        }

        var name: String
        var count: UInt64?
        var colour: Color?
        var parts: [Part]?
        var whatever: JSON?

        enum CodingKeys: String, TypoSuggestingCodingKey {
            case name, count, colour, parts, whatever

            static var aliases: [String: String] { ["amount": "count"] }
        }
    }

    @Test("Fields are encoded in name order, and nil fields are omitted")
    func encodesSortedFields() throws {
        let request = Request(
            name: "n\n", count: .max, colour: .green, parts: [.init(size: 2), .init(size: 0.25)],
            whatever: .object([.init("b", .null), .init("a", .bool(true))]))
        let text = #"""
            {"colour":"green","count":18446744073709551615,"name":"n\n",\#
            "parts":[{"size":2},{"size":0.25}],"whatever":{"a":true,"b":null}}
            """#
        #expect(String(decoding: try JSON.encode(request), as: UTF8.self) == text)
        #expect(try JSON.encode(Request(name: "")) == Array(#"{"name":""}"#.utf8))
        let decoded = try JSON.decode(Request.self, from: text.utf8, isStrict: true)
        #expect(try JSON.encode(decoded) == Array(text.utf8))
    }

    @Test("Encoding an infinite number throws")
    func rejectsInfinity() {
        #expect(throws: JSONError.self) { try JSON.encode(Request.Part(size: .infinity)) }
    }

    @Test("A response may contain fields that this version does not know")
    func responseAllowsUnknownFields() throws {
        let text = #"{"name":"a","later":{"x":[1]},"count":null}"#
        #expect(try JSON.decode(Request.self, from: text.utf8) == Request(name: "a"))
    }

    @Test(
        "An error in a request is reported with the path of the field",
        arguments: [
            (#"{"nme":"a"}"#, "unknown field 'nme'; did you mean 'name'?"),
            (#"{"amount":1}"#, "unknown field 'amount'; did you mean 'count'?"),
            (
                #"{"name":"a","x":1}"#,
                "unknown field 'x'; valid fields: colour, count, name, parts, whatever"
            ),
            (
                #"{"name":"a","parts":[{"size":1},{"sizes":1}]}"#,
                "parts[1]: unknown field 'sizes'; did you mean 'size'?"
            ),
            (#"{"name":"a","parts":[{}]}"#, "parts[0]: 'size' is missing"),
            (#"{"name":"a","parts":{}}"#, "parts: expected a list"),
            (#"{"name":"a","parts":[1]}"#, "parts[0]: expected an object"),
            (#"{"name":"a","parts":[{"size":"1"}]}"#, "parts[0].size: expected a number"),
            (
                #"{"name":"a","count":null}"#,
                "count: null is not allowed; omit the field or set a value"
            ),
            (#"{"name":"a","count":-1}"#, "count: the number is too large or not an integer"),
            (#"{"name":"a","count":1.5}"#, "count: the number is too large or not an integer"),
            (#"{"name":"a","count":"1"}"#, "count: expected a whole number"),
            (#"{"name":7}"#, "name: expected a string"),
            (
                #"{"name":"a","colour":"blue"}"#,
                "colour: unknown value 'blue'"
            ),
            ("[]", "expected an object"), ("{}", "'name' is missing"),
        ])
    func requestErrorPath(text: String, message: String) {
        let failure = #expect(throws: JSONError.self) {
            try JSON.decode(Request.self, from: text.utf8, isStrict: true)
        }
        #expect(failure?.description == message)
    }

    @Test(
        "An integer may be written with a fraction or an exponent",
        arguments: ["7", "7.0", "0.7e1", "7E0"])
    func integerNotations(digits: String) throws {
        let text = #"{"name":"a","count":\#(digits)}"#
        #expect(try JSON.decode(Request.self, from: text.utf8).count == 7)
    }
}
