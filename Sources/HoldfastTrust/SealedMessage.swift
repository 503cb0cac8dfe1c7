package import HoldfastCore

/// What a host that was invited and one of the cluster say to each other, with a proof that both know
/// the invitation.
///
/// The proof covers the keys of both ends of the connection: somebody between them has other keys.
package struct SealedMessage: Equatable, Sendable {
    /// Who says it; each proof is good for one way.
    package enum Speaker: String, Sendable {
        case joiner = "join"
        case member = "welcome"
    }

    private static let format: UInt8 = 2

    /// The number of the invitation.
    package var invitation: UInt64
    package var content: [UInt8]
    /// An HMAC of SHA-256.
    private var proof: [UInt8]

    /// - Parameters:
    ///   - content: What is said.
    ///   - invitation: The number of the invitation.
    ///   - verifier: What the cluster knows of its secret.
    ///   - speaker: Who says it.
    ///   - joiner: The key of the host that was invited.
    ///   - member: The key of the host that it talks to.
    package init(
        _ content: [UInt8], invitation: UInt64, verifier: InvitationVerifier, by speaker: Speaker,
        joiner: Identifier128, member: Identifier128
    ) {
        self.invitation = invitation
        self.content = content
        self.proof = Digest.authentication(
            of: Self.covered(content, invitation, speaker, joiner, member), by: verifier.bytes)
    }

    package func isProven(
        by verifier: InvitationVerifier, _ speaker: Speaker, joiner: Identifier128,
        member: Identifier128
    ) -> Bool {
        let covered = Self.covered(self.content, self.invitation, speaker, joiner, member)
        return Digest.areEqual(
            self.proof, Digest.authentication(of: covered, by: verifier.bytes))
    }

    private static func covered(
        _ content: [UInt8], _ invitation: UInt64, _ speaker: Speaker, _ joiner: Identifier128,
        _ member: Identifier128
    ) -> [UInt8] {
        var out = ByteWriter(reserving: content.count + 64)
        out.write(speaker.rawValue)
        out.write(invitation)
        out.write(joiner)
        out.write(member)
        out.write(content)
        return out.bytes
    }

    package var bytes: [UInt8] {
        var out = ByteWriter(reserving: self.content.count + 64)
        out.write(Self.format)
        out.write(self.invitation)
        out.write(self.proof)
        out.write(self.content)
        return out.bytes
    }

    /// Whether these bytes are such a message, and not what hosts say that trust everybody.
    package static func begins(_ bytes: [UInt8]) -> Bool { bytes.first == Self.format }

    package init(bytes: [UInt8]) throws(MalformedBytes) {
        var input = ByteReader(bytes)
        guard try input.byte() == Self.format else { throw .unknown }
        self.invitation = try input.integer()
        self.proof = try input.blob(limit: 32)
        self.content = try input.blob(limit: Limits.joinAnswerBytes)
        try input.finish()
    }
}

/// What a cluster keeps of an invitation: enough to know who has its secret, not the secret.
package struct InvitationVerifier: Hashable, Sendable {
    package let bytes: [UInt8]

    package init(bytes: [UInt8]) { self.bytes = bytes }

    package init(of invitation: Invitation) {
        var out = ByteWriter(reserving: 48)
        out.write("holdfast invitation")
        out.write(invitation.secret)
        self.bytes = Digest.sha256(of: out.bytes)
    }
}
