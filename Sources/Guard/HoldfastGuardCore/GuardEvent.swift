package import HoldfastCore

/// An input to the guard's state machine.
package enum GuardEvent: Hashable, Sendable {
    /// A new agent has connected.
    ///
    /// The guard no longer obeys the previous one (S11).
    case agentConnected
    /// A request from the newest agent.
    case request(GuardRequest)
    /// The event loop has time for the next queued launch.
    case launchTurn
    /// A child waits for something other than the CPU before its exec, so it delays no other launch.
    case launchBlocked(slot: Int)
    /// The process of a launch was forked and has not executed its command yet (G12).
    ///
    /// From now on it is signaled, frozen and killed like any run. `launched`, `launchFailed` or
    /// `launchTooLate` follows before `mainExited`, possibly after other events.
    case forked(slot: Int, processID: Int32)
    /// The result of `GuardEffect.launch` when the command is executing.
    case launched(slot: Int, processID: Int32)
    /// The result of `GuardEffect.launch` when a step failed.
    ///
    /// The process was never created, or is gone.
    case launchFailed(slot: Int, LaunchStep, errorNumber: Int32)
    /// The result of `GuardEffect.launch` when the deadline or the guard ended the child before its exec (G5).
    case launchTooLate(slot: Int)
    /// The main process of a run was reaped.
    ///
    /// `isEmpty` is `true` if no other process of its tree remains. `orphanCount` is the number of
    /// other processes that were seen, some of which may have been exiting.
    case mainExited(slot: Int, RunExit.Status, isEmpty: Bool, orphanCount: UInt32 = 0)
    /// Only other processes remain of a run that waits for them. They are given with their names.
    case leftovers(slot: Int, [Int32: String], count: Int)
    /// A process of a live run is outside the run's cgroup.
    case strayFound(slot: Int, processID: Int32)
    /// A process of the run was not allowed to start a program, for the given reason (G32).
    case programRefused(slot: Int, reason: String)
    /// The helper that judges the run's programs has died, so the run can start none (G32).
    case execHelperDied(slot: Int)
    /// The run's resource use was measured.
    ///
    /// Each value that is present replaces the previous one.
    case measured(slot: Int, RunUsage)
    /// An orphan was killed because nothing identified its run, which can be any live one (G6).
    case untaggedProcessKilled
    /// The runner of a launch with a plan has sent a report.
    ///
    /// All reports follow `launched` and precede `mainExited`.
    case runner(slot: Int, RunnerReport)
    /// The connection to the runner has closed, because it has exited or executed the job's command.
    case runnerClosed(slot: Int)
    /// The process tree in the slot was verified to be frozen.
    case frozen(slot: Int)
    /// The process tree in the slot was verified to be empty.
    ///
    /// The event is ignored until the main process has exited, because that process may have left
    /// the tree and could return.
    case emptied(slot: Int)
    /// A process of the run was found outside its tree, where freezing or killing the tree misses
    /// it.
    ///
    /// It is the main process or one that outlived it.
    case escaped(slot: Int)
    /// No process of a killed run can execute any longer, although some have not exited yet (G11).
    case halted(slot: Int)
    /// The keeper of the floating addresses has applied an order (G30).
    case addresses(AddressReport)
    /// The event loop has executed the effects of `enforce`.
    ///
    /// The state machine now checks whether all runs are quiescent, and whether the guard can exit.
    case enforced
    /// The virtual machine was paused or migrated, and its clocks did not count that time (S8).
    case clockDisrupted
    /// The virtual machine is a clone that was restored from a snapshot.
    ///
    /// The original may still be running.
    case vmCloned
    /// The guard received SIGTERM.
    case terminated
    case attachment(ProcessAttachmentEvent)
}

/// An action that the guard's event loop must perform for the state machine.
///
/// Effects are executed in order.
package enum GuardEffect: Hashable, Sendable {
    /// Sends a report to the newest agent, if one is connected.
    ///
    /// `launched` and `exited` carry the run's log pipe.
    case report(GuardReport)
    /// Closes the connection to the newest agent, because it sent an invalid request or this guard
    /// no longer serves agents.
    case disconnectAgent
    /// Launches a run, which must not execute at or after `before`.
    ///
    /// The event loop responds with `forked` or the result of the launch before any other event.
    case launch(LaunchSpec, slot: Int, before: ClockReading)
    /// Sends the run's stop signal to its main process or, if that has exited, to the rest of its
    /// tree.
    ///
    /// SIGCONT to the whole run follows, because a stopped process handles no signal.
    case signal(slot: Int)
    /// Sends a request to the run's runner without waiting for it.
    ///
    /// SIGCONT to the whole run follows a `stop`.
    case runner(slot: Int, RunnerRequest)
    /// Sends a signal to the run's main process.
    case sendSignal(slot: Int, Int32)
    case kill(slot: Int)
    /// Starts a trial freeze (G23).
    ///
    /// The event loop responds with `frozen` once it has verified the freeze.
    case freeze(slot: Int)
    /// Answers a control request with `frozen` and the CPU time that the run has used.
    ///
    /// The event loop then looks for processes that the freeze missed.
    case reportFrozen(slot: Int, request: UInt64)
    /// Thaws a run, but only before the time `before` (G3).
    ///
    /// The event loop reads the clock before and after the thaw. The next `enforce` freezes the run
    /// again if necessary.
    case thaw(slot: Int, before: ClockReading)
    /// Releases the resources of a slot whose process tree is gone.
    ///
    /// The log pipe stays open until `closeLogPipe`.
    case release(slot: Int)
    /// Closes the log pipe of a run whose exit was acknowledged.
    case closeLogPipe(RunID)
    /// Sets the kernel timer to kill the guard at the given time, unless the timer is set again
    /// first (G4).
    case armKernelTimer(ClockReading)
    case disarmKernelTimer
    /// Exits the guard with a success status.
    case exit
    case attachment(ProcessAttachmentEffect)
    /// Logs a broken rule.
    ///
    /// The guard continues, because its death would kill every job.
    case invariantViolated(InvariantViolation)
}

/// An action that the guard takes on a run at a deadline.
///
/// The cases have no payload, so that enforcing a deadline does not allocate.
package enum LeaseDeadlineEffect: Hashable, Sendable {
    /// Sends the stop signal, or a fenced `stop` if the run has a runner.
    case signal
    case freeze
    case kill
}

/// The user IDs that the guard may launch jobs as.
package enum AllowedUsers: Hashable, Sendable {
    case any
    case only([UInt32])

    package func contains(_ user: UInt32) -> Bool {
        switch self {
        case .any: true
        case .only(let users): users.contains(user)
        }
    }
}
