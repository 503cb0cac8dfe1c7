internal import COpenSSL

/// Hashes of bytes.
enum Digest {
    private static let size = 32

    static func sha256(of bytes: [UInt8]) -> [UInt8] {
        [UInt8](unsafeUninitializedCapacity: Self.size) { buffer, count in
            var written: UInt32 = 0
            let isDone = EVP_Digest(
                bytes, bytes.count, buffer.baseAddress, &written, EVP_sha256(), nil)
            // It has no way to fail but for want of memory, of which Swift makes a crash as well.
            precondition(isDone == 1 && written == Self.size)
            count = Self.size
        }
    }

    /// The HMAC of SHA-256 (RFC 2104).
    static func authentication(of bytes: [UInt8], by key: [UInt8]) -> [UInt8] {
        [UInt8](unsafeUninitializedCapacity: Self.size) { buffer, count in
            var written: UInt32 = 0
            let result = HMAC(
                EVP_sha256(), key, Int32(key.count), bytes, bytes.count, buffer.baseAddress,
                &written)
            precondition(result != nil && written == Self.size)
            count = Self.size
        }
    }

    /// Whether two are equal, in a time that says nothing of where they differ.
    static func areEqual(_ left: [UInt8], _ right: [UInt8]) -> Bool {
        left.count == right.count && CRYPTO_memcmp(left, right, left.count) == 0
    }
}
