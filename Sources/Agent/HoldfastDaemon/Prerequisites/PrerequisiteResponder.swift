import HoldfastCore
import HoldfastRecords
import HoldfastSpec
import NIOCore

/// Rehearses launches for other hosts and for this one, on the threads of a `BlockingWorkPool`.
///
/// A file system or the user database can hang. The launches are therefore rehearsed in groups,
/// such as all of one user with paths below /mnt/nfs. A group that hangs is skipped until its
/// thread returns, so it occupies no further threads and hides no other group.
///
/// Confined to the API loop.
final class PrerequisiteResponder {
    typealias Inspect = @Sendable ([RehearsedLaunch]) -> [[PrerequisiteQuery.Problem]?]

    /// The user of some launches, and the first two names of each of their paths.
    private struct Group: Hashable {
        var user: String?
        var places: Set<[Substring]> = []
    }

    /// The maximum number of groups that hang.
    private static let maxHungCount = 64
    /// The number of runners that work at once.
    private static let laneCount = 4

    private let pool: BlockingWorkPool
    private let loop: any EventLoop
    private let timeout: TimeAmount
    private let passLifetime: TimeAmount
    /// The number of threads that have outlived their query, by group.
    private var hungGroups: [Group: Int] = [:]
    /// When the pass of each launch expires.
    private var passes: [RehearsedLaunch: NIODeadline] = [:]
    private var nextSweep = NIODeadline.distantPast
    private var startCount = 0

    /// Creates a responder that answers every query within `timeout`.
    init(
        pool: BlockingWorkPool, loop: any EventLoop, timeout: TimeAmount = .seconds(2),
        passLifetime: TimeAmount = .minutes(10)
    ) {
        self.pool = pool
        self.loop = loop
        self.timeout = timeout
        self.passLifetime = passLifetime
    }

    /// Rehearses the launches of a query with `inspect`, and calls `completion` once.
    func answer(
        _ query: PrerequisiteQuery, using inspect: @escaping Inspect,
        _ completion: @escaping (PrerequisiteQuery.Answer) -> Void
    ) {
        let now = NIODeadline.now()
        self.dropExpiredPasses(at: now)
        var answer = PrerequisiteQuery.Answer()
        var groups: [Group: [Int]] = [:]
        for (index, launch) in query.launches.enumerated() {
            if query.acceptsRecentPass, now < self.passes[launch] ?? .distantPast {
                answer.verdicts[index] = []
            } else if self.hungGroups.count < Self.maxHungCount {
                let group = Self.group(of: launch)
                if self.hungGroups[group] == nil { groups[group, default: []].append(index) }
            }
        }
        guard !groups.isEmpty else { return completion(answer) }
        var pending = Set(groups.keys)
        var hasTimedOut = false
        let timer = self.loop.assumeIsolated().scheduleTask(in: self.timeout) {
            hasTimedOut = true
            for group in pending { self.hungGroups[group, default: 0] += 1 }
            completion(answer)
        }
        for (group, indices) in groups {
            let launches = indices.map { query.launches[$0] }
            self.startCount = (self.startCount + 1) % Self.laneCount
            self.pool.run(in: .rehearsals(self.startCount), timeout: nil) {
                inspect(launches)
            } then: { verdicts in
                for (index, problems) in zip(indices, verdicts ?? []) {
                    answer.verdicts[index] = problems
                    self.note(
                        problems, of: query.launches[index], keepsPass: query.acceptsRecentPass)
                }
                guard !hasTimedOut else {
                    let count = self.hungGroups[group, default: 1] - 1
                    self.hungGroups[group] = count > 0 ? count : nil
                    return
                }
                pending.remove(group)
                guard pending.isEmpty else { return }
                timer.cancel()
                completion(answer)
            }
        }
    }

    /// Notes a verdict, of which only the passes of defined jobs are kept, because their number is bounded.
    private func note(
        _ problems: [PrerequisiteQuery.Problem]?, of launch: RehearsedLaunch, keepsPass: Bool
    ) {
        guard let problems else { return }
        if !problems.isEmpty {
            self.passes[launch] = nil
        } else if keepsPass {
            self.passes[launch] = .now() + self.passLifetime
        }
    }

    private func dropExpiredPasses(at now: NIODeadline) {
        guard now >= self.nextSweep else { return }
        self.passes = self.passes.filter { now < $0.value }
        self.nextSweep = now + self.passLifetime
    }

    private static func group(of launch: RehearsedLaunch) -> Group {
        let places = launch.paths.map { Array($0.split(separator: "/").prefix(2)) }
        return Group(user: launch.spec?.user, places: Set(places))
    }
}
