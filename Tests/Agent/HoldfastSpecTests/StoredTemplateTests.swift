import HoldfastAPI
import HoldfastCore
import HoldfastRecords
import HoldfastSpec
import Testing

@Suite("Stored templates in a jobs file")
struct StoredTemplateTests {
    private static func parse(_ jobs: String, defaults: String = "{}") throws -> JobsFile {
        try JobsFile.parse(text: "version: 1\ndefaults: \(defaults)\njobs: {\(jobs)}\n", file: "f")
    }

    @Test("A stored template and a port without a listener survive both serializations")
    func roundTrip() throws {
        let file = try Self.parse(
            """
            c@: {command: [w], max_instances: 9, port: {idle_timeout: 1m}, restart: {delay: 2s}}, \
            a: {command: [w], port: {}}, b: {command: [w], port: {timeout: 1s}}
            """, defaults: "{restart: on-failure, start: on-demand}")
        let jobs = file.jobs.map { (key: $0.key, spec: $0.spec) }
        #expect(file.warnings.isEmpty && jobs.map(\.spec.maxInstances) == [9, nil, nil])
        #expect(
            jobs.allSatisfy { $0.spec.port?.hasListener == false })
        let again = try JobsFile.parse(text: JobsFile.serialize(jobs), file: "f")
        #expect(again.jobs.map(\.spec) == jobs.map(\.spec))
        for job in jobs { #expect(try JobDocument(job.spec).spec() == job.spec) }
    }

    @Test(
        "A stored template is refused if a caller's name could reach a command, or its keys could not work",
        arguments: [
            ("c@: {shell: 'w %i', max_instances: 9, port: {}}", "cannot have '%i'"),
            ("c@: {command: [w], user: '%i', max_instances: 9, port: {}}", "cannot have '%i'"),
            ("c@: {command: [w], max_instances: 9, port: {}}, c@1: {}", "remove the instance"),
            ("c@: {command: [w], max_instances: 9, port: {}, instances: 2}", "remove the instance"),
            ("c@: {command: [w], max_instances: 9, port: 8080}", "without 'listen'"),
            ("c@: {command: [w], max_instances: 9}", "without 'listen'"),
            ("c@: {max_instances: 9, port: {}}", "requires 'command'"),
            ("c@: {command: [w], max_instances: 9, port: {}, restart: never}", "restart 'policy'"),
            (
                "c@: {command: [w], max_instances: 9, port: {}, depends_on: [a]}",
                "cannot have 'depends_on'"
            ),
            ("c: {command: [w], max_instances: 9, port: {}}", "only a template"),
            ("c: {command: [w], port: {target: 80}}", "'target' requires 'listen'"),
            ("c: {command: [w], port: {}, extra_ports: {m: 9090}}", "must set 'listen'"),
        ])
    func errors(jobs: String, message: String) {
        let error = #expect(throws: InvalidConfigFileError.self) { try Self.parse(jobs) }
        #expect(
            error?.errors.contains { $0.message.contains(message) } == true,
            "\(error?.errors ?? [])")
    }
}
