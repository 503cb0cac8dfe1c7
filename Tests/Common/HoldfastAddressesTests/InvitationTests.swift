import HoldfastAddresses
import HoldfastCore
import Testing

@Suite("Encoding invitations as text")
struct InvitationTests {
    private static func example() throws -> Invitation {
        Invitation(
            number: 0x0102_0304_0506_0708,
            secret: Identifier128(high: 0x1122_3344_5566_7788, low: 0x99AA_BBCC_DDEE_FF00),
            addresses: [try PeerAddress("10.0.0.1:7411"), try PeerAddress("[::1]:7411")])
    }

    @Test("An invitation round-trips, even with changed case and line breaks")
    func roundTrip() throws {
        let invitation = try Self.example()
        let text = invitation.text
        #expect(text.hasPrefix("hf1-"))
        #expect(text.utf8.count < 120)
        #expect(try Invitation(text) == invitation)
        let broken = String(text.uppercased().prefix(40)) + " \n  " + String(text.dropFirst(40))
        #expect(try Invitation(broken) == invitation)
    }

    @Test("A changed, missing or duplicated character is detected")
    func detectsTypos() throws {
        let letters = Array(try Self.example().text)
        for index in 4..<letters.count {
            var changed = letters
            changed[index] = letters[index] == "a" ? "b" : "a"
            #expect(throws: Invitation.ParseError.mistyped) { try Invitation(String(changed)) }
            var short = letters
            short.remove(at: index)
            #expect(throws: Invitation.ParseError.mistyped) { try Invitation(String(short)) }
            var long = letters
            long.insert(letters[index], at: index)
            #expect(throws: Invitation.ParseError.mistyped) { try Invitation(String(long)) }
        }
    }

    @Test(
        "Text that is not an invitation is rejected",
        arguments: ["", "hf1", "hf2-aaaa", "127.0.0.1:7411"])
    func unrelatedText(text: String) {
        #expect(throws: Invitation.ParseError.notAnInvitation) { try Invitation(text) }
    }

    @Test("An invitation is found in the message that it was copied with")
    func surroundingText() throws {
        var random = SeededRandom(seed: 1)
        let invitation = Invitation(using: &random)
        let wrapped = invitation.text.prefix(20) + "\r\n" + invitation.text.dropFirst(20)
        for text in [
            "\u{FEFF}\(invitation.text)", "Use hf1-…: \"\(wrapped)\".", "\(wrapped) is valid",
        ] {
            #expect(try Invitation(text) == invitation)
        }
    }

    @Test("An address that is too long for an invitation is omitted", arguments: [7, 7411])
    func longAddress(port: UInt16) throws {
        let label = String(repeating: "x", count: 63)
        let name = [label, label, label, String(label.dropLast(2))].joined(separator: ".")
        let addresses = [try PeerAddress(host: name, port: port), try PeerAddress("h2:7411")]
        var random = SeededRandom(seed: 1)
        let read = try Invitation(Invitation(using: &random, addresses: addresses).text)
        #expect(read.addresses == (port == 7 ? addresses : [addresses[1]]))
    }

    @Test("Generated invitations are unique")
    func uniqueness() {
        var random = SeededRandom(seed: 1)
        let texts = Set((0..<100).map { _ in Invitation(using: &random).text })
        #expect(texts.count == 100)
    }
}
