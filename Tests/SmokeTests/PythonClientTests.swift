import Testing

@testable import ClusterHarness

@Suite("Python client", .timeLimit(.minutes(10)))
struct PythonClientTests {
    @Test("The Python client passes the conformance suite")
    func conformance() throws {
        try ClientConformance.run(["/usr/bin/python3", "-B", TestPrograms.pythonActor])
    }
}
