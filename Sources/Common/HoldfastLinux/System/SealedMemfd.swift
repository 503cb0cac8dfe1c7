import CHoldfastLinux
import Glibc

/// Creates and reads immutable in-memory files (memfd_create(2) with seals).
package enum SealedMemfd {
    /// Creates a sealed file with the given contents.
    ///
    /// - Returns: The file's descriptor, which is close-on-exec.
    package static func make(
        _ name: String, _ bytes: [UInt8]
    ) throws(SystemCallFailure) -> OwnedDescriptor {
        let fd = bytes.withUnsafeBytes { buffer in
            holdfast_memfd_create(name, buffer.baseAddress, buffer.count)
        }
        return OwnedDescriptor(try SystemCallFailure.check("memfd_create", fd))
    }

    /// Returns the contents of a sealed file.
    ///
    /// - Throws: `SystemCallFailure`, with `EFBIG` if the file exceeds `limit` bytes or `EPERM` if
    ///   it is not sealed.
    package static func read(
        _ memory: OwnedDescriptor, upTo limit: Int
    ) throws(SystemCallFailure) -> [UInt8] {
        let descriptor = memory.rawValue ?? -1
        let size = holdfast_memfd_size(descriptor)
        guard size >= 0 else {
            throw SystemCallFailure(call: "fcntl", errorNumber: Int32(truncatingIfNeeded: -size))
        }
        guard size <= limit else { throw SystemCallFailure(call: "fstat", errorNumber: EFBIG) }
        var count = 0
        let bytes = [UInt8](unsafeUninitializedCapacity: Int(size)) { buffer, used in
            while count < buffer.count {
                let part = pread(
                    descriptor, buffer.baseAddress?.advanced(by: count), buffer.count - count,
                    off_t(count))
                guard part > 0 else { break }
                count += part
            }
            used = count
        }
        guard count == size else { throw SystemCallFailure(call: "pread", errorNumber: EIO) }
        return bytes
    }
}
