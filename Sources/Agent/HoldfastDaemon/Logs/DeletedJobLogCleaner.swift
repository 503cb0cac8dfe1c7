import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import NIOCore

/// Removes the logs of deleted jobs after two days, and the oldest ones sooner if there are many.
///
/// Confined to the API loop.
final class DeletedJobLogCleaner {
    private static let retainedCount = 1000
    /// The lower bound protects the log of a job that is newer than the list of jobs.
    private static let ages = Duration.seconds(60)..<Duration.seconds(2 * 86_400)
    /// The number of new logs that makes a cleanup due before the hourly one.
    private static let growthLimit = 100

    private let context: APIServiceContext
    private var nextCleanup = NIODeadline.distantPast
    /// The number of logs after the last cleanup, or 0 if that had to leave too many.
    private var logCount = 0

    init(_ context: APIServiceContext) { self.context = context }

    /// Checks once a minute whether a cleanup is due, for the life of the process.
    func run() {
        let (loop, logs) = (self.context.node.loop, self.context.node.logs)
        loop.assumeIsolated().scheduleTask(in: .minutes(1)) {
            logs.loop.submit { logs.fileNames.count }.hop(to: loop).assumeIsolated().whenSuccess {
                let isDue = loop.now >= self.nextCleanup || $0 >= self.logCount + Self.growthLimit
                if $0 > 0, isDue { self.clean() }
                self.run()
            }
        }
    }

    private func clean() {
        let node = self.context.node
        self.context.refreshAll { isComplete in
            // Without a quorum or a cluster, the cache may lack jobs that exist.
            guard isComplete, node.cache.health.status.quorum.isAvailable else { return }
            let (jobs, logs) = (
                node.cache.keys.compactMap { $1.record.job == nil ? nil : $0 }
                    + node.cache.unreadable.all.compactMap(\.jobKey), node.logs
            )
            self.nextCleanup = node.loop.now + .hours(1)
            logs.loop.submit {
                let hasMore = logs.deleteLogs(
                    except: jobs, keeping: Self.retainedCount, ages: Self.ages)
                return hasMore ? 0 : logs.fileNames.count
            }.hop(to: node.loop).assumeIsolated().whenSuccess { self.logCount = $0 }
        }
    }
}
