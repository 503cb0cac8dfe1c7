import Synchronization
import Testing

@Suite("The test program")
struct TestProgramTests {
    private static let runningCount = Atomic(0)

    @Test("Tests run one at a time, also under a plain 'swift test'", arguments: 1...4)
    func runsAlone(_: Int) async throws {
        #expect(Self.runningCount.add(1, ordering: .relaxed).newValue == 1)
        try await Task.sleep(for: .milliseconds(20))
        Self.runningCount.subtract(1, ordering: .relaxed)
    }
}
