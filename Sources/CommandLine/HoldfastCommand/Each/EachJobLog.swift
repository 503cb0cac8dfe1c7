internal import Glibc
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastSystem
internal import SystemPackage

/// The file of `holdfast each --joblog`, which has one tab-separated row for each finished line.
///
/// The header ends with the prefix of the jobs, by which a later invocation finds those that still run.
struct EachJobLog: Sendable {
    private static let columns = "Seq\tHost\tStarttime\tJobRuntime\tExitval\tInput\t"

    /// The prefix of the keys of all invocations with this log, which ends with a slash.
    private(set) var prefix = ""
    /// The prefix of the keys of the invocations with this very file, without those with its copies.
    var ownPrefix: String { self.prefix + self.fileID }
    private var fileID = ""
    /// Whether an earlier invocation has used this log.
    private(set) var isReused = false
    private let path: String
    private let file: FileDescriptor
    /// The hash of each line that has succeeded in an earlier invocation, by line number.
    private var succeeded: [Int: Int] = [:]

    /// Opens and locks the log, which may have rows only if `resumes` is set.
    init(_ path: String, resumes: Bool) throws {
        self.path = path
        do throws(Errno) {
            self.file = try .openFile(path, .readWrite, [.create, .append])
        } catch {
            throw CommandFailure.system(
                "cannot open \(path)", cause: error, next: "pass another file to --joblog",
                exitStatus: .cannotCreate)
        }
        guard flock(self.file.rawValue, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK else {
            throw self.failure("another 'holdfast each' is using it", "wait until it has finished")
        }
        var status = stat()
        fstat(self.file.rawValue, &status)
        self.fileID = String(status.st_ino, radix: 36) + "-"
        let own = ReservedKeyPrefixes.each + self.fileID
        self.prefix = own + EachRunner.randomName() + "/"
        let size = Int(lseek(self.file.rawValue, 0, SEEK_END))
        lseek(self.file.rawValue, 0, SEEK_SET)
        var (input, length) = (EachInput(self.file.rawValue, separator: 0x0A), 0)
        if size > 0 {
            let header = String(decoding: try input.next() ?? [], as: UTF8.self)
            guard header.hasPrefix(Self.columns + ReservedKeyPrefixes.each), header.hasSuffix("/"),
                header.count > (Self.columns + ReservedKeyPrefixes.each).count,
                header.utf8.count < size
            else { throw self.failure("it is not a job log", "pass another file to --joblog") }
            guard resumes || size == header.utf8.count + 1 else {
                throw self.failure(
                    "it has the results of an earlier invocation",
                    "add --resume to skip the lines that have succeeded, or remove the file to run all again"
                )
            }
            let prefix = String(header.dropFirst(Self.columns.count))
            if resumes || prefix.hasPrefix(own) {
                (self.prefix, self.isReused) = (prefix, true)
                length = header.utf8.count + 1
            }
        }
        if resumes, self.isReused {
            // A crash can leave an incomplete row at the end.
            while let row = try input.next(), length + row.count < size {
                length += row.count + 1
                let fields = row.split(separator: 0x09, omittingEmptySubsequences: false)
                guard fields.count == 6, fields[4].elementsEqual("0".utf8),
                    let number = Int(String(decoding: fields[0], as: UTF8.self))
                else { continue }
                self.succeeded[number] = Array(fields[5]).hashValue
            }
        }
        if size > length { try? self.file.resize(to: Int64(length)) }
        guard length == 0 else { return }
        try self.append(Array((Self.columns + self.prefix).utf8))
        // A log can also be a pipe or a terminal.
        try? self.file.sync()
    }

    /// Returns whether a line has succeeded in an earlier invocation.
    ///
    /// - Throws: `CommandFailure` if the log has another text for that line.
    func hasSucceeded(_ line: [UInt8], number: Int) throws -> Bool {
        guard let hash = self.succeeded[number] else { return false }
        guard hash == Self.escape(line).hashValue else {
            throw self.failure(
                "line \(number) of the input differs from the logged line",
                "resume with the same input in the same order")
        }
        return true
    }

    /// Appends the result of a line's last attempt.
    func record(
        _ line: [UInt8], number: Int, host: String, duration: Duration, status: Int32
    ) throws {
        func seconds(_ milliseconds: Int64) -> String {
            "\(milliseconds / 1000)." + String(1000 + milliseconds % 1000).dropFirst()
        }
        let elapsed = duration.wholeNanoseconds / 1_000_000
        let start = seconds(Formatting.now.milliseconds - elapsed)
        try self.append(
            Array("\(number)\t\(host)\t\(start)\t\(seconds(elapsed))\t\(status)\t".utf8)
                + Self.escape(line))
    }

    private func append(_ row: [UInt8]) throws {
        do {
            try self.file.writeAll(row + [0x0A])
        } catch {
            throw self.failure((error as? Errno)?.fragment ?? "\(error)", "check the free space")
        }
    }

    /// Escapes the separators of the log, and shortens the line so that its row can be read back.
    private static func escape(_ line: [UInt8]) -> [UInt8] {
        line.prefix(EachInput.maxLineBytes / 4).flatMap { byte -> [UInt8] in
            switch byte {
            case 0x09: Array(#"\t"#.utf8)
            case 0x0A: Array(#"\n"#.utf8)
            case 0x5C: [byte, byte]
            default: [byte]
            }
        }
    }

    private func failure(_ why: String, _ next: String) -> CommandFailure {
        CommandFailure(
            summary: "cannot use the job log \(self.path)", why: why, next: next,
            exitStatus: .badData)
    }
}
