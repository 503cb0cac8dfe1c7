internal import HoldfastCore
internal import HoldfastSystem
internal import SystemPackage

/// The file beside a database, such as `store.mark`, which records how much of it is durable (D1).
///
/// SQLite treats the first corrupt frame in its write-ahead log as the end of an interrupted write.
/// One flipped bit therefore silently discards all later commits. This file shows that they
/// existed.
///
/// The file is written after each commit but synced only around checkpoints, so a write takes a few
/// microseconds. It is never ahead of the durable state. It can lag after a power failure, in which
/// case a small loss goes undetected. A missing or unreadable file is ignored.
struct CommitWatermarkFile: ~Copyable {
    /// The end of the last commit in a write-ahead log.
    struct LogPosition: Equatable {
        /// The number that SQLite changes whenever it starts the log again.
        var salt: UInt64 = 0
        var frames: UInt32 = 0
    }

    struct Watermark: Equatable {
        /// The number that the owner of the database gave to its latest commit.
        var commitNumber: UInt64 = 0
        var position = LogPosition()
        /// Whether the database file has everything up to `position`, so that the log may start again.
        var isCheckpointed = false
        /// Whether a write has begun and is not known to have reached the disk (D2).
        var isWriting = false
    }

    private static let size = 33

    let path: String
    private let file: FileDescriptor

    init(path: String) throws(FatalStoreError) {
        self.file = try FatalStoreError.attempt(.openStore, path) {
            try FileDescriptor.openFile(path, .readWrite, .create)
        }
        self.path = path
    }

    deinit { try? self.file.close() }

    borrowing func read() -> Watermark? {
        guard let bytes = try? self.file.read(upTo: Self.size, at: 0), bytes.count == Self.size,
            let commitNumber = UInt64(bigEndianBytes: bytes[..<8]),
            let salt = UInt64(bigEndianBytes: bytes[12..<20]),
            let state = UInt64(bigEndianBytes: bytes[20..<28])
        else { return nil }
        let mark = Watermark(
            commitNumber: commitNumber,
            position: LogPosition(salt: salt, frames: UInt32(truncatingIfNeeded: state)),
            isCheckpointed: state >> 32 != 0, isWriting: bytes[32] != 0)
        return Self.bytes(of: mark).dropLast() == bytes.dropLast() ? mark : nil
    }

    borrowing func write(_ mark: Watermark) throws(FatalStoreError) {
        try self.write(Self.bytes(of: mark), at: 0)
    }

    /// Sets only `isWriting`.
    borrowing func beginWrite() throws(FatalStoreError) { try self.write([1], at: Self.size - 1) }

    borrowing func sync() throws(FatalStoreError) {
        try FatalStoreError.attempt(.writeStore, self.path) { [file = self.file] in try file.sync()
        }
    }

    private borrowing func write(_ bytes: [UInt8], at offset: Int) throws(FatalStoreError) {
        // `writeAll` is generic, and takes more instructions than the write itself.
        let count = try FatalStoreError.attempt(.writeStore, self.path) { [file = self.file] in
            try bytes.withUnsafeBytes { try file.write(toAbsoluteOffset: Int64(offset), $0) }
        }
        guard count == bytes.count else { throw .diskFull(path: self.path) }
    }

    /// Encodes the commit number, a checksum, the salt, the frames and their state, a checksum of
    /// all these numbers, and `isWriting`.
    private static func bytes(of mark: Watermark) -> [UInt8] {
        [UInt8](unsafeUninitializedCapacity: Self.size) { buffer, count in
            let bytes = UnsafeMutableRawBufferPointer(buffer)
            var sum = CRC32C()
            func store(_ number: UInt64, at offset: Int) {
                sum.add(number)
                bytes.storeBytes(of: number.bigEndian, toByteOffset: offset, as: UInt64.self)
            }
            store(mark.commitNumber, at: 0)
            bytes.storeBytes(of: sum.value.bigEndian, toByteOffset: 8, as: UInt32.self)
            store(mark.position.salt, at: 12)
            store(UInt64(mark.position.frames) | (mark.isCheckpointed ? 1 << 32 : 0), at: 20)
            bytes.storeBytes(of: sum.value.bigEndian, toByteOffset: 28, as: UInt32.self)
            bytes[32] = mark.isWriting ? 1 : 0
            count = Self.size
        }
    }
}
