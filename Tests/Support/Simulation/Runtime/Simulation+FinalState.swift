import HoldfastNode

/// The last lines of a trace, which show the final state of every host.
extension Simulation {
    mutating func logFinalState() {
        guard self.trace.recordsLines else { return }
        for host in self.hosts.indices {
            self.logVoterState(host)
            guard let node = self.hosts[host].node else {
                self.log(host, "end", "no agent")
                continue
            }
            for line in node.value.localStateLines {
                self.log(host, "end", "\(line.replacing("HoldfastNode.", with: "").prefix(300))")
            }
        }
    }

    private mutating func logVoterState(_ host: Int) {
        guard let voter = self.checker.membership.voters[host], let known = voter.configuration
        else {
            return
        }
        let voters = known.voters.map(\.host.text).joined(separator: ", ")
        let record = self.chosenHost(self.names[host]).map { record in
            (record.acceptor == voter.acceptor ? "" : "another ") + "\(record.status)"
        }
        self.log(
            host, "end",
            "vote: serves version \(voter.serving), knows \(known.version): \(voters); "
                + "\(record ?? "no record")")
    }
}
