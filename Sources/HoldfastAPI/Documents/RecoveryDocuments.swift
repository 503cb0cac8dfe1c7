/// What a cluster loses that goes on without certain hosts; the answer to
/// `GET /v1/cluster/recover`.
package struct LossDocument: Codable, Hashable, Sendable {
    package struct Host: Codable, Hashable, Sendable {
        package var host: String
        /// When anything last came from it; absent if nothing did since the agent began.
        package var lastHeardAt: String?
        package var votes: Bool

        package init(host: String, lastHeardAt: String?, votes: Bool) {
            self.host = host
            self.lastHeardAt = lastHeardAt
            self.votes = votes
        }

        enum CodingKeys: String, CodingKey {
            case host
            case lastHeardAt = "last_heard_at"
            case votes
        }
    }

    /// The newest data among the surviving hosts.
    package struct Source: Codable, Hashable, Sendable {
        package enum Kind: String, Codable, Hashable, Sendable, CaseIterable {
            /// A replica, which has every change that was acknowledged before `time`.
            case replica
            /// The data of a former or future voter, which has no change made after `time`.
            case snapshot
            /// A first copy that did not finish.
            case partial
        }

        package var host: String
        package var kind: Kind
        package var time: String

        package init(host: String, kind: Kind, time: String) {
            self.host = host
            self.kind = kind
            self.time = time
        }
    }

    package var cluster: String
    package var lost: [Host]
    /// The hosts that go on, in order.
    package var left: [String]
    /// Seconds until jobs start again: every lease of the lost hosts is over by then.
    package var wait: Double
    /// Absent if a voter has survived.
    package var source: Source?

    package init(cluster: String, lost: [Host], left: [String], wait: Double) {
        self.cluster = cluster
        self.lost = lost
        self.left = left
        self.wait = wait
    }
}

/// The answer to a part of a backup that was sent to a host.
package struct RestoredDocument: Codable, Hashable, Sendable {
    /// How many bytes of the backup the host has taken: where the next part begins.
    package var taken: Int
    /// Whether that is all of it.
    package var isComplete: Bool

    package init(taken: Int, isComplete: Bool) {
        self.taken = taken
        self.isComplete = isComplete
    }

    enum CodingKeys: String, CodingKey {
        case taken
        case isComplete = "is_complete"
    }
}
