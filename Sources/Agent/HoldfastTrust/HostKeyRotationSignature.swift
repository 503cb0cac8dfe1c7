internal import COpenSSL
import HoldfastCore

/// A signature by a host's old key that authorizes the key that replaces it (M17).
///
/// A host's certificate carries its endorsements in an extension, oldest first. Each endorsement
/// signs the key of the next one, and the last endorsement signs the certificate's key.
struct HostKeyRotationSignature: Sendable {
    /// The old public key, as a DER-encoded SubjectPublicKeyInfo.
    let signer: [UInt8]
    /// The DER-encoded ECDSA SHA-256 signature of `signedMessage(for:)`.
    let signature: [UInt8]

    /// The OID of the certificate extension, derived from a UUID (ITU-T X.667).
    private static let objectIdentifier = "2.25.215733410529463071529318847730198413647"
    /// The maximum size of an encoded field, in bytes.
    ///
    /// It exceeds that of any P-256 public key or signature.
    private static let fieldLimit = 128

    /// The fingerprint of the old key.
    var fingerprint: Identifier128 { HostKey.fingerprint(of: self.signer) }

    /// Returns the message that an old key signs to authorize `successor`.
    static func signedMessage(for successor: Identifier128) -> [UInt8] {
        var out = ByteWriter(reserving: 64)
        out.write("holdfast key rotation")
        out.write(successor)
        return out.bytes
    }

    /// Verifies the signature, and returns whether it authorizes `successor` to replace the old
    /// key.
    func endorses(_ successor: Identifier128) -> Bool {
        let key = self.signer.withUnsafeBufferPointer { bytes in
            var start = bytes.baseAddress
            return d2i_PUBKEY(nil, &start, bytes.count)
        }
        guard let key else { return false }
        let context = EVP_MD_CTX_new()
        defer {
            EVP_MD_CTX_free(context)
            EVP_PKEY_free(key)
        }
        let message = Self.signedMessage(for: successor)
        return EVP_DigestVerifyInit(context, nil, EVP_sha256(), nil, key) == 1
            && EVP_DigestVerify(
                context, self.signature, self.signature.count, message, message.count) == 1
    }

    /// Adds the endorsements as an extension to an `X509` certificate that is not signed yet.
    ///
    /// - Returns: Whether OpenSSL succeeded.
    static func add(_ endorsements: [HostKeyRotationSignature], to certificate: OpaquePointer?)
        -> Bool
    {
        guard !endorsements.isEmpty else { return true }
        var out = ByteWriter(reserving: 2 * Self.fieldLimit * endorsements.count)
        out.write(list: endorsements) {
            $0.write(list: $1.signer) { $0.write($1) }
            $0.write(list: $1.signature) { $0.write($1) }
        }
        let (object, value) = (OBJ_txt2obj(Self.objectIdentifier, 1), ASN1_OCTET_STRING_new())
        defer {
            ASN1_OBJECT_free(object)
            ASN1_OCTET_STRING_free(value)
        }
        guard ASN1_OCTET_STRING_set(value, out.bytes, Int32(out.bytes.count)) == 1,
            let field = X509_EXTENSION_create_by_OBJ(nil, object, 0, value)
        else { return false }
        defer { X509_EXTENSION_free(field) }
        return X509_add_ext(certificate, field, -1) == 1
    }

    /// Reads the endorsements in an `X509` certificate without verifying them.
    ///
    /// - Returns: The endorsements, or an empty list if the extension is missing or malformed.
    static func list(in certificate: OpaquePointer) -> [HostKeyRotationSignature] {
        let object = OBJ_txt2obj(Self.objectIdentifier, 1)
        defer { ASN1_OBJECT_free(object) }
        let index = X509_get_ext_by_OBJ(certificate, object, -1)
        guard index >= 0, let value = X509_EXTENSION_get_data(X509_get_ext(certificate, index))
        else { return [] }
        let bytes = UnsafeBufferPointer(
            start: ASN1_STRING_get0_data(value), count: Int(ASN1_STRING_length(value)))
        var input = ByteReader(Array(bytes))
        let list = try? input.list(limit: HostKey.predecessorLimit) { (r) throws(WireFormatError) in
            HostKeyRotationSignature(signer: try Self.field(&r), signature: try Self.field(&r))
        }
        return list ?? []
    }

    private static func field(_ input: inout ByteReader) throws(WireFormatError) -> [UInt8] {
        try input.list(limit: Self.fieldLimit) { (r) throws(WireFormatError) in try r.byte() }
    }
}
