package import HoldfastCore

/// The lifetimes that a key-value entry is bound to.
///
/// The entry is deleted when any of them ends (C5).
package struct EntryLifetimeBindings: Hashable, Sendable {
    package var process: EntryBoundProcess?
    package var host: SessionID?
    package var key: EntryBoundKeyHolding?
    /// The time to live (TTL) of the value.
    ///
    /// Each voter measures it from the time at which it accepted the value.
    package var timeToLive: Duration?

    package init(
        process: EntryBoundProcess? = nil, host: SessionID? = nil, key: EntryBoundKeyHolding? = nil,
        timeToLive: Duration? = nil
    ) {
        self.process = process
        self.host = host
        self.key = key
        self.timeToLive = timeToLive
    }

    package var isEmpty: Bool { self == EntryLifetimeBindings() }

    /// The sessions whose close deletes the entry.
    package var sessions: [SessionID] { [self.process?.session, self.host].compactMap(\.self) }
}

/// Identifies a process on one host, and stays unique when the PID is reused.
package struct ProcessIdentity: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The kernel's boot ID, from `/proc/sys/kernel/random/boot_id`.
    package var bootID: Identifier128
    package var processID: Int32
    /// The start time of the process in clock ticks since boot, as in `/proc/PID/stat`.
    package var startTicks: UInt64

    package init(bootID: Identifier128, processID: Int32, startTicks: UInt64) {
        self.bootID = bootID
        self.processID = processID
        self.startTicks = startTicks
    }

    package static func < (left: Self, right: Self) -> Bool {
        (left.bootID, left.processID, left.startTicks) < (
            right.bootID, right.processID, right.startTicks
        )
    }

    package var description: String { "process \(self.processID)" }
}

/// A process that an entry is bound to, and the session of the host that monitors it.
///
/// If the host fails, the exit of the process cannot be observed. The close of the session then
/// ends the binding.
package struct EntryBoundProcess: Hashable, Sendable {
    package var session: SessionID
    package var identity: ProcessIdentity

    package init(session: SessionID, identity: ProcessIdentity) {
        self.session = session
        self.identity = identity
    }
}

/// One holding of a key that an entry is bound to, identified by its fencing token.
package struct EntryBoundKeyHolding: Hashable, Sendable {
    package var key: Key
    package var token: Token

    package init(key: Key, token: Token) {
        self.key = key
        self.token = token
    }
}
