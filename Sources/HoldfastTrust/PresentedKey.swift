internal import COpenSSL
package import HoldfastCore

/// The key that the other end of a connection has proved to hold.
package struct PresentedKey: Equatable, Sendable {
    /// The fingerprint of the public key.
    package let identity: Identifier128
    /// The X.509 certificate that came with the key, DER.
    private let certificate: [UInt8]

    package init(identity: Identifier128, certificate: [UInt8]) {
        self.identity = identity
        self.certificate = certificate
    }

    /// Whether this key is `known`, or replaces `known` by a chain of valid signatures (M17).
    package func authenticates(_ known: Identifier128) -> Bool {
        self.match(among: [known]) != nil
    }

    /// The newest of the `known` keys that this key is or replaces; `nil` for a stranger.
    ///
    /// Verification starts at that key, so a stranger fails at the first signature.
    package func match(among known: [Identifier128]) -> Identifier128? {
        guard !known.contains(self.identity) else { return self.identity }
        let chain = self.endorsements
        let keys = chain.map(\.identity) + [self.identity]
        guard let start = keys.lastIndex(where: known.contains),
            chain.indices[start...].allSatisfy({ chain[$0].names(keys[$0 + 1]) })
        else { return nil }
        return keys[start]
    }

    private var endorsements: [KeyEndorsement] {
        let certificate = self.certificate.withUnsafeBufferPointer { bytes in
            var start = bytes.baseAddress
            return d2i_X509(nil, &start, bytes.count)
        }
        guard let certificate else { return [] }
        defer { X509_free(certificate) }
        return KeyEndorsement.list(in: certificate)
    }
}
