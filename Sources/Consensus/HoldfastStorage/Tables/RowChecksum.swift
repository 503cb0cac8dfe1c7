internal import HoldfastCore
internal import HoldfastPaxos

/// Computes the CRC-32C that is stored with each database row to detect corruption (D1).
///
/// Each variable-length field is prefixed with its length, so moving bytes between fields changes
/// the checksum.
enum RowChecksum {
    static func ofRegister(
        _ register: RegisterID, _ accepted: Accepted, commitNumber: UInt64
    ) -> UInt32 {
        var sum = CRC32C()
        Self.add(register.bucket.utf8, to: &sum)
        Self.add(register.key.utf8, to: &sum)
        sum.add(accepted.ballot.counter)
        sum.add(accepted.ballot.incarnation)
        sum.add(commitNumber)
        Self.add(accepted.value, to: &sum)
        return sum.value
    }

    static func ofMetadata(name: String, value: [UInt8]) -> UInt32 {
        var sum = CRC32C()
        Self.add(name.utf8, to: &sum)
        Self.add(value, to: &sum)
        return sum.value
    }

    static func ofPeer(acceptor: [UInt8], commitNumber: UInt64) -> UInt32 {
        var sum = CRC32C()
        Self.add(acceptor, to: &sum)
        sum.add(commitNumber)
        return sum.value
    }

    static func ofRow(key: [UInt8], value: [UInt8]) -> UInt32 {
        var sum = CRC32C()
        Self.add(key, to: &sum)
        Self.add(value, to: &sum)
        return sum.value
    }

    private static func add(_ bytes: some Collection<UInt8>, to sum: inout CRC32C) {
        sum.add(UInt64(bytes.count))
        sum.add(bytes)
    }
}
