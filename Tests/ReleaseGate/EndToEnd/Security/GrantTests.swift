import HoldfastAPI
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("Grants", .enabled(if: Privileges.canChangeUser), .timeLimit(.minutes(5)))
    struct GrantTests {
        /// Defines the shell functions `app` and `other`, which run `holdfast` as two users.
        private static let users = """
            app() { setpriv --reuid 65534 --regid 65534 --clear-groups holdfast "$@"; }
            other() { setpriv --reuid 4321 --regid 3 --clear-groups holdfast "$@"; }

            """

        /// Runs `body` with a function that checks a script's status and output on a non-voter.
        private func withCluster(
            _ body: (Cluster, _ check: (String, Int32, String) throws -> Void) throws -> Void
        ) throws {
            try Cluster.run(Cluster.Options(size: 4)) { cluster in
                let access = """
                    {others: nothing, grants: [{group: sys, queues: [mail]}, {user: nobody, \
                    buckets: {config: read, app-*: write}, queues: [mail, free, root], \
                    jobs: [web@*], locks: ['*'], sequences: [orders]}]}
                    """
                for host in cluster.hosts { try host.configure("access", access) }
                try cluster.start()
                try body(cluster) { script, status, text in
                    let output = try cluster.expectCommand(
                        Self.users + script, at: cluster.hosts[3], status: status)
                    #expect(text.isEmpty || output.contains(text), "\(script): \(output)")
                }
            }
        }

        @Test("A grant opens only its names, and a refusal shows the grant to add")
        func names() throws {
            try self.withCluster { cluster, check in
                try cluster.expectCommand(
                    "holdfast kv put k one --bucket config; holdfast kv put k x --bucket secret")
                try check("app kv get k --bucket config && app kv list --bucket config", 0, "one")
                try check(
                    "app kv put k two --bucket app-1 && app kv delete k --bucket app-1", 0, "")
                try check("app seq next orders", 0, "1")
                try check("app lock l -- echo held", 0, "held")
                try check("app lock alerts/x -- true", 77, "reserved")
                try check("app ps", 77, "access.others")
                let refusals = [
                    "kv get k --bucket secret": "buckets: {secret: read}",
                    "kv watch --bucket secret": "buckets: {secret: read}",
                    "kv put k v --bucket config": "buckets: {config: write}",
                    "seq next other": "sequences: [other]", "queue add q -- a": "queues: [q]",
                ]
                for (command, grant) in refusals {
                    try check("app \(command)", 77, "{user: nobody, \(grant)}")
                }
                try check("other lock l -- true", 77, "{user: 4321, locks: [l]}")
            }
        }

        @Test("A wait for the next state lasts, although a grant shows only the location")
        func waits() throws {
            try self.withCluster { cluster, check in
                try cluster.apply("  web@: {command: [sleep, '999'], instances: 1}")
                try check("holdfast start web@1", 0, "")
                let url = "--unix-socket $HOLDFAST_SOCKET http://h/v1/keys/web@1"
                let curl = "setpriv --reuid 65534 --regid 65534 --clear-groups curl -fs"
                let mark = try cluster.waitUntilRunning("web@1").progressMark
                let wait = "\(curl) -G -d wait=3600 --data-urlencode 'seen=\(mark)' \(url)"
                try check("holdfast whereis web@1 && \(wait) --max-time 2", 28, "")
                try check("\(wait) & sleep 0.5; holdfast restart web@1 && wait $!", 0, "")
            }
        }

        @Test("A user with a grant supplies only arguments, and reaches only their own tasks")
        func tasks() throws {
            try self.withCluster { cluster, check in
                func apply(_ command: String) throws {
                    try cluster.expectCommand(
                        """
                        echo '{version: 1, defaults: {directory: \(cluster.scratch.path)}, queues: {
                          mail: {\(command)}, free: {concurrency: 1}, root: {command: [id], user: root}}}' |
                          holdfast apply - && holdfast get --show-env | holdfast diff -
                        """)
                }
                try apply(#"shell: "echo $HOLDFAST_TASK $* >> ran""#)
                try check("app queue add mail --key k -- a/b -n && app queue wait mail k", 0, "")
                try check("other queue add mail --key k && other queue wait mail k", 0, "@4321/k")
                try check("holdfast queue add mail --key k -- c; holdfast queue wait mail k", 0, "")
                #expect(try cluster.expectCommand("cat ran") == "@nobody/k a/b -n\n@4321/k\nk c\n")

                try check("holdfast queue add mail --key later --in 1h -- x", 0, "")
                try check("other queue add mail --key later --in 1h -- touch escaped", 0, "")
                for task in ["later", "@4321/later", "../later"] {
                    for verb in ["show", "retry", "delete"] {
                        try check("app queue \(verb) mail \(task)", 4, "")
                    }
                    try check("app queue add mail --after \(task) -- a", 4, "")
                }
                try check("app queue list mail | grep -c 'done\\|pending' | grep -x 1", 0, "")
                for options in ["--env A=b", "--directory /", "--priority 1", "--create"] {
                    try check(
                        "app queue add mail \(options) -- a", 77, "a user with a grant cannot")
                }
                try check("app queue add free -- id", 77, "set 'command' for the queue")
                try check("app pause mail", 77, "access.")
                try check("app queue add root --key k; app queue wait root k || exit 9", 9, "")

                // An argument does not become the program when the queue loses its own.
                try apply("concurrency: 1")
                try check("other queue retry mail later; other queue wait mail later", 1, "")
                try check("! test -e escaped && other queue show mail later", 1, "no longer has")
            }
        }
    }
}
