import HoldfastAPI
import HoldfastCore
import HoldfastSpec
import Testing

@testable import HoldfastRecords

@Suite("The rules for new definitions")
struct JobHazardTests {
    private static func file(_ jobs: String) throws -> JobsFile {
        try JobsFile.parse(text: "{version: 1, jobs: {\(jobs)}}", file: "f")
    }

    private static func hazards(_ jobs: String) throws -> [String] {
        JobHazard.find(in: try Self.file(jobs).jobs.map { ($0.key, $0.spec) })
            .map { "\($0.key) \($0.field.rawValue)" }
    }

    @Test(
        "C42: Each hazard is found, and its remedy is accepted",
        arguments: [
            ("a: {shell: ssh b work}", ["a command"]),
            ("a: {command: [a], pre_start: systemctl start b}", ["a pre_start"]),
            ("a: {shell: ssh b work, outside_work: allow}", []),
            ("a: {shell: a, health: {command: [docker, exec, db, ping]}}", ["a health"]),
            ("a: {shell: a, stop: {command: [systemctl, start, b]}}", ["a stop"]),
            ("a: {shell: a, health: {command: [ssh, db, ping]}}", []),
            ("a: {shell: su - app -c work}", []),
            ("a: {shell: a, env: {HOLDFAST_ALERT_TEXT: b}}", ["a env"]),
            ("a: {shell: a, env: {HOLDFAST_OLD: b}}", ["a env"]),
            (
                "a: {shell: a, runtime_directory: r}, b: {shell: b, runtime_directory: [s, r/b]}",
                ["a runtime_directory", "b runtime_directory"]
            ),
            (
                "a: {shell: a, runtime_directory: [r/a, r]}, b: {shell: b, runtime_directory: rb}",
                []
            ),
            ("w@: {shell: a, instances: 2, runtime_directory: w/%i}", []),
            (
                "w@: {shell: a, instances: 2, runtime_directory: w, hosts: {require: {host: h%i}}}",
                []
            ),
            ("w@: {shell: a, instances: 2, number: ids}", ["w@1 number", "w@2 number"]),
            ("w@: {shell: a, instances: 2, number: ids-%i}", []),
            ("w@: {shell: a, instances: 1, number: ids}, b: {shell: b, number: ids}", []),
        ] as [(String, [String])])
    func hazards(jobs: String, expected: [String]) throws {
        #expect(try Self.hazards(jobs) == expected)
    }

    @Test("An instance is like its sibling if they differ only where each has its name")
    func siblings() throws {
        let jobs = try Self.file(
            "w@: {shell: 'ssh h1 work --shard %i', runtime_directory: w%i}, w@1: {}, w@11: {}, "
                + "w@2: {env: {A: b}}, w@3: {shell: 'ssh h1 work --shard 4'}"
        ).jobs
        #expect(
            jobs.map { $0.spec.isInstance($0.key, like: jobs[0].spec, jobs[0].key) }
                == [true, true, false, false])
    }
}
