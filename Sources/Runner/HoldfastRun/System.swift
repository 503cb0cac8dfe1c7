import CHoldfastLinux
import Glibc
import HoldfastRunCore

/// Small wrappers for the system calls that several parts of the runner make.
///
/// The runner has one thread and blocks all signals, so no call but epoll_wait(2) is interrupted.
enum System {
    /// Returns the message for an `errno` value.
    static func text(_ errorNumber: Int32) -> String {
        String(cString: holdfast_error_text(errorNumber))
    }

    /// Returns the result of a function that fails with -errno, or throws "cannot `action`".
    @discardableResult
    static func check(_ result: Int32, _ action: @autoclosure () -> String) throws(RunStepFailure)
        -> Int32
    {
        guard result < 0 else { return result }
        throw RunStepFailure(
            "cannot \(action()): \(Self.text(-result))",
            obstacle: LaunchObstacle(errorNumber: -result))
    }

    /// Returns the result of a function that fails with -1 and `errno`, or throws "cannot `action`".
    @discardableResult
    static func checkErrno(_ result: Int32, _ action: @autoclosure () -> String)
        throws(RunStepFailure)
        -> Int32
    {
        try Self.check(result < 0 ? -errno : result, action())
    }

    /// Reads up to `limit` bytes with one call.
    ///
    /// - Returns: The bytes, which are empty at the end of the file, or `nil` with `errno` set.
    static func read(_ fd: Int32, upTo limit: Int = 1024) -> [UInt8]? {
        var count = 0
        let bytes = [UInt8](unsafeUninitializedCapacity: limit) { buffer, used in
            count = Glibc.read(fd, buffer.baseAddress, limit)
            used = max(0, count)
        }
        return count < 0 ? nil : bytes
    }

    /// Reads to the end of a file, or until more than `limit` bytes were read.
    static func readAll(_ fd: Int32, limit: Int) -> [UInt8]? {
        var bytes: [UInt8] = []
        while bytes.count <= limit {
            guard let chunk = Self.read(fd) else { return nil }
            if chunk.isEmpty { break }
            bytes += chunk
        }
        return bytes
    }

    static func status(of fd: Int32) -> stat? {
        var status = stat()
        return fstat(fd, &status) == 0 ? status : nil
    }

    /// Lists an open directory from its start, without `.` and `..`.
    ///
    /// A name is valid only during its call of `body`.
    static func forEachEntry(
        in directory: Int32, _ body: (_ name: UnsafePointer<CChar>, _ inode: UInt64) -> Void
    ) {
        let capacity = 2048
        let buffer = UnsafeMutableRawPointer.allocate(byteCount: capacity, alignment: 8)
        defer { buffer.deallocate() }
        lseek(directory, 0, SEEK_SET)
        while case let size = holdfast_getdents(directory, buffer, capacity), size > 0 {
            var offset = 0
            while offset < size, let name = holdfast_entry_name(buffer + offset) {
                if strcmp(name, ".") != 0, strcmp(name, "..") != 0 {
                    body(name, buffer.load(fromByteOffset: offset, as: UInt64.self))
                }
                offset += holdfast_entry_size(buffer + offset)
            }
        }
    }

    /// Lists the entries of a directory in /proc whose names are numbers.
    static func numbers(in path: String) -> [Int32]? {
        let directory = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard directory >= 0 else { return nil }
        defer { close(directory) }
        var numbers: [Int32] = []
        Self.forEachEntry(in: directory) { name, _ in
            if let number = Int32(String(cString: name)) { numbers.append(number) }
        }
        return numbers
    }
}

extension LaunchObstacle {
    init(errorNumber: Int32) {
        self =
            switch errorNumber {
            case ENOENT: .missing
            case EACCES, EPERM: .denied
            default: .invalid
            }
    }
}

extension stat {
    var type: mode_t { self.st_mode & S_IFMT }
}
