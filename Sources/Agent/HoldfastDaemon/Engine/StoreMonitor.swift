import HoldfastAPI
import HoldfastCore
import HoldfastEngine
import HoldfastNode
import HoldfastPaxos
import NIOCore

/// Warns about risks of the external store that the node's own connection does not show.
///
/// Confined to the API loop.
final class StoreMonitor {
    private static let interval = TimeAmount.seconds(20)

    private let store: StoreDriver
    private let node: APILoopNodeClient
    private var nextCheck = NIODeadline.distantPast

    init(_ store: StoreDriver, _ node: APILoopNodeClient) {
        (self.store, self.node) = (store, node)
    }

    /// Checks the store from time to time, for the life of the process.
    func run() {
        let loop = self.node.loop
        func next() { loop.assumeIsolated().scheduleTask(in: .seconds(1)) { self.run() } }
        guard let cluster = self.node.cache.configuration, cluster.engine == self.store.engine,
            loop.now >= self.nextCheck
        else { return next() }
        self.nextCheck = loop.now + Self.interval
        self.store.checkPlacement(host: self.node.host, members: self.node.cache.members, on: loop)
            .assumeIsolated().whenSuccess { risk in
                self.node.setWarnings(
                    .engine, risk.map { ["\($0.reason); \($0.advice)"] } ?? [],
                    about: "store server")
            }
        self.store.checkLogin(cluster: cluster.name, on: loop).assumeIsolated().whenSuccess {
            error in
            self.node.refresh {
                self.recordLogin(error)
                next()
            }
        }
    }

    private func recordLogin(_ error: StoreError?) {
        // A failure of the open connection is reported as a problem.
        let error = self.node.cache.health.status.store?.problem == nil ? error : nil
        let warning = error.map {
            "a new connection to \(self.store.engine) fails, so this host cannot use it after a "
                + "restart or an interruption: \($0.reason); \($0.advice)"
        }
        self.node.setWarnings(.engine, [warning], about: "store login")
        // The warning disappears soon after the repair.
        if error != nil { self.nextCheck = self.node.loop.now + .seconds(4) }
    }
}
