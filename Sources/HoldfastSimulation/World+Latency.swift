import HoldfastCore
package import HoldfastNode
import HoldfastPaxos
import HoldfastRecords

/// Bounds the latency of requests while a minority of the voters is down (I18).
extension World {
    /// Shorter than every timeout that a request could wait for; the shortest is 150 ms (P7).
    package static let latencyLimit = Duration.milliseconds(140)

    /// Takes a minority down in a copy of this world, and times requests on the other hosts.
    ///
    /// The faults have left voters with different ceilings and rows, so some ballots are refused and
    /// some reads disagree. This world is replaced by the copy only if that has a violation.
    mutating func requireLatency() {
        guard self.violation == nil, let configuration = self.chosenConfiguration,
            !self.hosts.contains(where: \.isClone)
        else { return }
        var working = self.hosts.indices.filter { self.isWorking($0, under: configuration) }
        var voters = working.filter { configuration.voter(self.names[$0]) != nil }
        guard voters.count > configuration.majority else { return }
        var copy = self
        copy.intercept = nil
        copy.diskTrap = nil
        copy.plan.syncDelay = .milliseconds(1)
        // Syncs that began with the earlier delay end first.
        copy.run(for: self.plan.syncDelay * 2)
        while voters.count > configuration.majority {
            let victim = voters.remove(at: copy.random.below(voters.count))
            working.removeAll { $0 == victim }
            copy.hangAgent(victim, for: .seconds(60))
        }
        for request in copy.timedRequests() where copy.violation == nil {
            let latency = copy.latency(of: request, on: copy.random.pick(working))
            // A change of the voters pauses requests for reasons of its own (M11).
            guard copy.chosenConfiguration == configuration else { break }
            guard latency.map({ $0 > Self.latencyLimit }) ?? true else { continue }
            let text = latency.map { "took \($0)" } ?? "failed"
            copy.checker.fail(.boundedLatency, "with a minority down, the last request \(text)")
        }
        if copy.violation != nil { self = copy }
    }

    private func isWorking(_ host: Int, under configuration: ClusterConfiguration) -> Bool {
        let now = self.hosts[host].clock.read(at: self.now)
        guard self.isMember(self.hosts[host]), let status = self.hosts[host].node?.status(at: now),
            case .serving = status.session
        else { return false }
        return status.vote == .voting && status.configuration == configuration
            && status.quorum.isThere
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

    /// Makes a request and runs until it is answered.
    ///
    /// - Returns: The time that the answer took; `nil` if it took more than a second or reported no
    ///   quorum.
    package mutating func latency(of request: NodeRequest, on host: Int) -> Duration? {
        let start = self.now
        guard let id = self.request(request, on: host),
            self.run(within: .seconds(1), until: { $0.answers[id] != nil }),
            self.answers[id] != .noQuorum
        else { return nil }
        return self.now - start
    }
}
