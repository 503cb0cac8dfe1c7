import FoundationEssentials
import HoldfastJSON
import Testing

@Suite("Comparison with Foundation")
struct FoundationComparisonTests {
    /// A document with every kind of container and value.
    private struct Document: Encodable {
        enum Choice: Encodable {
            case plain
            case nested(Int, label: String?)
        }

        struct Rows: Encodable {
            enum Name: CodingKey { case cell, none, list }

            func encode(to encoder: any Encoder) throws {
                var rows = encoder.unkeyedContainer()
                var object = rows.nestedContainer(keyedBy: Name.self)
                var array = rows.nestedUnkeyedContainer()
                try rows.encodeNil()
                try array.encode(rows.count)
                try object.encodeNil(forKey: .none)
                try 1.encode(to: object.superEncoder())
                try 2.encode(to: object.superEncoder(forKey: .cell))
                _ = object.nestedUnkeyedContainer(forKey: .list)
            }
        }

        var text = String(decoding: 0..<0x7F, as: UTF8.self) + "ä😀"
        var plain = "/a b"
        var flags = [true, false]
        var signed: [Int64?] = [.min, 0, nil]
        var unsigned = UInt64.max
        var small: Int32 = -7
        var byte: UInt8 = 200
        var doubles = [0, -0.0, 2, 0.1, 1e15, 1e16, 1.5e300, 1e-7]
        var float: Float = 0.1
        var absent: String?
        var choices = [Choice.plain, .nested(1, label: "a"), .nested(2, label: nil)]
        var names = ["b": 1, "B": 2, "a10": 3, "a2": 4, "a": 5, "a_": 6, "": 7, "é": 8]
        var empty: [[String: Int]] = [[:]]
        var rows = Rows()
    }

    @Test("The encoder writes the same text as JSONEncoder", arguments: [false, true])
    func encoder(pretty: Bool) throws {
        let reference = JSONEncoder()
        reference.outputFormatting = [
            .sortedKeys, .withoutEscapingSlashes, pretty ? .prettyPrinted : [],
        ]
        let expected = String(decoding: try reference.encode(Document()), as: UTF8.self)
        let text = String(decoding: try JSON.encode(Document(), pretty: pretty), as: UTF8.self)
        #expect(text == expected)
    }

    @Test("Base64 agrees with Foundation for every length and byte")
    func base64() {
        for count in [0, 1, 2, 3, 4, 5, 254, 255, 256] {
            let bytes = Array((0...UInt8.max).reversed().prefix(count))
            let text = Data(bytes).base64EncodedString()
            #expect(Base64.encode(bytes) == text && Base64.decode(text) == bytes)
        }
    }
}
