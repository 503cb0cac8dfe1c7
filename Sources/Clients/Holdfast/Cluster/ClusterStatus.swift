internal import HoldfastAPI

/// The status of the cluster, as seen from one host.
public struct ClusterStatus: Hashable, Sendable {
    /// The name of the cluster.
    ///
    /// It is empty if the host has not joined a cluster.
    public var cluster: String
    /// The name of the host that reported this status.
    public var host: String
    /// The version of the agent on the reporting host.
    public var version: String
    /// Whether the reporting host can reach a majority of the voters.
    public var hasQuorum: Bool
    /// The number of voters that the reporting host can reach.
    public var reachableVoterCount: Int
    /// The number of voters that form a quorum.
    public var quorumSize: Int
    /// The total number of voters in the cluster.
    public var voterCount: Int
    /// A one-sentence, human-readable summary of the status.
    public var summary: String

    init(_ document: StatusDocument) {
        self.cluster = document.cluster
        self.host = document.host
        self.version = document.version
        self.hasQuorum = document.quorum.ok
        self.reachableVoterCount = document.quorum.have
        self.quorumSize = document.quorum.need
        self.voterCount = document.quorum.of
        self.summary = document.summary
    }
}

/// An event in the cluster, such as the start of a job or the loss of a host.
public struct ClusterEvent: Hashable, Sendable {
    /// The position of the event in the reporting host's event log.
    ///
    /// Numbering restarts when the agent restarts.
    public var index: UInt64
    /// The time of the event by the reporting host's clock, in RFC 3339 format.
    public var time: String
    /// The event type, such as `started`, for use in filters.
    public var kind: String
    /// The key of the job or lock that the event concerns, if any.
    public var key: String?
    /// The name of the host that the event concerns, if any.
    public var host: String?
    /// The fencing token of the run or lock grant that the event concerns, if any.
    public var token: FencingToken?
    /// A one-sentence, human-readable description of the event.
    public var text: String

    init(_ document: EventDocument) {
        self.index = document.index
        self.time = document.at
        self.kind = document.kind
        self.key = document.key
        self.host = document.host
        self.token = document.token.map(FencingToken.init)
        self.text = document.text
    }
}
