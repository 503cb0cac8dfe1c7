import Glibc
import HoldfastSystem
import SystemPackage
import Testing

@Suite("Additions to swift-system")
struct FileDescriptorTests {
    @Test("A read stops at its limit or at the end of the file, from any offset")
    func readsUpToLimit() throws {
        let path = "/tmp/holdfast-read.\(getpid())"
        let bytes = (0..<200_000).map { UInt8($0 % 251) }
        try FileDescriptor.withFile(path, .readWrite, [.create, .exclusiveCreate]) { file in
            unlink(path)
            try file.writeAll(bytes)
            #expect(fcntl(file.rawValue, F_GETFD) == FD_CLOEXEC)
            #expect(try file.read(upTo: 70_000, at: 7) == Array(bytes[7..<70_007]))
            #expect(try file.read(upTo: 1).isEmpty)
            try file.seek(offset: 0, from: .start)
            #expect(try file.read(upTo: 3) == [0, 1, 2])
            #expect(try file.read(upTo: .max) == Array(bytes[3...]))
        }
    }

    @Test("A trailing slash is passed to the kernel")
    func keepsTrailingSlash() {
        #expect(throws: Errno.notDirectory) { try FileDescriptor.openFile("/dev/null/") }
        #expect(Errno.notDirectory.fragment == "not a directory")
    }
}
