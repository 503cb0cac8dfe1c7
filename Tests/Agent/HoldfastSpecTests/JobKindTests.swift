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
            ("schedule: {every: 1h}", .scheduled), ("queue: {}", .queue),
        ])
    func declared(fields: String, kind: JobKind) throws {
        let spec = try parseJob("command: [work]\n" + fields)
        #expect(try spec.kind == kind && Self.stored(spec).kind == kind)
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
