import HoldfastCore
import HoldfastJSON
import HoldfastJSONEncoder
import Testing

/// Checks that no input crashes the JSON parser, and that any accepted input survives a round trip.
///
/// The test applies one to three seeded random mutations to valid documents.
@Suite("JSON fuzzing")
struct JSONFuzzTests {
    private static let corpus = [
        #"{"jobs":[{"key":"a/b","job":{"command":["/bin/sleep","1"],"env":{"A":"\u00e4\n"}}}]}"#,
        #"{"pid":7,"scope":"connection","waits":false,"permits":3,"earlier":["0f","f0"]}"#,
        #"{"text":"\uD83D\ude00 \\ \"","replace":true,"while":{"pid":7},"until":-1.5e+3}"#,
        "[[[null,true,false],[0,-0,1.25,18446744073709551615]],{\"ä\":{\"\":[]}},\t\r\n \"\"]",
    ]
    /// The bytes to insert.
    ///
    /// JSON's own syntax characters are the most likely to confuse the parser.
    private static let interestingBytes =
        Array(#"{}[]",:\u0dDeE+-.1 tfn/"#.utf8) + [0, 0x0A, 0x7F, 0xC3, 0xFF]

    private struct Document: Codable {
        var pid: Int32?
        var text: String?
        var earlier: [String]?
        var jobs: [[String: JSON]]?
    }

    @Test("Mutated JSON is either rejected or survives a round trip", arguments: 1...8)
    func mutatedInput(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        var parsedCount = 0
        for _ in 0..<2_000 {
            var bytes = Array((Self.corpus.randomElement(using: &random) ?? "").utf8)
            for _ in 0..<Int.random(in: 1...3, using: &random) {
                Self.mutate(&bytes, &random)
            }
            _ = try? JSON.decode(Document.self, from: bytes)
            _ = try? JSON.decode(Document.self, from: bytes, isStrict: true)
            guard let value = try? JSON(parsing: bytes) else { continue }
            parsedCount += 1
            let text = value.serialized()
            #expect(try JSON(parsing: text).serialized() == text, "seed \(seed): \(bytes)")
        }
        #expect((100..<1_900).contains(parsedCount))
    }

    private static func mutate(_ bytes: inout [UInt8], _ random: inout SeededRandom) {
        let index = Int.random(in: 0..<max(1, bytes.count), using: &random)
        switch Int.random(in: 0..<4, using: &random) {
        case 0: bytes.removeSubrange(min(index, bytes.count)...)
        case 1: bytes.insert(Self.interestingBytes.randomElement(using: &random) ?? 0, at: index)
        case 2 where index < bytes.count:
            bytes[index] = Self.interestingBytes.randomElement(using: &random) ?? 0
        default:
            let part = bytes[index...].prefix(Int.random(in: 1...20, using: &random))
            bytes.insert(contentsOf: part, at: index)
        }
    }
}
