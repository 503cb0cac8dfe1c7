internal import COpenSSL
package import HoldfastCore

/// The key pair with which a host authenticates its data directory to other hosts.
///
/// The directory's ID is the fingerprint of its first key. The member list and the configuration
/// contain that ID (M4), so they also identify the key. After a rotation, the new key carries a
/// chain of signatures from its predecessors (M17).
package struct HostKey: Sendable {
    /// The maximum number of earlier keys whose signatures a key carries.
    ///
    /// Each takes 165 bytes of a handshake, whose size bounds the work that a stranger can cause.
    package static let predecessorLimit = 16

    /// The P-256 private key in PKCS #8 PEM format.
    ///
    /// After a rotation, the certificate is appended.
    package let pem: String
    /// A self-signed DER certificate for the key, which TLS requires.
    ///
    /// Its name and validity dates are ignored.
    package let certificate: [UInt8]
    /// The fingerprint of the public key.
    package let fingerprint: Identifier128
    private let endorsements: [HostKeyRotationSignature]
    /// The part of `pem` that is the same after every load, unlike the certificate's signature.
    private let privatePEM: String

    /// Generates a new key.
    ///
    /// - Throws: `HostKeyError` if OpenSSL cannot obtain randomness or memory.
    package init() throws(HostKeyError) { try self.init(KeyPair(), endorsements: []) }

    /// Parses a key in PEM format.
    ///
    /// - Throws: `HostKeyError` if the text is not a P-256 private key.
    package init(pem: String) throws(HostKeyError) {
        try self.init(KeyPair(pem: pem), endorsements: Self.endorsements(in: pem))
    }

    private init(_ pair: KeyPair, endorsements: [HostKeyRotationSignature]) throws(HostKeyError) {
        self.certificate = try pair.certificate(with: endorsements)
        let certificatePEM =
            endorsements.isEmpty ? "" : try Self.pem(ofCertificate: self.certificate)
        self.privatePEM = try pair.pem()
        self.pem = self.privatePEM + certificatePEM
        self.fingerprint = Self.fingerprint(of: try pair.publicKey())
        self.endorsements = endorsements
    }

    /// Returns a secret for one purpose, which depends only on the private key.
    package func secret(for purpose: String) -> Identifier128 {
        Self.fingerprint(of: Array("\(purpose) \(self.privatePEM)".utf8))
    }

    /// The number of earlier keys whose signatures this key carries.
    package var predecessorCount: Int { self.endorsements.count }

    /// Returns whether this key's signature chain contains the earlier key with the given
    /// fingerprint.
    package func replaces(_ key: Identifier128) -> Bool {
        self.endorsements.contains { $0.fingerprint == key }
    }

    /// Generates a replacement key and signs it with this key.
    ///
    /// If the chain would exceed `predecessorLimit`, the oldest signature is dropped.
    ///
    /// - Throws: `HostKeyError` if an OpenSSL operation fails.
    package func makeSuccessor() throws(HostKeyError) -> HostKey {
        let (old, new) = (try KeyPair(pem: self.pem), try KeyPair())
        let statement = HostKeyRotationSignature.signedMessage(
            for: Self.fingerprint(of: try new.publicKey()))
        let endorsement = HostKeyRotationSignature(
            signer: try old.publicKey(), signature: try old.signature(of: statement))
        return try HostKey(
            new, endorsements: (self.endorsements + [endorsement]).suffix(Self.predecessorLimit))
    }

    private static func endorsements(in pem: String) throws(HostKeyError)
        -> [HostKeyRotationSignature]
    {
        guard pem.contains("BEGIN CERTIFICATE") else { return [] }
        let certificate = Array(pem.utf8).withUnsafeBytes { bytes in
            let memory = BIO_new_mem_buf(bytes.baseAddress, Int32(clamping: bytes.count))
            defer { BIO_free(memory) }
            return PEM_read_bio_X509(memory, nil, { _, _, _, _ in -1 }, nil)
        }
        guard let certificate else { throw .invalidKey }
        defer { X509_free(certificate) }
        return HostKeyRotationSignature.list(in: certificate)
    }

    private static func pem(ofCertificate certificate: [UInt8]) throws(HostKeyError) -> String {
        let memory = BIO_new(BIO_s_mem())
        defer { BIO_free(memory) }
        guard PEM_write_bio(memory, "CERTIFICATE", "", certificate, certificate.count) > 0 else {
            throw .openSSLFailed("write a certificate")
        }
        var bytes = [UInt8](repeating: 0, count: BIO_ctrl_pending(memory))
        let count = BIO_read(memory, &bytes, Int32(bytes.count))
        return String(decoding: bytes.prefix(Int(max(0, count))), as: UTF8.self)
    }

    /// Returns the fingerprint of a public key, which is the first 128 bits of its SHA-256 hash.
    ///
    /// Finding another key with the same fingerprint takes 2^128 attempts, as many as breaking the
    /// key.
    ///
    /// - Parameter key: The DER-encoded SubjectPublicKeyInfo (RFC 5280).
    /// - Returns: The fingerprint.
    package static func fingerprint(of key: [UInt8]) -> Identifier128 {
        Digest.sha256(of: key).withUnsafeBytes { bytes in
            Identifier128(
                high: UInt64(bigEndian: bytes.loadUnaligned(as: UInt64.self)),
                low: UInt64(bigEndian: bytes.loadUnaligned(fromByteOffset: 8, as: UInt64.self)))
        }
    }
}

