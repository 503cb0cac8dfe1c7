package import HoldfastAddresses
package import HoldfastCore

/// A message between a joining host and a cluster member, with an HMAC that proves knowledge of the
/// invitation.
///
/// The HMAC covers the keys of both ends of the connection, which defeats a man-in-the-middle
/// attack.
package struct HMACJoinMessage: Equatable, Sendable {
    /// The sender's role in a join.
    ///
    /// The HMAC covers it, so a message is valid in only one direction.
    package enum SenderRole: String, Sendable {
        case joiner = "join"
        case member = "welcome"
    }

    /// The first byte, whose high bit distinguishes it from the version of a plain message.
    private static let formatVersion: UInt8 = 0x81

    /// The ID of the invitation.
    package var invitationID: UInt64
    package var content: [UInt8]
    /// The HMAC-SHA256 that authenticates the message.
    private var mac: [UInt8]

    /// Creates a message and computes its HMAC.
    ///
    /// - Parameters:
    ///   - content: The payload.
    ///   - invitationID: The ID of the invitation.
    ///   - verifier: The hash of the invitation's secret, which is the HMAC key.
    ///   - sender: The role of the sender.
    ///   - joiner: The key fingerprint of the joining host.
    ///   - member: The key fingerprint of the member that the joining host is connected to.
    package init(
        _ content: [UInt8], invitationID: UInt64, verifier: InvitationSecretHash,
        by sender: SenderRole,
        joiner: Identifier128, member: Identifier128
    ) {
        self.invitationID = invitationID
        self.content = content
        self.mac = Digest.hmacSHA256(
            of: Self.macInput(content, invitationID, sender, joiner, member), key: verifier.bytes)
    }

    package func isAuthentic(
        by verifier: InvitationSecretHash, _ sender: SenderRole, joiner: Identifier128,
        member: Identifier128
    ) -> Bool {
        let input = Self.macInput(self.content, self.invitationID, sender, joiner, member)
        return Digest.constantTimeEquals(
            self.mac, Digest.hmacSHA256(of: input, key: verifier.bytes))
    }

    private static func macInput(
        _ content: [UInt8], _ invitationID: UInt64, _ sender: SenderRole, _ joiner: Identifier128,
        _ member: Identifier128
    ) -> [UInt8] {
        var out = ByteWriter(reserving: content.count + 64)
        out.write(sender.rawValue)
        out.write(invitationID)
        out.write(joiner)
        out.write(member)
        out.write(content)
        return out.bytes
    }

    package var bytes: [UInt8] {
        var out = ByteWriter(reserving: self.content.count + 64)
        out.write(Self.formatVersion)
        out.write(self.invitationID)
        out.write(self.mac)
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
        self.mac = try input.blob(limit: 32)
        self.content = try input.blob(limit: Limits.joinResponseBytes)
        try input.finish()
    }
}

/// The hash of an invitation's secret.
///
/// The cluster stores it to authenticate joining hosts without storing the secret.
package struct InvitationSecretHash: Hashable, Sendable {
    package let bytes: [UInt8]

    package init(bytes: [UInt8]) { self.bytes = bytes }

    package init(of invitation: Invitation) {
        var out = ByteWriter(reserving: 48)
        out.write("holdfast invitation")
        out.write(invitation.secret)
        self.bytes = Digest.sha256(of: out.bytes)
    }
}
