import HoldfastCore
import HoldfastTrust
import Testing

@Suite("Key rotation")
struct KeyRotationTests {
    private static func presented(_ key: HostKey) -> PresentedKey {
        PresentedKey(identity: key.identity, certificate: key.certificate)
    }

    @Test("M17: a key authenticates all its predecessors, and neither a successor nor a stranger")
    func chain() throws {
        let first = try HostKey()
        let second = try first.makeSuccessor()
        let third = try HostKey(text: try HostKey(text: second.text).makeSuccessor().text)
        for known in [first, second, third] {
            #expect(Self.presented(third).authenticates(known.identity))
        }
        #expect(!Self.presented(first).authenticates(second.identity))
        #expect(!Self.presented(second).authenticates(third.identity))
        #expect(!Self.presented(third).authenticates(try HostKey().identity))
        #expect(third.replaces(first.identity) && !third.replaces(third.identity))
    }

    @Test("M17: a stolen old key cannot make a successor for a host that knows the new key")
    func fork() throws {
        let old = try HostKey()
        let (real, forged) = (try old.makeSuccessor(), try old.makeSuccessor())
        #expect(!Self.presented(forged).authenticates(real.identity))
    }

    @Test("M17: the endorsements of one key are useless with another key")
    func copiedEndorsements() throws {
        let first = try HostKey()
        let second = try first.makeSuccessor()
        let third = try second.makeSuccessor()
        let thief = PresentedKey(identity: try HostKey().identity, certificate: third.certificate)
        #expect(thief.match(among: [first, second, third].map(\.identity)) == nil)
        #expect(!thief.authenticates(first.identity))
    }

    @Test("a full chain drops its oldest key, and is read back whole")
    func limit() throws {
        var keys = [try HostKey()]
        for index in 0...HostKey.predecessorLimit { keys.append(try keys[index].makeSuccessor()) }
        let newest = try HostKey(text: try #require(keys.last).text)
        #expect(newest.predecessorCount == HostKey.predecessorLimit)
        #expect(Self.presented(newest).authenticates(keys[1].identity))
        #expect(!Self.presented(newest).authenticates(keys[0].identity))
    }

    @Test("a key file with a damaged certificate is refused")
    func damaged() throws {
        let text = try HostKey().makeSuccessor().text
        #expect(throws: KeyFailure.notOne) { try HostKey(text: String(text.dropLast(100))) }
    }
}
