import HoldfastCore
import HoldfastRecords
import HoldfastSpec
import Testing

/// Checks which fields a job merges with the defaults, and which it replaces entirely.
@Suite("Inheriting fields from the defaults")
struct JobInheritanceTests {
    private static func job(_ body: String, over defaults: String) throws -> JobSpec {
        let text = "version: 1\ndefaults: \(defaults)\njobs: {a: \(body)}"
        return try JobsFile.parse(text: text, file: "f").jobs[0].spec
    }

    @Test("'command' overrides an inherited 'shell', and vice versa")
    func commandOverridesShell() throws {
        #expect(try Self.job("{command: [x]}", over: "{shell: y}").command == ["x"])
        let line = try Self.job("{shell: x}", over: "{command: [y, z]}")
        #expect(line.command == ["/bin/sh", "-c", "x"])
    }

    @Test("The shorthand for 'restart' merges with a mapping in either direction")
    func restartShorthand() throws {
        let expected = RestartPolicy(condition: .onFailure, delay: .seconds(5))
        #expect(
            try Self.job("{command: [x], restart: on-failure}", over: "{restart: {delay: 5s}}")
                .restart
                == expected)
        #expect(
            try Self.job("{command: [x], restart: {delay: 5s}}", over: "{restart: on-failure}")
                .restart
                == expected)
    }

    @Test("A schedule replaces the inherited one entirely")
    func scheduleIsReplaced() throws {
        let spec = try Self.job(
            "{command: [x], schedule: {every: 5m}}",
            over: "{schedule: {cron: '@daily', timezone: Europe/Berlin}}")
        #expect(spec.schedule?.zone == "UTC")
        #expect(spec.schedule?.rule == .every(.seconds(300), anchor: WallTime(milliseconds: 0)))
    }

    @Test("An empty mapping keeps the inherited values")
    func emptyMapping() throws {
        let spec = try Self.job(
            "{command: [x], env: , stop: {}}", over: "{env: {A: 1}, stop: {signal: INT}}")
        #expect(spec.environment == [EnvironmentVariable(name: "A", value: "1")])
        #expect(spec.stop.signal == 2)
    }

    @Test("An error in the defaults is reported once, regardless of the number of jobs")
    func errorInDefaults() {
        let jobs = (1...300).map { "  j\($0): {user: a}\n" }.joined()
        #expect(
            parseErrors("version: 1\ndefaults: {user: 'a b', shell: x}\njobs:\n\(jobs)")
                == ["f:2:18: 'user' is 'a b', which is not a valid user or group name"])
    }
}
