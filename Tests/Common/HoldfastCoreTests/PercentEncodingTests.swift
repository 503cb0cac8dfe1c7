import HoldfastCore
import Testing

@Suite("Percent-encoding")
struct PercentEncodingTests {
    @Test(
        "Encoded text decodes to the original",
        arguments: ["", "a", "a/b", "%", "ä😀", "a b?c=d&e#f"])
    func roundTrip(text: String) {
        let encoded = PercentEncoding.encode(text)
        #expect(encoded.utf8.allSatisfy { $0 > 0x20 && $0 < 0x7F && $0 != 0x2F && $0 != 0x3F })
        #expect(PercentEncoding.decode(encoded[...]) == text)
    }

    @Test("Malformed encodings are rejected", arguments: ["%", "%a", "%zz", "a%2", "%FF", "%C3"])
    func malformed(text: String) {
        #expect(PercentEncoding.decode(text[...]) == nil)
    }
}
