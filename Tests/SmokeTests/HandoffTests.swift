import Glibc
import HoldfastAPI
import TestSupport
import Testing

@testable import ClusterHarness

/// Tests what happens when a job's script starts a client of a daemon (G32).
///
/// The clients are scripts with the names of the real ones. `check-login-sessions` and
/// `check-ordinary-work` use real daemons.
@Suite(
    "Handoffs", .serialized, .timeLimit(.minutes(5)),
    .enabled(
        if: Privileges.canCreatePIDNamespaces && Privileges.canCreateCgroups,
        "requires CAP_SYS_ADMIN"))
struct HandoffTests {
    private static let options = Cluster.Options(size: 1, leaseSeconds: 20)
    private static let refusal = "'systemctl start' was refused"

    /// Writes a script that finds the stand-ins in its PATH, and returns its path.
    private static func script(_ name: String, _ text: String, in cluster: Cluster) throws -> String
    {
        let directory = cluster.scratch.path
        try TestFile.write(
            "cd \(directory); PATH=$PWD/bin:$PATH\n\(text)\n", to: "\(directory)/\(name)")
        try cluster.expectCommand(
            """
            mkdir -p bin && for name in systemctl docker ssh pm2 batch; do
                test -e bin/$name || printf '#!/bin/sh\\necho "${0##*/} $*" | tee -a \(directory)/started\\n' |
                    install -m 755 /dev/stdin bin/$name
            done
            """)
        return "\(directory)/\(name)"
    }

    private static func attached(_ text: String, in cluster: Cluster, options: String = "") throws
        -> String
    {
        "holdfast run once --attach --user root \(options) -- sh \(try Self.script("once", text, in: cluster))"
    }

    /// Returns a command that prints the PIDs of the guard's helpers.
    private static func helpers(of cluster: Cluster) throws -> String {
        let guardID = try #require(cluster.hosts[0].guardProcess?.processID)
        return """
            for child in $(cat /proc/\(guardID)/task/*/children); do
                if grep -qsx hf-exec /proc/$child/comm; then echo $child; fi
            done
            """
    }

    @Test("G32: Questions and remote clients work, and a handoff fails its run whatever the status")
    func runs() throws {
        try Cluster.runFormed(Self.options) { cluster in
            let harmless = """
                set -e; systemctl is-active a; systemctl try-restart a; docker ps; ssh b work; pm2 start a
                env batch --all; ! /usr/local/sbin/incus exec a 2>/dev/null
                """
            try cluster.expectCommand(
                try Self.attached(harmless, in: cluster), prints: "batch --all")
            try cluster.expectCommand("rm started")
            for start in [
                "systemctl start a", "env nice systemctl -q start a",
                "(setsid systemctl start a &)",
                "python3 -c 'import os; os.execve(os.open(\"bin/systemctl\", 0), [\"systemctl\", \"start\"], {})'",
            ] {
                try cluster.expectCommand(
                    try Self.attached("\(start) || true; echo continued", in: cluster), status: 1,
                    prints: "continued", Self.refusal, "'container'", "'outside_work: allow'")
            }
            try cluster.expectCommand(
                "! test -e started && holdfast history once", prints: Self.refusal)
            try cluster.expectCommand(
                try Self.attached("systemctl start a", in: cluster, options: "--outside-work"),
                prints: "systemctl start a")
        }
    }

    @Test("G32: A tick and a task fail after their end, also if their own program is refused")
    func ticksAndTasks() throws {
        try Cluster.runFormed(Self.options) { cluster in
            let script = try Self.script(
                "work", "systemctl start a; touch ended; exit 3", in: cluster)
            let yearly = "schedule: {cron: '@yearly', timezone: UTC}"
            try cluster.apply(
                """
                  tick: {user: root, command: [sh, \(script)], success_codes: [0, 3], \(yearly)}
                  direct: {user: nobody, command: [\(cluster.scratch.path)/bin/systemctl], \(yearly)}
                  tasks: {user: root, queue: {retries: 0}}
                """)
            try cluster.expectCommand(
                "holdfast run-now tick --wait", status: 3, prints: Self.refusal)
            try cluster.expectCommand(
                "rm ended && holdfast history tick", prints: "failed", Self.refusal)
            try cluster.expectCommand(
                "! holdfast run-now direct --wait -- start a", prints: Self.refusal)
            try cluster.expectCommand("holdfast queue add tasks -- sh -c 'sh \(script); true'")
            try cluster.retryUntilSuccess("holdfast ps --failed | grep '^tasks.*was refused'")
            try cluster.expectCommand("test -e ended && ! test -e started")
        }
    }

