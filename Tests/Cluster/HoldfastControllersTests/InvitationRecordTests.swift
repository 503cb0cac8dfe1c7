import HoldfastControllers
import HoldfastCore
import Testing

@Suite("Invitation records")
struct InvitationRecordTests {
    @Test("An invitation admits a limited number of keys until it expires, and allows retries")
    func invitationUses() throws {
        func joiningHost(_ number: UInt64, _ name: String, at time: Int64) throws
            -> InvitationRecord.AdmittedHost
        {
            InvitationRecord.AdmittedHost(
                key: Identifier128(high: 0, low: number), host: try HostName(name),
                admittedAt: WallTime(milliseconds: time))
        }
        var record = InvitationRecord(
            verifier: Array(1...32), maxUses: 2,
            expiresAt: WallTime(milliseconds: 1000))
        #expect(try record.admit(joiningHost(1, "h2", at: 10)))
        // The same host can retry after a crash, even if the invitation has expired.
        #expect(try !record.admit(joiningHost(1, "h2", at: 2000)))
        let h2 = try HostName("h2")
        #expect(
            throws: InvitationRecord.Rejection.alreadyUsed(by: h2, at: WallTime(milliseconds: 10))
        ) {
            try record.admit(joiningHost(1, "h2", at: 600_010))
        }
        #expect(
            throws: InvitationRecord.Rejection.alreadyUsed(by: h2, at: WallTime(milliseconds: 10))
        ) {
            try record.admit(joiningHost(1, "h9", at: 20))
        }
        #expect(throws: InvitationRecord.Rejection.expired(since: WallTime(milliseconds: 1000))) {
            try record.admit(joiningHost(2, "h3", at: 1000))
        }
        #expect(try record.admit(joiningHost(2, "h3", at: 999)))
        let h3 = try HostName("h3")
        #expect(
            throws: InvitationRecord.Rejection.alreadyUsed(by: h3, at: WallTime(milliseconds: 999))
        ) { try record.admit(joiningHost(3, "h4", at: 20)) }
        #expect(try InvitationRecord(bytes: record.bytes) == record)

        var named = InvitationRecord(
            verifier: record.verifier, maxUses: 1, expiresAt: record.expiresAt, host: h3,
            replaces: try HostName("h1"))
        #expect(throws: InvitationRecord.Rejection.wrongHost(h3)) {
            try named.admit(joiningHost(1, "h2", at: 10))
        }
        #expect(try named.admit(joiningHost(1, "h3", at: 10)))
        #expect(try InvitationRecord(bytes: named.bytes) == named)
    }

    @Test("A later revocation revokes an invitation, and so does the departure of its issuer")
    func revocation() throws {
        let (issuer, other) = (Identifier128(high: 0, low: 1), Identifier128(high: 0, low: 2))
        var record = InvitationRecord(verifier: [1], maxUses: 1, expiresAt: .init(milliseconds: 1))
        (record.revocation, record.issuer) = ([7], issuer)
        #expect(try InvitationRecord(bytes: record.bytes) == record)
        #expect(!record.isRevoked(by: [7], members: [other, issuer]))
        #expect(record.isRevoked(by: [8], members: [other, issuer]))
        #expect(record.isRevoked(by: [7], members: [other]))
    }

    @Test("A record whose number of uses exceeds an Int is rejected")
    func tooManyUses() {
        let record = InvitationRecord(
            verifier: [], maxUses: 1, expiresAt: WallTime(milliseconds: 1))
        let bytes = record.bytes.prefix(2) + [UInt8](repeating: 0x80, count: 9) + [1]
        #expect(throws: WireFormatError.tooLarge) { try InvitationRecord(bytes: Array(bytes)) }
    }
}
