import HoldfastJSON
import Testing

@Suite("Base64")
struct Base64Tests {
    @Test("Base64 matches the test vectors in RFC 4648, section 10")
    func matchesRFC4648() {
        let samples = [
            ("", ""), ("f", "Zg=="), ("fo", "Zm8="), ("foo", "Zm9v"), ("foob", "Zm9vYg=="),
            ("fooba", "Zm9vYmE="), ("foobar", "Zm9vYmFy"),
        ]
        for (plain, text) in samples {
            #expect(Base64.encode(Array(plain.utf8)) == text)
            #expect(Base64.decode(text) == Array(plain.utf8))
        }
        let allBytes = (0...255).map { UInt8($0) }
        #expect(Base64.decode(Base64.encode(allBytes)) == allBytes)
        for invalid in [
            "Z", "Zg", "Zg=", "Z===", "====", "Zh==", "Zm9=", "Zg==Zg==", "Zm 8=", "Z-_=", "=",
            "==",
            "Zm9\u{212A}",
        ] {
            #expect(Base64.decode(invalid) == nil, "\(invalid)")
        }
    }
}
