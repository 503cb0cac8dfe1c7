import HoldfastAPI
import HoldfastJSON
import HoldfastSpec
import Testing

@Suite("Deprecated field names")
struct DeprecatedNamesTests {
    @Test(
        "A former job field is rejected with its replacement, in YAML and JSON",
        arguments: [
            (#""schedule": {"every": "1h", "zone": "UTC"}"#, "zone", "timezone"),
            (#""schedule": {"every": "1h", "keep": 5}"#, "keep", "history_limit"),
            (#""schedule": {"every": "1h", "late": "5m"}"#, "late", "late_after"),
            (#""restart": {"give_up": "5 in 1m"}"#, "give_up", "limit"),
            (#""port": {"at": 8080}"#, "at", "listen"),
            (#""port": {"listen": 8080, "to": 8081}"#, "to", "target"),
            (#""port": {"listen": 8080, "within": "5s"}"#, "within", "timeout"),
            (#""socket": {"path": "a", "within": "5s"}"#, "within", "timeout"),
        ])
    func jobFields(field: String, old: String, new: String) throws {
        let job = #"{"shell": "id", \#(field)}"#
        let expected = "'\(old)' was renamed to '\(new)'"
        let inFile = #expect(throws: InvalidConfigFileError.self) {
            try JobsFile.parse(text: "{version: 1, jobs: {a: \(job)}}", file: "f")
        }
        #expect(inFile?.errors.contains { $0.description.contains(expected) } == true)
        let document = try JSON.decode(JobDocument.self, from: job.utf8)
        let inRequest = #expect(throws: JobDocumentError.self) { try document.spec() }
        #expect(inRequest?.why.contains(expected) == true)
    }

    @Test(
        "A former queue field is rejected with its replacement",
        arguments: [("at_once", "concurrency"), ("keep", "retention")])
    func queueFields(old: String, new: String) {
        let error = #expect(throws: InvalidConfigFileError.self) {
            try JobsFile.parse(text: "{version: 1, queues: {q: {\(old): 1}}}", file: "f")
        }
        let expected = "'\(old)' was renamed to '\(new)'"
        #expect(error?.errors.contains { $0.description.contains(expected) } == true)
    }

    @Test(
        "A former API setting or role is rejected with its replacement",
        arguments: [
            ("authority", "client_ca"), ("look", "viewer"), ("operate", "operator"),
            ("administer", "admin"),
        ])
    func apiSettings(old: String, new: String) {
        let text = """
            api: {listen: "127.0.0.1:7443", certificate: a, key: b, authority: c,
              roles: {a: look, b: operate, c: administer}}
            """
        let error = #expect(throws: InvalidConfigFileError.self) {
            try HostConfiguration.parse(text: text, file: "f")
        }
        let expected = "'\(old)' was renamed to '\(new)'"
        #expect(error?.errors.contains { $0.description.contains(expected) } == true)
    }
}
