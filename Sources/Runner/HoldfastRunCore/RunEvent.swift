package import HoldfastCore
package import HoldfastGuardCore

/// An input of `RunStateMachine`.
package enum RunEvent: Sendable {
    /// The run is prepared, so its first hook or its command can start.
    case start
    /// `RunStateMachine.nextWakeUp` has been reached.
    case timer
    /// The runner was frozen or stopped for an unknown time since the last event.
    case thawed
    case request(RunnerRequest)
    /// The answer to `RunEffect.startMain` if the command was executed.
    case executed(processID: Int32)
    /// The job's command cannot be executed.
    case setupFailed(RunStepFailure)
    /// The answer to `RunEffect.start`, with `nil` if the task succeeded.
    case taskFinished(RunTask, RunStepFailure?)
    /// A process of the job has exited.
    ///
    /// The status is `nil` if another process has reaped it. `survivor` is the oldest remaining
    /// child of the runner that belongs to the job.
    case processExited(Int32, RunExit.Status?, survivor: Int32?)
    /// The answer to `RunEffect.readPIDFile`: a live process of the run, or why there is none.
    case pidFileRead(Result<Int32, RunStepFailure>)
    /// A process of the run has sent a message, in which any `MAINPID` is also in the run.
    case notified(SdNotifyMessage)
    /// The client that owns an attached run has disconnected and has not come back.
    case clientLost
    /// The names of some of the `count` processes that the command has left, by PID.
    case leftoversListed([Int32: String], count: Int)
}

/// An output of `RunStateMachine`.
package enum RunEffect: Hashable, Sendable {
    case report(RunnerReport)
    case start(RunTask)
    /// Kills a task, for which no `taskFinished` follows.
    case cancel(RunTask)
    /// Sends SIGTERM to a task, for which `taskFinished` follows.
    case terminate(RunTask)
    /// Drops the runner's privileges, and starts the job's command as its child.
    case startMain
    /// Replaces the runner with the job's command.
    case execute
    /// Makes this process the target of `signalMain`, and reports its exit.
    case follow(Int32)
    case signalMain(Int32)
    /// Signals every process of the run. The runner then exits only after all of them.
    case signalAll(Int32)
    case readPIDFile
    /// Finds the processes that the command has left, and answers with `RunEvent.leftoversListed`.
    case listLeftovers
    /// Writes a line to the job's log.
    case log(String)
    /// Ends the runner, and leaves any remaining processes to the guard.
    case exit
}

/// A hook, probe or command that the runner performs for the job.
package enum RunTask: Hashable, Sendable {
    /// The `pre_start` hook with this index.
    case preStart(Int)
    /// Checks that the run listens at all `RunnerPlan.listeners`.
    case listenerCheck
    /// A probe that also fails if the listener that it would reach is not the run's.
    case readinessProbe(Probe)
    case healthProbe(Probe)
    case reload([String])
    case stop([String])
}
