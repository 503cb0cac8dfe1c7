extension JobDefinition {
    enum DesiredState: UInt8, Hashable, Sendable, CaseIterable {
        /// The job is not started. If it is an on-demand job, a client can start it.
        case idle = 0
        case started = 1
        /// A user has stopped the job, and only a user can start it (C23).
        case stopped = 2
    }

    /// Whether a user has stopped the job and has not started it since (C23).
    package var isStoppedByUser: Bool {
        self.desiredState == .stopped || self.desiredState == .idle && self.spec.start != .onDemand
    }

    /// Whether the job is not started, and a connection, a lookup or a dependent would start it.
    package var canStartOnDemand: Bool { !self.isWanted && !self.isStoppedByUser }

    /// Stops the job until a user starts it.
    package mutating func stopForUser() {
        // A job that does not start on demand has only one stopped state.
        self.desiredState = self.spec.start == .onDemand ? .stopped : .idle
    }
}
