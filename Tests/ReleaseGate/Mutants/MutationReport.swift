import Glibc
import HoldfastCore
import HoldfastSimulation
import Synchronization

/// Runs the mutation tests and prints a table of the invariant that detected each mutant.
enum MutationReport {
    /// The result of one mutation test.
    private struct Row: Sendable {
        let test: MutationTest
        let detection: MutationTest.Detection?
        /// The violation that the same seed produced with the mutant disabled.
        ///
        /// It must be `nil`.
        let controlViolation: Violation?
        let duration: Duration

        init(_ test: MutationTest) {
            let start = ContinuousClock.now
            self.test = test
            self.detection = test.detectMutant()
            self.controlViolation = self.detection.flatMap { test.runControl($0.seed) }
            self.duration = .now - start
        }

        var isDetectedAsExpected: Bool {
            guard let rule = self.detection?.violation.rule else { return false }
            return self.test.expectedInvariants.contains(rule)
        }
    }

    /// Keeps the lines of one result together.
    private static let output = Mutex(())

    /// Runs the tests on all CPUs and prints each result at once, so that a slow test hides no other.
    ///
    /// - Parameter mutants: The mutants to test. If the array is empty, all mutants are tested.
    /// - Returns: `true` if every mutant was detected and every control run passed.
    static func print(only mutants: [Mutant]) async -> Bool {
        Self.printRow("mutant", "detected by", "seed", "seconds", "test")
        let tests = MutationTest.all.filter { mutants.isEmpty || mutants.contains($0.mutant) }
        let allPassed = await withTaskGroup(of: Bool.self) { group in
            for test in tests {
                // The task that awaits the results would get no thread until the last test has begun.
                group.addTask {
                    let row = Row(test)
                    Self.output.withLock { _ in Self.print(row, isDetailed: !mutants.isEmpty) }
                    fflush(nil)
                    return row.isDetectedAsExpected && row.controlViolation == nil
                }
            }
            return await group.reduce(true) { $0 && $1 }
        }
        if mutants.isEmpty { Self.printTotals() }
        return allPassed
    }

    private static func print(_ row: Row, isDetailed: Bool) {
        let test = row.test
        let seconds = "\(row.duration.components.seconds)"
        guard let detection = row.detection else {
            return Self.printRow(
                "\(test.mutant)", "NOTHING", "\(test.maxSeeds)", seconds, "\(test.kind)")
        }
        let rule = detection.violation.rule.rawValue
        let verdict = row.isDetectedAsExpected ? rule : "WRONG \(rule)"
        Self.printRow("\(test.mutant)", verdict, "\(detection.seed)", seconds, "\(test.kind)")
        if isDetailed { Swift.print("  \(detection.violation)") }
        if let violation = row.controlViolation {
            Swift.print("  without the mutant: \(violation)")
        }
    }

    private static func printTotals() {
        var randomized = 0
        var scenarios = 0
        var units = 0
        for test in MutationTest.all {
            switch test.kind {
            case .randomized, .sequences: randomized += 1
            case .scenario: scenarios += 1
            case .unit: units += 1
            }
        }
        let simulated = Set(MutationTest.all.filter { !$0.kind.isUnit }.map(\.mutant)).count
        let mutantCount = Mutant.allCases.count
        Swift.print(
            "\(mutantCount) mutants, \(mutantCount - simulated) with only unit tests; "
                + "\(MutationTest.all.count) tests: randomized \(randomized), scenario \(scenarios), "
                + "unit \(units)")
    }

    private static func printRow(_ columns: String...) {
        let widths = [32, 13, 8, 9, 0]
        var text = ""
        for (column, width) in zip(columns, widths) {
            text += column + String(repeating: " ", count: max(0, width - column.utf8.count))
        }
        Swift.print(text)
    }
}
