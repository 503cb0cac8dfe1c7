/// A cluster event, with structured fields and a human-readable description.
package struct EventDocument: Codable, Hashable, Sendable {
    /// The `kind` of audit records that name tasks or values.
    ///
    /// These records are hidden from ordinary users.
    package static let auditDataKind = "audit-data"

    /// The position of the event in the responding host's event log.
    ///
    /// It increases by one with each event.
    package var index: UInt64
    /// The time of the event, in RFC 3339 format with milliseconds.
    package var at: String
    /// The event type, such as `started`, for use in filters.
    package var kind: String
    /// The job, lock or queue that the event concerns.
    package var key: String?
    /// The host that the event concerns.
    package var host: String?
    /// The fencing token of the run or lock grant that the event concerns.
    package var token: UInt64?
    /// A one-sentence, human-readable description of the event.
    package var text: String

    package init(
        index: UInt64, at: String, kind: String, key: String? = nil, host: String? = nil,
        token: UInt64? = nil, text: String
    ) {
        self.index = index
        self.at = at
        self.kind = kind
        self.key = key
        self.host = host
        self.token = token
        self.text = text
    }
}

/// The response to `GET /v1/events` without `follow`, which lists events oldest first.
package struct EventList: Codable, Hashable, Sendable {
    /// The matching events, oldest first.
    package var events: [EventDocument]
    /// The index of the host's newest event, even if it is not listed.
    ///
    /// Pass it as `since` to get later events.
    package var index: UInt64?

    package init(events: [EventDocument], index: UInt64? = nil) {
        self.index = index
        self.events = events
    }
}
