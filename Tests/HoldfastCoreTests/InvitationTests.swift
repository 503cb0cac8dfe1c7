import HoldfastCore
import Testing

@Suite("Invitations as text")
struct InvitationTests {
    private static func example() throws -> Invitation {
        Invitation(
            number: 0x0102_0304_0506_0708,
            secret: Identifier128(high: 0x1122_3344_5566_7788, low: 0x99AA_BBCC_DDEE_FF00),
            addresses: [try PeerAddress("10.0.0.1:7411"), try PeerAddress("[::1]:7411")])
    }

    @Test("what is written is read again, also with other cases and line breaks")
    func roundTrip() throws {
        let invitation = try Self.example()
        let text = invitation.text
        #expect(text.hasPrefix("hf1-"))
        #expect(text.utf8.count < 120)
        #expect(try Invitation(text) == invitation)
        let broken = String(text.uppercased().prefix(40)) + " \n  " + String(text.dropFirst(40))
        #expect(try Invitation(broken) == invitation)
    }

    @Test("no letter may be another one, be missing, or be there twice")
    func mistyped() throws {
        let letters = Array(try Self.example().text)
        for index in 4..<letters.count {
            var changed = letters
            changed[index] = letters[index] == "a" ? "b" : "a"
            #expect(throws: Invitation.Flaw.mistyped) { try Invitation(String(changed)) }
            var short = letters
            short.remove(at: index)
            #expect(throws: Invitation.Flaw.mistyped) { try Invitation(String(short)) }
            var long = letters
            long.insert(letters[index], at: index)
            #expect(throws: Invitation.Flaw.mistyped) { try Invitation(String(long)) }
        }
    }

    @Test("anything else is no invitation", arguments: ["", "hf1", "hf2-aaaa", "127.0.0.1:7411"])
    func other(text: String) {
        #expect(throws: Invitation.Flaw.notOne) { try Invitation(text) }
    }

    @Test("an address that is too long for an invitation is left out", arguments: [7, 7411])
    func longAddress(port: UInt16) throws {
        let label = String(repeating: "x", count: 63)
        let name = [label, label, label, String(label.dropLast(2))].joined(separator: ".")
        let addresses = [try PeerAddress(host: name, port: port), try PeerAddress("h2:7411")]
        var random = Randomness(seed: 1)
        let read = try Invitation(Invitation(using: &random, addresses: addresses).text)
        #expect(read.addresses == (port == 7 ? addresses : [addresses[1]]))
    }

    @Test("two are never alike")
    func fresh() {
        var random = Randomness(seed: 1)
        let texts = Set((0..<100).map { _ in Invitation(using: &random).text })
        #expect(texts.count == 100)
    }
}
