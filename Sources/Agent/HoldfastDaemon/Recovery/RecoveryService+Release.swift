import HoldfastAPI
import HoldfastAddresses
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import NIOCore

/// Releases a restored cluster from its hold, which `recover` does if no host is lost (R13).
extension RecoveryService {
    private static let releaseFailureSummary = "cannot release the restored cluster"

    /// The time after which no job of a host that has stopped answering can still run.
    var releaseDelay: Duration {
        min(self.node.cache.configuration?.longestLeaseDuration ?? .zero, .seconds(80))
    }

    /// Calls `release` if the cluster is on hold and no host of the old one answers, or `recover` if it is not on hold.
    func checkHold(
        without lost: [HostName], _ onFailure: @escaping (APIFailure) -> Void,
        release: @escaping (RestoreHold, Token) -> Void, recover: @escaping () -> Void
    ) {
        self.node.refresh {
            let cache = self.node.cache
            guard lost.isEmpty, cache.configuration?.origin != nil,
                cache.health.status.quorum.isAvailable
            else { return recover() }
            self.node.request(.readEntry(RestoreHold.entry, within: nil)) { response in
                guard case .entry(let record, _) = response else { return recover() }
                guard let record, case .present(let hold) = Stored<RestoreHold>(record.value),
                    hold.releasedAt == nil
                else { return recover() }
                self.checkOldHosts(hold, onFailure) { release(hold, record.token) }
            }
        }
    }

    private func checkOldHosts(
        _ hold: RestoreHold, _ onFailure: @escaping (APIFailure) -> Void,
        _ body: @escaping () -> Void
    ) {
        self.context.findOtherClusters(at: hold.addresses.compactMap { try? PeerAddress($0) }) {
            guard !$0.isEmpty else { return body() }
            onFailure(
                APIFailure(
                    status: 409, summary: Self.releaseFailureSummary,
                    why: "the old cluster still answers at "
                        + $0.prefix(5).map { "\($0)" }.joined(separator: ", "),
                    next: "nothing was changed. Keep that cluster, or stop Holdfast permanently on "
                        + "each of its hosts and repeat the command",
                    exit: .temporary))
        }
    }

    /// Waits for the last leases of the old cluster to expire, and ends the hold.
    func release(
        _ hold: RestoreHold, at token: Token,
        _ completion: @escaping ReplyHandler<MembershipDocument>
    ) {
        func write() {
            let now = self.node.cache.clusterTime(at: NodeDriver.now())
            let released = RestoreHold(addresses: [], releasedAt: now)
            let put = EntryPut(value: released.bytes, condition: .token(token), at: now)
            self.node.request(.changeEntry(RestoreHold.entry, .put(put), within: nil)) {
                // Only another release changes the token.
                guard case .entry = $0 else {
                    let failure = self.context.failure(
                        Self.releaseFailureSummary, $0, checkWith: "holdfast status")
                    return completion(.failure(failure))
                }
                let name = self.node.cache.configuration?.name ?? ""
                completion(.success(self.context.membership("Released \(name). Jobs start now")))
            }
        }
        self.node.loop.assumeIsolated().scheduleTask(in: TimeAmount(self.releaseDelay)) {
            self.checkOldHosts(hold, { completion(.failure($0)) }) {
                self.node.request(.syncClock) { _ in self.node.refresh { write() } }
            }
        }
    }
}
