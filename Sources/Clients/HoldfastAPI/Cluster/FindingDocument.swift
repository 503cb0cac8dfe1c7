/// The result of a check of a host or of its cluster.
package struct FindingDocument: Codable, Hashable, Sendable {
    /// How serious a finding is.
    package enum State: String, Codable, Hashable, Sendable, CaseIterable {
        /// The check has passed.
        case ok
        /// Holdfast works, but something deserves attention.
        case warning = "warn"
        /// Work is stopped or endangered, and needs an operator.
        case failure = "fail"
        /// The agent reported a state that this version of the client does not know.
        case unknown
    }

    /// A stable code for scripts and alerts.
    ///
    /// The problems come first, from most to least urgent. The codes after `unknown` name the
    /// subjects of warnings and of the checks of `holdfast doctor`.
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
        /// A member has a version that is too old to share a cluster with this host.
        case hostOutdated = "host-outdated"
        /// The agent reported a code that this version of the client does not know.
        case unknown
        /// The address that this host advertises, or a link between two hosts.
        case address
        /// The agent's crashes and delays.
        case agent
        /// The clock source of the kernel.
        case clock
        /// The host configuration.
        case configuration
        /// A disk, or the space on it.
        case disk
        /// The external store.
        case engine
        /// The pauses of a virtual machine.
        case hypervisor
        /// Jobs, their ports, their history and their deployments.
        case jobs
        /// The system's journal.
        case journal
        /// The version and the features of the kernel.
        case kernel
        /// The lease term.
        case lease
        /// The replaced libraries that jobs still use.
        case libraries
        /// The members of the cluster, their keys, and the choice of voters.
        case members
        /// The limit on open files.
        case openFiles = "open-files"
        /// The containment of a job's processes.
        case processTrees = "process-trees"
        /// The ID sequences.
        case sequences
        /// The clocks, time zones and lease settings, which hosts must agree on.
        case time
        /// The watchdog device.
        case watchdog

        /// The codes of the problems that `holdfast status` reports.
        package static let problems: [Kind] = Array(Self.allCases.prefix { $0 != .unknown })
    }

    /// The code of the finding.
    package var kind: Kind
    /// How serious the finding is.
    package var state: State
    /// A description of the finding and its effect.
    package var text: String
    /// The steps that fix it, with commands in single quotes.
    ///
    /// Every problem has a hint. A warning may have its remedy in `text` instead.
    package var hint: String?

    package init(_ kind: Kind, _ state: State, _ text: String, hint: String? = nil) {
        self.kind = kind
        self.state = state
        self.text = text
        self.hint = hint
    }

    /// Returns a warning for each text that is present.
    package static func warnings(_ kind: Kind, _ texts: [String?]) -> [FindingDocument] {
        texts.compactMap { $0.map { Self(kind, .warning, $0) } }
    }
}

extension FindingDocument {
    /// Decodes a finding, also from an agent that is not upgraded yet and omits a field.
    package init(from decoder: any Decoder) throws {
        let fields = try decoder.container(keyedBy: CodingKeys.self)
        self.init(
            try fields.decodeIfPresent(Kind.self, forKey: .kind) ?? .unknown,
            try fields.decodeIfPresent(State.self, forKey: .state) ?? .failure,
            try fields.decode(String.self, forKey: .text),
            hint: try fields.decodeIfPresent(String.self, forKey: .hint))
    }
}

extension FindingDocument.Kind {
    /// Decodes a kind, and maps one that a later version added to ``unknown``.
    ///
    /// - Throws: `DecodingError` if the value is not a string.
    package init(from decoder: any Decoder) throws { self = try decoder.decodeCase(or: .unknown) }
}

extension FindingDocument.State {
    /// Decodes a state, and maps one that a later version added to ``unknown``.
    ///
    /// - Throws: `DecodingError` if the value is not a string.
    package init(from decoder: any Decoder) throws { self = try decoder.decodeCase(or: .unknown) }
}
