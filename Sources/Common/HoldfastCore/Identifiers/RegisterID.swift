/// Identifies a register by its bucket and key.
///
/// Each register runs an independent instance of Paxos.
///
/// Buckets that start with a period are internal to Holdfast.
package struct RegisterID: Hashable, Comparable, Sendable, CustomStringConvertible {
    package var bucket: String
    package var key: String

    package init(bucket: String, key: String) {
        self.bucket = bucket
        self.key = key
    }

    /// Returns the register that stores the job or lock named `key`.
    package static func key(_ key: Key) -> RegisterID {
        RegisterID(bucket: Self.keyBucket, key: key.text)
    }

    /// Returns the register that stores the session of `host`.
    package static func session(of host: HostName) -> RegisterID {
        RegisterID(bucket: Self.sessionBucket, key: host.text)
    }

    /// Returns the register that records whether `host` is a member of the cluster.
    package static func host(_ host: HostName) -> RegisterID {
        RegisterID(bucket: Self.hostBucket, key: host.text)
    }

    /// The register that decides the next cluster configuration (M1).
    package static let successor = RegisterID(bucket: Self.configurationBucket, key: "next")

    package static let configurationBucket = ".configuration"
    package static let hostBucket = ".hosts"
    package static let keyBucket = ".keys"
    package static let sessionBucket = ".sessions"

    package static func < (left: Self, right: Self) -> Bool {
        let order = ByteEqualString(left.bucket).compare(to: ByteEqualString(right.bucket))
        return order == 0 ? ByteEqualString(left.key) < ByteEqualString(right.key) : order < 0
    }

    package static func == (left: Self, right: Self) -> Bool {
        ByteEqualString(left.key) == ByteEqualString(right.key)
            && ByteEqualString(left.bucket) == ByteEqualString(right.bucket)
    }

    package func hash(into hasher: inout Hasher) {
        hasher.combine(ByteEqualString(self.bucket))
        hasher.combine(ByteEqualString(self.key))
    }

    /// The job or lock whose record this register has, or `nil` for any other register.
    package var jobKey: Key? { self.bucket == Self.keyBucket ? try? Key(self.key) : nil }

    package var description: String { "\(self.bucket)/\(self.key)" }

    /// A 64-bit hash of the bucket and the key that is the same on every host and in every process.
    package var stableHash: UInt64 { StableHash.of(self.bucket, self.key) }
}

/// A hash function that, unlike `Hasher`, gives the same result on every host and in every process.
package enum StableHash {
    /// Returns the 64-bit FNV-1a hash of the strings, joined by NUL bytes.
    ///
    /// The SplitMix64 finalizer then mixes the result, so that short strings affect all bits.
    package static func of(_ first: String, _ others: String...) -> UInt64 {
        var hash = Self.add(first, to: 0xCBF2_9CE4_8422_2325)
        for text in others { hash = Self.add(text, to: hash &* Self.prime) }
        return Self.mix(hash)
    }

    /// Returns the same hash of bytes that need not be text.
    package static func of(bytes: [UInt8]) -> UInt64 {
        Self.mix(bytes.reduce(0xCBF2_9CE4_8422_2325) { ($0 ^ UInt64($1)) &* Self.prime })
    }

    /// The common first text of many hashes of two texts.
    package struct Prefix {
        private let start: UInt64

        package init(_ first: String) {
            self.start = StableHash.add(first, to: 0xCBF2_9CE4_8422_2325) &* StableHash.prime
        }

        /// Returns the same value as `StableHash.of(first, second)`.
        package func hash(_ second: String) -> UInt64 {
            StableHash.mix(StableHash.add(second, to: self.start))
        }
    }

    private static var prime: UInt64 { 0x100_0000_01B3 }

    private static func add(_ text: String, to start: UInt64) -> UInt64 {
        var hash = start
        let bytes = text.utf8.span
        for index in bytes.indices { hash = (hash ^ UInt64(bytes[index])) &* Self.prime }
        return hash
    }

    package static func mix(_ value: UInt64) -> UInt64 {
        var z = value
        z = (z ^ (z >> 30)) &* 0xBF58_476D_1CE4_E5B9
        z = (z ^ (z >> 27)) &* 0x94D0_49BB_1331_11EB
        return z ^ (z >> 31)
    }
}
