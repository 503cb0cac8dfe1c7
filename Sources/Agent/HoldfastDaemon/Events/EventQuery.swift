import HoldfastAPI
package import HoldfastCore

/// A filter that selects events from a host's event history.
package struct EventQuery: Hashable, Sendable {
    package var key: Key?
    /// The earliest time of an event to include, by the host's clock.
    package var from: WallTime?
    /// The maximum number of events to return.
    ///
    /// The newest matching events are selected.
    package var count: Int
    /// An exclusive upper bound on the event index, used to page backward.
    package var before: UInt64?
    /// Whether to return only audit records.
    package var isAuditOnly = false
    /// Whether the audit records of jobs and hosts are included.
    package var includesAudit = true
    /// Whether the audit records of tasks and values are included.
    package var includesData = true

    package init(
        key: Key? = nil, from: WallTime? = nil, count: Int = APILimits().maxEventsPerResponse
    ) {
        self.key = key
        self.from = from
        self.count = count
    }
}
