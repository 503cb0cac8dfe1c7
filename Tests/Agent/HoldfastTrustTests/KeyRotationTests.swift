import HoldfastCore
import HoldfastTrust
import Testing

@Suite("Key rotation")
struct KeyRotationTests {
    private static func presented(_ key: HostKey) -> TLSPeerPublicKey {
        TLSPeerPublicKey(fingerprint: key.fingerprint, certificate: key.certificate)
    }

    @Test("M17: A key authenticates its predecessors, but no successor or unrelated key")
    func endorsementChain() throws {
        let first = try HostKey()
        let second = try first.makeSuccessor()
        let third = try HostKey(pem: try HostKey(pem: second.pem).makeSuccessor().pem)
        for known in [first, second, third] {
            #expect(Self.presented(third).authenticates(known.fingerprint))
        }
        #expect(!Self.presented(first).authenticates(second.fingerprint))
        #expect(!Self.presented(second).authenticates(third.fingerprint))
        #expect(!Self.presented(third).authenticates(try HostKey().fingerprint))
        #expect(third.replaces(first.fingerprint) && !third.replaces(third.fingerprint))
    }

    @Test("M17: A stolen old key cannot forge a successor for a host that knows the new key")
    func forgedSuccessor() throws {
        let old = try HostKey()
        let (real, forged) = (try old.makeSuccessor(), try old.makeSuccessor())
        #expect(!Self.presented(forged).authenticates(real.fingerprint))
    }

    @Test("M17: The endorsements of one key are useless with another key")
    func copiedEndorsements() throws {
        let first = try HostKey()
        let second = try first.makeSuccessor()
        let third = try second.makeSuccessor()
        let thief = TLSPeerPublicKey(
            fingerprint: try HostKey().fingerprint, certificate: third.certificate)
        #expect(thief.match(among: [first, second, third].map(\.fingerprint)) == nil)
        #expect(!thief.authenticates(first.fingerprint))
    }

    @Test("A full endorsement chain drops its oldest key and survives a round trip")
    func chainLimit() throws {
        var keys = [try HostKey()]
        for index in 0...HostKey.predecessorLimit { keys.append(try keys[index].makeSuccessor()) }
        let newest = try HostKey(pem: try #require(keys.last).pem)
        #expect(newest.predecessorCount == HostKey.predecessorLimit)
        #expect(Self.presented(newest).authenticates(keys[1].fingerprint))
        #expect(!Self.presented(newest).authenticates(keys[0].fingerprint))
    }

    @Test("A key file with a corrupt certificate is rejected")
    func corruptCertificate() throws {
        let text = try HostKey().makeSuccessor().pem
        #expect(throws: HostKeyError.invalidKey) { try HostKey(pem: String(text.dropLast(100))) }
    }
}
