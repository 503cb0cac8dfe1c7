internal import COpenSSL

/// An Ed25519 private key (RFC 8032), implemented with OpenSSL.
///
/// If OpenSSL fails, the public key and the signature are empty, and no verification succeeds.
struct Ed25519Key {
    static let signatureBytes = 64

    /// The 32 secret bytes from which the key pair is derived.
    let seed: [UInt8]

    var publicKey: [UInt8] {
        guard let key = self.makeKey() else { return [] }
        defer { EVP_PKEY_free(key) }
        var (bytes, count) = ([UInt8](repeating: 0, count: 32), 32)
        return EVP_PKEY_get_raw_public_key(key, &bytes, &count) == 1 ? bytes : []
    }

    func signature(of message: [UInt8]) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: Self.signatureBytes)
        var count = bytes.count
        let isSigned = Self.withContext(consuming: self.makeKey()) { context, key in
            EVP_DigestSignInit(context, nil, nil, nil, key) == 1
                && EVP_DigestSign(context, &bytes, &count, message, message.count) == 1
        }
        return isSigned ? bytes : []
    }

    static func verify(_ signature: [UInt8], of message: [UInt8], by publicKey: [UInt8]) -> Bool {
        let key = EVP_PKEY_new_raw_public_key(EVP_PKEY_ED25519, nil, publicKey, publicKey.count)
        return Self.withContext(consuming: key) { context, key in
            EVP_DigestVerifyInit(context, nil, nil, nil, key) == 1
                && EVP_DigestVerify(context, signature, signature.count, message, message.count)
                    == 1
        }
    }

    private func makeKey() -> OpaquePointer? {
        EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, nil, self.seed, self.seed.count)
    }

    private static func withContext(
        consuming key: OpaquePointer?, _ body: (OpaquePointer, OpaquePointer) -> Bool
    ) -> Bool {
        defer { EVP_PKEY_free(key) }
        guard let key, let context = EVP_MD_CTX_new() else { return false }
        defer { EVP_MD_CTX_free(context) }
        return body(context, key)
    }
}
