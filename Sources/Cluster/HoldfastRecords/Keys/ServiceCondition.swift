package import HoldfastCore

/// Whether a service works, for every decision about stopping it or a sibling (C32).
package enum ServiceCondition: Hashable, Sendable {
    /// The present run has been ready for the minimum healthy time on a reachable host, whatever happened earlier.
    case works
    /// The service is expected to work soon.
    case pending
    /// The service does not work, and has failed, cannot start or has exceeded its `moveTimeout`.
    case broken
    /// The job is not meant to stay up, so there is nothing to wait for.
    case idle

    /// How long a run must have been ready before it works, unless a user names another time.
    package static let minimumHealthyTime = Duration.seconds(5)
}

extension KeyRecord {
    /// Whether the present run is ready, and nothing has asked it to stop.
    package var isServing: Bool {
        guard let holder = self.holder else { return false }
        return holder.isReady && !holder.isStopping && holder.generation == self.job?.generation
            && self.shouldRun
    }

    /// Why the present run of a service counts as failed, although it keeps running (G32).
    ///
    /// It does not make the service `broken`, because the run still serves its clients.
    package var serviceFailure: String? {
        guard let failure = self.holder?.failure, self.shouldRun,
            self.holder?.generation == self.job?.generation
        else { return nil }
        return self.kind?.isAwaitedUntilReady == true ? failure : nil
    }

    /// Returns whether `other` has the same run, and that run has neither become ready nor begun to stop.
    package func hasSameRunState(as other: KeyRecord) -> Bool {
        self.holder != nil && other.holder != nil && self.token == other.token
            && self.isServing == other.isServing
    }

    /// Returns the condition of the service.
    ///
    /// - Parameters:
    ///   - age: How long the state of the run has been the same, on the caller's monotonic clock.
    ///   - minimum: The minimum healthy time.
    ///   - isReachable: Whether the holder's host responds, or there is no holder.
    ///   - canStart: Whether a host and the dependencies allow another run.
    /// - Returns: `pending` only for a limited time.
    package func condition(
        age: Duration, minimum: Duration = ServiceCondition.minimumHealthyTime, isReachable: Bool,
        canStart: () -> Bool
    )
        -> ServiceCondition
    {
        let last = self.lastOutcome.flatMap { $0.token > self.definitionToken ? $0.status : nil }
        guard self.countsAsLoad, let spec = self.job?.spec else {
            return self.idleReason != .none && last == .failed ? .broken : .idle
        }
        guard isReachable else { return canStart() ? .pending : .broken }
        // After a move, the holder records that the run works, which a stale cache cannot feign.
        let isMoving = self.move?.phase == .started
        if self.isServing, age >= minimum, !isMoving { return .works }
        if age > self.delay + spec.moveTimeout || (self.holder == nil && !canStart()) {
            return .broken
        }
        // An earlier run says nothing about one that is being replaced.
        let isBeingReplaced = self.holder?.isReady == true && !self.isServing
        if isMoving || self.isReturning || isBeingReplaced {
            return .pending
        }
        return last == .failed || self.move?.phase == .failed
            ? .broken : last == .succeeded ? .idle : .pending
    }
}

extension JobSpec {
    /// The health check that a run must pass once to be ready, which a tick or a task need not.
    package var awaitedHealthCheck: HealthCheck? {
        self.kind.runsInTurns ? nil : self.plan.initialHealthCheck
    }

    /// The longest time that a run has to become ready, or `nil` if it is ready once it is executed.
    package var readinessLimit: Duration? {
        guard self.needsRunner else { return nil }
        let base = self.port?.connectTimeout ?? ReadinessCheck.defaultTimeout
        let ready = self.plan.ready
        let health = ready?.timeout == nil || ready?.probe != nil ? self.awaitedHealthCheck : nil
        return (ready?.timeout ?? base) + (health?.probeVerdictTime ?? .zero)
    }

    /// How long a service may take to stop and to work on another host (C18).
    package var moveTimeout: Duration {
        self.stop.grace + (self.readinessLimit ?? .zero) + (self.plan.ready?.after ?? .zero)
            + .seconds(30)
    }
}
