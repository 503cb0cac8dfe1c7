import HoldfastRecords

/// Tracks the local processes that entries are bound to, and whether each has exited (C5).
struct EntryBoundProcessTracker: Sendable {
    private enum State: Sendable {
        case watched
        case exited
    }

    private var states: [ProcessIdentity: State] = [:]

    func hasExited(_ process: ProcessIdentity) -> Bool { self.states[process] == .exited }

    /// Starts tracking a process, and returns `false` if it was already tracked.
    mutating func watch(_ process: ProcessIdentity) -> Bool {
        guard self.states[process] == nil else { return false }
        self.states[process] = .watched
        return true
    }

    /// Records that a process has exited.
    ///
    /// The process stays tracked only if an entry is bound to it.
    ///
    /// - Returns: Whether entries that are bound to the process must be reconciled.
    mutating func recordExit(_ process: ProcessIdentity, isBound: Bool) -> Bool {
        guard self.states[process] != nil else { return false }
        self.states[process] = isBound ? .exited : nil
        return isBound
    }

    /// Stops tracking an exited process that no entry is bound to.
    ///
    /// A running process stays tracked until it exits.
    mutating func release(_ process: ProcessIdentity) {
        if self.hasExited(process) { self.states[process] = nil }
    }
}
