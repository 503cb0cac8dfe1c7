import HoldfastCore
import NIOCore

/// Brings the cache up to date under a prefix, at a bounded rate however many callers ask.
///
/// Confined to the API loop.
final class SharedCatchUp {
    /// The least time between two scans, which is longer than that between the commits of an idle voter.
    private static let interval = TimeAmount.seconds(2)

    private let prefix: RegisterID
    private let node: APILoopNodeClient
    private var waiters: [(_ hasQuorum: Bool) -> Void] = []
    private var nextStart = NIODeadline.distantPast

    init(on prefix: RegisterID, _ node: APILoopNodeClient) {
        (self.prefix, self.node) = (prefix, node)
    }

    /// Calls `completion` after a scan that begins after this call.
    func run(_ completion: @escaping (_ hasQuorum: Bool) -> Void) {
        self.waiters.append(completion)
        guard self.waiters.count == 1 else { return }
        self.node.loop.assumeIsolated().scheduleTask(deadline: self.nextStart) {
            self.nextStart = .now() + Self.interval
            let waiters = exchange(&self.waiters, with: [])
            self.node.catchUp(on: self.prefix) { hasQuorum in
                for waiter in waiters { waiter(hasQuorum) }
            }
        }
    }
}
