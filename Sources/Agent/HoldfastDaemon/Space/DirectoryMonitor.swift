import HoldfastAPI
import HoldfastCore
import HoldfastNode
import HoldfastStorage
import HoldfastSystem
import NIOCore
import SystemPackage

/// Notices that a directory of the agent hangs or loses data, even if the cluster writes nothing (D6).
///
/// It only measures. The node decides what happens to the jobs. Confined to the API loop.
final class DirectoryMonitor {
    /// The probes of one directory, on a loop that may block.
    private final class Watch {
        let probe: DirectoryProbe
        let loop: any EventLoop
        /// The number of intervals for which the current probe has waited, or `nil` if there is none.
        ///
        /// Unlike a clock, this count does not advance while the whole process is stopped.
        var waited: Int?
        var isStalled: Bool { self.waited ?? 0 > 0 }

        init(_ probe: DirectoryProbe, on loop: any EventLoop) {
            (self.probe, self.loop) = (probe, loop)
        }
    }

    private static let interval = TimeAmount.seconds(2)
    /// The number of intervals for which jobs wait for the log directory.
    private static let dropLimit = 5

    private let node: APILoopNodeClient
    private let space: SpaceMonitor
    private let data: Watch
    private let logs: Watch
    private var logProgress = 0
    /// The losses of the last ten minutes or more, and the time of the latest.
    private var loss: (total: LogWriteStatistics.Loss, at: NIODeadline)?

    init(_ node: APILoopNodeClient, _ space: SpaceMonitor, data: DirectoryProbe) {
        (self.node, self.space) = (node, space)
        self.data = Watch(data, on: node.dataLoop)
        self.logs = Watch(DirectoryProbe(node.logs.directory), on: node.logs.loop)
    }

    /// Probes the directories for the life of the process.
    func run() {
        self.node.loop.assumeIsolated().scheduleTask(in: Self.interval, self.run)
        for watch in [self.data, self.logs] { self.advance(watch) }
        // The probe may wait behind many reads and writes, each of which is merely slow.
        let progress = self.node.logs.statistics.progress.load(ordering: .relaxed)
        if exchange(&self.logProgress, with: progress) != progress { self.logs.waited = 0 }
        if self.data.isStalled { self.node.submit(.dataProbeStalled(true)) }
        self.reportStalls()
        self.reportLoss()
    }

    private func advance(_ watch: Watch) {
        watch.waited = watch.waited.map { $0 + 1 } ?? 0
        guard watch.waited == 0 else { return }
        let probe = watch.probe
        watch.loop.submit { probe.run() }.hop(to: self.node.loop).assumeIsolated().whenSuccess {
            error in
            if watch === self.data, watch.isStalled { self.node.submit(.dataProbeStalled(false)) }
            watch.waited = nil
            self.reportStalls()
            let isStoreMissing = Errno(rawValue: error) == .staleNFSFileHandle
            // Another error does not show whether the store is there.
            if watch === self.data, isStoreMissing || error == 0 {
                self.space.isStoreMissing = isStoreMissing
            }
            let text =
                watch === self.data && self.space.isStoreMissing
                ? "the store in \(probe.directory) was deleted, replaced or unmounted, so this host loses its writes when "
                    + "its agent restarts; mount it again, or run 'holdfast backup FILE' now"
                : "cannot use \(probe.directory): \(Errno(rawValue: error).fragment); check the disk and the kernel log"
            self.node.setWarnings(.disk, error == 0 ? [] : [text], about: probe.directory)
        }
    }

    private func reportStalls() {
        let stalled = self.logs.isStalled ? self.logs.probe.directory : nil
        let before = exchange(&self.node.stalledDirectory, with: stalled)
        guard stalled != nil || before != nil else { return }
        if stalled == nil || before == nil { self.node.send(.directoryStalled(stalled != nil)) }
        self.node.logs.setDropping(self.logs.waited ?? 0 >= Self.dropLimit)
    }

    private func reportLoss() {
        let (now, isFirst) = (self.node.loop.now, self.loss == nil)
        guard var loss = self.node.logs.statistics.takeLoss() else {
            if let last = self.loss?.at, now > last + TimeAmount(HostDiagnosis.reportingPeriod) {
                (self.loss, self.node.lostOutputWarning) = (nil, nil)
            }
            return
        }
        loss.byteCount += self.loss?.total.byteCount ?? 0
        self.loss = (loss, now)
        let text = "job output or events for \(self.logs.probe.directory): \(loss.cause)"
        self.node.lostOutputWarning = "recently dropped \(loss.byteCount) bytes of " + text
        guard isFirst else { return }
        self.node.recordEvent(
            ClusterEventLogEntry(kind: .warning, text: "dropping " + text), at: WallClock.read())
    }
}
