import Testing

@testable import HoldfastDaemon

@Suite("Batches on an overloaded cluster")
struct AdaptiveBatchTests {
    /// Runs a batch in which a step times out if more than `capacity` steps are pending with it.
    private static func run(_ count: Int, capacity: Int) -> (
        completed: [Int], steps: Int, left: [Int]?
    ) {
        var (completed, steps, left) = ([Int](), 0, [Int]?.none)
        var pending: [(item: Int, done: (AdaptiveBatch.StepResult) -> Void)] = []
        AdaptiveBatch(concurrency: 128).run(Array(0..<count)) {
            pending.append(($0, $1))
        } then: {
            #expect(left == nil)
            left = $0
        }
        while !pending.isEmpty, steps < 10 * count {
            let round = pending
            pending = []
            steps += round.count
            for step in round {
                if round.count <= capacity { completed.append(step.item) }
                step.done(round.count <= capacity ? .completed : .timedOut)
            }
        }
        return (completed, steps, left)
    }

    @Test(
        "Every item completes once, and only the first rounds are repeated",
        arguments: [(128, 0), (50, 128), (8, 160)])
    func overload(capacity: Int, repeated: Int) {
        let result = Self.run(3001, capacity: capacity)
        #expect(result.completed.sorted() == Array(0..<3001) && result.left == [])
        #expect(result.steps == 3001 + repeated)
    }

    @Test(
        "Without any progress, the batch gives up after a few rounds",
        arguments: [(3001, 168), (1, 1)])
    func noProgress(count: Int, steps: Int) {
        let result = Self.run(count, capacity: 0)
        #expect(result.steps == steps && result.left?.sorted() == Array(0..<count))
    }

    @Test("Steps that complete synchronously finish the batch once")
    func synchronousSteps() {
        var finishCount = 0
        AdaptiveBatch(concurrency: 128).run(Array(0..<10_000)) {
            $1(.completed)
        } then: { _ in
            finishCount += 1
        }
        #expect(finishCount == 1)
    }
}
