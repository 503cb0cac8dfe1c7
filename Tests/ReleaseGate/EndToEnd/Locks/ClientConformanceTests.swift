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
