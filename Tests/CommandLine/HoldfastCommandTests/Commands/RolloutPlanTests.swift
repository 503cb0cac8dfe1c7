import HoldfastCommand
import HoldfastCore
import Testing

@Suite("The steps of a rollout")
struct RolloutPlanTests {
    /// Returns a plan for jobs such as `web:db`, which depends on `db`, or `w@1!`, which interrupts.
    private func plan(_ texts: String...) throws -> RolloutPlan {
        RolloutPlan(
            try texts.map { text in
                let keys = try text.split { ":!".contains($0) }.map { try Key(String($0)) }
                return RolloutPlan.Job(
                    keys[0], dependencies: Array(keys.dropFirst()),
                    isInterrupting: text.hasSuffix("!"))
            })
    }

    @Test("Healthy instances change in turn, after the others and before their dependents")
    func order() throws {
        var plan = try self.plan("a@1!", "a@2!", "a@3", "b@1!", "b@2!", "db", "web:a@2")
        #expect((0..<4).map { _ in plan.nextStep() } == [[2, 3, 5], [0, 4], [1, 6], []])
        #expect(plan.finish().isEmpty)
    }

    @Test("An instance that depends on a sibling does not block it")
    func siblingDependency() throws {
        var plan = try self.plan("a@1!", "a@2:a@1", "a@3!")
        #expect((0..<3).map { _ in plan.nextStep() } == [[0, 1], [2], []])
    }

    @Test("A failure holds back its template and the dependents, but no other template")
    func failure() throws {
        var plan = try self.plan("a@1!", "a@2!", "b@1!", "b@2!", "api:a@2", "web:api")
        #expect(plan.nextStep() == [0, 2])
        plan.recordFailure(ofJob: 0)
        #expect(plan.nextStep() == [3] && plan.nextStep().isEmpty)
        #expect(plan.finish().map { "\($0.index) \($0.cause)" } == ["1 a@1", "4 a@1", "5 a@1"])
    }
}
