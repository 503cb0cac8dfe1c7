import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux

/// Keeps a sentinel running, which kills all jobs and lock holders if the guard dies (G10).
extension GuardLoop {
    static let sentinelRetryPeriod = Duration.seconds(1)
    private static let maxSentinelTimeout = Duration.milliseconds(100)
    private static let sentinelTimeoutMargin = Duration.milliseconds(20)

    /// The tag that identifies the processes of this guard's runs.
    var tag: RunEnvironmentTag {
        RunEnvironmentTag(name: self.setup.options.name, incarnation: self.machine.incarnation)
    }

    var guardedProcesses: DeadGuardProcessKiller {
        DeadGuardProcessKiller(
            runsPath: (self.strategy as? CgroupContainment)?.runsDirectory, tag: self.tag,
            socketPath: self.setup.options.socketPath)
    }

    /// Starts a sentinel if none is running.
    ///
    /// The guard launches and grants nothing without one.
    func requireSentinel() throws(SystemCallFailure) {
        if self.sentinel == nil { try self.startSentinel(with: nil) }
    }

    /// Registers a lock holder with the sentinel, which kills the holder if the guard dies.
    func registerWithSentinel(_ child: SupervisedProcessTree) throws(SystemCallFailure) {
        guard let sentinel = self.sentinel else { return try self.startSentinel(with: child) }
        do {
            try self.register(with: sentinel, child: child)
        } catch {
            // The sentinel has died or is stuck, so replace it.
            try self.startSentinel(with: child)
        }
    }

    private func register(with sentinel: Sentinel, child: SupervisedProcessTree)
        throws(SystemCallFailure)
    {
        // A holder in a cgroup is registered too, because it may leave the cgroup.
        guard let fd = child.pidfd.rawValue else { return }
        let isTree = child.isAttachedWithoutCgroup
        try self.sendToSentinel { timeout throws(SystemCallFailure) in
            try sentinel.register(
                fd, child.generation,
                tree: isTree ? (child.processID, child.isGroupLeader) : nil, timeout: timeout)
        }
    }

    /// Sends a message to the sentinel.
    ///
    /// It waits for buffer space only if the first attempt fails.
    private func sendToSentinel(
        _ message: (Duration) throws(SystemCallFailure) -> Void
    ) throws(SystemCallFailure) {
        do {
            try message(.zero)
        } catch {
            try message(self.sentinelTimeout)
        }
    }

    /// How long a send to the sentinel may block without delaying a deadline (G3).
    private var sentinelTimeout: Duration {
        let wait = self.machine.nextWakeUp(after: Clocks.read()) ?? Self.maxSentinelTimeout
        return min(Self.maxSentinelTimeout, max(.zero, wait - Self.sentinelTimeoutMargin))
    }

    /// Starts a new sentinel, and registers all lock holders and `retainedDescriptors` with it.
    private func startSentinel(with child: SupervisedProcessTree?) throws(SystemCallFailure) {
        let next = try Sentinel(killing: self.guardedProcesses)
        do throws(SystemCallFailure) {
            for held in self.children.compactMap({ $0 }) where held.attachment?.isHeld == true {
                try self.register(with: next, child: held)
            }
            if let child { try self.register(with: next, child: child) }
            _ = self.retainedDescriptors.allSatisfy { next.retain(pipe: $0.rawValue ?? -1) }
            try self.poller.add(next.socket.rawValue ?? -1, EventSource.data(.sentinel))
        } catch {
            // Kill the sentinel before its socket closes. It would interpret the close as the
            // guard's death.
            next.stop()
            throw error
        }
        self.stopSentinel()
        self.sentinel = next
    }

    /// Stops the sentinel without triggering it.
    func stopSentinel() {
        guard let old = self.sentinel else { return }
        if let fd = old.socket.rawValue { self.poller.remove(fd) }
        old.stop()
        self.sentinel = nil
    }

    /// Replaces a sentinel that was killed or is stuck.
    func replaceSentinel() {
        self.stopSentinel()
        GuardLog.write("the sentinel was killed; starting a new one")
        self.retrySentinel()
    }

    /// Starts a sentinel if none is running.
    ///
    /// After a failure, it retries at most once per second.
    func retrySentinel() {
        guard self.sentinel == nil else { return self.sentinelFailedAt = nil }
        if let failedAt = self.sentinelFailedAt,
            Clocks.read().holderElapsed(since: failedAt) < Self.sentinelRetryPeriod
        {
            return
        }
        do {
            try self.startSentinel(with: nil)
            self.sentinelFailedAt = nil
        } catch {
            self.sentinelFailedAt = Clocks.read()
            GuardLog.write("cannot start the sentinel; retrying", ["error": error.why])
        }
    }

    /// Unregisters an attachment from the sentinel, because the process keeps running without its
    /// lock.
    func unregisterFromSentinel(_ child: SupervisedProcessTree) {
        guard let sentinel = self.sentinel, child.attachment != nil else { return }
        do {
            try self.sendToSentinel { timeout throws(SystemCallFailure) in
                try sentinel.unregister(child.generation, timeout: timeout)
            }
        } catch {
            self.replaceSentinel()
        }
    }
}
