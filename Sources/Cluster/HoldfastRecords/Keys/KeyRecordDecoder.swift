package import HoldfastCore

/// Decodes key records, and reuses the job specifications that it has recently decoded.
///
/// Successive records of a job, and jobs with equal specifications, then share one copy. The cache
/// is cleared when it is full, which bounds both its memory and the time to rehash it.
package struct KeyRecordDecoder: Sendable {
    static let specLimit = 1024
    static let byteLimit = 1 << 20

    private(set) var specs: [Encoding: EncodedJobSpec] = [:]
    private var byteCount = 0
    /// The record that was decoded last, which several components ask for after each change.
    private var last: (bytes: [UInt8], record: KeyRecord)?

    /// An encoded specification, hashed as one buffer instead of byte by byte.
    struct Encoding: Hashable {
        let bytes: [UInt8]

        func hash(into hasher: inout Hasher) {
            self.bytes.withUnsafeBytes { hasher.combine(bytes: $0) }
        }
    }

    package init() {}

    /// Decodes a key record, and caches it with its specification.
    package mutating func decodeAndCache(_ bytes: [UInt8]) throws(WireFormatError) -> KeyRecord {
        let record = try KeyRecord(bytes: bytes) { (bytes) throws(WireFormatError) in
            if let known = self.specs[Encoding(bytes: bytes)] { return known }
            let spec = try EncodedJobSpec(bytes: bytes)
            if self.specs.count >= Self.specLimit || self.byteCount + bytes.count > Self.byteLimit {
                (self.specs, self.byteCount) = ([:], 0)
            }
            self.specs[Encoding(bytes: bytes)] = spec
            self.byteCount += bytes.count
            return spec
        }
        self.last = (bytes, record)
        return record
    }

    /// Decodes a key record with the help of the cache.
    package func decode(_ bytes: [UInt8]) throws(WireFormatError) -> KeyRecord {
        if let last = self.last, last.bytes == bytes { return last.record }
        return try KeyRecord(bytes: bytes) { (bytes) throws(WireFormatError) in
            if let known = self.specs[Encoding(bytes: bytes)] { return known }
            return try EncodedJobSpec(bytes: bytes)
        }
    }

    package func read(_ bytes: [UInt8]?) -> Stored<KeyRecord> {
        guard let bytes else { return .absent }
        do { return .present(try self.decode(bytes)) } catch { return .unreadable }
    }
}
