import Glibc
import TestSupport
import Testing

/// A FUSE file system that accepts a request and never responds to it.
///
/// The process that made the request ignores even SIGKILL until the device is closed.
package final class HungFileSystem {
    /// The FUSE operations at which a test lets a file hang.
    package enum Operation: UInt32 {
        case read = 15
        case flush = 25
    }

    package let path: String
    private var device: Int32

    package static var isAvailable: Bool { Privileges.canMount && access("/dev/fuse", W_OK) == 0 }

    /// Mounts a directory, or a single file, at `path`.
    package init(in directory: String, isFile: Bool = false) throws {
        self.path = directory + "/hung"
        self.device = open("/dev/fuse", O_RDWR | O_CLOEXEC)
        if isFile { close(creat(self.path, 0o644)) } else { mkdir(self.path, 0o755) }
        let options = "fd=\(self.device),rootmode=\(isFile ? 100_000 : 40000),user_id=0,group_id=0"
        try #require(mount("hung", self.path, "fuse", 0, options) == 0)
        // The reply to FUSE_INIT: protocol version 7.22.
        try self.reply(to: self.receiveRequest(), [7, 22, 0, 0, 0, 4096])
    }

    /// Waits for the next FUSE request, and returns it as 32-bit words.
    ///
    /// Word 0 is the length, word 1 is the operation, and words 2 and 3 are the request ID.
    @discardableResult
    package func receiveRequest() throws -> [UInt32] {
        var waiting = pollfd(fd: self.device, events: Int16(POLLIN), revents: 0)
        try #require(poll(&waiting, 1, 20_000) == 1)
        var request = [UInt32](repeating: 0, count: 65536)
        try #require(read(self.device, &request, request.count * 4) > 0)
        return request
    }

    /// Responds to the requests that open the file, and returns without responding when a request
    /// for `operation` arrives.
    package func serve(until operation: Operation) throws {
        for _ in 0..<100 {
            let request = try self.receiveRequest()
            switch request[1] {
            case operation.rawValue: return
            // FUSE_GETATTR: a regular file of 4096 bytes.
            case 3:
                let times = [UInt32](repeating: 0, count: 9)
                let mode: [UInt32] = [0o100644, 1, 0, 0, 0, 0, 0]
                try self.reply(to: request, [3600, 0, 0, 0, 1, 0, 4096, 0, 0, 0] + times + mode)
            // FUSE_OPEN.
            case 14: try self.reply(to: request, [0, 0, 0, 0])
            default: try self.reply(to: request, [], error: ENOSYS)
            }
        }
        Issue.record("no request for \(operation)")
    }

    private func reply(to request: [UInt32], _ body: [UInt32], error: Int32 = 0) throws {
        let size = 16 + body.count * 4
        let words = [UInt32(size), UInt32(bitPattern: -error), request[2], request[3]] + body
        try #require(write(self.device, words, size) == size)
    }

    /// Unmounts the file system.
    ///
    /// The pending request fails, so the blocked process can exit.
    package func unmount() {
        guard self.device >= 0 else { return }
        close(self.device)
        self.device = -1
        umount2(self.path, Int32(MNT_DETACH))
    }
}
