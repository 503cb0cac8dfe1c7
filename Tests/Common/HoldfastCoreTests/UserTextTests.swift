import HoldfastCore
import TestSupport
import Testing

@Suite("The text of a user's file")
struct UserTextTests {
    @Test("A byte order mark and the kind of line end change nothing", arguments: 0..<20)
    func savedForms(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        let pieces = ["a", " ", "\n", "é", "\u{FFFD}", "🚀", "\t"]
        let text = (0..<40).compactMap { _ in pieces.randomElement(using: &random) }.joined()
        for bytes in SavedFile.variants(of: text) {
            let file = UserText(bytes)
            #expect([text, text + "\n"].contains(file.text) && file.problem == nil)
        }
    }

    @Test("Other encodings are named, and never guessed")
    func problems() {
        #expect(UserText([0xFF, 0xFE, 0x61, 0]).problem?.kind == .utf16)
        #expect(UserText([0xFE, 0xFF, 0, 0x61]).problem?.kind == .utf16)
        #expect(UserText([0x61, 0, 0x62, 0]).problem?.kind == .nul)
        let latin1 = UserText(Array("a\r\n\u{FFFD}".utf8) + [0xEF, 0x62]).problem
        #expect(latin1?.kind == .invalidUTF8 && latin1?.line == 2 && latin1?.column == 2)
        #expect(UserText([0xEF, 0xBB, 0xBF] + Array("secret\r\nmore".utf8)).firstLine == "secret")
    }
}
