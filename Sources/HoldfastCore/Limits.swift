/// Upper bounds: every collection that grows has one, and so has everything read from outside.
package enum Limits {
    /// Ballots, tokens and epochs count up to here (P5); each has a successor that fits.
    package static let counter: UInt64 = 1 << 62
    package static let keyBytes = 255
    package static let hostNameBytes = 63
    /// A name in the domain name system (RFC 1035, section 2.3.4).
    package static let domainNameBytes = 253
    package static let voterCount = 15
    /// Current members of a cluster.
    ///
    /// A join beyond this number is refused. Former hosts do not count.
    package static let hostCount = 1024
    /// Hosts in one stored or transmitted list.
    ///
    /// A list can be longer than `hostCount`. Concurrent joins pass the same check, and a list of
    /// members also names removed voters and the hosts that the last recovery gave up.
    package static let listedHostCount = 4 * Limits.hostCount
    /// The answer to a join, which lists every member.
    package static let joinAnswerBytes = 4 * 1024 * 1024
    /// One record of a register, encoded.
    ///
    /// The largest job fits together with the longest history of ticks, so a record that was
    /// accepted can always grow.
    package static let recordBytes = 512 * 1024
    /// Registers named in one message: even with the longest names they fit into a frame.
    package static let inventoryCount = 2048
    /// Names of registers in one message: they fit into a frame together with their ballots.
    package static let inventoryNameBytes = 768 * 1024
    /// One frame between agents.
    package static let peerFrameBytes = 1024 * 1024
    /// Frames to one peer that wait for its socket; further ones are dropped.
    package static let peerBacklogBytes = 8 * 1024 * 1024
    /// Connections taken from peers that have not said who they are.
    package static let ungreetedConnectionCount = 64
    /// One frame between agent and guard; below the default socket buffer.
    package static let guardFrameBytes = 128 * 1024
    /// Arguments and environment of one launch together, with the variables that Holdfast adds.
    package static let commandBytes = 96 * 1024
    package static let argumentCount = 1024
    package static let environmentCount = 1024
    package static let labelCount = 64
    /// Holders of one lock at the same time.
    package static let lockPermitCount = 512
    /// Waiters for one lock; together with its holders they fit into a record.
    package static let lockWaiterCount = 1024
    package static let textBytes = 4096
    package static let jobsPerFile = 100_000
    /// Jobs declared, or keys deleted, by one call.
    package static let jobsPerCall = 10_000
    /// Changes that wait for one register on one host.
    package static let queuedChangesPerRegister = 4096
    /// The value of one entry of the key-value store.
    package static let entryBytes = 64 * 1024
    package static let sequenceNameBytes = 63
    /// Numbers of a sequence that are given at once.
    package static let numbersPerCall = 4096
    /// Children under one guard.
    package static let runCount = 16_384
}
