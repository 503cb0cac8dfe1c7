import HoldfastCore
import HoldfastSessions

/// The host names and quorums that all finite models share.
enum ModelHosts {
    /// The host names, indexed by each host's position in a model.
    static let names: [HostName] = ["a", "b", "c", "d", "e"].compactMap { try? HostName($0) }

    /// The number of voters.
    ///
    /// Any two form a majority.
    static let voterCount = 3

    /// The minimal majorities of three voters.
    ///
    /// A third response never changes a decision.
    static let majorities = [(0, 1), (0, 2), (1, 2)]
}

extension ModelState {
    /// This state with its first three words, which represent the voters, in ascending order.
    ///
    /// Voters are interchangeable, so sorting them is a symmetry reduction.
    var withSortedVoters: ModelState {
        var state = self
        if state[0] > state[1] { (state[0], state[1]) = (state[1], state[0]) }
        if state[1] > state[2] { (state[1], state[2]) = (state[2], state[1]) }
        if state[0] > state[1] { (state[0], state[1]) = (state[1], state[0]) }
        return state
    }
}

extension LeaseholderState {
    /// Returns the next heartbeat.
    ///
    /// If the deadline has passed, a probe is sent first, and two voters respond to it immediately
    /// (S9).
    mutating func heartbeat(at now: ClockReading) -> VoterLeaseTracker.Heartbeat? {
        switch self.nextKeepAlive(at: now) {
        case .heartbeat(let heartbeat): return heartbeat
        case .probe(let sequence):
            _ = self.recordProbeResponse(from: ModelHosts.names[0], sequence: sequence, at: now)
            return self.recordProbeResponse(from: ModelHosts.names[1], sequence: sequence, at: now)
        }
    }
}
