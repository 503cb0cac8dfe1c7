package import HoldfastAddresses
import HoldfastCore

/// The data that a cluster stores for an invitation.
///
/// It can check a request to join, but cannot
/// make one.
///
/// It corresponds to `StoredKey` and `ServerKey` of SCRAM (RFC 5802, section 3). With SCRAM, the
/// stored data and one intercepted proof yield the client's key. A public key avoids that.
package struct InvitationVerifier: Hashable, Sendable {
    /// The member's HMAC key, followed by the joining host's public key.
    package let bytes: [UInt8]

    var memberKey: [UInt8] { Array(self.bytes.prefix(32)) }
    var publicKey: [UInt8] { Array(self.bytes.dropFirst(32)) }

    package init(bytes: [UInt8]) { self.bytes = bytes }

    package init(of invitation: Invitation) {
        self.bytes = invitation.key(for: "holdfast member") + invitation.signingKey.publicKey
    }
}

extension Invitation {
    var signingKey: Ed25519Key { Ed25519Key(seed: self.key(for: "holdfast joiner")) }

    fileprivate func key(for purpose: String) -> [UInt8] {
        var secret = ByteWriter(reserving: 16)
        secret.write(self.secret)
        return Digest.hmacSHA256(of: Array(purpose.utf8), key: secret.bytes)
    }
}
