import Foundation
import Glibc

/// A temporary directory for one test.
///
/// Its path is short enough for Unix sockets.
final class ScratchDirectory: Sendable {
    let path: String

    init() throws {
        StaleTestCleanup.runOnce
        var template = Array("/tmp/hf-e2e.XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else {
            throw HarnessError("cannot make a directory in /tmp")
        }
        self.path = String(
            decoding: template.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
        // Processes of other users need access to this directory.
        chmod(self.path, 0o755)
        // A directory that is kept for inspection gets no owner, so later runs do not remove it.
        if getenv("HOLDFAST_KEEP") == nil { try StaleTestCleanup.recordOwner(of: self.path) }
    }

    /// Creates a directory that its caller removes.
    init(creating path: String) throws {
        guard mkdir(path, 0o755) == 0 else { throw HarnessError("cannot create \(path)") }
        self.path = path
    }

    func remove() {
        try? FileManager.default.removeItem(atPath: self.path)
    }
}

/// Reads and writes whole files for tests.
enum TestFile {
    static func write(_ text: String, to path: String) throws {
        do {
            let isNew = !Self.exists(path)
            try Data(text.utf8).write(to: URL(filePath: path))
            // The agent and the jobs must be able to read the file, regardless of the umask.
            if isNew { chmod(path, 0o644) }
        } catch {
            throw HarnessError("cannot write \(path): \(error)")
        }
    }

    /// Returns the contents of a file from the byte `offset` on, or an empty string if the file
    /// cannot be opened.
    ///
    /// It also works for files in /proc.
    static func read(_ path: String, from offset: Int = 0) -> String {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return "" }
        defer { close(descriptor) }
        if offset > 0 { lseek(descriptor, offset, SEEK_SET) }
        var bytes: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 65_536)
        while true {
            let count = Glibc.read(descriptor, &buffer, buffer.count)
            guard count > 0 else { break }
            bytes += buffer[..<count]
        }
        return String(decoding: bytes, as: UTF8.self)
    }

    /// Writes zeros to the file at `path` until its disk is full.
    static func fillDisk(_ path: String) throws {
        let descriptor = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw HarnessError("cannot write \(path)") }
        defer { close(descriptor) }
        for size in [4096, 1] {
            let buffer = [UInt8](repeating: 0, count: size)
            while Glibc.write(descriptor, buffer, size) == size {}
        }
    }

    static func size(_ path: String) -> Int {
        var status = stat()
        return stat(path, &status) == 0 ? Int(status.st_size) : 0
    }

    static func exists(_ path: String) -> Bool { access(path, F_OK) == 0 }
}
