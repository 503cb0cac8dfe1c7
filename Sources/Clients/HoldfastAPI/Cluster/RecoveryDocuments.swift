/// The records of one kind that a recovery puts on hold to avoid repeating work.
package struct RecoveryHoldDocument: Codable, Hashable, Sendable {
    /// A kind of record that a recovery puts on hold.
    package enum Kind: String, Codable, Hashable, Sendable, CaseIterable {
        /// Unfinished tasks, which are held until they are retried or deleted.
        case tasks
        /// Jobs with `restart: never`, which are held until they are started.
        case jobs
        /// Schedules, which continue without catching up on past ticks.
        case schedules
        /// Agreed sequences, which are held until they are resumed.
        case sequences
        /// Fenced values, which accept only new fencing tokens.
        case fences
        /// Invitations, which are revoked.
        case invitations
        /// A kind that a later version added.
        case unknown
    }

    /// The kind of the held records.
    package var kind: Kind
    /// The number of held records.
    package var count: Int
    /// The names of the first few held records.
    ///
    /// Tasks are listed by queue, and invitations have no names.
    package var names: [String]
    /// Whether `names` was truncated.
    package var more: Bool

    package init(kind: Kind, count: Int, names: [String], more: Bool = false) {
        self.kind = kind
        self.count = count
        self.names = names
        self.more = more
    }
}

/// The response to `GET /v1/cluster/recover`, which previews a recovery without the lost hosts.
package struct RecoveryPreviewDocument: Codable, Hashable, Sendable {
    /// A host that a recovery would declare lost.
    package struct Host: Codable, Hashable, Sendable {
        /// The name of the host.
        package var host: String
        /// The time of the last message from the host.
        ///
        /// It is absent if none has arrived since the agent started.
        package var lastSeenAt: String?
        /// Whether the host is a voter.
        package var isVoter: Bool

        package init(host: String, lastSeenAt: String?, isVoter: Bool) {
            self.host = host
            self.lastSeenAt = lastSeenAt
            self.isVoter = isVoter
        }

        enum CodingKeys: String, CodingKey {
            case host
            case lastSeenAt = "last_seen_at"
            case isVoter = "voter"
        }
    }

    /// The most recent copy of the cluster's data among the surviving hosts.
    package struct Source: Codable, Hashable, Sendable {
        /// How complete a copy of the cluster's data is.
        package enum Kind: String, Codable, Hashable, Sendable, CaseIterable {
            /// A replica, which has every change that was acknowledged before `time`.
            case replica
            /// The data of a former or incoming voter, which contains no change made after `time`.
            case snapshot
            /// An initial copy of the data that did not complete.
            case partial
        }

        /// The host that has the copy.
        package var host: String
        /// How complete the copy is.
        package var kind: Kind
        /// The time of the copy, in RFC 3339 format.
        package var time: String
        /// Whether the data is on the responding host.
        ///
        /// If not, the list of holds may be out of date.
        package var isSelf: Bool

        enum CodingKeys: String, CodingKey {
            case host, kind, time
            case isSelf = "is_self"
        }

        package init(host: String, kind: Kind, time: String, isSelf: Bool) {
            self.isSelf = isSelf
            self.host = host
            self.kind = kind
            self.time = time
        }
    }

    /// The name of the cluster.
    package var cluster: String
    /// The hosts that the recovery would declare lost.
    package var lost: [Host]
    /// The names of the surviving hosts, sorted.
    package var survivors: [String]
    /// The number of seconds until jobs can start again.
    ///
    /// By then, all leases of the lost hosts have expired.
    package var wait: Double
    /// The data that the recovery would use.
    ///
    /// It is absent if a voter has survived.
    package var source: Source?
    /// The current time on the recovering host, from which new fencing tokens are derived.
    package var clock: String
    /// The records that the recovery would put on hold, based on this host's data.
    package var holds: [RecoveryHoldDocument]
    /// Whether the request only releases a restored cluster from its hold, and loses nothing.
    package var isRelease: Bool?

    package init(
        cluster: String, lost: [Host], survivors: [String], wait: Double, clock: String,
        holds: [RecoveryHoldDocument]
    ) {
        self.clock = clock
        self.holds = holds
        self.cluster = cluster
        self.lost = lost
        self.survivors = survivors
        self.wait = wait
    }

    enum CodingKeys: String, CodingKey {
        case cluster, lost
        case survivors = "survivors"
        case wait, source, clock, holds
        case isRelease = "is_release"
    }
}

/// The response to uploading a chunk of a backup for a restore.
package struct RestoreProgressDocument: Codable, Hashable, Sendable {
    /// The number of bytes received so far, which is the offset of the next chunk.
    package var taken: Int
    /// Whether the entire backup has been received.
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

extension RecoveryHoldDocument.Kind {
    /// Decodes a kind, and maps one that a later version added to ``unknown``.
    ///
    /// - Throws: `DecodingError` if the value is not a string.
    package init(from decoder: any Decoder) throws { self = try decoder.decodeCase(or: .unknown) }
}

extension RecoveryPreviewDocument.Source.Kind {
    /// Decodes a kind, and maps one that a later version added to ``partial``.
    ///
    /// - Throws: `DecodingError` if the value is not a string.
    package init(from decoder: any Decoder) throws { self = try decoder.decodeCase(or: .partial) }
}
