import HoldfastCore
import HoldfastLinux
import HoldfastNode
import HoldfastRecords
import Logging
import NIOCore

/// Watches the processes that entries are bound to, and reports their exits to the node (C5).
///
/// Confined to the API loop.
package final class BoundProcessWatcher {
    private let node: APILoopNodeClient
    private let logger: Logger
    private var watch: ProcessExitWatcher?
    private var identities: [UInt64: ProcessIdentity] = [:]
    private var lastWatchID: UInt64 = 0
    private let bootID = BootID.current

    private static let retryDelay = TimeAmount.seconds(1)

    init(node: APILoopNodeClient, logger: Logger) {
        self.node = node
        self.logger = logger
        let bound = NIOLoopBoundBox<BoundProcessWatcher?>(nil, eventLoop: node.loop)
        do throws(SystemCallFailure) {
            let watch = try ProcessExitWatcher { [loop = node.loop] watchID in
                loop.execute { bound.value?.didExit(watchID) }
            }
            if watch.start() { self.watch = watch }
        } catch {
            logger.error(
                "cannot watch processes, so 'kv put --while-pid' is unavailable on this host",
                metadata: ["cause": "\(error)"])
        }
        bound.value = self
    }

    /// Returns the identity by which an entry is bound to a process, or `nil` if this host cannot
    /// watch processes.
    func identity(of status: ProcStat) -> ProcessIdentity? {
        guard self.watch != nil, let boot = self.bootID else { return nil }
        return ProcessIdentity(
            bootID: boot, processID: status.processID, startTicks: status.startTicks)
    }

    func startWatching(_ process: ProcessIdentity) {
        self.lastWatchID += 1
        let watchID = self.lastWatchID
        guard process.bootID == self.bootID else { return self.reportExit(process) }
        self.identities[watchID] = process
        guard let watch = self.watch else { return self.retryLater(watchID) }
        self.node.blocking.run(in: .boundProcesses, timeout: nil) {
            watch.watch(process.processID, startTicks: process.startTicks, as: watchID)
        } then: {
            self.didStartWatching($0, process, watchID)
        }
    }

    private func didStartWatching(
        _ result: ProcessExitWatcher.WatchResult?, _ process: ProcessIdentity, _ watchID: UInt64
    ) {
        switch result {
        case .watching: break
        case .alreadyExited: self.didExit(watchID)
        case .failed(let failure):
            self.logger.warning(
                "cannot watch the process that a value is bound to; retrying",
                metadata: ["process": "\(process.processID)", "cause": "\(failure)"])
            self.retryLater(watchID)
        case nil: self.retryLater(watchID)
        }
    }

    private func retryLater(_ watchID: UInt64) {
        guard let process = self.identities.removeValue(forKey: watchID) else { return }
        let bound = NIOLoopBound(self, eventLoop: self.node.loop)
        self.node.loop.scheduleTask(in: Self.retryDelay) { bound.value.startWatching(process) }
    }

    private func didExit(_ watchID: UInt64) {
        guard let process = self.identities.removeValue(forKey: watchID) else { return }
        self.reportExit(process)
    }

    /// Reports an exit to the node in a later loop iteration, never from within the call that
    /// requested the watch.
    private func reportExit(_ process: ProcessIdentity) {
        let bound = NIOLoopBound(self.node, eventLoop: self.node.loop)
        self.node.loop.execute { bound.value.send(.processExited(process)) }
    }
}
