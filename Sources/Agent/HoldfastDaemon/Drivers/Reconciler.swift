import HoldfastCore
import HoldfastNode

/// Calls a controller's `reconcile` when it is due, once the node has reported its current health.
///
/// All inputs that arrive until then share the call. Confined to the API loop.
final class Reconciler {
    private let node: APILoopNodeClient
    private let nextWakeUp: (EventTime) -> Duration?
    private let reconcile: (EventTime) -> Void
    private lazy var timer = WakeUpTimer(loop: self.node.loop) { self.wake() }
    private var isRefreshing = false

    init(
        _ node: APILoopNodeClient, nextWakeUp: @escaping (EventTime) -> Duration?,
        reconcile: @escaping (EventTime) -> Void
    ) {
        (self.node, self.nextWakeUp, self.reconcile) = (node, nextWakeUp, reconcile)
    }

    /// Must be called after each input of the controller.
    func schedule() {
        // The pending call covers this input, and schedules the next one.
        guard !self.isRefreshing else { return }
        let now = NodeDriver.now()
        let delay = self.nextWakeUp(now)
        if delay == .zero { self.wake() } else { self.timer.set(after: delay, from: now) }
    }

    private func wake() {
        guard !exchange(&self.isRefreshing, with: true) else { return }
        self.node.refresh {
            self.isRefreshing = false
            self.reconcile(NodeDriver.now())
            self.schedule()
        }
    }
}
