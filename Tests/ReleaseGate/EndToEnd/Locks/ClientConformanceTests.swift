import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// The everyday tests run the same suite for the Python client.
    @Suite("Conformance of the clients", .timeLimit(.minutes(10)))
    struct ClientConformanceTests {
        @Test("The Swift client passes the conformance suite")
        func swift() throws {
            try ClientConformance.run([TestPrograms.swiftActor], onlyLocks: true)
        }

        @Test("The Swift program of the guide for applications leads and writes with its token")
        func swiftGuide() throws {
            let guides = TestPrograms.repository + "/Sources/Documentation/how-to"
            let source = TestPrograms.repository + "/Tests/Support/example-billing/main.swift"
            #expect(TestFile.read(guides + "/applications.md").contains(TestFile.read(source)))
            try Cluster.runFormed(.init(size: 1)) { cluster in
                // The program exits when a later leader has raised the fence.
                let script = """
                    sed -n '/^CREATE TABLE invoices/,/^END ..;/p' \(guides)/fencing-tokens.md | psql -q
                    \(TestPrograms.billing) &
                    for _ in $(seq 300); do psql -Atc 'TABLE invoices' | grep 100 && break; sleep 0.1; done
                    holdfast kv get leader --bucket billing
                    psql -qc 'UPDATE fences SET token = token + 1'
                    ! wait $!
                    """
                try TestFile.write(script, to: cluster.scratch.path + "/guide.sh")
                try cluster.expectCommand(
                    "pg_virtualenv -t sh -e guide.sh", prints: "100\nswift", "stale fencing token")
            }
        }

        @Test(
            "The guide's servers keep 200 concurrent requests apart, and survive a partition",
            .enabled(if: Privileges.canCreateNetworkNamespaces), arguments: ["gunicorn", "uvicorn"])
        func servers(program: String) throws {
            try Cluster.runFormed(.init(isNetworked: true)) { cluster in
                let (path, repository) = (cluster.scratch.path, TestPrograms.repository)
                let name = program == "gunicorn" ? "flask_app" : "fastapi_app"
                try cluster.expectCommand(
                    """
                    sed -n '/^# \(name).py/,/^```/p' \(repository)/Sources/Documentation/how-to/applications.md |
                        sed '$d' > \(name).py
                    cp \(repository)/Tests/Support/Conformance/payments.py .
                    """)
                let servers = try [0, 2].map { index in
                    let options =
                        program == "gunicorn"
                        ? "--threads 100 --bind unix:server\(index)" : "--uds server\(index)"
                    return try ChildProcess(
                        [
                            "/bin/sh", "-c",
                            "cd \(path) && exec /usr/bin/python3 -B -m \(program) \(options) \(name):app",
                        ],
                        output: "\(path)/server\(index).log",
                        environment: [
                            "HOLDFAST_SOCKET=\(cluster.hosts[index].socket)",
                            "PYTHONPATH=\(repository)/Sources/Clients/python",
                        ])
                }
                defer { for server in servers { server.signal(15) } }
                let post = "curl -s -X POST -o /dev/null -w '%{http_code}\\n' --unix-socket"
                func burst() throws {
                    try cluster.expectCommand(
                        """
                        for server in server0 server2; do
                            \(post) $server -Z --parallel-immediate --parallel-max 100 \\
                                'http://h/charge/[1-4]?[1-25]' 2>/dev/null &
                        done | sort | uniq -c
                        """, prints: "200 200")
                }
                for index in [0, 2] {
                    try cluster.retryUntilSuccess(
                        "\(post) server\(index) http://h/charge/0 | grep 200", within: 60)
                }
                try burst()
                try cluster.expectCommand(
                    "touch slow; \(post) server2 http://h/charge/1 >status 2>&1 & until ! test -e slow; do sleep 0.1; done"
                )
                try cluster.network.isolate([cluster.hosts[2].name])
                try cluster.expectCommand("\(post) server0 http://h/charge/1", prints: "200")
                try cluster.retryUntilSuccess("grep 503 status", within: 30)
                try cluster.network.heal()
                try cluster.retryUntilSuccess(
                    "\(post) server2 http://h/charge/0 | grep 200", within: 60)
                try burst()
                let lines = (1...4).flatMap {
                    TestFile.read("\(path)/trace\($0)").split(separator: "\n")
                }
                let entries = lines.filter { $0.hasPrefix("enter") }.map {
                    $0.dropFirst("enter".count)
                }
                #expect(
                    entries.count == 402
                        && lines == entries.flatMap { ["enter" + $0, "leave" + $0] })
                #expect(
                    Set(entries.map { $0.split(separator: " ").last }).count == 2,
                    "a worker was replaced")
            }
        }

        @Test("The Go client passes the conformance suite, without data races")
        func go() throws {
            let scratch = try ScratchDirectory()
            defer { scratch.remove() }
            let program = try TestPrograms.buildGoActor(in: scratch.path)
            try ClientConformance.run(["/usr/bin/env", "GORACE=halt_on_error=1", program])
        }
    }
}

extension TestPrograms {
    /// Builds the Go actor with the race detector, and returns its path.
    static func buildGoActor(in directory: String) throws -> String {
        let (program, log) = (directory + "/actor", directory + "/build.log")
        let source = TestPrograms.repository + "/Tests/Support/Conformance/go"
        // Go 1.19's index in a kept cache can miss a new import.
        let build = try ChildProcess(
            ["/bin/sh", "-c", "cd \(source) && go build -buildvcs=false -race -o \(program)"],
            output: log,
            environment: ["GOCACHE=\(TestPrograms.repository)/.build/go", "GODEBUG=goindex=0"])
        try #require(build.waitForExit(400) == .exited(0), "\(TestFile.read(log))")
        return program
    }
}
