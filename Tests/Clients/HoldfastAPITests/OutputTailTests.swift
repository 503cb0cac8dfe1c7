import HoldfastAPI
import HoldfastCore
import Testing

@Suite("Excerpts of output")
struct OutputTailTests {
    @Test(
        "An excerpt has what a terminal would show, however the output is split", arguments: 0..<10)
    func plainText(seed: UInt64) {
        let bar = (0..<5000).map { "\r\u{1B}[K\($0)%" }.joined()
        let output =
            "\u{1B}]0;title\u{07}\u{1B}[1;31mréd\u{1B}(B\u{1B}[m\r\n\(bar)\r\n|\u{08}ok\0\u{1B}["
        var (random, rest, tail) = (
            SeededRandom(seed: seed), Array(output.utf8)[...], OutputTail(limit: 100)
        )
        while !rest.isEmpty {
            let count = Int.random(in: 1...9, using: &random)
            tail.append(rest.prefix(count))
            rest = rest.dropFirst(count)
        }
        #expect(tail.text == "réd\n4999%\nok\\0")
    }

    @Test(
        "An excerpt is bounded in bytes, and says that it was cut",
        arguments: ["é", "\u{01}", "a\n"])
    func bound(piece: String) {
        var tail = OutputTail(limit: 101)
        tail.append((String(repeating: piece, count: 1000) + "end").utf8)
        let parts = tail.text.split(separator: "\n", maxSplits: 1)
        #expect(
            parts[0].contains("omitted") && parts[1].utf8.count <= 101 && parts[1].hasSuffix("end"))
        #expect(!tail.text.contains("\u{FFFD}"))
    }
}
