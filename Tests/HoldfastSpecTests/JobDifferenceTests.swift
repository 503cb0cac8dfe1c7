import HoldfastRecords
import HoldfastSpec
import Testing

@Suite("How two declarations differ")
struct JobDifferenceTests {
    private static func difference(_ old: String?, _ new: String) throws -> JobDifference {
        func job(_ text: String) throws -> JobSpec {
            let file = try JobsFile.read(
                bytes: Array("version: 1\njobs: {a: {\(text)}}".utf8), file: "f")
            return try #require(file.jobs.first).spec
        }
        return JobDifference(from: try old.map(job), to: try job(new))
    }

    @Test("only fields that differ are named, as a jobs file has them")
    func fields() throws {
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

    @Test("of a new job every field counts that says something")
    func new() throws {
        #expect(
            try Self.difference(nil, "command: [/a], start: on-demand").fields.map(\.name) == [
                "command", "start",
            ])
    }
}
