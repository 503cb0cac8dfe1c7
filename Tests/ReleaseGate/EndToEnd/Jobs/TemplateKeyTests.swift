import Glibc
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("Keys of a stored template")
    struct TemplateKeyTests {
        /// Writes the jobs file of a version, whose worker answers with its key and that version.
        private static func write(version: Int, in cluster: Cluster) throws {
            let program = cluster.scratch.path + "/worker"
            try TestFile.write(
                """
                #!/usr/bin/python3 -S
                import os, socket, sys
                key = os.environ["HOLDFAST_KEY"]
                print("hello from", key, flush=True)
                if key == "c@bad": sys.exit(7)
                server = socket.create_server(("127.0.0.1", int(os.environ["PORT"])))
                while True:
                    with server.accept()[0] as client:
                        request = client.recv(9)
                        client.sendall(f"{key} v{sys.argv[1]}".encode())
                    if request.startswith(b"exit"): break
                """, to: program)
            chmod(program, 0o755)
            try TestFile.write(
                "version: 1\njobs: {c@: {command: [\(program), '\(version)'], max_instances: 3, port: {}}}\n",
                to: cluster.scratch.path + "/keys.yaml")
        }

        @Test(
            "C38: A failed key makes room, and callers on all voters share one limit",
            .timeLimit(.minutes(5)))
        func limit() throws {
            try Cluster.runFormed(.init(size: 3, hasPorts: true)) { cluster in
                try Self.write(version: 1, in: cluster)
                try cluster.expectCommand(
                    "holdfast apply keys.yaml && ! holdfast connect c@bad </dev/null")
                let calls = cluster.hosts.flatMap { host in
                    (1...5).map {
                        "echo | holdfast connect --socket \(host.socket) c@\($0)+a@\(host.name) &"
                    }
                }
                try cluster.expectCommand(
                    "{ \(calls.joined(separator: " ")) wait; } | grep -o ' v1' | wc -l | grep -x 3")
            }
        }

        @Test("C38: A template that is full raises an alert", .timeLimit(.minutes(5)))
        func fullTemplate() throws {
            try Cluster.runFormed(.init(size: 1, hasPorts: true)) { cluster in
                try Self.write(version: 1, in: cluster)
                try cluster.expectCommand(
                    """
                    sed -i 's|max_instances: 3|max_instances: 1, on_failure: [/bin/true]|' keys.yaml
                    holdfast apply keys.yaml && echo | holdfast connect c@1
                    """)
                try cluster.expectCommand(
                    "echo | holdfast connect c@2", status: 75, prints: "limit of 1 key")
                try cluster.retryUntilSuccess("holdfast alert list | grep 'new keys are refused'")
                try cluster.expectCommand(
                    "holdfast ps --failed", status: 1, prints: "keys are refused")
                try cluster.expectCommand("holdfast restart c@")
                try cluster.retryUntilSuccess("! holdfast alert list | grep 'keys are refused'")
            }
        }

        @Test(
            "C38: Keys start for callers on a non-voter, and follow the commands for their template",
            .timeLimit(.minutes(5)))
        func lifeCycle() throws {
            try Cluster.runFormed(.init(size: 4, voterCount: 3, hasPorts: true)) { cluster in
                let host = cluster.hosts[3]
                func expect(_ script: String, status: Int32 = 0, _ text: String = "\n") throws {
                    try cluster.expectCommand(
                        "(\(script)) 2>&1", at: host, status: status, prints: text)
                }
                try Self.write(version: 1, in: cluster)
                try expect("holdfast apply keys.yaml", "not tested")
                try expect("echo | holdfast connect c@1", "c@1 v1")
                try expect("echo exit | holdfast connect c@2", "c@2 v1")
                try cluster.retryUntilSuccess("holdfast whereis c@2; test $? = 4", at: host)
                try expect("holdfast logs c@2", "hello from c@2")
                try expect("echo | holdfast connect c@bad", status: 3, "exited with status 7")
                try expect("holdfast run c@3 -- /bin/false", "was not changed")
                try expect(
                    "holdfast stop c@5 && echo | holdfast connect c@5", status: 3, "it is stopped")
                try expect("holdfast ps --failed", status: 1, "2 running, 1 failed, 1 stopped")
                try expect("holdfast ps | wc -l; holdfast ps c@ | wc -l", "2\n6")
                try expect("holdfast logs 'c@*'", "c@3   | hello from c@3")
                try expect("holdfast status --json | tr -d ' '", #""running":2"#)
                try expect(
                    "printf 'version: 1\\njobs: {c@1: {command: [sleep, \"9\"], port: {}}}' | holdfast apply --set x -",
                    status: 65, "belongs to the stored template")
                try expect("holdfast get c@", "max_instances: 3")

                try Self.write(version: 2, in: cluster)
                try expect("holdfast apply keys.yaml", "2 keys still run an earlier revision")
                try expect("echo | holdfast connect c@1", "c@1 v1")
                try expect("holdfast restart c@ && echo | holdfast connect c@1", "c@1 v2")
                try expect("holdfast undo c@", "1 key still runs an earlier revision")
                try expect("holdfast start c@5 && echo | holdfast connect c@5", "c@5 v1")
                try expect("holdfast restart c@1 && echo | holdfast connect c@1", "c@1 v1")

                let holder = try #require(cluster.whereis("c@1", at: host).host)
                try expect("holdfast drain \(holder) && holdfast whereis c@1", status: 4)
                try expect("echo | holdfast connect c@1", "c@1 v1")
                #expect(try cluster.whereis("c@1", at: host).host != holder)
                try expect("holdfast stop c@ && holdfast ps c@ | wc -l", "2")
                try expect("echo | holdfast connect c@1", status: 3, "its template is stopped")
                try expect("holdfast start c@ && echo | holdfast connect c@1", "c@1 v1")
                try expect(
                    "holdfast stop c@6 && holdfast delete c@ && holdfast start c@6", status: 4,
                    "its template was deleted")
                try expect("holdfast ps", "no jobs")
                try expect("holdfast events | grep -c 'c@2'", status: 1, "0")
            }
        }
    }
}
