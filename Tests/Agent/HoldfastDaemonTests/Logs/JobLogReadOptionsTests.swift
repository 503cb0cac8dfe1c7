import Glibc
import HoldfastCore
import HoldfastRecords
import TestSupport
import Testing

@testable import HoldfastDaemon

@Suite("Log filters by run and time")
final class JobLogReadOptionsTests {
    private let logs: LogFixture
    private let writer: RotatingLogWriter

    init() throws {
        self.logs = try LogFixture()
        self.writer = RotatingLogWriter(LogFileSet(directory: self.logs.path, name: "job.log"))
    }

    deinit { try? self.logs.shutDown() }

    private func write(_ text: String, of run: Token, second: Int) {
        Array(text.utf8).withUnsafeBytes { self.writer.append($0, of: run, at: Self.time(second)) }
    }

    private static func time(_ second: Int) -> WallTime {
        WallTime(milliseconds: Int64(second) * 1000)
    }

    /// Reads the log through a collector that did not write it, as a restarted agent would.
    private func read(_ filter: JobLogReadOptions, lines: Int = 100_000) throws -> String {
        try self.logs.read(.lines(lines), filter)
    }

    @Test("Filters find any of thousands of runs and seconds across several files", .gateOnly)
    func manyRuns() throws {
        self.writer.policy = LogPolicy(fileBytes: 8192, fileCount: 5)
        for second in 0..<5000 {
            self.write("\(second)\n", of: Token(second / 2 + 1), second: second)
        }
        #expect(try self.read(JobLogReadOptions(runs: 1...1)) == "0\n1\n")
        #expect(try self.read(JobLogReadOptions(runs: 700...701), lines: 3) == "1399\n1400\n1401\n")
        #expect(
            try self.read(JobLogReadOptions(since: Self.time(99)))
                == (99..<5000).map { "\($0)\n" }.joined()
        )
        #expect(try self.read(JobLogReadOptions(runs: 9999...9999)) == "")
    }

    @Test("A line is stamped with the time of its first byte, and each run starts a line")
    func timestamps() throws {
        self.write("a\nb", of: 1, second: 1)
        self.write("b\nc", of: 1, second: 2)
        self.write("d\n", of: 2, second: 3)
        let stamps = (1...3).map { "1970-01-01T00:00:0\($0).000Z" }
        #expect(
            try self.read(JobLogReadOptions(hasTimestamps: true))
                == "\(stamps[0]) a\n\(stamps[0]) bb\n\(stamps[1]) c\(stamps[2]) d\n")
    }

    @Test(
        "A notice is shown when the start of a run's output is missing",
        arguments: ["rotated", "emptied", "deleted"])
    func missingStart(how: String) throws {
        if how == "rotated" { self.writer.policy = LogPolicy(fileBytes: 16, fileCount: 1) }
        self.write("old\n", of: 1, second: 1)
        self.write("beginning\n", of: 2, second: 1)
        if how == "emptied" { truncate(self.writer.files.path, 0) }
        if how == "deleted" { unlink(self.writer.files.path) }
        self.write("the end\n", of: 2, second: 1)
        #expect(
            try self.read(JobLogReadOptions(runs: 2...2))
                == "[holdfast: earlier output was rotated out, moved or deleted]\nthe end\n")
        #expect(try self.read(JobLogReadOptions(runs: 1...1)) == "")
        #expect(LogFixture.fileNames(in: self.logs.path + "/.job.log.marks").count == 1)
    }

    @Test("A corrupt log index loses no output", arguments: UInt64(1)...5)
    func corruptIndex(seed: UInt64) throws {
        let lines = (0..<600).map { "\($0)\n" }
        for (second, line) in lines.enumerated() { self.write(line, of: 1, second: second) }
        let inode = try #require(self.writer.files.identity(0)?.inode)
        let indexFile = open("\(self.logs.path)/.job.log.marks/\(inode)", O_WRONLY)
        defer { close(indexFile) }
        var random = SeededRandom(seed: seed)
        for _ in 0..<200 {
            pwrite(
                indexFile, [UInt8(truncatingIfNeeded: random.next())], 1,
                off_t(random.next() % 15_010))
        }
        #expect(try self.read(JobLogReadOptions()) == lines.joined())
        _ = try self.read(JobLogReadOptions(runs: 1...1, since: Self.time(5), hasTimestamps: true))
    }
}
