internal import Glibc
internal import NIOCore

/// Limits the memory and file descriptors that all proxied streams on this host use together.
///
/// Each socket has a flow control window, which is the number of bytes that its peer may send
/// before the socket has written them. Every window is at least `ProxyStreamFrame.initialWindow` bytes,
/// so no stream can block another. Any additional space comes from a shared pool of `poolBytes`.
///
/// Confined to the event loop of its `PortProxy`.
final class ProxyStreamResourceLimits {
    /// The part of the memory pool that the streams of one job use.
    ///
    /// A job cannot use more than it leaves free, so its stalled clients do not slow down other
    /// jobs.
    final class JobShare {
        fileprivate var bytes = 0
    }

    static let poolBytes = 32 * 1024 * 1024
    /// The divisor that limits one window to a fraction of the available pool, so that windows
    /// shrink as the pool is used up.
    private static let poolDivisor = 16
    /// The approximate memory overhead of a socket without buffered data, in bytes.
    private static let socketBytes = 8 * 1024
    /// The minimum drop in memory use that triggers `onMemoryFreed`, in bytes.
    private static let reportThresholdBytes = 4 * 1024 * 1024
    private static let reportInterval = TimeAmount.seconds(5)

    /// Called a few seconds after the streams have freed enough memory to be worth returning to the
    /// kernel.
    private let onMemoryFreed: () -> Void
    private(set) var freeBytes = ProxyStreamResourceLimits.poolBytes
    /// The number of bytes that are waiting to be written to sockets.
    private(set) var bufferedBytes = 0
    private(set) var socketCount = 0

    private let loop: any EventLoop
    /// A quarter of the process's file descriptor limit.
    ///
    /// Client sockets may use two quarters, and job sockets one more.
    let descriptorQuarter = sysconf(CInt(_SC_OPEN_MAX)) / 4
    /// The endpoints that hold more credit than the initial window.
    private var senders: [ObjectIdentifier: ProxySocketEndpoint] = [:]
    private var isReclaimScheduled = false
    private var peakBytes = 0
    private var isReportDue = false

    init(loop: any EventLoop, onMemoryFreed: @escaping () -> Void) {
        (self.loop, self.onMemoryFreed) = (loop, onMemoryFreed)
    }

    /// Reserves a file descriptor.
    ///
    /// Returns `false` if streams already use the given number of quarters of the process's limit.
    func addSocket(quarters: Int) -> Bool {
        guard self.socketCount < quarters * self.descriptorQuarter else { return false }
        self.socketCount += 1
        self.trackMemoryUse()
        return true
    }

    func removeSocket() {
        self.socketCount -= 1
        self.trackMemoryUse()
    }

    /// Adds `count` to the number of buffered bytes.
    ///
    /// A negative count means that bytes were freed.
    func addBuffered(_ count: Int) {
        self.bufferedBytes += count
        self.trackMemoryUse()
    }

    /// Resizes a flow control window within the limits of the memory pool.
    ///
    /// - Parameters:
    ///   - window: The current size of the window, in bytes.
    ///   - wanted: The requested size, in bytes.
    ///   - unused: The number of bytes that are neither granted nor buffered. The window shrinks by
    ///     at most this amount.
    ///   - share: The share of the job that the stream belongs to.
    /// - Returns: The new size of the window, in bytes.
    func resize(_ window: Int, to wanted: Int, unused: Int, in share: JobShare) -> Int {
        let available = self.freeBytes - share.bytes + window - ProxyStreamFrame.initialWindow
        let allowed = min(
            wanted, ProxyStreamFrame.maximumWindow,
            ProxyStreamFrame.initialWindow + available / Self.poolDivisor)
        let size = max(allowed, window - unused, ProxyStreamFrame.initialWindow)
        self.freeBytes -= size - window
        share.bytes += size - window
        return size
    }

    /// Schedules `sender` to release its unused credit within a second.
    ///
    /// Otherwise idle streams would exhaust the pool.
    func scheduleReclaim(_ sender: ProxySocketEndpoint) {
        self.senders[ObjectIdentifier(sender)] = sender
        guard !exchange(&self.isReclaimScheduled, with: true) else { return }
        self.loop.assumeIsolated().scheduleTask(in: .seconds(1)) {
            self.isReclaimScheduled = false
            for sender in exchange(&self.senders, with: [:]).values { sender.releaseUnusedCredit() }
        }
    }

    func cancelReclaim(_ sender: ProxySocketEndpoint) {
        self.senders[ObjectIdentifier(sender)] = nil
    }

    private var usedBytes: Int { self.bufferedBytes + self.socketCount * Self.socketBytes }

    private func trackMemoryUse() {
        self.peakBytes = max(self.peakBytes, self.usedBytes)
        guard self.peakBytes - self.usedBytes >= Self.reportThresholdBytes,
            !exchange(&self.isReportDue, with: true)
        else { return }
        self.loop.assumeIsolated().scheduleTask(in: Self.reportInterval) {
            self.isReportDue = false
            guard self.peakBytes - self.usedBytes >= Self.reportThresholdBytes else { return }
            self.peakBytes = self.usedBytes
            self.onMemoryFreed()
        }
    }
}
