import Glibc
import HoldfastCore
import HoldfastDaemon
import HoldfastRecords
import Testing

@Suite("Log rotation")
struct LogRotationTests {
    private static func lines(_ range: ClosedRange<Int>) -> String {
        range.map { "request \($0)\n" }.joined()
    }

    @Test("Rotation splits no line and loses none while the files have capacity")
    func rotation() throws {
        let logs = try LogFixture()
        let pipe = try logs.startRun(1, LogPolicy(fileBytes: 5000, fileCount: 20))
        try logs.write(Self.lines(1...4000), to: pipe)
        let names = logs.fileNames.filter { !$0.hasPrefix(".") }
        #expect(names.count > 10)
        for name in names {
            let text = logs.text(of: name)
            #expect(text.hasPrefix("request ") && text.hasSuffix("\n"), "\(name)")
            #expect(text.utf8.count <= 5000)
        }
        #expect(try logs.read(.lines(.max - 1)) == Self.lines(1...4000))
        try logs.shutDown()
    }

    @Test("A line longer than the file size limit stays intact up to 64 KiB")
    func longLines() throws {
        let logs = try LogFixture()
        let pipe = try logs.startRun(1, LogPolicy(fileBytes: 1000, fileCount: 9))
        let long = String(repeating: "x", count: 60_000)
        try logs.write("a\n\(long)\nb\n", to: pipe)
        #expect(logs.fileNames.dropFirst().map(logs.text) == ["b\n", "\(long)\n", "a\n"])
        try logs.write(String(repeating: "y", count: 200_000), to: pipe)
        #expect(logs.text(of: "job.log").utf8.count <= 65_000)
        try logs.shutDown()
    }

    enum ExternalChange: CaseIterable {
        case moved, deleted, emptied, directoryDeleted
    }

    @Test(
        "Logging continues after the log file is moved, deleted or truncated",
        arguments: ExternalChange.allCases)
    func externalChange(_ change: ExternalChange) throws {
        let logs = try LogFixture()
        let output = FollowerOutput()
        let pipe = try logs.startRun()
        let handle = try logs.follow(.lines(9), windowBytes: 1 << 40, output)
        try logs.write("before\n", to: pipe)
        try logs.wait { output.text == "before\n" }
        let log = logs.path + "/job.log"
        switch change {
        case .moved: rename(log, logs.path + "/old")
        case .deleted: unlink(log)
        case .emptied: truncate(log, 0)
        case .directoryDeleted:
            unlink(log)
            unlink(logs.path + "/.job.log.runs")
            rmdir(logs.path)
        }
        _ = write(try #require(pipe.rawValue), "after\n", 6)
        try logs.wait { logs.text(of: "job.log") == "after\n" }
        #expect(change != .moved || logs.text(of: "old") == "before\n")
        #expect(
            try logs.read(.lines(9))
                == "[holdfast: earlier output was rotated out, moved or deleted]\nafter\n")
        try logs.wait { output.text == "before\nafter\n" }
        handle.cancel()
        try logs.shutDown()
    }

    @Test("A read returns the requested number of lines, regardless of their total size")
    func manyLines() throws {
        let logs = try LogFixture()
        let text = (1...60_000).map { "\($0) \(String(repeating: ".", count: 40))\n" }
        let pipe = try logs.startRun(1, LogPolicy(fileBytes: 1 << 20, fileCount: 9))
        try logs.write(text.joined(), to: pipe)
        #expect(try logs.read(.lines(50_000)) == text.suffix(50_000).joined())
        #expect(try logs.read(.lines(1)) == text.last)
        #expect(try logs.read(.lines(0)) == "")
        try logs.shutDown()
    }

    @Test("A slow follower gets one window of output, and later the rest, across rotations")
    func slowFollower() throws {
        let logs = try LogFixture()
        let output = FollowerOutput()
        let pipe = try logs.startRun(1, LogPolicy(fileBytes: 10_000, fileCount: 50))
        let handle = try logs.follow(.lines(0), windowBytes: 1000, output)
        let text = Self.lines(1...10_000)
        try logs.write(text, to: pipe)
        try logs.wait { output.count == 1000 }
        for _ in 0..<1000 where output.count < text.utf8.count {
            let before = output.count
            handle.didConsume(1000)
            try logs.wait { output.count == min(before + 1000, text.utf8.count) }
        }
        #expect(output.text == text)
        handle.cancel()
        try logs.shutDown()
    }

    @Test("A follower is notified of how many bytes were rotated away before it read them")
    func skippedOutput() throws {
        let logs = try LogFixture()
        let output = FollowerOutput()
        let pipe = try logs.startRun(1, LogPolicy(fileBytes: 10_000, fileCount: 3))
        let handle = try logs.follow(.lines(0), windowBytes: 10, output)
        try logs.write("request 0\n", to: pipe)
        try logs.wait { output.count == 10 }
        for start in stride(from: 1, to: 10_000, by: 1000) {
            let pipe = pipe.rawValue
            let text = Self.lines(start...(start + 999))
            #expect(write(try #require(pipe), text, text.utf8.count) == text.utf8.count)
        }
        let end = "request 10000\n"
        try logs.wait { try logs.read(.lines(1)) == end }
        handle.didConsume(1 << 30)
        try logs.wait { output.text.hasSuffix(end) }
        let notices = output.text.split(separator: "\n").filter { $0.hasPrefix("[holdfast: ") }
        #expect(notices.count == 1)
        let words = try #require(notices.first).split(separator: " ")
        let missing = try #require(Int(words[1]))
        #expect(
            words.dropFirst(2).joined(separator: " ")
                == "bytes skipped: rotated away before they were read]")
        let deliveredBytes = output.count - (notices[0].utf8.count + 1)
        #expect(deliveredBytes + missing == Self.lines(0...10_000).utf8.count)
        handle.cancel()
        try logs.shutDown()
    }
}
