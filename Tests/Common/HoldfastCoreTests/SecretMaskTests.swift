import HoldfastCore
import Testing

@Suite("Masking of secrets")
struct SecretMaskTests {
    @Test("No value stays in a text, even if values overlap", arguments: 0..<20)
    func overlapping(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        func text(_ count: Int) -> String {
            (0..<count).map { _ in Bool.random(using: &random) ? "a" : "b" }.joined()
        }
        let values = [text(4), text(5), text(9)]
        let masked = SecretMask(values).apply(to: "<" + text(50) + values.joined() + text(50) + ">")
        #expect(
            !values.contains { masked.contains($0) } && masked.hasPrefix("<")
                && masked.hasSuffix(">"))
    }

    @Test("Each line of a value is masked, and a short value is not")
    func parts() {
        let mask = SecretMask(["one line\n  another\n", "abc"])
        #expect(mask.apply(to: "another abc, one line!") == "*** abc, ***!")
        #expect(mask.apply(to: Array("an one l".utf8), isCut: true) == Array("an ***".utf8))
    }
}
