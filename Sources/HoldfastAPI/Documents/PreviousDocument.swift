package import HoldfastSpec

/// What was declared of a key before its last change, and before those before that.
package struct PreviousList: Codable, Sendable {
    /// The newest first.
    package var previous: [PreviousDocument]

    package init(previous: [PreviousDocument]) { self.previous = previous }
}

/// One earlier declaration.
package struct PreviousDocument: Codable, Sendable {
    /// Until when it was the present one; RFC 3339 with milliseconds.
    package var until: String
    package var job: JobDocument

    package init(until: String, job: JobDocument) {
        self.until = until
        self.job = job
    }
}
