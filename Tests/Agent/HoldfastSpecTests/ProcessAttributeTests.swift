import FoundationEssentials
import HoldfastAPI
import HoldfastCore
import HoldfastJSON
import HoldfastJSONEncoder
import HoldfastRecords
import HoldfastSpec
import Testing

/// Checks the job fields that set kernel attributes of a process.
@Suite("Process attributes")
struct ProcessAttributeTests {
    @Test("'umask' is octal, and is parsed and formatted with a leading zero")
    func umask() throws {
        for text in ["027", "0027", "\"0027\""] {
            #expect(
                try parseJob("command: [a]\numask: \(text)").attributes == [.umask: 0o27], "\(text)"
            )
        }
        let job = try parseJob("command: [a]\numask: 027")
        #expect(JobsFile.serialize([(try Key("k"), job)]).contains("\n    umask: \"027\"\n"))
        let json = String(decoding: try JSON.encode(JobDocument(job)), as: UTF8.self)
        #expect(json.contains(#""umask":"027""#))
        #expect(try parseJob("command: [a]\numask: 0").attributes == [.umask: 0])
    }

    @Test("'nice' is an integer and may be negative")
    func nice() throws {
        let job = try parseJob("command: [a]\nnice: -20")
        #expect(job.attributes == [.nice: -20])
        #expect(JobsFile.serialize([(try Key("k"), job)]).contains("\n    nice: -20\n"))
        let json = String(decoding: try JSON.encode(JobDocument(job)), as: UTF8.self)
        #expect(json.contains(#""nice":-20"#))
    }

    @Test(
        "An invalid value is reported with the allowed range",
        arguments: [
            (
                "umask: 27",
                [
                    "f:5:12: 'umask' is '27', which is not an octal number from 0 to 0777 "
                        + "(did you mean '027'?)"
                ]
            ),
            (
                "umask: 029",
                ["f:5:12: 'umask' is '029', which is not an octal number from 0 to 0777"]
            ),
            (
                "umask: 01000",
                ["f:5:12: 'umask' is '01000', which is not an octal number from 0 to 0777"]
            ),
            ("nice: 20", ["f:5:11: 'nice' is '20', which is not a whole number from -20 to 19"]),
            ("umask: [0]", ["f:5:12: 'umask' must be a string, not a list"]),
        ])
    func invalidValues(body: String, expected: [String]) {
        #expect(parseErrors(jobsFile("command: [a]\n" + body)) == expected)
    }

    @Test("A job's own value overrides the default")
    func overridesDefaults() throws {
        let text = """
            version: 1
            defaults: {command: [a], umask: 077}
            jobs: {a: {}, b: {umask: 022}}
            """
        let jobs = try JobsFile.parse(text: text, file: "f").jobs
        #expect(jobs.map(\.spec.attributes) == [[.umask: 0o77], [.umask: 0o22]])
    }
}
