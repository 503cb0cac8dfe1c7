import Glibc
package import SystemPackage

/// File operations that throw `Errno`, and repeat a system call that a signal interrupts.
extension FileDescriptor {
    /// Opens a file as close-on-exec.
    ///
    /// A file that is created gets `permissions`, less the umask.
    package static func openFile(
        _ path: String, _ mode: AccessMode = .readOnly, _ options: OpenOptions = [],
        permissions: FilePermissions = .ownerReadWrite
    ) throws(Errno) -> FileDescriptor {
        // `FilePath` would remove a trailing slash, which changes the meaning of a path.
        try Errno.catching {
            try path.withCString {
                try Self.open(
                    $0, mode, options: options.union(.closeOnExec), permissions: permissions)
            }
        }
    }

    /// Opens a file as `openFile` does, passes it to `body`, and closes it.
    package static func withFile<Value>(
        _ path: String, _ mode: AccessMode = .readOnly, _ options: OpenOptions = [],
        permissions: FilePermissions = .ownerReadWrite, _ body: (FileDescriptor) throws -> Value
    ) throws(Errno) -> Value {
        let file = try Self.openFile(path, mode, options, permissions: permissions)
        return try Errno.catching { try file.closeAfter { try body(file) } }
    }

    /// Reads until the end of the input or until `limit` bytes have been read.
    ///
    /// With an `offset`, it reads from there and leaves the file's position unchanged.
    package func read(upTo limit: Int, at offset: Int? = nil) throws(Errno) -> [UInt8] {
        var bytes: [UInt8] = []
        while bytes.count < limit {
            let (start, size) = (offset.map { Int64($0 + bytes.count) }, limit - bytes.count)
            let chunk = try Errno.catching {
                try [UInt8](unsafeUninitializedCapacity: min(size, 65_536)) { buffer, count in
                    let free = UnsafeMutableRawBufferPointer(
                        start: buffer.baseAddress, count: min(size, 65_536))
                    count =
                        try start.map { try self.read(fromAbsoluteOffset: $0, into: free) }
                        ?? self.read(into: free)
                }
            }
            guard !chunk.isEmpty else { break }
            bytes += chunk
        }
        return bytes
    }

    /// Makes the contents of a file or the entries of a directory durable, with fsync(2).
    package func sync() throws(Errno) { try Errno.check(fsync(self.rawValue)) }
}
