import HoldfastCore
package import HoldfastNode
import HoldfastPaxos
import HoldfastRecords

/// The check of request latency while a minority of the voters is down (I18).
extension Simulation {
    /// The maximum latency of a request.
    ///
    /// It is below every timeout that a request could wait for, the shortest of which is 150 ms
    /// (P7).
    package static let latencyLimit = Duration.milliseconds(140)

    /// Stops a minority of the voters in a copy of this simulation, and times requests on the other
    /// hosts.
    ///
    /// The earlier faults have left the voters with different ceilings and rows, so some ballots
    /// are rejected and some reads disagree. The copy replaces this simulation only if it has a
    /// violation.
    mutating func requireLatency() {
        guard self.violation == nil, let configuration = self.chosenConfiguration,
            !self.hosts.contains(where: \.isClone)
        else { return }
        var healthy = self.hosts.indices.filter { self.isHealthy($0, under: configuration) }
        var voters = healthy.filter { configuration.voter(self.names[$0]) != nil }
        guard voters.count > configuration.majority else { return }
        var copy = self
        copy.intercept = nil
        copy.powerCutPoint = nil
        copy.plan.syncDelay = .milliseconds(1)
        // Let the syncs that started with the previous delay finish.
        copy.run(for: self.plan.syncDelay * 2)
        while voters.count > configuration.majority {
            let victim = voters.remove(at: copy.random.below(voters.count))
            healthy.removeAll { $0 == victim }
            copy.hangAgent(victim, for: .seconds(60))
        }
        for request in copy.timedRequests() where copy.violation == nil {
            let latency = copy.latency(of: request, on: copy.random.pick(healthy))
            // A reconfiguration delays requests for unrelated reasons (M11).
            guard copy.chosenConfiguration == configuration else { break }
            guard latency.map({ $0 > Self.latencyLimit }) ?? true else { continue }
            let text = latency.map { "took \($0)" } ?? "failed"
            copy.checker.fail(.boundedLatency, "with a minority down, the last request \(text)")
        }
        if copy.violation != nil { self = copy }
    }

    private func isHealthy(_ host: Int, under configuration: ClusterConfiguration) -> Bool {
        let now = self.hosts[host].clock.read(at: self.now)
        guard self.isMember(self.hosts[host]),
            let status = self.hosts[host].node?.value.status(at: now),
            case .serving = status.session
        else { return false }
        return status.votingState == .voting && status.configuration == configuration
            && status.quorum.isAvailable
    }

    private func timedRequests() -> [NodeRequest] {
        let time = WallTime(milliseconds: 0)
        let fresh = (0..<2).map { Self.entry(self.entries.count + $0) }
        let puts = (fresh + fresh + self.entries.prefix(2)).enumerated().map { index, entry in
            let put = EntryPut(value: Array("timed \(index)".utf8), condition: .any, at: time)
            return NodeRequest.changeEntry(entry, .put(put), within: nil)
        }
        return self.entries.map { .readEntry($0, within: nil) } + puts
    }

    /// Sends a request and runs the simulation until the response arrives.
    ///
    /// - Returns: The latency, or `nil` if it exceeded one second or the request failed with "no
    ///   quorum".
    package mutating func latency(of request: NodeRequest, on host: Int) -> Duration? {
        let start = self.now
        guard let id = self.request(request, on: host),
            self.run(within: .seconds(1), until: { $0.responses[id] != nil }),
            self.responses[id] != .noQuorum
        else { return nil }
        return self.now - start
    }
}