/// An error in generating, parsing or encoding a host key.
package enum HostKeyError: Error, Equatable, CustomStringConvertible {
    /// The text is not a P-256 private key in PEM format.
    case invalidKey
    /// OpenSSL failed to perform the described operation.
    case openSSLFailed(String)

    package var description: String {
        switch self {
        case .invalidKey: "not a P-256 private key in PEM format"
        case .openSSLFailed(let operation): "OpenSSL could not \(operation)"
        }
    }
}

/// A P-256 key pair that wraps an OpenSSL `EVP_PKEY`.
private final class KeyPair {
    private static let curve = "prime256v1"

    private let key: OpaquePointer

    init() throws(HostKeyError) {
        let context = EVP_PKEY_CTX_new_from_name(nil, "EC", nil)
        defer { EVP_PKEY_CTX_free(context) }
        var generated: OpaquePointer?
        guard EVP_PKEY_keygen_init(context) == 1,
            EVP_PKEY_CTX_set_group_name(context, Self.curve) == 1,
            EVP_PKEY_generate(context, &generated) == 1, let generated
        else { throw .openSSLFailed("generate a key") }
        self.key = generated
    }

    init(pem: String) throws(HostKeyError) {
        let parsed = Array(pem.utf8).withUnsafeBytes { bytes in
            // The memory BIO reads the bytes in place, without copying them.
            let memory = BIO_new_mem_buf(bytes.baseAddress, Int32(clamping: bytes.count))
            defer { BIO_free(memory) }
            // Without this callback, OpenSSL would prompt on the terminal for an encrypted key's
            // passphrase.
            return PEM_read_bio_PrivateKey(memory, nil, { _, _, _, _ in -1 }, nil)
        }
        guard let parsed else { throw .invalidKey }
        var name = [CChar](repeating: 0, count: 64)
        guard EVP_PKEY_get_group_name(parsed, &name, name.count, nil) == 1,
            String(decoding: name.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
                == Self.curve
        else {
            EVP_PKEY_free(parsed)
            throw .invalidKey
        }
        self.key = parsed
    }

    deinit { EVP_PKEY_free(self.key) }

    func pem() throws(HostKeyError) -> String {
        let memory = BIO_new(BIO_s_mem())
        defer { BIO_free(memory) }
        guard PEM_write_bio_PKCS8PrivateKey(memory, self.key, nil, nil, 0, nil, nil) == 1 else {
            throw .openSSLFailed("write a key")
        }
        var bytes = [UInt8](repeating: 0, count: 4096)
        let count = BIO_read(memory, &bytes, Int32(bytes.count))
        return String(decoding: bytes.prefix(Int(max(0, count))), as: UTF8.self)
    }

    /// Returns the public key as a DER-encoded SubjectPublicKeyInfo.
    func publicKey() throws(HostKeyError) -> [UInt8] {
        try Self.encodeDER("encode the host key") { i2d_PUBKEY(self.key, $0) }
    }

    /// Returns the DER-encoded ECDSA signature of the SHA-256 hash of `message`.
    func signature(of message: [UInt8]) throws(HostKeyError) -> [UInt8] {
        let context = EVP_MD_CTX_new()
        defer { EVP_MD_CTX_free(context) }
        var count = Int(EVP_PKEY_get_size(self.key))
        var signature = [UInt8](repeating: 0, count: count)
        guard EVP_DigestSignInit(context, nil, EVP_sha256(), nil, self.key) == 1,
            EVP_DigestSign(context, &signature, &count, message, message.count) == 1
        else { throw .openSSLFailed("sign a key") }
        return Array(signature.prefix(count))
    }

    /// Returns a self-signed DER certificate that carries `endorsements` in an extension.
    func certificate(with endorsements: [HostKeyRotationSignature]) throws(HostKeyError) -> [UInt8]
    {
        let certificate = X509_new()
        defer { X509_free(certificate) }
        let name = X509_get_subject_name(certificate)
        let isSigned =
            X509_set_version(certificate, 2) == 1
            && ASN1_INTEGER_set(X509_get_serialNumber(certificate), 1) == 1
            && X509_NAME_add_entry_by_txt(name, "CN", MBSTRING_UTF8, "holdfast", -1, -1, 0) == 1
            && X509_set_issuer_name(certificate, name) == 1
            && ASN1_TIME_set_string(X509_getm_notBefore(certificate), "19700101000000Z") == 1
            // This date means "no expiration" (RFC 5280, section 4.1.2.5).
            && ASN1_TIME_set_string(X509_getm_notAfter(certificate), "99991231235959Z") == 1
            && X509_set_pubkey(certificate, self.key) == 1
            && HostKeyRotationSignature.add(endorsements, to: certificate)
            && X509_sign(certificate, self.key, EVP_sha256()) > 0
        guard isSigned else { throw .openSSLFailed("create a certificate") }
        return try Self.encodeDER("write a certificate") { i2d_X509(certificate, $0) }
    }

    /// Calls an OpenSSL DER encoder twice: first to get the length, and then to write the bytes.
    private static func encodeDER(
        _ operation: String,
        _ write: (UnsafeMutablePointer<UnsafeMutablePointer<UInt8>?>?) -> Int32
    ) throws(HostKeyError) -> [UInt8] {
        let count = Int(write(nil))
        guard count > 0 else { throw .openSSLFailed(operation) }
        return [UInt8](unsafeUninitializedCapacity: count) { buffer, written in
            var cursor = buffer.baseAddress
            written = Int(max(0, write(&cursor)))
        }
    }
}
