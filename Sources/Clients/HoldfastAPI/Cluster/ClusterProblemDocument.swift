/// A condition that stops or endangers work and needs an operator.
package struct ClusterProblemDocument: Codable, Hashable, Sendable {
    /// A stable problem name for scripts and alerts.
    ///
    /// The cases are ordered from most to least urgent.
    package enum Kind: String, Codable, Hashable, Sendable, CaseIterable {
        /// A second cluster of this name runs, so every job may be running twice.
        case splitBrain = "split-brain"
        /// Two machines run with copies of one data directory.
        case hostCloned = "host-cloned"
        /// This host is no longer a member.
        case removed
        /// Every host that could run jobs has been removed.
        case noHosts = "no-hosts"
        /// A host that a recovery declared lost is running with its old data.
        case lostHostRunning = "lost-host-running"
        /// Other hosts reject this host's key.
        case keyRefused = "key-refused"
        /// The guard is not running, so this host cannot run jobs.
        case noGuard = "no-guard"
        /// The data directory is almost out of space.
        case diskFull = "disk-full"
        /// A directory that the agent writes to has not responded for seconds.
        case diskStalled = "disk-stalled"
        /// Disk writes take longer than a heartbeat interval.
        case diskSlow = "disk-slow"
        /// The external store has lost data of this cluster, so nothing runs until a recovery.
        case storeLost = "store-lost"
        /// This host or the voter cannot use the external store.
        case storeUnavailable = "store-unavailable"
        /// A majority of the voters is unreachable or rolled back.
        case noQuorum = "no-quorum"
        /// The cluster was restored, and starts nothing until it is released.
        case onHold = "on-hold"
        /// A voter's data directory has lost writes.
        case voterRolledBack = "voter-rolled-back"
        /// This host's sequence database is damaged, or a write to it has failed.
        case sequencesDamaged = "sequences-damaged"
        /// The agent keeps exiting unexpectedly.
        case agentCrashing = "agent-crashing"
        /// The host configuration cannot be used, so the agent runs with its last good copy.
        case configInvalid = "config-invalid"
        /// A newer version has written records that this host cannot read.
        case recordUnreadable = "record-unreadable"
        /// A job or lock holder is still alive after it was killed.
        case jobStuck = "job-stuck"
        /// Several runs of a job were lost with their host right after they started.
        case jobKeepsLosingHost = "job-keeps-losing-host"
        /// The clock was set back, so a schedule waits for a time in the future.
        case scheduleBlocked = "schedule-blocked"
        /// An alert command keeps failing, so an alert has not reached its recipient.
        case alertUndelivered = "alert-undelivered"
        /// The agent reported a problem that this version of the client does not know.
        case unknown
    }

    /// The name of the problem.
    package var kind: Kind
    /// A description of the problem and its effect.
    package var text: String
    /// The steps that fix the problem, with commands in single quotes.
    package var hint: String

    package init(_ kind: Kind, _ text: String, hint: String) {
        self.kind = kind
        self.text = text
        self.hint = hint
    }
}

extension ClusterProblemDocument.Kind {
    /// Decodes a kind, and maps one that a later version added to ``unknown``.
    ///
    /// - Throws: `DecodingError` if the value is not a string.
    package init(from decoder: any Decoder) throws { self = try decoder.decodeCase(or: .unknown) }
}
