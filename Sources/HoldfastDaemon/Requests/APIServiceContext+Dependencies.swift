import HoldfastAPI
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastSpec

extension APIServiceContext {
    /// The maximum number of dependencies that are read at a time.
    private static let dependencyReadConcurrency = 128

    /// Calls `body` if the dependencies of `jobs` exist and form no cycle, and otherwise `onFailure`.
    ///
    /// The other jobs that they reach are read from a quorum, because the cache may be incomplete.
    /// If there are none, the callback runs before this method returns.
    ///
    /// - Returns: A function that cancels the check, or the work that `body` has started.
    func checkDependencies(
        of jobs: [(Key, JobSpec)], onFailure: @escaping (APIFailure) -> Void,
        then body: @escaping () -> Cancellation
    ) -> Cancellation {
        guard jobs.contains(where: { !$0.1.dependencies.isEmpty }) else { return body() }
        var graph = DependencyGraph(jobs)
        var (isCancelled, cancelBody) = (false, Cancellation?.none)
        func advance() {
            guard !isCancelled else { return }
            let keys = Array(graph.unresolvedKeys.prefix(Self.dependencyReadConcurrency))
            guard !keys.isEmpty else {
                if let problem = graph.problems.first { return onFailure(APIFailure(problem)) }
                cancelBody = body()
                return
            }
            var (remaining, unreadKey) = (keys.count, Key?.none)
            for key in keys {
                self.node.request(.read(key)) { response in
                    if case .chosen(let record) = response {
                        graph.resolve(key, as: record?.job.map { .init($0.spec) } ?? .missing)
                    } else {
                        unreadKey = key
                    }
                    remaining -= 1
                    guard remaining == 0 else { return }
                    guard let unreadKey else { return advance() }
                    onFailure(self.failure("cannot check the dependency '\(unreadKey)'", .noQuorum))
                }
            }
        }
        advance()
        return {
            isCancelled = true
            cancelBody?()
        }
    }
}

extension APIFailure {
    fileprivate init(_ problem: DependencyGraph.Problem) {
        self.init(
            status: 409, summary: "cannot apply job '\(problem.key)'", why: problem.reason,
            next: "\(problem.remedy); nothing was changed", exit: .badData)
    }
}
