import Glibc
import HoldfastLinux
import NIOCore

/// Runs work that may block indefinitely on other threads, so that the API loop never waits for it.
///
/// A user can make a read of `/proc/PID/stat`, `cmdline` or `environ` hang for their own process,
/// and a file system can hang too. A blocked thread cannot be canceled. Work is therefore divided
/// into lanes, and a lane with blocked threads delays no other lane.
///
/// A lane starts its items in order. It starts the next item when the previous one has finished or
/// has run for `stallTimeout`.
///
/// Confined to the API loop.
final class BlockingWorkPool {
    enum Lane: Hashable {
        /// The lane for the API requests of one user.
        case requests(user: UInt32)
        /// The lane for reading the command lines of one user's lock holders.
        case commands(user: UInt32)
        case boundProcesses
        case timeZones
        case hostName
        /// The lane for measuring the processor and memory use of runs.
        case usage
        /// One of the lanes for rehearsing launches on this host.
        case rehearsals(Int)
        /// The lane for collecting the prerequisites of many jobs, which never blocks.
        case prerequisiteSurveys

        /// Whether an unprivileged user can create this lane.
        ///
        /// Such lanes share a limit, because one person may have many user IDs.
        fileprivate var isUnprivileged: Bool {
            switch self {
            case .requests(let user), .commands(let user): user != 0 && user != getuid()
            case .boundProcesses, .timeZones, .hostName, .usage, .rehearsals,
                .prerequisiteSurveys:
                false
            }
        }

        fileprivate var threadLimit: Int { self.isUnprivileged ? 4 : 32 }
    }

    private final class Item {
        /// Starts the item's thread and returns whether the thread was created.
        var start: (() -> Bool)?
        /// Reports a timeout to the caller.
        ///
        /// It is `nil` once the caller has a result.
        var expire: (() -> Void)?
        var timeout: Scheduled<Void>?
        var stallTimer: Scheduled<Void>?
    }

    private final class LaneState {
        var queue = CircularBuffer<Item>()
        /// The running item that the rest of the queue waits for.
        var current: Item?
        var threadCount = 0
    }

    static let defaultTimeout = TimeAmount.seconds(5)
    private static let stallTimeout = TimeAmount.milliseconds(250)
    /// The maximum number of threads of all unprivileged lanes together.
    private static let unprivilegedThreadLimit = 256
    /// The maximum number of waiting items in an unprivileged lane.
    private static let queueLimit = 1024

    private let loop: any EventLoop
    private var lanes: [Lane: LaneState] = [:]
    private var unprivilegedThreadCount = 0

    init(loop: any EventLoop) { self.loop = loop }

    /// Runs `work` on another thread, and then calls `completion` once, in a later loop iteration.
    ///
    /// The result is `nil` if `timeout` elapses first or the lane is full. After a timeout, work
    /// that has started continues, and work that has not started is dropped.
    func run<Value: Sendable>(
        in lane: Lane, timeout: TimeAmount? = BlockingWorkPool.defaultTimeout,
        _ work: @escaping @Sendable () -> Value, then completion: @escaping (Value?) -> Void
    ) {
        let state = self.lanes[lane] ?? LaneState()
        guard !lane.isUnprivileged || state.queue.count < Self.queueLimit else {
            return self.loop.assumeIsolated().execute { completion(nil) }
        }
        let item = Item()
        item.expire = { completion(nil) }
        item.start = { [loop = self.loop] in
            let finish = NIOLoopBound<(Value) -> Void>(
                { value in
                    self.finish(item, in: lane)
                    if item.expire.take() != nil { completion(value) }
                }, eventLoop: loop)
            return DetachedThread.start {
                let value = work()
                loop.execute { finish.value(value) }
            }
        }
        item.timeout = timeout.map {
            self.loop.assumeIsolated().scheduleTask(in: $0) { self.expire(item, in: lane) }
        }
        state.queue.append(item)
        self.lanes[lane] = state
        self.advance(lane)
    }

    private func advance(_ lane: Lane) {
        guard let state = self.lanes[lane] else { return }
        while let first = state.queue.first, first.expire == nil { state.queue.removeFirst() }
        guard let item = state.queue.first else {
            if state.threadCount == 0 { self.lanes[lane] = nil }
            return
        }
        guard state.current == nil, state.threadCount < lane.threadLimit else { return }
        let hasCapacity =
            !lane.isUnprivileged || self.unprivilegedThreadCount < Self.unprivilegedThreadLimit
        // If no thread is available, the lane tries again after `stallTimeout`.
        if hasCapacity, item.start?() == true {
            item.start = nil
            state.queue.removeFirst()
            state.threadCount += 1
            if lane.isUnprivileged { self.unprivilegedThreadCount += 1 }
        }
        state.current = item
        item.stallTimer = self.loop.assumeIsolated().scheduleTask(in: Self.stallTimeout) {
            state.current = nil
            self.advance(lane)
        }
    }

    private func finish(_ item: Item, in lane: Lane) {
        guard let state = self.lanes[lane] else { return }
        item.timeout?.cancel()
        item.stallTimer?.cancel()
        if state.current === item { state.current = nil }
        state.threadCount -= 1
        if lane.isUnprivileged { self.unprivilegedThreadCount -= 1 }
        self.advance(lane)
    }

    private func expire(_ item: Item, in lane: Lane) {
        let report = item.expire.take()
        item.start = nil
        self.advance(lane)
        report?()
    }
}
