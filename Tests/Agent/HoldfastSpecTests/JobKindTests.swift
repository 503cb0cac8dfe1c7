import HoldfastCore
import HoldfastSpec
import Testing

@testable import HoldfastRecords

@Suite("The kind of a job")
struct JobKindTests {
    private static func stored(_ spec: JobSpec) throws -> JobSpec {
        try EncodedJobSpec(bytes: EncodedJobSpec(spec).bytes).spec
    }

    @Test(
        "The parser and the decoder agree on the kind",
        arguments: [
            ("", JobKind.service), ("restart: never", .oneTime),
            ("restart: on-failure", .untilSuccess),
            ("restart: on-host-loss", .untilSuccess), ("restart: never\nport: 80", .service),
            ("restart: on-failure\nready: notify", .service),
            ("restart: never\nready: {timeout: 1m}", .oneTime),
            ("type: once", .oneTime), ("type: once\nrestart: on-failure", .oneTime),
            ("type: service\nrestart: never", .service),
            ("type: service\nrestart: on-failure", .service),
            ("schedule: {every: 1h}", .scheduled), ("queue: {}", .queue),
        ])
    func declared(fields: String, kind: JobKind) throws {
        let spec = try parseJob("command: [work]\n" + fields)
        #expect(try spec.kind == kind && Self.stored(spec).kind == kind)
    }

    @Test(
        "C45: A field that contradicts 'type' is an error",
        arguments: [
            ("type: once\nrestart: always", "'restart: always'"),
            ("type: once\nport: 80", "'port'"),
            ("type: once\nready: notify", "'ready'"),
            ("type: once\npid_file: /run/a", "'pid_file'"),
            ("type: once\nschedule: {every: 1h}", "scheduled job"),
            ("type: service\nqueue: {}", "'type'"),
            ("type: oneshot", "write 'type: once'"), ("type: forking", "write 'pid_file: PATH'"),
        ])
    func contradictions(fields: String, message: String) {
        #expect(parseErrors(jobsFile("command: [work]\n" + fields)).joined().contains(message))
    }

    @Test("C45: A 'type' in the defaults yields to a job's own fields")
    func inheritedType() throws {
        let file = try JobsFile.parse(
            text: """
                version: 1
                defaults: {type: once, command: [work]}
                jobs: {a: {}, b: {schedule: {every: 1h}}, c: {port: 80}, d: {restart: always}}
                queues: {e: {}}
                """, file: "f")
        #expect(file.jobs.map(\.spec.kind) == [.oneTime, .scheduled, .service, .service, .queue])
        #expect(file.jobs.map(\.spec.type) == [.once, nil, nil, nil, nil])
        #expect(file.jobs[0].spec.restart.condition == .never)
    }

    @Test(
        "C45: A dependency needs 'type' only if it could mean two things",
        arguments: [
            ("restart: on-failure", "", "a"),
            ("restart: on-host-loss", "schedule: {every: 1h}", "a"),
            ("restart: on-failure, type: service", "", nil),
            ("restart: on-failure, type: once", "", nil),
            ("restart: on-failure, ready: {after: 1s}", "", nil), ("restart: never", "", nil),
            ("schedule: {every: 1h}", "", "b"), ("schedule: {every: 1h}", "type: service", nil),
            ("schedule: {every: 1h}", "restart: never", nil),
            ("schedule: {every: 1h}", "port: 80", nil),
        ] as [(String, String, String?)])
    func openKinds(first: String, second: String, culprit: String?) throws {
        let file = try JobsFile.parse(
            text:
                "version: 1\njobs:\n  a: {command: [a], \(first)}\n  b: {command: [b], depends_on: a, \(second)}",
            file: "f")
        #expect(file.dependencyErrors.map(\.hazard.key.text) == (culprit.map { [$0] } ?? []))
    }

    @Test("C41: A set's name cannot look like a path", arguments: ["a:b", "a/", "''"])
    func setNames(name: String) throws {
        #expect(parseErrors("version: 1\nset: \(name)\njobs: {}").joined().contains("set name"))
        #expect(
            try JobsFile.parse(text: "version: 1\nset: a/b\njobs: {}", file: "f").sets == [
                "f": "a/b"
            ])
    }

    @Test(
        "Only the decoder takes a variable for the mark of a hook",
        arguments: [("HOLDFAST_ALERT_TEXT", JobKind.Hook.alert), ("HOLDFAST_OLD", .renumbering)])
    func hooks(variable: String, hook: JobKind.Hook) throws {
        let spec = try parseJob("command: [work]\nrestart: on-failure\nenv: {\(variable): a}")
        #expect(try spec.kind == .untilSuccess && Self.stored(spec).kind == .hook(hook))
        #expect(try Self.stored(spec).leftovers == spec.leftovers)
        let scheduled = try parseJob(
            "command: [work]\nschedule: {every: 1h}\nenv: {\(variable): a}")
        #expect(try Self.stored(scheduled).kind == .scheduled)
    }
}
