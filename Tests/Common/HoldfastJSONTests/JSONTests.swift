import HoldfastJSON
import HoldfastJSONEncoder
import Testing

@Suite("JSON")
struct JSONTests {
    @Test(
        "Valid JSON is parsed and survives a round trip",
        arguments: [
            ("null", JSON.null), (" [ ] ", .array([])), ("{}", .object([])),
            ("[true,false , null]", .array([.bool(true), .bool(false), .null])),
            ("18446744073709551615", .number("18446744073709551615")),
            ("-5e-10", .number("-5e-10")), ("\"\"", .string("")),
            (#""a\"\\\/\b\f\n\r\t\u00e4""#, .string("a\"\\/\u{8}\u{C}\n\r\tä")),
            (#""\uD83D\ude00""#, .string("😀")), ("\"ä😀\"", .string("ä😀")),
            (
                #"{"a":{"b":[1]},"c":2}"#,
                .object([
                    .init("a", .object([.init("b", .array([.number("1")]))])),
                    .init("c", .number("2")),
                ])
            ),
        ])
    func parsesValidJSON(text: String, value: JSON) throws {
        #expect(try JSON(parsing: Array(text.utf8)) == value)
        #expect(try JSON(parsing: value.serialized()) == value)
        #expect(try JSON(parsing: value.serialized(pretty: true)) == value)
    }

    @Test(
        "Invalid JSON is rejected with its line and column",
        arguments: [
            ("", 1), (" ", 2), ("nul", 4), ("nulll", 5), ("[", 2), ("[1", 3), ("[1,", 4),
            ("[1,]", 4), ("[,]", 2), ("{", 2), ("{\"a\"", 5), ("{\"a\":}", 6), ("{\"a\":1,}", 8),
            ("{a:1}", 2), ("01", 2), ("1.", 3), (".5", 1), ("1e", 3), ("+1", 1), ("-", 2),
            ("1 2", 3), ("\"", 2), (#""\x""#, 3), (#""\u12""#, 6), (#""\uD83D""#, 8),
            (#""\uD83D\u0041""#, 14), (#""\uDE00""#, 8), ("'a'", 1), ("\u{FEFF}1", 1),
            (String(repeating: "[", count: 100_000), 513),
        ])
    func rejectsInvalidJSON(text: String, column: Int) {
        let failure = #expect(throws: JSONError.self) {
            try JSON(parsing: Array(text.utf8))
        }
        #expect(failure?.description == "line 1, column \(column): invalid JSON")
    }

    @Test(
        "Invalid UTF-8 is rejected",
        arguments: [[0x22, 0xFF, 0x22], [0x22, 0xC3, 0x22], [0x22, 0xED, 0xA0, 0x80, 0x22]])
    func rejectsInvalidUTF8(bytes: [UInt8]) {
        #expect(throws: JSONError.self) { try JSON(parsing: bytes) }
    }

    @Test(
        "A duplicate field name is rejected in both small and large objects",
        arguments: [
            (#"{"a":1,"\u0061":2}"#, "'a' is given twice"),
            (#"{"b":[0,{"a":1,"c":{},"a":1}]}"#, "b[1]: 'a' is given twice"),
            (
                "{" + (0..<40).map { "\"\($0)\":{}" }.joined(separator: ",") + ",\"7\":1}",
                "'7' is given twice"
            ),
        ])
    func rejectsDuplicateNames(text: String, message: String) {
        let failure = #expect(throws: JSONError.self) {
            try JSON(parsing: Array(text.utf8))
        }
        #expect(failure?.description == message)
    }

    @Test("Names that differ only in normalization are rejected, not merged")
    func equivalentNames() {
        #expect(throws: JSONError.self) {
            try JSON(parsing: Array("{\"\u{E4}\":1,\"a\u{308}\":2}".utf8))
        }
        #expect(throws: JSONError.self) {
            try JSON.encode(
                JSON.object([.init("\u{E4}", .null), .init("a\u{308}", .null)]), pretty: false)
        }
    }

    @Test("A string with control and non-ASCII characters survives a round trip")
    func stringRoundTrip() throws {
        let text = String(String.UnicodeScalarView((0..<0x250).compactMap(Unicode.Scalar.init)))
        let value = JSON.object([.init(text, .string(text))])
        #expect(try JSON(parsing: value.serialized()) == value)
    }

    @Test("A number keeps its value in output, in the shortest notation")
    func numberOutput() throws {
        let value = try JSON(parsing: Array("[-0.5e+10,-0.0,2.50,-9223372036854775807]".utf8))
        #expect(value.serialized() == Array("[-5000000000,0,2.5,-9223372036854775807]".utf8))
    }

    @Test("Output escapes every character that a terminal may interpret")
    func terminalControls() {
        let value = JSON.string("\u{1B}\u{7F}\u{9B}\u{202E}\u{2028}\u{E0001}ä😀")
        let expected = #""\u001b\u007f\u009b\u202e\u2028\udb40\udc01ä😀""#
        #expect(value.serialized() == Array(expected.utf8))
    }

    @Test("Pretty output has one value per line, and compact output has no whitespace")
    func compactAndPrettyOutput() throws {
        let value = JSON.object([
            .init("b", .array([.number("1"), .object([]), .array([])])), .init("a/", .null),
        ])
        #expect(
            String(decoding: value.serialized(), as: UTF8.self) == #"{"a/":null,"b":[1,{},[]]}"#)
        #expect(
            String(decoding: value.serialized(pretty: true), as: UTF8.self) == """
                {
                  "a/" : null,
                  "b" : [
                    1,
                    {

                    },
                    [

                    ]
                  ]
                }
                """)
    }
}
