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

    @Test(
        "C42: A stored job becomes strict only with a change that restarts it",
        arguments: [
            ("", false), ("freeze_limit: never", false), ("outside_work: allow", false),
            ("description: Billing", false), ("env: {A: b}", true), ("freeze_limit: 1m", true),
        ])
    func strictness(change: String, isStrict: Bool) throws {
        let stored = try parseJob("command: [work]")
        let submitted = try parseJob("command: [work]\n" + change)
        let spec = submitted.admitted(over: stored)
        #expect(spec.isStrict == isStrict && stored.isRunEquivalent(to: spec) != isStrict)
        #expect((spec == stored) == ["", "freeze_limit: never"].contains(change))
        #expect(submitted.admitted(over: spec) == spec && submitted.admitted(over: nil).isStrict)
    }

    @Test("A strict job restarts for a change of what its launch applies")
    func restarts() throws {
        let stored = try parseJob("command: [work]").admitted(over: nil)
        for change in ["outside_work: allow", "freeze_limit: never"] {
            let spec = try parseJob("command: [work]\n" + change).admitted(over: stored)
            #expect(spec.isStrict && !stored.isRunEquivalent(to: spec))
            #expect(try JobDocument(spec).spec().admitted(over: spec) == spec)
        }
    }

    @Test(
        "Only a new job that restarts by itself has a freeze limit by default",
        arguments: [
            ("", 30), ("restart: on-failure", 30), ("restart: on-host-loss", 30),
            ("freeze_limit: 5s", 5), ("freeze_limit: never", nil), ("restart: never", nil),
            ("schedule: {cron: '@daily'}", nil),
        ] as [(String, Int?)])
    func freezeLimit(fields: String, seconds: Int?) throws {
        let spec = try parseJob("command: [work]\n" + fields)
        #expect(spec.admitted(over: nil).effectiveFreezeLimit == seconds.map { .seconds($0) })
        #expect(spec.effectiveFreezeLimit == spec.freezeLimit)
    }

    @Test("The flags survive in a list of success codes of any length, which keeps its members")
    func storedFlags() throws {
        for count in Array(1...10) + [256] {
            for flags in 0..<32 {
                var spec = JobSpec(command: ["work"])
                spec.successCodes = (256 - count..<256).map { UInt8($0) }
                (spec.isStrict, spec.allowsOutsideWork) = (flags & 1 != 0, flags & 2 != 0)
                (spec.isLiteral, spec.needsListedAccount) = (flags & 8 != 0, flags & 16 != 0)
                spec.freezesWithoutLimit = flags & 4 != 0
                #expect(Set(spec.storedSuccessCodes) == Set(spec.successCodes))
                #expect(try EncodedJobSpec(bytes: EncodedJobSpec(spec).bytes).spec == spec)
            }
        }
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