    @Test("G32: A service keeps running, counts as failed, alerts, and fails its deployment")
    func services() throws {
        try Cluster.runFormed(Self.options) { cluster in
            let script = try Self.script(
                "serve", "until [ -e go ]; do sleep 0.1; done; systemctl start a; exec sleep 600",
                in: cluster)
            let alert = "on_failure: 'cat >>\(cluster.scratch.path)/alerts'"
            let job = "{user: root, command: [sh, \(script)], \(alert)}"
            try cluster.apply("  web: \(job)")
            let before = try cluster.waitUntilRunning("web")
            try cluster.expectCommand("touch go")
            try cluster.retryUntilSuccess("grep \"\(Self.refusal)\" alerts")
            try cluster.hosts[0].restartAgent()
            for command in ["ps --failed", "show web", "status"] {
                try cluster.retryUntilSuccess("holdfast \(command) | grep \"\(Self.refusal)\"")
            }
            #expect(try cluster.whereis("web", at: cluster.hosts[0]).pid == before.pid)
            for jobs in ["web: \(job)", "other: \(job)"] {
                try cluster.expectCommand(
                    "holdfast apply --min-healthy-time 20s - <<'END'\n{version: 1, jobs: {\(jobs)}}\nEND",
                    status: 1, prints: Self.refusal)
            }
            try cluster.expectCommand("rm go && HOLDFAST_MIN_HEALTHY_TIME=0 holdfast restart web")
            try cluster.expectCommand("! holdfast ps --failed | grep ^web")
            try cluster.retryUntilSuccess("holdfast history web | grep \"\(Self.refusal)\"")
        }
    }

    @Test("G32: A program starts in its run's cgroup, or not at all")
    func cgroups() throws {
        try Cluster.runFormed(Self.options) { cluster in
            func leaving(to name: String, before: String = ":", _ text: String) throws -> String {
                try Self.attached(
                    """
                    own() { while read -r line; do case $line in 0::*) echo "${line#0::}"; esac; done </proc/$1/cgroup; }
                    root=$(findmnt -nt cgroup2 -o TARGET | head -n 1) run=$(own $$)
                    outside=$root$run/../../\(name); mkdir "$outside"; \(before)
                    echo $$ >"$outside/cgroup.procs"; \(text); status=$?
                    echo $$ >"$root$run/cgroup.procs"; rmdir "$outside"; exit $status
                    """, in: cluster)
            }
            try cluster.expectCommand(
                try leaving(
                    to: "session",
                    #"grep -x "0::$run" /proc/self/cgroup && [ "$(own $$)" = "$run" ]"#))
            let scope = "snap.a.b-1.scope"
            try cluster.expectCommand(
                try leaving(
                    to: scope, before: #"mkdir "$root$run/snap.ended.scope""#,
                    "grep -x \"0::$run/\(scope)\" /proc/self/cgroup && ! test -e $root$run/snap.ended.scope"
                ))
            try cluster.expectCommand(
                try leaving(
                    to: scope, before: #"echo 0 >"$root$run/cgroup.max.descendants""#,
                    "/bin/true || :"),
                status: 1, prints: "could not be moved back")
        }
    }

    @Test(
        "G32: The guard continues a stopped helper and ends the runs of a dead one, also after a reload"
    )
    func helper() throws {
        try Cluster.runFormed(Self.options) { cluster in
            let script = try Self.script(
                "beat", "for _ in $(seq 3000); do touch $HOLDFAST_KEY.beat; sleep 0.1; done",
                in: cluster)
            let job = "{user: root, command: [sh, -c, 'timeout 600 sh \(script); true']}"
            try cluster.apply(
                """
                  a: \(job)
                  b: \(job)
                  plain: {command: [sleep, 600]}
                """)
            let helpers = try Self.helpers(of: cluster)
            let plain = try #require(try cluster.waitUntilRunning("plain").pid)
            try cluster.expectCommand(
                "test \"$(grep Seccomp /proc/\(plain)/status)\" = \"$(grep Seccomp /proc/self/status)\""
            )
            let before = try cluster.waitUntilRunning("a")
            let guardID = try #require(cluster.hosts[0].guardProcess?.processID)
            try cluster.expectCommand("\(helpers) >old")
            kill(guardID, SIGHUP)
            try cluster.retryUntilSuccess("grep -q -- --resume /proc/\(guardID)/cmdline")
            try cluster.expectCommand("kill -STOP $(cat old); sleep 0.3; rm -f a.beat")
            try cluster.retryUntilSuccess("test -e a.beat")
            #expect(try cluster.waitUntilRunning("a").pid == before.pid)

            try cluster.expectCommand("HOLDFAST_MIN_HEALTHY_TIME=0 holdfast restart b")
            let other = try cluster.waitUntilRunning("b")
            try cluster.expectCommand("kill -KILL $(cat old)")
            _ = try cluster.waitUntilRunning("a", above: try #require(before.token))
            try cluster.retryUntilSuccess("holdfast history a | grep 'hf-exec died'")
            #expect(try cluster.waitUntilRunning("b").pid == other.pid)
            #expect(try cluster.waitUntilRunning("plain").pid == plain)

            try cluster.expectCommand("holdfast stop a && holdfast stop b")
            kill(guardID, SIGHUP)
            try cluster.retryUntilSuccess("test -z \"$(\(helpers))\"")
        }
    }
}
