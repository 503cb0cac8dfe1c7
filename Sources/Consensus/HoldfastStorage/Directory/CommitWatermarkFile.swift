internal import HoldfastCore
internal import HoldfastSystem
internal import SystemPackage

/// The file `store.mark`, which records the latest durable commit number in order to detect lost
/// commits.
///
/// SQLite treats the first corrupt frame in its write-ahead log as the end of an interrupted write.
/// One flipped bit therefore silently discards all later commits. This file shows that they
/// existed.
///
/// The file is written after each commit but never synced, so a write takes a few microseconds. It
/// is never ahead of the durable state. It can lag after a power failure, in which case a small
/// loss goes undetected. A missing or unreadable file is ignored.
struct CommitWatermarkFile: ~Copyable {
    private static let size = 12

    let path: String
    private let file: FileDescriptor

    init(in directory: borrowing DataDirectory) throws(FatalStoreError) {
        let path = directory.path + "/store.mark"
        self.file = try FatalStoreError.attempt(.openStore, path) {
            try FileDescriptor.openFile(path, .readWrite, .create)
        }
        self.path = path
    }

    deinit { try? self.file.close() }

    borrowing func read() -> UInt64? {
        guard let bytes = try? self.file.read(upTo: Self.size, at: 0), bytes.count == Self.size,
            let commitNumber = UInt64(bigEndianBytes: bytes[..<8]),
            Self.bytes(of: commitNumber) == bytes
        else { return nil }
        return commitNumber
    }

    borrowing func write(_ commitNumber: UInt64) throws(FatalStoreError) {
        // `writeAll` is generic, and takes more instructions than the write itself.
        let count = try FatalStoreError.attempt(.writeStore, self.path) { [file = self.file] in
            try Self.bytes(of: commitNumber).withUnsafeBytes {
                try file.write(toAbsoluteOffset: 0, $0)
            }
        }
        guard count == Self.size else { throw .diskFull(path: self.path) }
    }

    private static func bytes(of commitNumber: UInt64) -> [UInt8] {
        var sum = CRC32C()
        sum.add(commitNumber)
        return commitNumber.bigEndianBytes + withUnsafeBytes(of: sum.value.bigEndian) { Array($0) }
    }
}
