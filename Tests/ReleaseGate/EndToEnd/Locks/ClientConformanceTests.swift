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

        @Test("The Go client passes the conformance suite, without data races")
        func go() throws {
            let scratch = try ScratchDirectory()
            defer { scratch.remove() }
            let (program, log) = (scratch.path + "/actor", scratch.path + "/build.log")
            let source = TestPrograms.repository + "/Tests/Support/Conformance/go"
            let build = try ChildProcess(
                ["/bin/sh", "-c", "cd \(source) && go build -buildvcs=false -race -o \(program)"],
                output: log, environment: ["GOCACHE=\(TestPrograms.repository)/.build/go"])
            try #require(build.waitForExit(400) == .exited(0), "\(TestFile.read(log))")
            try ClientConformance.run(["/usr/bin/env", "GORACE=halt_on_error=1", program])
        }
    }
}
