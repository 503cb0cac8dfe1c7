import CHoldfastLinux
import Glibc
import Synchronization

/// Reports the exits of processes that are not children of this process.
///
/// One thread polls all of their pidfds.
package final class ProcessExitWatcher: Sendable {
    package enum WatchResult: Equatable, Sendable {
        case watching
        /// The process has already exited.
        case alreadyExited
        /// The pidfd could not be opened or polled.
        ///
        /// Retry later.
        case failed(SystemCallFailure)
    }

    private let epoll: Int32
    private let wakeUp: Int32
    private let descriptors = Mutex([UInt64: OwnedDescriptor]())
    private let onExit: @Sendable (UInt64) -> Void
    private static let wakeUpID = UInt64.max
    private static let batchSize = 64

    /// Creates a watcher without starting its thread.
    ///
    /// - Parameter onExit: Called on the watcher's thread with the ID that was passed to `watch`.
    /// - Throws: `SystemCallFailure` if the epoll instance or its eventfd cannot be set up.
    package init(_ onExit: @escaping @Sendable (UInt64) -> Void) throws(SystemCallFailure) {
        self.onExit = onExit
        self.epoll = try SystemCallFailure.check("epoll_create1", holdfast_epoll_create())
        self.wakeUp = try SystemCallFailure.check("eventfd", holdfast_eventfd_create())
        try SystemCallFailure.check(
            "epoll_ctl", holdfast_epoll_add(self.epoll, self.wakeUp, Self.wakeUpID, false))
    }

    /// Starts the thread, which retains this object until `stop` is called.
    package func start() -> Bool {
        DetachedThread.start { self.run() }
    }

    package func stop() {
        var one: UInt64 = 1
        _ = write(self.wakeUp, &one, MemoryLayout<UInt64>.size)
    }

    /// Starts watching the process with exactly this PID and start time.
    package func watch(_ processID: Int32, startTicks: UInt64, as id: UInt64) -> WatchResult {
        do throws(SystemCallFailure) {
            let pidfd = try ProcStat.openPidFD(processID, startTicks: startTicks)
            try self.descriptors.withLock { descriptors throws(SystemCallFailure) in
                try SystemCallFailure.check(
                    "epoll_ctl",
                    holdfast_epoll_add(self.epoll, pidfd.rawValue ?? -1, id, false))
                descriptors[id] = pidfd
            }
            return .watching
        } catch {
            return error.errorNumber == ESRCH ? .alreadyExited : .failed(error)
        }
    }

    private func run() {
        var events = [holdfast_event](repeating: holdfast_event(), count: Self.batchSize)
        while true {
            let count = events.withUnsafeMutableBufferPointer { buffer in
                holdfast_epoll_wait(self.epoll, buffer.baseAddress, Int32(buffer.count), -1)
            }
            for event in events.prefix(max(0, Int(count))) {
                if event.data == Self.wakeUpID { return }
                let descriptor = self.descriptors.withLock { $0.removeValue(forKey: event.data) }
                guard let fd = descriptor?.rawValue else { continue }
                _ = holdfast_epoll_remove(self.epoll, fd)
                self.onExit(event.data)
            }
        }
    }

    deinit {
        close(self.wakeUp)
        close(self.epoll)
    }
}
