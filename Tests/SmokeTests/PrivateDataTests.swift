import HoldfastAPI
import TestSupport
import Testing

@testable import ClusterHarness

/// Tests that default settings leak no secret, destroy no file, and give no old answer as a current one.
@Suite("Private data", .serialized, .timeLimit(.minutes(5)))
struct PrivateDataTests {
    private static let options = Cluster.Options(size: 1, leaseSeconds: 20)

    @Test("An alert has the output of a job or task, without the values of its variables")
    func alerts() throws {
        try Cluster.runFormed(Self.options) { cluster in
            let hook =
                #"on_failure: 'test \"\$(cat)\" = \"\$(echo \"\$HOLDFAST_ALERT_TEXT\")\" && env >$PWD/"#
            let failing =
                #"shell: 'echo no access with \$A, \$B.; exit 1', restart: never, env: {B: second-secret}"#
            try cluster.expectCommand(
                """
                echo A=first-secret | tee env >old; chmod 666 old; sleep 1; holdfast apply - --no-wait <<END
                version: 1
                jobs:
                  file: {\(failing), env_file: $PWD/env, \(hook.replacing("\\\"", with: "\""))file.sent'}
                  plain: {\(failing), \(hook.replacing("\\\"", with: "\""))plain.sent'}
                  rotated: {shell: 'echo \\$A; sleep 3; echo A=other >$PWD/old; exit 1', restart: never, env_file: $PWD/old,
                    \(hook.replacing("\\\"", with: "\""))rotated.sent'}
                queues:
                  mail: {retries: 0, \(hook.replacing("\\\"", with: "\""))mail.sent'}
                END
                holdfast queue add mail --env C=third-secret -- sh -c 'echo no access with $C.; exit 1'
                """)
            for (name, line) in [("file", "***, ***."), ("plain", ", ***."), ("mail", "***.")] {
                try cluster.retryUntilSuccess(
                    "grep -F '    no access with \(line)' \(name).sent", within: 60)
            }
            try cluster.retryUntilSuccess("grep 'not quoted' rotated.sent", within: 60)
            try cluster.expectCommand(
                "! { cat rotated.sent; holdfast show file; holdfast show file --json; } | grep first-secret"
            )
            try cluster.expectCommand(
                "holdfast backup all.backup && ! grep -a first-secret all.backup")
            try cluster.expectCommand("holdfast show plain; true", prints: "no access with , ***.")
            try cluster.expectCommand("holdfast logs file", prints: "first-secret, second-secret")
        }
    }

    @Test("No command destroys a file, and a secret gets a private one")
    func files() throws {
        try Cluster.runFormed(Self.options) { cluster in
            try cluster.expectCommand(
                "echo mine >notes; holdfast backup notes", status: 73, prints: "not a backup")
            try cluster.expectCommand(
                """
                grep mine notes && mkdir far && ln -s far/a link && : >empty && holdfast backup empty &&
                    holdfast backup link && holdfast backup link && test -L link && test "$(ls far)" = a
                """)
            let each = "echo a | holdfast each --directory / --joblog log"
            try cluster.expectCommand(each + " -- true")
            try cluster.expectCommand(each + " -- true", status: 255, prints: "--resume")
            try cluster.expectCommand(each + " --resume -- false && test $(wc -l <log) = 2")
            for command in ["invite", "invite --new", "invite --json", "backup -"] {
                try cluster.expectCommand(
                    "rm -f out; umask 022; holdfast \(command) >out && stat -c %a out | grep -x 600"
                )
            }
        }
    }

    @Test("P10: Without a quorum, a list is printed, and fails unless it may be stale")
    func staleLists() throws {
        try Cluster.runFormed(.init(size: 3, leaseSeconds: 20)) { cluster in
            try cluster.expectCommand(
                """
                echo '{version: 1, jobs: {known: {command: [env], schedule: {every: 1d}}}}' | holdfast apply - &&
                    holdfast kv put known 1 && holdfast queue add known.q --create --key known --in 1h -- true &&
                    holdfast seq next known
                """, at: cluster.hosts[0])
            for host in cluster.hosts.dropFirst() { host.kill() }
            for command in [
                "kv list", "ps", "ps 'k*'", "get", "get known", "timers", "queue list",
                "queue list known.q", "seq list",
            ] {
                try cluster.expectCommand(
                    "holdfast \(command)", at: cluster.hosts[0], status: 69, prints: "known",
                    "out of date", "--stale")
                try cluster.expectCommand(
                    "holdfast \(command) --stale | grep known", at: cluster.hosts[0])
            }
            for command in [
                "next known", "history known", "why known", "show known", "alert list",
                "revisions known",
            ] {
                try cluster.expectCommand("holdfast \(command)", at: cluster.hosts[0], status: 69)
            }
        }
    }
}
