internal import COpenSSL
package import HoldfastCore

/// The public key that the remote end of a connection authenticated with in the TLS handshake.
package struct TLSPeerPublicKey: Equatable, Sendable {
    /// The fingerprint of the public key.
    package let fingerprint: Identifier128
    /// The DER-encoded X.509 certificate that was presented with the key.
    private let certificate: [UInt8]

    package init(fingerprint: Identifier128, certificate: [UInt8]) {
        self.fingerprint = fingerprint
        self.certificate = certificate
    }

    /// Returns whether this key is `known`, or replaces `known` through a chain of valid signatures
    /// (M17).
    package func authenticates(_ known: Identifier128) -> Bool {
        self.match(among: [known]) != nil
    }

    /// Returns the newest `known` fingerprint that this key has or descends from, or `nil` if there
    /// is none.
    ///
    /// Verification starts at the known key, so a forged chain fails at its first signature.
    package func match(among known: [Identifier128]) -> Identifier128? {
        guard !known.contains(self.fingerprint) else { return self.fingerprint }
        let chain = self.endorsements
        let keys = chain.map(\.fingerprint) + [self.fingerprint]
        guard let start = keys.lastIndex(where: known.contains),
            chain.indices[start...].allSatisfy({ chain[$0].endorses(keys[$0 + 1]) })
        else { return nil }
        return keys[start]
    }

    private var endorsements: [HostKeyRotationSignature] {
        let certificate = self.certificate.withUnsafeBufferPointer { bytes in
            var start = bytes.baseAddress
            return d2i_X509(nil, &start, bytes.count)
        }
        guard let certificate else { return [] }
        defer { X509_free(certificate) }
        return HostKeyRotationSignature.list(in: certificate)
    }
}
