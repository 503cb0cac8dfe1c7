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

    @Test("C42: The jobs that rc3 has stored are refused only when they change")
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
            func apply(_ edit: String) -> String {
                "sed '\(edit)' hazards.yaml | holdfast apply - --set hazards --min-healthy-time 0s"
            }
            try cluster.retryUntilSuccess(
                "holdfast status | grep \"'command': remote, worker@1, worker@2\"")
            try cluster.expectCommand("holdfast status", prints: "network file system: ledger")
            try cluster.expectCommand("holdfast check hazards.yaml", status: 1)
            try cluster.expectCommand("holdfast check hazards.yaml --cluster")
            try cluster.expectCommand(apply("") + " | grep -c unchanged | grep -x 6")
            for edit in ["s/remote: {/&description: a, /", "s/app/b/", "s/ledger: {/&nice: 1, /"] {
                try cluster.expectCommand(apply(edit), status: 65, prints: "cannot accept job")
            }
            // Only the file shows this error, and YAML's reading equals the stored definition.
            let cut = "s/remote: {shell: \\(.*\\)}/remote:\\n    shell: \\1 #ops/"
            try cluster.expectCommand(apply(cut), prints: "the next change will be refused")
            try cluster.expectCommand(
                apply(cut + "; s/db/db2/"), status: 65, prints: ":5:12: YAML takes")
            try cluster.expectCommand(apply("s/instances: 2/instances: 3/"), prints: "worker@3")
            try cluster.expectCommand("holdfast queue add mail -- sh -c 'true || ssh db work'")
            try cluster.expectCommand(
                apply(
                    "s/instances: 2/instances: 3/; s/remote: {/&outside_work: allow, literal: true, /"
                ))
            #expect(try cluster.waitUntilRunning("remote").pid == first.pid)
            for command in ["undo remote", "restart worker@"] {
                try cluster.expectCommand("HOLDFAST_MIN_HEALTHY_TIME=0 holdfast \(command)")
            }
            try cluster.expectCommand("! holdfast get remote | grep outside_work")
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
