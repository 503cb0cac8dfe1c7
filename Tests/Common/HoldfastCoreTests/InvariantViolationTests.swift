import HoldfastCore
import Testing

@Suite("Assertions of protocol rules")
struct InvariantViolationTests {
    @Test("A broken invariant stops the process, and prints the rule and the location")
    func stops() async throws {
        let result = try await #require(
            processExitsWith: .failure, observing: [\.standardErrorContent]
        ) {
            invariant(true, "P2: this one holds")
            invariant(false, "P3: ballot \(4) is below the promise")
        }
        let message = String(decoding: result.standardErrorContent, as: UTF8.self)
        #expect(message.contains("invariant violated: P3: ballot 4 is below the promise"))
        #expect(message.contains("InvariantViolationTests.swift:"))
    }

    @Test("A violation exists only if its condition is false")
    func reports() {
        #expect(InvariantViolation(unless: true, "G5: a rule") == nil)
        #expect(
            InvariantViolation(unless: false, "G5: a rule")?.description
                == "invariant violated: G5: a rule")
    }
}
