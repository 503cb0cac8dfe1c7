internal import COpenSSL

/// SHA-256, HMAC and constant-time comparison, implemented with OpenSSL.
package enum Digest {
    private static let size = 32

    package static func sha256(of bytes: [UInt8]) -> [UInt8] {
        [UInt8](unsafeUninitializedCapacity: Self.size) { buffer, count in
            var written: UInt32 = 0
            let status = EVP_Digest(
                bytes, bytes.count, buffer.baseAddress, &written, EVP_sha256(), nil)
            // This can fail only when memory runs out, which Swift also treats as fatal.
            precondition(status == 1 && written == Self.size)
            count = Self.size
        }
    }

    /// Returns the HMAC-SHA256 of `bytes` (RFC 2104).
    static func hmacSHA256(of bytes: [UInt8], key: [UInt8]) -> [UInt8] {
        [UInt8](unsafeUninitializedCapacity: Self.size) { buffer, count in
            var written: UInt32 = 0
            let result = HMAC(
                EVP_sha256(), key, Int32(key.count), bytes, bytes.count, buffer.baseAddress,
                &written)
            precondition(result != nil && written == Self.size)
            count = Self.size
        }
    }

    /// Compares two byte arrays in constant time, so that timing does not reveal where they differ.
    static func constantTimeEquals(_ left: [UInt8], _ right: [UInt8]) -> Bool {
        left.count == right.count && CRYPTO_memcmp(left, right, left.count) == 0
    }
}
