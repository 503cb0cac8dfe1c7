import HoldfastCore
import Testing

@Suite("Comparing names by their bytes")
struct ByteEqualStringTests {
    /// The NFC form of a word whose NFD form is `decomposed`.
    ///
    /// Swift treats the two as equal, but their bytes differ on disk and on the wire.
    private static let composed = "caf\u{E9}"
    private static let decomposed = "cafe\u{301}"

    @Test("The NFC and NFD forms of a name are different strings, keys and registers")
    func normalizationFormsDiffer() throws {
        #expect(Self.composed == Self.decomposed)
        #expect(ByteEqualString(Self.composed) != ByteEqualString(Self.decomposed))
        #expect(Set([ByteEqualString(Self.composed), ByteEqualString(Self.decomposed)]).count == 2)
        #expect(try Key(Self.composed) != Key(Self.decomposed))
        let (one, two) = (try Key(Self.composed), try Key(Self.decomposed))
        #expect(Set([RegisterID.key(one), RegisterID.key(two)]).count == 2)
    }

    @Test("Strings with the same bytes are equal, however they were created")
    func equalBytes() {
        let built = Self.composed.utf8.map { $0 }
        let again = String(decoding: built, as: UTF8.self)
        let bridged = String(("x" + Self.composed).dropFirst())
        #expect(Set([Self.composed, again, bridged].map { ByteEqualString($0) }).count == 1)
    }

    @Test("Strings are ordered by their bytes")
    func byteOrder() {
        let texts = ["", "a", "a\u{0}", "b", "z", "\u{E9}", "e\u{301}", "\u{1F600}"]
        let sorted = texts.map { ByteEqualString($0) }.sorted().map(\.text)
        let byBytes = texts.sorted { Array($0.utf8).lexicographicallyPrecedes(Array($1.utf8)) }
        #expect(sorted.map { Array($0.utf8) } == byBytes.map { Array($0.utf8) })
    }

    @Test("A difference at any position of a long string decides the order")
    func longStrings() {
        let base = String(repeating: "m", count: 25)
        for index in 0..<25 {
            var bytes = Array(base.utf8)
            // The later bytes sort the other way.
            bytes[index...] = [0x61] + repeatElement(0x7A, count: 24 - index)
            let lower = ByteEqualString(String(decoding: bytes, as: UTF8.self))
            #expect(lower < ByteEqualString(base) && lower != ByteEqualString(base))
            #expect(ByteEqualString(String(base.prefix(index))) < ByteEqualString(base))
        }
    }

    @Test("A register ID depends on where the bucket ends and the key begins")
    func bucketKeyBoundary() {
        let left = RegisterID(bucket: "ab", key: "c")
        let right = RegisterID(bucket: "a", key: "bc")
        #expect(left != right)
        #expect(left.stableHash != right.stableHash)
    }
}
