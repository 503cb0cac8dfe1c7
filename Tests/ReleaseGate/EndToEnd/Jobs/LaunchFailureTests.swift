import Glibc
import HoldfastAPI
import HoldfastCommand
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("Launch failures")
    struct LaunchFailureTests {
        /// A job that cannot be launched, and the text that its failure reason must contain.
        struct UnlaunchableJob: CustomTestStringConvertible {
            let name: String
            let job: String
            let reason: String

            var testDescription: String { self.name }
        }

        static let jobUser =
            Cluster.Options().users == .packaged
            ? TestAccount.jobs.name
            : getpwuid(getuid()).map { String(cString: $0.pointee.pw_name) } ?? "\(getuid())"

        static let unlaunchableJobs = [
            UnlaunchableJob(
                name: "user", job: "command: [sleep, '1'], user: nobody-of-that-name",
                reason: "nobody-of-that-name"),
            UnlaunchableJob(
                name: "group", job: "command: [sleep, '1'], group: no-such-group",
                reason: "no-such-group"),
            UnlaunchableJob(
                name: "command", job: "command: [no-such-command]",
                reason: "its program was not found"),
            UnlaunchableJob(
                name: "path", job: "command: [/no/such/path]", reason: "No such file or directory"),
            UnlaunchableJob(
                name: "mode", job: "command: [/etc/passwd]", reason: "Permission denied"),
            UnlaunchableJob(
                name: "format", job: "command: [FOLDER/text]", reason: "Exec format error"),
            UnlaunchableJob(
                name: "directory", job: "command: [sleep, '1'], directory: /no/such/folder",
                reason: "/no/such/folder as user \(Self.jobUser): No such file or directory"),
        ]

        @Test(
            "A failed launch reports its reason and is retried on other hosts with backoff (C3)",
            .timeLimit(.minutes(3)))
        func reportsReasonAndBacksOff() throws {
            try Cluster.runFormed { cluster in
                try TestFile.write(
                    "neither a script nor a program\n", to: cluster.scratch.path + "/text")
                chmod(cluster.scratch.path + "/text", 0o755)
                let jobs = Self.unlaunchableJobs.map { testCase in
                    let job = testCase.job.replacing("FOLDER", with: cluster.scratch.path)
                    return
                        "  \(testCase.name): {\(job), restart: {delay: 100ms, max_delay: 400ms, limit: 5 in 1m}}\n"
                }
                let start = MonotonicClock.now()
                try cluster.apply(jobs.joined())
                var failed: [String: Double] = [:]
                try MonotonicClock.wait(30, every: 0.03, until: "all jobs to fail permanently") {
                    for key in try cluster.hosts[0].api.send(.listKeys).keys {
                        if key.phase == .failed, failed[key.key] == nil {
                            failed[key.key] = MonotonicClock.now() - start
                        }
                        try #require(key.pid == nil)
                    }
                    return failed.count == Self.unlaunchableJobs.count
                }
                // Each host has an event for each of its own attempts, however short the attempt
                // was.
                let claims = try cluster.hosts.flatMap { try $0.api.send(.listEvents).events }
                    .filter { $0.kind == "claimed" }
                for testCase in Self.unlaunchableJobs {
                    let key = try cluster.whereis(testCase.name, at: cluster.hosts[1])
                    try #require(key.last?.exitReason == .failedToStart, "\(testCase.name)")
                    #expect(
                        key.last?.message?.contains(testCase.reason) == true,
                        "\(testCase.name): \(key.last?.message ?? "")")
                    // The reason must not contain the command, because users who may not see the
                    // command can read the reason.
                    #expect(key.last?.message?.contains("no-such-command") == false)
                    let hosts = Set(claims.filter { $0.key == testCase.name }.compactMap(\.host))
                    #expect(hosts.count > 1, "\(testCase.name): \(hosts)")
                    // The delays between five attempts add up to 100 + 100 + 400 + 400 ms.
                    #expect(failed[testCase.name] ?? 0 > 1.0, "\(testCase.name)")
                }
                try #require(cluster.hosts.allSatisfy { $0.cgroups?.runCgroupCount ?? 0 == 0 })
            }
        }
    }
}
