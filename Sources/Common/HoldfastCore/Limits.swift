/// Upper bounds for every growing collection and for all external input.
package enum Limits {
    /// The maximum ballot counter, fencing token or epoch (P5).
    ///
    /// Incrementing it cannot overflow.
    package static let counter: UInt64 = 1 << 62
    package static let keyBytes = 255
    package static let hostNameBytes = 63
    /// The maximum length of a DNS name (RFC 1035, section 2.3.4).
    package static let domainNameBytes = 253
    package static let voterCount = 15
    /// The maximum number of members in a cluster.
    ///
    /// A join beyond this number is rejected. Former hosts do not count.
    package static let hostCount = 1024
    /// The maximum number of hosts in one stored or transmitted list.
    ///
    /// A list can be longer than `hostCount`, because concurrent joins pass the same check. A
    /// member list also includes removed voters and the hosts that the last recovery declared lost.
    package static let listedHostCount = 4 * Limits.hostCount
    /// The maximum size of the response to a join request, which lists every member.
    package static let joinResponseBytes = 4 * 1024 * 1024
    /// The maximum encoded size of one register's record.
    ///
    /// The largest job fits together with its staged successor and the longest tick history, so an
    /// accepted record always has space to grow.
    package static let recordBytes = 768 * 1024
    /// The maximum number of registers that one message lists.
    ///
    /// They fit in a frame even with the longest names.
    package static let inventoryCount = 2048
    /// The maximum total size of the register names in one message.
    ///
    /// The names fit in a frame together with their ballots.
    package static let inventoryNameBytes = 768 * 1024
    /// The maximum size of one frame between agents.
    package static let peerFrameBytes = 1024 * 1024
    /// The maximum total size of the frames queued for one peer.
    ///
    /// Further frames are dropped.
    package static let peerBacklogBytes = 8 * 1024 * 1024
    /// The maximum number of inbound peer connections that have not yet sent a hello.
    package static let unauthenticatedConnectionCount = 64
    /// The maximum size of one frame between the agent and the guard.
    ///
    /// It is smaller than the default socket buffer.
    package static let guardFrameBytes = 128 * 1024
    /// The maximum total size of a launch's arguments and environment, including the variables that
    /// Holdfast adds.
    package static let commandBytes = 96 * 1024
    package static let argumentCount = 1024
    package static let environmentCount = 1024
    package static let labelCount = 64
    /// The maximum number of concurrent holders of one lock.
    package static let lockPermitCount = 512
    /// The maximum number of waiters for one lock.
    ///
    /// The waiters and holders together fit in one record.
    package static let lockWaiterCount = 1024
    package static let textBytes = 4096
    package static let jobsPerFile = 100_000
    /// The maximum number of jobs that one API call applies, or of keys that it deletes.
    package static let jobsPerCall = 10_000
    /// The maximum number of changes that one host queues for one register.
    package static let queuedChangesPerRegister = 4096
    /// The maximum size of one value in the key-value store.
    package static let entryBytes = 64 * 1024
    /// The maximum size of the saved revisions of a job, which holds two of the largest definitions.
    package static let revisionHistoryBytes = 400 * 1024
    package static let sequenceNameBytes = 63
    /// The maximum number of sequence numbers that one request allocates.
    package static let numbersPerCall = 4096
    /// The maximum number of runs and lock holders that one guard supervises.
    package static let runCount = 16_384
}

extension Limits {
    /// The highest token that an operator can specify for a recovery (R7).
    ///
    /// The upper half of the counter's range stays available.
    package static let tokenOverride = Limits.counter / 2
}
