import HoldfastCore
import HoldfastPaxos
import HoldfastSessions

/// Tells a broken link from a failed host, and announces records around it (P19).
extension Node {
    /// Returns whether messages fail to pass between this host and one of its standing peers.
    private func isCutOff(_ host: HostName) -> Bool {
        self.isUnresponsive(host) || self.hasStoppedResponding(host)
            || !self.isReachable(host) && self.knowsPeerLiveness
    }

    /// Asks the voters about each peer that has a session but does not respond to this host.
    mutating func checkLinks() {
        let now = self.now.clocks.monotonicNanoseconds
        if !self.outbox.brokenLinks.isEmpty {
            self.outbox.brokenLinks = self.outbox.brokenLinks.filter { $1.untilNanoseconds > now }
        }
        guard self.voterCount > 1, self.quorumHistory.isAvailable else { return }
        for host in self.gossipPeers where host != self.settings.host && self.isCutOff(host) {
            guard self.learner.sessions[host]?.record.isOpen == true else { continue }
            for voter in self.otherVoters where voter != host && !self.isCutOff(voter) {
                self.outbox.send(.linkInquiry(host), to: voter)
            }
        }
    }

    mutating func handleLinkInquiry(about subject: HostName, from host: HostName) {
        guard let last = self.sessionVoter.lastHeard(subject), !self.isCutOff(subject),
            self.now.clocks.voterElapsed(since: last) < self.settings.lease.heartbeatInterval * 5
                / 4
        else { return }
        self.outbox.send(.linkReport(subject), to: host)
    }

    mutating func handleLinkReport(about subject: HostName, from host: HostName) {
        guard self.configuration?.voter(host) != nil, self.learner.sessions[subject] != nil else {
            return
        }
        let until = self.outbox.deadline(after: self.settings.lease.heartbeatInterval * 3 / 2)
        let previous = self.outbox.brokenLinks.updateValue(
            BrokenLink(relay: host, untilNanoseconds: until), forKey: subject)
        // The announcements since the link broke were lost.
        if previous == nil, self.isVoter {
            self.outbox.send(.digest(self.learner.digest), to: host)
        }
    }

    /// Passes a record that its proposer has just announced on to a host that the proposer cannot reach.
    mutating func relayAnnouncement(_ register: RegisterID, _ ballot: Ballot, to host: HostName) {
        guard host != self.settings.host, self.membership.acceptor(of: host) != nil,
            let accepted = self.learner.value(of: register), accepted.ballot == ballot
        else { return }
        // A voter that only learned the record would write it back, and so would the proposer in turn (P11).
        let isVoter = self.configuration?.voter(host) != nil
        self.outbox.send(
            isVoter ? .acceptChosen(attempt: 0, register, accepted) : .chosen(register, accepted),
            to: host)
    }
}
