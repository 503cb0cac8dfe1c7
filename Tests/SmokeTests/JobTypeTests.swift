import TestSupport
import Testing

@testable import ClusterHarness

/// Tests that a job is what its file says, and belongs to the set that its file names.
@Suite("Types and sets of jobs", .serialized, .timeLimit(.minutes(5)))
struct JobTypeTests {
    private static let options = Cluster.Options(size: 1, leaseSeconds: 20)

    private static func apply(_ jobs: String, set: String = "shop", _ options: String = "")
        -> String
    {
        "holdfast apply --min-healthy-time 1s \(options) - <<END\n{version: 1, set: \(set), jobs: {\(jobs)}}\nEND"
    }

    @Test("C45: A job whose kind is open needs 'type', also across sets")
    func openKinds() throws {
        try Cluster.runFormed(Self.options) { cluster in
            let database = "db: {command: [sleep, 600], restart: on-failure"
            let app = Self.apply("app: {command: [sleep, 601], depends_on: db}", set: "app")
            try cluster.expectCommand(Self.apply(database + "}"))
            let first = try cluster.waitUntilRunning("db")
            try cluster.expectCommand(app, status: 65, prints: "'type: service'", "'type: once'")
            try cluster.expectCommand(Self.apply(database + ", type: service}"))
            try cluster.expectCommand(app)
            try cluster.expectCommand(
                Self.apply(database + "}"), status: 65, prints: "'type: service'")
            #expect(try cluster.waitUntilRunning("db").pid == first.pid)

            let report = "report: {shell: echo >>$PWD/runs"
            try cluster.expectCommand(
                Self.apply(report + ", schedule: {every: 300d}}", set: "report"))
            try cluster.expectCommand(
                Self.apply(report + "}", set: "report"), status: 65, prints: "was a scheduled job")
            try cluster.expectCommand(
                Self.apply(report + ", type: service}", set: "report"), status: 1,
                prints: "'type: once'", "delay: 2s")
            try cluster.expectCommand(
                Self.apply(report + ", type: once}", set: "report"), prints: "not run again")
            try cluster.expectCommand("sleep 2; test $(wc -l <runs) = 1")
        }
    }

    @Test(
        "C35: A retry after a revert or an undo skips the migration, and an earlier release runs its own"
    )
    func retries() throws {
        try Cluster.runFormed(Self.options) { cluster in
            func release(_ number: Int) -> String {
                Self.apply(
                    """
                    migrate: {shell: echo \(number) >>$PWD/runs, type: once},
                    web: {shell: test ! -e $PWD/broken\(number) && exec sleep 600, depends_on: migrate}
                    """, "--auto-revert")
            }
            try cluster.expectCommand(release(1))
            try cluster.expectCommand("touch broken2; " + release(2), status: 1)
            try cluster.expectCommand("rm broken2; " + release(2), prints: "not run again")
            try cluster.expectCommand("holdfast undo migrate web --min-healthy-time 0s")
            try cluster.expectCommand(release(2))
            try cluster.expectCommand(release(1))
            try cluster.expectCommand("paste -sd, runs | grep -x 1,2,1")
        }
    }

    @Test("C41: 'set' joins the directories of releases, and --prune asks for it")
    func releaseDirectories() throws {
        try Cluster.runFormed(Self.options) { cluster in
            func apply(_ release: Int, _ job: String, set: String = "", _ options: String = "")
                -> String
            {
                """
                mkdir -p \(release); echo '{version: 1, \(set) jobs: {\(job): {command: [sleep, 600]}}}' >\(release)/jobs.yaml
                holdfast apply \(release)/jobs.yaml --min-healthy-time 0s \(options)
                """
            }
            let name = "set: shop,"
            try cluster.expectCommand(apply(41, "sender"))
            try cluster.expectCommand(
                apply(42, "mailer", "--prune --yes"), status: 65, prints: "'set: NAME'", "--adopt",
                "41/jobs.yaml")
            try cluster.expectCommand(
                apply(41, "mailer", set: name, "--prune --yes"), status: 65, prints: "--adopt")
            try cluster.expectCommand(apply(41, "sender", set: name), prints: "unchanged")
            try cluster.expectCommand(apply(42, "mailer", set: name, "--prune --yes"))
            try cluster.expectCommand("holdfast get mailer && ! holdfast get sender")
            try cluster.expectCommand(apply(42, "mailer", "--set a:b"), status: 64)
        }
    }
}
