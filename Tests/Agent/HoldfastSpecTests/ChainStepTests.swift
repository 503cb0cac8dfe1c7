import HoldfastAPI
import HoldfastCore
import HoldfastRecords
import HoldfastSpec
import Testing

@Suite("Steps of a chain in a jobs file")
struct ChainStepTests {
    private static func file(_ jobs: [String], set: String? = nil) -> [UInt8] {
        let lines =
            ["version: 1"] + (set.map { ["set: \($0)"] } ?? []) + ["jobs:"] + jobs.map { "  " + $0 }
        return Array(lines.joined(separator: "\n").utf8)
    }

    private static func specs(_ jobs: String...) throws -> [String: JobSpec] {
        let file = try JobsFile.parse(bytes: Self.file(jobs), file: "jobs.yaml")
        return Dictionary(uniqueKeysWithValues: file.jobs.map { ($0.key.text, $0.spec) })
    }

    @Test("A step has the times of its chain's first job, and its own policies")
    func expansion() throws {
        let specs = try Self.specs(
            "report: {command: [/bin/c], schedule: {after: upload}}",
            "upload: {command: [/bin/b], schedule: {after: dump, retries: 2}}",
            "dump: {command: [/bin/a], schedule: {cron: '0 2 * * *', timezone: Europe/Berlin, jitter: 1m}}"
        )
        let report = try #require(specs["report"])
        #expect(report.schedule == JobSchedule(.cron(["0 2 * * *"]), zone: "Europe/Berlin"))
        #expect(report.dependencies.map(\.text) == ["upload"])
        #expect(specs["upload"]?.schedule?.retries.count == 2)
        let printed = JobsFile.serialize([(try Key("report"), report)])
        #expect(try JobsFile.parse(text: printed, file: "").jobs.map(\.spec) == [report])
    }

    @Test(
        "Each instance follows its own first job, with that job's values of H",
        arguments: ["H H * * *", "H/15 * * * *", "0 H(1-5) H * *"])
    func instances(cron: String) throws {
        let specs = try Self.specs(
            "dump@: {command: [/bin/a], instances: 2, schedule: '\(cron)'}",
            "upload@: {command: [/bin/b], instances: 2, schedule: {after: dump@%i}}")
        for instance in ["1", "2"] {
            let ticks = try ["dump@", "upload@"].map { name in
                let schedule = try #require(specs[name + instance]?.schedule)
                return try TickCalendar(schedule, key: Key(name + instance), zone: .utc).schedule
            }
            #expect(ticks[0] == ticks[1])
            #expect(specs["upload@" + instance]?.dependencies.map(\.text) == ["dump@" + instance])
        }
    }

    @Test(
        "An impossible step is refused with its cause",
        arguments: [
            ("schedule: '@daily'", "after: dmup", "not among the given jobs"),
            ("type: once", "after: dump", "which has no schedule"),
            ("schedule: {after: upload}", "after: dump", "cycle"),
            ("schedule: {every: 1h, between: '08:00-17:00'}", "after: dump", "'between'"),
            ("schedule: 'H H/4 * * *'", "after: dump", "'H'"),
            ("schedule: '@daily'", "after: dump, timezone: UTC", "remove 'timezone'"),
            ("schedule: '@daily'", "after: dump, cron: '@daily'", "only one of"),
        ])
    func refusal(dump: String, step: String, cause: String) {
        let error = #expect(throws: InvalidConfigFileError.self) {
            try Self.specs(
                "dump: {command: [/bin/a], \(dump)}",
                "upload: {command: [/bin/b], schedule: {\(step)}}")
        }
        #expect(
            error?.errors.contains { $0.message.contains(cause) } == true, "\(error?.errors ?? [])")
    }

    @Test("A step and its first job must be in one set", arguments: [nil, "etl"], [false, true])
    func sets(set: String?, isOneSet: Bool) {
        let files = [
            ("a.yaml", Self.file(["dump: {command: [/bin/a], schedule: '@daily'}"], set: "etl")),
            (
                "b.yaml",
                Self.file(["upload: {command: [/bin/b], schedule: {after: dump}}"], set: set)
            ),
        ]
        #expect(
            ((try? JobsFile.merging(files, isOneSet: isOneSet)) != nil) == (set != nil || isOneSet))
    }

    @Test(
        "Only a job that reads its tick can run for a past one",
        arguments: [
            ("command: [/bin/a], schedule: '@daily'", false),
            ("shell: 'bill --day \"$HOLDFAST_TICK\"', schedule: '@daily'", true),
            ("command: [/bin/a], schedule: {cron: '@daily', backfill: true}", true),
        ])
    func readsTick(fields: String, reads: Bool) throws {
        let spec = try #require(try Self.specs("job: {\(fields)}")["job"])
        #expect(spec.readsTick == reads)
        #expect(try JobDocument(spec).spec() == spec)
    }
}
