package import HoldfastAPI

/// Cluster status and events.
extension HoldfastClient {
    /// Returns the status of the cluster with the local host's problems, lease and job counts.
    ///
    /// - Throws: ``HoldfastError/Code/unreachable`` if no agent is running.
    package func status() async throws(HoldfastError) -> StatusDocument {
        try await self.call(EndpointRequest(.status))
    }

    /// Lists the events that the local host has recorded, oldest first.
    ///
    /// - Parameters:
    ///   - key: The job or lock whose events to list. `nil` lists all events.
    ///   - time: The earliest time to include, in RFC 3339 format.
    ///   - index: An exclusive upper bound on the event index, to page backward.
    ///   - count: The number of newest matching events to return, up to the default of 10,000.
    ///   - auditOnly: Whether to list only the audit trail.
    /// - Returns: The events, and the index after which ``events(since:)`` continues.
    /// - Throws: ``HoldfastError/Code/invalidRequest`` if an argument is invalid.
    package func eventHistory(
        of key: String? = nil, from time: String? = nil, before index: UInt64? = nil,
        count: Int? = nil, auditOnly: Bool = false
    ) async throws(HoldfastError) -> EventList {
        try await self.call(
            EndpointRequest(.listEvents).with(.eventKey, text: key).with(.eventsFrom, text: time)
                .with(.beforeIndex, index).with(.eventCount, count).with(.auditOnly, auditOnly))
    }

    /// Streams the cluster events that the local host observes.
    ///
    /// Events report jobs that start, move or exit, hosts that go up or down, and the loss or
    /// return of the quorum. The stream includes every event that occurs after this method returns.
    ///
    /// - Parameter index: The index of the last event already seen. Later events are replayed
    ///   first, if the host still retains them.
    /// - Returns: A sequence of events that can be iterated once.
    /// - Throws: ``HoldfastError/Code/unreachable`` if no agent is running.
    package func events(
        since index: UInt64? = nil
    ) async throws(HoldfastError) -> Updates<EventDocument> {
        try await self.stream(EndpointRequest(.followEvents).with(.sinceIndex, index)) { $0 }
    }
}
