internal import SystemPackage

/// A pipe that one thread uses to wake another thread of the same process.
final class WakeupPipe: Sendable {
    private let ends: (readEnd: FileDescriptor, writeEnd: FileDescriptor)

    init() throws(FatalStoreError) {
        self.ends = try FatalStoreError.attempt(.startThread, "") {
            try FileDescriptor.pipe(options: .closeOnExec)
        }
    }

    deinit {
        try? self.ends.readEnd.close()
        try? self.ends.writeEnd.close()
    }

    func signal() {
        let count = withUnsafeBytes(of: UInt8(1)) { try? self.ends.writeEnd.write($0) }
        precondition(count != nil, "cannot write to the wake-up pipe")
    }

    /// Blocks until a byte is available, and consumes it.
    func wait() {
        var byte: UInt8 = 0
        let count = withUnsafeMutableBytes(of: &byte) { try? self.ends.readEnd.read(into: $0) }
        precondition(count != nil, "cannot read from the wake-up pipe")
    }
}
