import HoldfastRecords
import HoldfastSpec
import Testing

@Suite("Differences between job definitions")
struct JobDifferenceTests {
    private static func difference(_ old: String?, _ new: String) throws -> JobDifference {
        func job(_ text: String) throws -> JobSpec {
            let file = try JobsFile.parse(
                bytes: Array("version: 1\njobs: {a: {\(text)}}".utf8), file: "f")
            return try #require(file.jobs.first).spec
        }
        return JobDifference(from: try old.map(job), to: try job(new))
    }

    @Test("Only changed fields are listed, in the syntax of a jobs file")
    func changedFields() throws {
        #expect(try Self.difference("command: [/a]", "command: [/a]").fields.isEmpty)
        let found = try Self.difference(
            "command: [/a], user: root, nice: 5", "command: [/a, b], user: root, umask: \"0027\"")
        #expect(
            found.fields == [
                .init(name: "command", old: "command: [/a]", new: "command: [/a, b]"),
                .init(name: "umask", old: nil, new: "umask: \"027\""),
                .init(name: "nice", old: "nice: 5", new: nil),
            ])
    }

    @Test("For a new job, every field with a non-default value is listed")
    func newJob() throws {
        #expect(
            try Self.difference(nil, "command: [/a], start: on-demand").fields.map(\.name) == [
                "command", "start",
            ])
    }
}
