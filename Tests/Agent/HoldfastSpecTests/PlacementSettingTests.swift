import HoldfastRecords
import HoldfastSpec
import Testing

@Suite("Placement settings without an effect")
struct PlacementSettingTests {
    @Test(
        "A setting that cannot affect its own job is an error",
        arguments: [
            ("web: {command: [a], hosts: {spread: host}}", "is not a template"),
            (
                "w@: {command: [a], instances: 2, hosts: {spread: zone}, schedule: {every: 1h}}",
                "scheduled"
            ),
            (
                "w@: {command: [a], instances: 2, hosts: {spread: host, require: {host: h%i}}}",
                "sets 'host'"
            ),
            (
                "web: {command: [a], hosts: {require: {host: h1}, prefer: {zone: eu}}}",
                "sets 'host'"
            ),
            (
                "web: {command: [a], hosts: {require: {zone: us}, prefer: {zone: eu}}}",
                "sets 'zone'"
            ),
        ])
    func written(job: String, reason: String) {
        let error = #expect(throws: InvalidConfigFileError.self) {
            try JobsFile.parse(text: "version: 1\njobs:\n  \(job)\n", file: "f")
        }
        #expect(error?.errors.map { $0.message.contains(reason) } == [true])
    }

    @Test("A job ignores such a setting of the defaults")
    func inherited() throws {
        let text = """
            version: 1
            defaults: {command: [a], hosts: {spread: host}}
            jobs: {web: {}, w@: {instances: 1}}
            """
        let jobs = try JobsFile.parse(text: text, file: "f").jobs
        #expect(jobs.map(\.spec.placement.spread) == [.none, .host])
    }
}
