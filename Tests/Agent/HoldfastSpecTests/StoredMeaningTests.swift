import HoldfastAPI
import HoldfastCore
import HoldfastSpec
import Testing

@testable import HoldfastRecords

@Suite("C42: A stored job means what it says")
struct StoredMeaningTests {
    private static let kinds = [
        "command: [work]", "command: [work]\nrestart: on-failure",
        "command: [work]\nrestart: on-host-loss",
        "command: [work]\nrestart: never", "command: [work]\nschedule: {every: 1h}",
        "container: app",
        "container: app\nrestart: never",
    ]
    private static let choices = [
        ["", "outside_work: allow"], ["", "literal: true"],
        ["", "freeze_limit: never", "freeze_limit: 5s"],
        ["", "leftovers: stop"], ["", "state_directory: s\nenv_file: /e"],
        ["", "unchecked: env_file", "unchecked: [state_directory, env_file, volumes]"],
    ]

    /// Returns a job for each combination of a kind and the choices.
    private static func jobs() throws -> [JobSpec] {
        let files = Self.choices.reduce(Self.kinds) { files, lines in
            files.flatMap { file in lines.map { $0.isEmpty ? file : file + "\n" + $0 } }
        }
        return try files.map { try parseJob($0).admitted }
    }

    private static func decode(_ fields: StoredJobFields) throws -> JobSpec {
        var writer = ByteWriter()
        writer.write(fields)
        var reader = ByteReader(writer.bytes)
        return try reader.jobSpec()
    }

    @Test("Both stored forms and both documents of a job have the same meaning")
    func roundTrips() throws {
        for spec in try Self.jobs() {
            #expect(try Self.decode(spec.plainForm) == spec)
            #expect(try spec.rc4Form.map(Self.decode) ?? spec == spec)
            #expect((spec.newestSetting == nil) == (spec.rc4Form != nil))
            #expect(spec.hasRC4Form || !spec.liftedChecks.isEmpty)
            for includesDefaults in [false, true] {
                #expect(try JobDocument(spec, includesDefaults: includesDefaults).spec() == spec)
            }
        }
    }

    @Test("The marks of rc4 survive in a list of success codes of any length")
    func successCodes() throws {
        for count in Array(1...33) + [256] {
            for flags in 0..<16 {
                var spec = JobSpec(command: ["work"]).admitted
                spec.successCodes = (256 - count..<256).map { UInt8($0) }
                spec.refusesOutsideWork = flags & 1 != 0
                spec.freezeLimit = flags & 2 != 0 ? .seconds(30) : nil
                spec.isLiteral = flags & 4 != 0
                spec.needsListedAccount = flags & 8 != 0
                let form = try #require(spec.rc4Form)
                #expect(Set(form.spec.successCodes) == Set(spec.successCodes))
                #expect(
                    try Self.decode(form) == spec
                        && Self.decode(form).needsListedAccount == spec.needsListedAccount)
            }
        }
    }

    @Test("The writer of rc4's form goes when no peer can have that release")
    func writerIsNeeded() {
        #expect(Version.oldestPeer == "1.0.0-rc4", "delete JobSpec+RC4Writing.swift and this test")
    }

    @Test(
        "Only a job that restarts by itself has a freeze limit by default",
        arguments: [
            ("", 30), ("restart: on-failure", 30), ("restart: on-host-loss", 30),
            ("freeze_limit: 5s", 5), ("freeze_limit: never", nil), ("restart: never", nil),
            ("schedule: {cron: '@daily'}", nil),
        ] as [(String, Int?)])
    func freezeLimit(fields: String, seconds: Int?) throws {
        #expect(
            try parseJob("command: [work]\n" + fields).freezeLimit == seconds.map { .seconds($0) })
    }

    @Test("A word of 'unchecked' that does not apply is ignored, and an unknown one is an error")
    func unchecked() throws {
        #expect(
            try parseJob("command: [work]\nunchecked: [volumes]") == parseJob("command: [work]"))
        let spec = try parseJob(
            "command: [work]\nstate_directory: s\nenv_file: /e\nunchecked: env_file")
        #expect(spec.checks == .stateDirectory && spec.liftedChecks == .environmentFile)
        #expect(throws: (any Error).self) { try parseJob("command: [work]\nunchecked: [all]") }
    }

    @Test(
        "A stricter launch restarts a service, and repeats no job that must not run twice",
        arguments: ["always", "on-failure", "on-host-loss", "never"],
        ["outside_work: allow", "unchecked: env_file", "freeze_limit: never"])
    func stricterLaunch(policy: String, lenience: String) throws {
        let job = "command: [work]\nenv_file: /e\nrestart: \(policy)\n"
        let lenient = try parseJob(job + lenience)
        let strict = try parseJob(job + (lenience.hasPrefix("freeze") ? "freeze_limit: 5s" : ""))
        #expect(lenient.isRunEquivalent(to: strict) == ["on-host-loss", "never"].contains(policy))
        #expect(!strict.isRunEquivalent(to: lenient))
    }
}
