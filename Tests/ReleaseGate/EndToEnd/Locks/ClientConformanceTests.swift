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
    }
}
