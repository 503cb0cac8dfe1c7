import HoldfastCore
import HoldfastTrust
import Testing

@Suite("Who knows whom")
struct TrustTests {
    private static let (joiner, member) = (
        Identifier128(high: 1, low: 1), Identifier128(high: 2, low: 2)
    )

    private static func invitation(_ low: UInt64 = 5) -> Invitation {
        Invitation(number: 9, secret: Identifier128(high: 4, low: low))
    }

    @Test("a key is read as it was written, and no two are alike")
    func keys() throws {
        let key = try HostKey()
        let again = try HostKey(text: key.text)
        #expect(again.identity == key.identity)
        #expect(try HostKey().identity != key.identity)
        #expect(throws: KeyFailure.notOne) { try HostKey(text: "no key") }
    }

    /// Made by `openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256`; the fingerprint by
    /// `openssl pkey -pubout -outform DER | sha256sum`.
    @Test("a key of OpenSSL's own has the fingerprint that OpenSSL says")
    func foreignKey() throws {
        let key = try HostKey(
            text: """
                -----BEGIN PRIVATE KEY-----
                MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgBI5A/xbga2q7y4EM
                i/ZjQgAE/w0m+M8IW8i+LDWST4KhRANCAASfiTRN8oui+nbE+nF2XaDnOIvNGvSz
                79nSqdZNfAftuELtAhLmbyx6Tk4bFdtkRgcQ7F56tAAKTb3UIs8jeRxu
                -----END PRIVATE KEY-----
                """)
        #expect(
            key.identity
                == Identifier128(high: 0x7ef6_0a1f_2c47_49ef, low: 0xc25f_ea28_8f11_6760))
    }

    @Test(
        "a key of another curve, a locked one and a cut one are refused, and nobody is asked",
        arguments: [
            """
            -----BEGIN PRIVATE KEY-----
            MIG2AgEAMBAGByqGSM49AgEGBSuBBAAiBIGeMIGbAgEBBDApw7mw4k82vh1FTQua
            Ey/iv+4+A9+/YRnRtSgeHFJeTtCoCFFTr1MKwVyB0OcSfOahZANiAAR6D0tkCwxu
            Xs6C6rOGaG/a+B4lRM2gnf1CFEOkzqGwAcIpnliI9rW64sYVbqXQGHP+CcnCUlSB
            E9mlPc036krJLzWSh3t8E6eiaXITWVLJDH7vYE9XjhEaa/d1LhZM20I=
            -----END PRIVATE KEY-----
            """,
            """
            -----BEGIN ENCRYPTED PRIVATE KEY-----
            MIHsMFcGCSqGSIb3DQEFDTBKMCkGCSqGSIb3DQEFDDAcBAgEISmxW0+PPgICCAAw
            DAYIKoZIhvcNAgkFADAdBglghkgBZQMEAQIEEI1E/2BfzGfum4CuO0+zxXEEgZDZ
            ZmKZkFELFB/Eb6fGsvdx1bEemMuXH1TsNtVwcwijE8nbbAoEE+tYdK88rVtrtweV
            3L9hvVfuATdpl8RK0r96hxHN1rmF9nL92/r8qrhT3OesC+OperV0v5aJzpzhTuJm
            1ARN6vYYXRx1SPFSShfBoRdtITnfXxw5js98iCt4z6SlBqQoLCNCKPKn9DogAs8=
            -----END ENCRYPTED PRIVATE KEY-----
            """,
            "-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEH",
        ])
    func otherKeys(text: String) {
        #expect(throws: KeyFailure.notOne) { try HostKey(text: text) }
    }

    @Test("a proof holds for its words, its ends and its way only")
    func proof() throws {
        let verifier = InvitationVerifier(of: Self.invitation())
        let message = SealedMessage(
            [1, 2, 3], invitation: 9, verifier: verifier, by: .joiner, joiner: Self.joiner,
            member: Self.member)
        func holds(
            _ message: SealedMessage, by verifier: InvitationVerifier,
            _ speaker: SealedMessage.Speaker = .joiner, joiner: Identifier128 = Self.joiner,
            member: Identifier128 = Self.member
        ) -> Bool { message.isProven(by: verifier, speaker, joiner: joiner, member: member) }
        let read = try SealedMessage(bytes: message.bytes)
        #expect(read == message && SealedMessage.begins(message.bytes))
        #expect(holds(read, by: verifier))
        #expect(!holds(read, by: InvitationVerifier(of: Self.invitation(6))))
        #expect(!holds(read, by: verifier, .member))
        // Somebody between them has other keys.
        let other = Identifier128(high: 3, low: 3)
        #expect(!holds(read, by: verifier, joiner: other))
        #expect(!holds(read, by: verifier, member: other))
        var changed = read
        changed.content = [1, 2, 4]
        #expect(!holds(changed, by: verifier))
        changed = read
        changed.invitation = 8
        #expect(!holds(changed, by: verifier))
        for index in message.bytes.indices {
            var bytes = message.bytes
            bytes[index] ^= 1
            guard let message = try? SealedMessage(bytes: bytes) else { continue }
            #expect(!holds(message, by: verifier), "byte \(index)")
        }
        for count in 0..<message.bytes.count {
            #expect(throws: MalformedBytes.self) {
                try SealedMessage(bytes: Array(message.bytes.prefix(count)))
            }
        }
    }

    @Test("a sealed message carries the largest answer to a join")
    func largestMessage() throws {
        let key = Identifier128(high: 0, low: 1)
        let message = SealedMessage(
            Array(repeating: 1, count: Limits.joinAnswerBytes), invitation: 1,
            verifier: InvitationVerifier(of: Self.invitation()), by: .member, joiner: key,
            member: key)
        #expect(try SealedMessage(bytes: message.bytes) == message)
    }

    @Test("an invitation is good for so many keys, until its end, and for the same one again")
    func uses() throws {
        func guest(_ number: UInt64, _ name: String, at time: Int64) throws
            -> InvitationRecord.Guest
        {
            InvitationRecord.Guest(
                key: Identifier128(high: 0, low: number), host: try HostName(name),
                at: WallTime(milliseconds: time))
        }
        var record = InvitationRecord(
            verifier: InvitationVerifier(of: Self.invitation()), uses: 2,
            until: WallTime(milliseconds: 1000))
        #expect(try record.admit(guest(1, "h2", at: 10)))
        // After a crash, and even when its time is over.
        #expect(try !record.admit(guest(1, "h2", at: 2000)))
        let h2 = try HostName("h2")
        #expect(throws: InvitationRecord.Refusal.isUsed(by: h2, at: WallTime(milliseconds: 10))) {
            try record.admit(guest(1, "h2", at: 600_010))
        }
        #expect(throws: InvitationRecord.Refusal.isUsed(by: h2, at: WallTime(milliseconds: 10))) {
            try record.admit(guest(1, "h9", at: 20))
        }
        #expect(throws: InvitationRecord.Refusal.isOver(since: WallTime(milliseconds: 1000))) {
            try record.admit(guest(2, "h3", at: 1000))
        }
        #expect(try record.admit(guest(2, "h3", at: 999)))
        let h3 = try HostName("h3")
        #expect(
            throws: InvitationRecord.Refusal.isUsed(by: h3, at: WallTime(milliseconds: 999))
        ) { try record.admit(guest(3, "h4", at: 20)) }
        #expect(try InvitationRecord(bytes: record.bytes) == record)

        var named = InvitationRecord(
            verifier: record.verifier, uses: 1, until: record.until, host: h3,
            replaces: try HostName("h1"))
        #expect(throws: InvitationRecord.Refusal.isForOther(h3)) {
            try named.admit(guest(1, "h2", at: 10))
        }
        #expect(try named.admit(guest(1, "h3", at: 10)))
        #expect(try InvitationRecord(bytes: named.bytes) == named)
    }
}
