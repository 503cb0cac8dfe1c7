import HoldfastSpec
import NIOCore

/// Answers queries about this host's prerequisites on the threads of a `BlockingWorkPool`.
///
/// A file system or the user database can hang. The prerequisites are therefore checked in groups,
/// such as all paths below /mnt/nfs. A group that hangs is skipped until its thread returns, so it
/// occupies no further threads and hides no other group.
///
/// Confined to the API loop.
final class PrerequisiteResponder {
    typealias Inspect = @Sendable ([Prerequisite]) -> [PrerequisiteQuery.Problem?]

    /// The maximum number of groups in one query, and of groups that hang.
    private static let maxGroupCount = 64

    private let pool: BlockingWorkPool
    private let loop: any EventLoop
    private let timeout: TimeAmount
    /// The number of threads that have outlived their query, by group.
    private var hungGroups: [String: Int] = [:]

    /// Creates a responder that answers every query within `timeout`.
    init(pool: BlockingWorkPool, loop: any EventLoop, timeout: TimeAmount = .seconds(2)) {
        self.pool = pool
        self.loop = loop
        self.timeout = timeout
    }

    /// Checks prerequisites with `inspect`, and calls `completion` once.
    func answer(
        _ query: [Prerequisite], using inspect: @escaping Inspect,
        _ completion: @escaping (PrerequisiteQuery.Answer) -> Void
    ) {
        let all = Self.groups(of: query)
        let groups = all.filter {
            self.hungGroups[$0.key] == nil && self.hungGroups.count < Self.maxGroupCount
        }
        var answer = PrerequisiteQuery.Answer(isComplete: groups.count == all.count)
        guard !groups.isEmpty else { return completion(answer) }
        var (pending, hasTimedOut) = (Set(groups.keys), false)
        let timer = self.loop.assumeIsolated().scheduleTask(in: self.timeout) {
            hasTimedOut = true
            answer.isComplete = false
            for name in pending { self.hungGroups[name, default: 0] += 1 }
            completion(answer)
        }
        for (name, indices) in groups {
            let prerequisites = indices.map { query[$0] }
            self.pool.run(in: .prerequisites, timeout: nil) {
                inspect(prerequisites)
            } then: { problems in
                guard !hasTimedOut else {
                    let count = self.hungGroups[name, default: 1] - 1
                    self.hungGroups[name] = count > 0 ? count : nil
                    return
                }
                for (index, problem) in zip(indices, problems ?? []) {
                    answer.problems[index] = problem
                }
                pending.remove(name)
                guard pending.isEmpty else { return }
                timer.cancel()
                completion(answer)
            }
        }
    }

    /// Groups the indices of prerequisites by the first two names of their paths, or by fewer names
    /// if there would be too many groups.
    private static func groups(of query: [Prerequisite]) -> [String: [Int]] {
        let paths = query.map { Self.path(of: $0).split(separator: "/", maxSplits: 2) }
        for depth in [2, 1] {
            let groups = Dictionary(grouping: query.indices) {
                paths[$0].prefix(depth).joined(separator: "/")
            }
            if groups.count <= Self.maxGroupCount { return groups }
        }
        return ["": Array(query.indices)]
    }

    /// Returns a path on the file system that a check is most likely to block on.
    private static func path(of prerequisite: Prerequisite) -> String {
        switch prerequisite {
        case .user, .group, .account: "/etc/passwd"
        case .variable, .controller: "/sys"
        case .directory(let path), .scriptProgram(let path), .file(let path), .sharedFile(let path):
            path
        case .networkState(let name): "/var/lib/" + name
        case .program(let name, let searchPath, let directory):
            name.hasPrefix("/") ? name : directory ?? searchPath ?? "/usr/bin"
        }
    }
}
