import HoldfastAPI
import HoldfastAddresses
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import NIOCore

/// Finds out whether `recover` releases a restored cluster, and whether the old one has stopped (R13).
extension RecoveryService {
    /// The time within which an agent that is only being restarted answers again.
    static let restartTime = Duration.seconds(3)

    /// Calls `body` with the hold that a recovery without `lost` ends, or with `nil` if it ends none.
    func findHold(without lost: [HostName], _ body: @escaping (RestoreHold?) -> Void) {
        self.node.refresh {
            let cache = self.node.cache
            guard lost.isEmpty, cache.configuration?.origin != nil,
                cache.health.status.quorum.isAvailable
            else { return body(nil) }
            self.node.request(.readEntry(RestoreHold.entry, within: nil)) { response in
                guard case .entry(let record, _) = response,
                    case .present(let hold) = Stored<RestoreHold>(record?.value), hold.isActive
                else { return body(nil) }
                body(hold)
            }
        }
    }

    /// Dials the hosts of the old cluster now and after `pause`, and fails if one of them answers.
    func checkOldHosts(
        _ hold: RestoreHold, againAfter pause: Duration?, _ body: @escaping (APIFailure?) -> Void
    ) {
        let addresses = hold.addresses.compactMap { try? PeerAddress($0) }
        self.context.findOtherClusters(at: addresses) { found in
            guard found.isEmpty else {
                return body(
                    APIFailure(
                        status: 409, summary: "cannot release the restored cluster",
                        why: "the old cluster still answers at "
                            + found.prefix(5).map { "\($0)" }.joined(separator: ", "),
                        next:
                            "nothing was changed. Keep that cluster, or stop Holdfast permanently on "
                            + "each of its hosts and repeat the command",
                        exit: .temporary))
            }
            guard let pause else { return body(nil) }
            self.node.loop.assumeIsolated().scheduleTask(in: TimeAmount(pause)) {
                self.checkOldHosts(hold, againAfter: nil, body)
            }
        }
    }
}
