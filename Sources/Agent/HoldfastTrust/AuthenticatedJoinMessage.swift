package import HoldfastAddresses
package import HoldfastCore

/// A message between a joining host and a cluster member, with a proof that belongs to an
/// invitation.
///
/// The joining host signs its message with a key that only the invitation's secret yields. The
/// member answers with an HMAC. Both proofs cover the keys of both ends of the connection, which
/// defeats a man-in-the-middle attack.
package struct AuthenticatedJoinMessage: Equatable, Sendable {
    /// The first byte, whose high bit distinguishes it from the version of a plain message.
    private static let formatVersion: UInt8 = 0x82

    /// The ID of the invitation.
    package var invitationID: UInt64
    package var content: [UInt8]
    /// The Ed25519 signature of a request, or the HMAC-SHA256 of a response.
    var proof: [UInt8] = []

    /// Creates the request of a joining host.
    ///
    /// `joiner` and `member` are the key fingerprints of the two ends of the connection.
    package init(
        request content: [UInt8], with invitation: Invitation, joiner: Identifier128,
        member: Identifier128
    ) {
        (self.invitationID, self.content) = (invitation.number, content)
        self.proof = invitation.signingKey.signature(of: self.statement(joiner, member))
    }

    /// Creates the response of a member.
    package init(
        response content: [UInt8], invitationID: UInt64, verifier: InvitationVerifier,
        joiner: Identifier128, member: Identifier128
    ) {
        (self.invitationID, self.content) = (invitationID, content)
        self.proof = Digest.hmacSHA256(of: self.statement(joiner, member), key: verifier.memberKey)
    }

    package func isRequest(
        for verifier: InvitationVerifier, joiner: Identifier128, member: Identifier128
    ) -> Bool {
        Ed25519Key.verify(self.proof, of: self.statement(joiner, member), by: verifier.publicKey)
    }

    package func isResponse(
        for verifier: InvitationVerifier, joiner: Identifier128, member: Identifier128
    ) -> Bool {
        Digest.constantTimeEquals(
            self.proof,
            Digest.hmacSHA256(of: self.statement(joiner, member), key: verifier.memberKey))
    }

    func statement(_ joiner: Identifier128, _ member: Identifier128) -> [UInt8] {
        var out = ByteWriter(reserving: self.content.count + 64)
        out.write(self.invitationID)
        out.write(joiner)
        out.write(member)
        out.write(self.content)
        return out.bytes
    }

    package var bytes: [UInt8] {
        var out = ByteWriter(reserving: self.content.count + 64)
        out.write(Self.formatVersion)
        out.write(self.invitationID)
        out.write(self.proof)
        out.write(self.content)
        return out.bytes
    }

    /// Returns whether `bytes` start like an authenticated message, as opposed to a join message
    /// without an invitation.
    package static func hasFormatPrefix(_ bytes: [UInt8]) -> Bool {
        bytes.first == Self.formatVersion
    }

    package init(bytes: [UInt8]) throws(WireFormatError) {
        var input = ByteReader(bytes)
        guard try input.byte() == Self.formatVersion else { throw .unknown }
        self.invitationID = try input.integer()
        self.proof = try input.blob(limit: Ed25519Key.signatureBytes)
        self.content = try input.blob(limit: Limits.joinResponseBytes)
        try input.finishWithUnknownFields()
    }
}
