import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Tests that `RecorderLog` detects each kind of violation, because other tests rely on it to
    /// find overlapping runs.
    @Suite("Recorder log")
    struct RecorderLogTests {
        /// The lines of a recorder log, and the number of violations that they contain.
        struct SampleLog: CustomTestStringConvertible {
            let title: String
            let lines: [String]
            let violations: Int

            var testDescription: String { self.title }
        }

        static let all = [
            SampleLog(
                title: "sequential runs",
                lines: ["3 a 10 start 1", "3 a 10 beat 2", "7 b 11 start 3", "7 b 11 beat 4"],
                violations: 0),
            SampleLog(
                title: "an older run writes again",
                lines: ["3 a 10 start 1", "7 b 11 start 2", "3 a 10 beat 3", "7 b 11 beat 4"],
                violations: 1),
            SampleLog(
                title: "a decreasing token", lines: ["7 b 11 start 1", "3 a 10 start 2"],
                violations: 1),
            SampleLog(
                title: "one token, two processes", lines: ["3 a 10 start 1", "3 a 11 beat 2"],
                violations: 1),
            SampleLog(
                title: "one token, started twice", lines: ["3 a 10 start 1", "3 a 10 start 2"],
                violations: 1),
            SampleLog(title: "no start", lines: ["3 a 10 beat 1"], violations: 1),
            SampleLog(
                title: "torn lines", lines: ["3 a 10 start 1", "3 a 10 be3 a 10 beat 2"],
                violations: 1),
        ]

        @Test(
            "The recorder log reports every sign of overlapping runs as a violation",
            arguments: Self.all)
        func detectsViolations(sample: SampleLog) throws {
            let scratch = try ScratchDirectory()
            defer { scratch.remove() }
            let path = scratch.path + "/recorder"
            try TestFile.write(sample.lines.joined(separator: "\n") + "\n", to: path)
            var log = RecorderLog(path)
            log.readNewLines()
            #expect(log.violations.count == sample.violations, "\(log.violations)")
            // Polling again does not count any line twice.
            log.readNewLines()
            #expect(log.violations.count == sample.violations)
        }
    }
}
