package import HoldfastCore

/// A host's knowledge of the other jobs and hosts, for the rules that look beyond one record.
package protocol JobLookup: ~Copyable {
    func knownRecord(of key: Key) -> KeyRecord?
    /// Returns the calendar of a scheduled job, or `nil` if this host cannot compute it.
    func calendar(of key: Key) -> TickCalendar?
    /// Returns a host with its last known labels.
    func candidate(_ host: HostName) -> PlacementOrder.Candidate?
    func hasOpenSession(_ host: HostName) -> Bool
    /// Returns whether a session is known to be closed.
    func hasEnded(_ session: SessionID) -> Bool
}
