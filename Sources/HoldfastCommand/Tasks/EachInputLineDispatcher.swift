internal import Glibc
internal import HoldfastAPI
internal import Synchronization

/// Distributes the input lines of `holdfast each` to worker threads, and prints their output in
/// input order.
final class EachInputLineDispatcher: Sendable {
    enum Outcome {
        case succeeded
        case failed(String)
        /// The host was lost, so the command may have run in part or in full.
        case lost(String)
        case notStarted
    }

    private struct State {
        /// The indexes of the lines that have yet to run, as a stack with the next line last.
        var pending: [Int]
        var runningCount = 0
        var output: [Int: [UInt8]] = [:]
        var lossCounts: [Int: UInt] = [:]
        /// The indexes of finished lines whose output is waiting for earlier lines to finish.
        var finished: Set<Int> = []
        var nextIndexToPrint = 0
        var failedCount = 0

        mutating func print(_ index: Int) {
            Output.write(self.output.removeValue(forKey: index) ?? [])
        }
    }

    let lines: [String]
    private let retries: UInt
    private let state: Mutex<State>

    init(_ lines: [String], retries: UInt) {
        self.lines = lines
        self.retries = retries
        self.state = Mutex(State(pending: lines.indices.reversed()))
    }

    /// Returns the index of the next line to run, or `nil` if none remains or the command was
    /// interrupted.
    ///
    /// Blocks while another worker may still return a line to the queue.
    func nextLine() -> Int? {
        while TerminationSignalRecorder.exitStatus == nil {
            let (index, isDone) = self.state.withLock { state in
                let index = state.pending.popLast()
                if index != nil { state.runningCount += 1 }
                return (index, state.runningCount == 0)
            }
            guard index == nil, !isDone else { return index }
            usleep(20_000)
        }
        return nil
    }

    func appendOutput(_ bytes: [UInt8], to index: Int) {
        self.state.withLock { $0.output[index, default: []] += bytes }
    }

    func complete(_ index: Int, _ end: Outcome) {
        func report(_ text: String) {
            Output.error(
                TerminalSanitizer.sanitize(
                    "holdfast: line \(index + 1), '\(self.lines[index].prefix(60))': \(text)"))
        }
        self.state.withLock { state in
            state.runningCount -= 1
            switch end {
            case .notStarted: return state.pending.append(index)
            case .lost(let reason) where state.lossCounts[index, default: 0] < self.retries:
                report("\(reason); retrying")
                state.lossCounts[index, default: 0] += 1
                state.output[index] = nil
                return state.pending.append(index)
            case .lost(let reason), .failed(let reason):
                report(reason)
                state.failedCount += 1
            case .succeeded: break
            }
            state.finished.insert(index)
            while let next = state.finished.remove(state.nextIndexToPrint) {
                state.print(next)
                state.nextIndexToPrint += 1
            }
        }
    }

    /// Prints the output that is still buffered behind lines that never ran.
    ///
    /// - Returns: The number of lines that failed, and the number that did not run.
    func finish() -> (failed: Int, left: Int) {
        self.state.withLock { state in
            for index in state.finished.sorted() { state.print(index) }
            return (state.failedCount, state.pending.count)
        }
    }
}
