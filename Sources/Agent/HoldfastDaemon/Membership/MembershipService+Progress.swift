import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastPaxos

/// The conditions for which a response waits.
extension MembershipService {
    /// Whether this host has a quorum and an open session.
    ///
    /// A host without a guard needs only the quorum.
    var isServing: Bool {
        let status = self.cache.health.status
        guard status.configuration != nil, status.quorum.isAvailable else { return false }
        switch status.session {
        case .noGuard, .serving: return true
        case .forming, .opening, .ending: return false
        }
    }

    /// Returns whether the cluster has as many voters as its size allows, and the replaced host is
    /// no longer one of them.
    func isVoterChangeComplete(replacing replaced: HostName?) -> Bool {
        guard let configuration = self.cache.configuration else { return false }
        // This host may not have learned yet that the replaced host was removed.
        let isStillVoter = configuration.voters.contains {
            $0.host == replaced && $0.acceptor != self.hostInfo.acceptor
        }
        guard !isStillVoter else { return false }
        let count = min(configuration.desiredVoterCount, self.cache.hosts.count)
        // A host that was replaced under the same name votes once its new data directory is in the
        // configuration.
        let isPresent = configuration.voters.allSatisfy { voter in
            self.cache.members.contains { $0.host == voter.host && $0.acceptor == voter.acceptor }
        }
        return isPresent && self.cache.health.isMajorityActive
            && configuration.voters.count >= (count % 2 == 1 ? count : count - 1)
    }
}
