/// Runs one step for each item of a list, and lowers the concurrency when the steps time out.
///
/// A step's timeout includes the time that it waits behind other steps. On an overloaded cluster, a
/// fixed concurrency would therefore make every step time out.
///
/// After a timeout, no step starts until all pending steps have ended. The batch then continues at
/// a quarter of the concurrency. It gives up if no step completes even at `minConcurrency`.
final class AdaptiveBatch {
    enum StepResult {
        case completed
        /// The step must run again.
        case timedOut
    }

    typealias Step = (_ item: Int, _ done: @escaping (StepResult) -> Void) -> Void

    static let minConcurrency = 8

    private var concurrency: Int
    private var hasGivenUp = false

    init(concurrency: Int) { self.concurrency = concurrency }

    /// Runs `step` until it has completed for all items, or the batch has given up.
    ///
    /// `step` may complete synchronously. `finish` receives the items that are not complete.
    func run(_ items: [Int], _ step: @escaping Step, then finish: @escaping ([Int]) -> Void) {
        guard !items.isEmpty, !self.hasGivenUp else { return finish(items) }
        let window = min(self.concurrency, items.count)
        var (next, inFlight, timedOut, isDispatching) = (0, 0, [Int](), false)
        func dispatch() {
            guard !isDispatching else { return }
            isDispatching = true
            while next < items.count, inFlight < window, timedOut.isEmpty {
                let item = items[next]
                next += 1
                inFlight += 1
                step(item) {
                    inFlight -= 1
                    if $0 == .timedOut { timedOut.append(item) }
                    dispatch()
                }
            }
            isDispatching = false
            guard inFlight == 0 else { return }
            guard !timedOut.isEmpty else { return finish([]) }
            self.hasGivenUp = timedOut.count == next && window <= Self.minConcurrency
            self.concurrency = max(Self.minConcurrency, window / 4)
            self.run(timedOut + items[next...], step, then: finish)
        }
        dispatch()
    }
}
