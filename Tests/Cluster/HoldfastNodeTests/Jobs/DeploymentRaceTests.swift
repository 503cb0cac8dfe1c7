import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastSimulation
import Testing

/// Simulates a deployment that meets unfinished work.
@Suite("Deployments that meet unfinished work")
struct DeploymentRaceTests {
    private typealias Jobs = DeploymentScenario
    private static let set = "shop:jobs.yaml"

    private var scenario = DeploymentScenario(seed: 1)

    @Test("C37: An undo is refused if a deletion has overtaken its plan")
    mutating func deletionOvertakesUndo() {
        self.scenario.apply(Jobs.release(2, of: Jobs.pool))
        self.scenario.awaitEnd(as: .succeeded)
        self.scenario.apply(
            Jobs.release(3, of: Array(Jobs.pool.prefix(2))) + [(Jobs.pool[2], .delete)])
        self.scenario.simulation.run(for: .seconds(1))
        let refusal = self.scenario.refusalOfLateUndo(Jobs.pool[0])
        #expect(refusal?.hasPrefix("conflict") == true)
    }

    @Test("C41: A migration is not renamed just before its first run", arguments: [false, true])
    mutating func dueMigrationIsNotRenamed(isStaged: Bool) throws {
        var target = Jobs.release(
            2, of: [Jobs.migration], hasHost: false, after: isStaged ? Jobs.migration : nil)[0].1
        target.set = Self.set
        let blocker = isStaged ? Jobs.release(3, of: [Jobs.migration], hasHost: false) : []
        self.scenario.apply([(Jobs.newJob, target)] + blocker)
        self.scenario.simulation.run(for: .seconds(1))
        let refusal = self.scenario.refusal(of: [(try Key("renamed"), target)], pruning: Self.set)
        #expect(refusal?.contains("would repeat the work") == true)
    }

    @Test("C41: A set is not planned while an earlier deployment of it can still be reverted")
    mutating func planDoesNotOutlastRevert() {
        var stuck = Jobs.release(1, of: [Jobs.newJob], hasHost: false)
        stuck[0].1.set = Self.set
        self.scenario.options.revertsOnFailure = true
        self.scenario.apply(stuck)
        self.scenario.simulation.run(for: .seconds(1))
        // Only the last batch marks the dropped jobs, which would be refused in any case.
        let refusal = self.scenario.refusal(of: [], pruning: Self.set, isLast: false)
        #expect(refusal?.hasPrefix("inProgress") == true)
    }

    @Test("C32: A broken instance that a release replaces does not make that release fail")
    mutating func brokenInstanceIsReplaced() {
        let broken = Jobs.pool[1]
        self.scenario.options.minimumHealthyTime = ServiceCondition.minimumHealthyTime
        self.scenario.interfere(with: Jobs.pool[2], .stop)
        self.scenario.simulation.run(for: .seconds(6))
        for _ in 0..<3 {
            let token = self.scenario.simulation.chosen(broken)?.token
            self.scenario.simulation.endChild(of: broken, code: 1)
            _ = self.scenario.simulation.run(within: .seconds(20)) {
                $0.chosen(broken)?.token != token && $0.chosen(broken)?.isServing == true
            }
        }
        self.scenario.apply(Jobs.release(2, of: Array(Jobs.pool.prefix(2))))
        self.scenario.awaitEnd(as: .succeeded)
        #expect(self.scenario.simulation.violation == nil)
    }
}
