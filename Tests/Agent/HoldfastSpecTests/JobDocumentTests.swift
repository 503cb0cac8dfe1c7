import FoundationEssentials
import HoldfastAPI
import HoldfastJSON
import HoldfastJSONEncoder
import HoldfastRecords
import HoldfastSpec
import Testing

@Suite("Jobs as JSON")
struct JobDocumentTests {
    private static func decode(_ json: String) throws -> JobDocument {
        try JSON.decode(JobDocument.self, from: json.utf8)
    }

    private static func documentErrors(_ json: String) throws -> [String] {
        let document = try Self.decode(json)
        do throws(JobDocumentError) {
            _ = try document.spec()
            return []
        } catch {
            return error.messages
        }
    }

    @Test("A document uses the field names and formats of a jobs file, and includes defaults")
    func encoding() throws {
        let data = try JSON.encode(
            JobDocument(JobSpec(command: ["/a", "1"], user: "1").withDefaults()))
        #expect(
            String(decoding: data, as: UTF8.self) == """
                {"command":["/a","1"],"freeze_limit":"30s","leftovers":"stop","literal":false,\
                "logs":{"count":5,"size":"10M","to":"file"},"on_quorum_loss":"freeze",\
                "outside_work":"refuse","restart":{"delay":"1s","max_delay":"1m",\
                "policy":"always"},"start":"automatic","stop":{"grace":"10s","signal":"TERM"},\
                "user":"1"}
                """)
    }

    @Test("Numbers and Booleans are accepted where a string is expected")
    func scalars() throws {
        let json = #"{"command": ["a", 1], "env": {"T": true, "D": 1.5}, "stop": {"signal": 2}}"#
        let job = try Self.decode(json).spec()
        #expect(job.command == ["a", "1"])
        #expect(job.environment.map(\.value) == ["1.5", "true"])
        #expect(job.stop.signal == 2)
        // Rounding a number that is out of range would silently change the string.
        for number in ["1e400", "-1e400", "1e-400"] {
            #expect(throws: JSONError.self) {
                try Self.decode(#"{"command": ["a"], "env": {"N": \#(number)}}"#)
            }
        }
        #expect(try Self.decode(#"{"command": ["a", -0.0e9]}"#).spec().command == ["a", "0"])
    }

    @Test(
        "Errors match those of a jobs file, with a JSON path as the location",
        arguments: [
            ("{}", ["the job requires 'command' or 'shell'"]),
            ("[]", ["a job must be a mapping, not a list"]),
            ("\"x\"", ["a job must be a mapping, not a single value"]),
            (
                #"{"comand": ["a"]}"#,
                ["comand: unknown field 'comand' in a job (did you mean 'command'?)"]
            ),
            (
                #"{"command": ["a"], "restart": {"delay": 5}, "env": {"A": null}}"#,
                [
                    "env.A: 'A' must be a string, not nothing; for an empty string, write \"\"",
                    "restart.delay: 'delay' is '5', which is a number without a unit "
                        + "(d, h, m, s, ms) (did you mean '5s'?)",
                ]
            ),
            (
                #"{"command": ["a", {}]}"#,
                ["command[1]: 'command[1]' must be a string, not a mapping"]
            ),
            (#"{"command": ["a\u0000"]}"#, ["command[0]: 'command[0]' contains a NUL byte"]),
        ])
    func errorsHavePaths(json: String, expected: [String]) throws {
        #expect(try Self.documentErrors(json) == expected)
    }

    @Test("The nesting depth and the number of values are limited during decoding")
    func decodingLimits() {
        let deep = String(repeating: "[", count: 200) + String(repeating: "]", count: 200)
        #expect(throws: JSONError.self) { try Self.decode(deep) }
        let wide = "[" + Array(repeating: "1", count: 5_000).joined(separator: ",") + "]"
        #expect(throws: JSONError.self) { try Self.decode(wide) }
    }

    @Test("A long name is truncated in the paths of the values below it")
    func longName() {
        let name = String(repeating: "n", count: 100_000)
        let items = Array(repeating: "1", count: 5_000).joined(separator: ",")
        let failure = #expect(throws: JSONError.self) {
            try Self.decode(#"{"env":{"\#(name)":[\#(items)]}}"#)
        }
        let isShort = failure?.location == "env.\(name.prefix(255))[4093]"
        #expect(isShort)
    }

    @Test("The error description gives the problem, the reason and a remedy")
    func errorDescription() {
        let failure = JobDocumentError(messages: ["user: x"])
        #expect(
            failure.description
                == "invalid job definition: user: x; fix the definition and try again")
    }
}
