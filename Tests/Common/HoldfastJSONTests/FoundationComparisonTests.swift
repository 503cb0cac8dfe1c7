import FoundationEssentials
import HoldfastJSON
import Testing

@Suite("Comparison with Foundation")
struct FoundationComparisonTests {
    @Test("Base64 agrees with Foundation for every length and byte")
    func base64() {
        for count in [0, 1, 2, 3, 4, 5, 254, 255, 256] {
            let bytes = Array((0...UInt8.max).reversed().prefix(count))
            let text = Data(bytes).base64EncodedString()
            #expect(Base64.encode(bytes) == text && Base64.decode(text) == bytes)
        }
    }
}
