/// The response to `GET /v1/alerts`.
package struct AlertList: Codable, Hashable, Sendable {
    /// The unresolved alerts, sorted by key.
    package var alerts: [AlertDocument]
    /// The silences that are in effect, sorted by key.
    package var silences: [SilenceDocument]
    /// The alert commands that have failed and have not succeeded since, sorted by key.
    package var undelivered: [AlertDeliveryDocument]

    package init(
        alerts: [AlertDocument] = [], silences: [SilenceDocument] = [],
        undelivered: [AlertDeliveryDocument] = []
    ) {
        (self.alerts, self.silences, self.undelivered) = (alerts, silences, undelivered)
    }
}

/// An unresolved problem of a job, a queue or the cluster that has alert commands.
package struct AlertDocument: Codable, Hashable, Sendable {
    /// Whether the problem was reported, or why it was not.
    package enum State: String, Codable, Hashable, Sendable, CaseIterable {
        /// The problem has not lasted long enough to be reported, or waits for the rate limit.
        case pending
        /// The problem was reported, and its recovery was not.
        case firing
        /// A silence suppresses the alerts about the problem.
        case silenced
        /// The job or queue is paused, which suppresses its alerts.
        case paused
        /// The agent reported a state that this version of the client does not know.
        case unknown
    }

    /// The name of the job or queue, or a cluster problem such as `.cluster/host-down/h2`.
    package var key: String
    /// Whether the problem was reported, or why it was not.
    package var state: State
    /// A description of the problem.
    package var reason: String
    /// The time of the latest alert about the problem, in RFC 3339 format.
    package var reported: String?

    package init(key: String, state: State, reason: String, reported: String?) {
        (self.key, self.state, self.reason, self.reported) = (key, state, reason, reported)
    }
}

/// The silence of a job, a queue or cluster alerts.
package struct SilenceDocument: Codable, Hashable, Sendable {
    /// The name of the job or queue, `.cluster`, or one cluster problem.
    package var key: String
    /// The end of the silence, in RFC 3339 format.
    ///
    /// It is absent if the key is not silenced.
    package var until: String?
    /// The reason for the silence.
    package var note: String?

    package init(key: String, until: String? = nil, note: String? = nil) {
        (self.key, self.until, self.note) = (key, until, note)
    }
}

/// An alert whose command has failed.
package struct AlertDeliveryDocument: Codable, Hashable, Sendable {
    /// The key of the job that runs the alert command.
    package var key: String
    /// The subject of the alert, such as `FAILED: billing`.
    package var subject: String
    /// Whether the command will be tried again automatically.
    package var retrying: Bool
    /// The outcome of the latest attempt.
    package var last: RunDocument

    package init(key: String, subject: String, retrying: Bool, last: RunDocument) {
        (self.key, self.subject, self.retrying, self.last) = (key, subject, retrying, last)
    }
}

extension AlertDocument.State {
    /// Decodes a state, and maps one that a later version added to ``unknown``.
    ///
    /// - Throws: `DecodingError` if the value is not a string.
    package init(from decoder: any Decoder) throws { self = try decoder.decodeCase(or: .unknown) }
}
