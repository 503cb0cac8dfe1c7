import Glibc
import HoldfastAPI
import TestSupport
import Testing

@testable import ClusterHarness

/// Tests that work and state stay with their run, or that the job is refused.
@Suite("Contained work", .serialized, .timeLimit(.minutes(5)))
struct ContainedWorkTests {
    private static let options = Cluster.Options(size: 1, leaseSeconds: 20)
    /// Whether this process has CAP_SYS_ADMIN, as the guard of the system service does.
    private static let isPrivileged =
        Privileges.canCreatePIDNamespaces && Privileges.canCreateCgroups

    private static func apply(_ jobs: String) -> String {
        "holdfast apply --min-healthy-time 0s - <<'END'\n{version: 1, jobs: {\(jobs)}}\nEND"
    }

    @Test("C42: Every way to submit a visible handoff is refused, unless it is declared")
    func visibleHandoffs() throws {
        try Cluster.runFormed(Self.options) { cluster in
            let command = "-- sh -c 'true || docker run app'"
            for (start, status) in [
                ("holdfast run a --attach", Int32(65)),
                ("echo a | holdfast each --directory /", 255),
                ("holdfast queue add q --create", 65),
            ] {
                try cluster.expectCommand(
                    "\(start) \(command)", status: status, prints: "'outside_work: allow'",
                    "'container'")
                try cluster.expectCommand("! holdfast get q")
                try cluster.expectCommand("\(start) --outside-work \(command)")
            }
            try cluster.expectCommand("holdfast queue add q \(command)", status: 65)
            let job = "b: {shell: 'true || ssh b work', restart: never"
            try cluster.expectCommand(Self.apply(job + "}"), status: 65, prints: "'ssh' hands work")
            try cluster.expectCommand(Self.apply(job + ", outside_work: allow}"))
        }
    }

    @Test("C42: State needs a pinned job, and a runtime directory has one job in the whole cluster")
    func directories() throws {
        try Cluster.runFormed(Self.options) { cluster in
            let idle = "command: [sleep, 600], start: on-demand"
            try cluster.expectCommand(
                Self.apply("a: {\(idle), state_directory: holdfast-test}"), status: 65,
                prints: "'hosts: {require:", "network file system", "'cache_directory'")
            try cluster.expectCommand(
                Self.apply("a: {\(idle), state_directory: s, hosts: {require: {host: h1}}}"))
            let elsewhere = "{\(idle), state_directory: s, hosts: {require: {host: h2}}}"
            try cluster.expectCommand(
                Self.apply("a: " + elsewhere), status: 65, prints: "is on h1", "'holdfast stop a'")
            try cluster.expectCommand(Self.apply("b: {\(idle), runtime_directory: r}"))
            try cluster.expectCommand(
                Self.apply("c: {\(idle), runtime_directory: r/c}"), status: 65, prints: "with 'b'")
        }
    }

    @Test(
        "C42: The jobs that rc3 has stored say what they do, and their files follow the same rules as any"
    )
    func storedJobs() throws {
        // The release of a restored cluster waits for a lease.
        try Cluster.run(.init(size: 1, leaseSeconds: 10)) { cluster in
            try cluster.hosts[0].start()
            try cluster.hosts[0].waitUntilResponding()
            try cluster.expectCommand(
                """
                cp \(TestPrograms.repository)/Tests/Golden/releases/1.0.0-rc3/hazards.* . &&
                    holdfast init test --from hazards.backup
                """)
            try cluster.retryUntilSuccess("holdfast recover --name test")
            let first = try cluster.waitUntilRunning("remote")
            for command in ["check hazards.yaml", "check hazards.yaml --cluster"] {
                try cluster.expectCommand("holdfast " + command, status: 1)
            }
            try cluster.expectCommand(
                "holdfast apply hazards.yaml --set hazards", status: 65, prints: "cannot accept job"
            )
            try cluster.expectCommand(
                "holdfast get --show-env | tee stored.yaml", prints: "outside_work: allow",
                "freeze_limit: never",
                "unchecked: [state_directory]")
            try cluster.expectCommand(
                "holdfast apply stored.yaml --set hazards | grep -c unchanged | grep -x 6")
            try cluster.expectCommand("holdfast queue add mail -- sh -c 'true || ssh db work'")
            #expect(try cluster.waitUntilRunning("remote").pid == first.pid)

            // A file that lacks those lines is an ordinary change, which `undo` takes back.
            try cluster.expectCommand(
                "sed '/patient:/,/outside_work/{/outside_work/d}' stored.yaml | holdfast apply - --set hazards --min-healthy-time 0s"
            )
            try cluster.expectCommand("! holdfast get patient | grep outside_work")
            for command in ["undo patient", "restart worker@"] {
                try cluster.expectCommand("HOLDFAST_MIN_HEALTHY_TIME=0 holdfast \(command)")
            }
            try cluster.expectCommand("holdfast get --show-env | diff - stored.yaml")
        }
    }

    @Test(
        "G33: Without cgroups, jobs and a client's locks need the host's consent",
        .enabled(if: Self.isPrivileged, "requires CAP_SYS_ADMIN"))
    func withoutCgroups() throws {
        try Cluster.run(Self.options) { cluster in
            let host = cluster.hosts[0]
            host.guardSetup = "mount -t tmpfs tmpfs /sys/fs/cgroup"
            try cluster.start()
            let job = Self.apply("a: {command: [sleep, 600]}")
            let lock = "sleep 5 >/dev/null 2>&1 & holdfast lock a-lock --pid $!"
            try cluster.retryUntilSuccess("holdfast hosts | grep no-cgroups")
            for command in [job, "holdfast run b -- true", "holdfast queue add q --create -- true"]
            {
                try cluster.expectCommand(command, status: 65, prints: "without_cgroups: [jobs]")
            }
            try cluster.expectCommand("holdfast lock a-lock -- true")
            for work in ["jobs", "locks"] {
                try cluster.expectCommand(lock, status: 78, prints: "without_cgroups: [locks]")
                try host.configure("allow", "{without_cgroups: [jobs, \(work)]}")
                try host.restartAgent()
                try cluster.retryUntilSuccess(job)
            }
            try cluster.expectCommand(lock)
        }
    }
}
