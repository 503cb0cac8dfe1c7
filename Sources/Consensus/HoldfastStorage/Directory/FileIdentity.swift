internal import CHoldfastStorage

/// The inode number and creation time of a file, which distinguish it from an identical copy (M4).
///
/// The device number is not included, because it can change across reboots.
struct FileIdentity: Equatable {
    var inode: UInt64
    /// The file's creation time in nanoseconds since 1970, or 0 if the file system does not record
    /// it.
    var birthTimeNanoseconds: Int64

    init(inode: UInt64, birthTimeNanoseconds: Int64) {
        self.inode = inode
        self.birthTimeNanoseconds = birthTimeNanoseconds
    }

    init(of path: String) throws(FatalStoreError) {
        (self.inode, self.birthTimeNanoseconds) = (0, 0)
        let result = holdfast_file_identity(path, &self.inode, &self.birthTimeNanoseconds)
        guard result == 0 else {
            throw .systemCallFailed(.openStore, path: path, errorNumber: -result)
        }
    }

    func isSameFile(as other: FileIdentity) -> Bool {
        let hasBirthTimes = self.birthTimeNanoseconds != 0 && other.birthTimeNanoseconds != 0
        return self.inode == other.inode
            && (!hasBirthTimes || self.birthTimeNanoseconds == other.birthTimeNanoseconds)
    }

    var bytes: [UInt8] {
        self.inode.bigEndianBytes + UInt64(bitPattern: self.birthTimeNanoseconds).bigEndianBytes
    }

    init?(bytes: [UInt8]) {
        guard bytes.count == 16, let inode = UInt64(bigEndianBytes: bytes[..<8]),
            let birth = UInt64(bigEndianBytes: bytes[8...])
        else { return nil }
        self.init(inode: inode, birthTimeNanoseconds: Int64(bitPattern: birth))
    }
}
