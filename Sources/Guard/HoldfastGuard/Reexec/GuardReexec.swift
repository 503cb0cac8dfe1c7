import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux

/// The entry point of the guard after it has re-executed itself.
///
/// It restores the previous state, or kills all runs if that fails.
enum GuardReexec {
    /// The timeout for each step of the warm-up probe, so that the probe cannot delay a deadline.
    private static let warmUpStepTimeout = Duration.milliseconds(100)
    private static let warmUpMargin = Duration.seconds(2)

    /// Restores the guard's state and runs the event loop until the guard shuts down.
    ///
    /// - Parameters:
    ///   - state: The descriptor of the state that the previous process image serialized.
    ///   - arguments: The command line, starting with the program name.
    /// - Throws: `GuardStartupError` if the state cannot be restored. All runs are killed first,
    ///   because the guard could no longer supervise them.
    static func run(_ state: Int32, _ arguments: [String]) throws(GuardStartupError) {
        let loop: GuardLoop
        do {
            loop = try Self.restore(state, arguments)
        } catch {
            ReexecFailureRunKiller.killAll(arguments)
            let (why, status) = Self.reason(error)
            throw GuardStartupError(
                "cannot reload the guard; all jobs were killed", why: why,
                next: "start the guard again", status)
        }
        CurrentProcess.evictCodePages()
        // The first process image has already logged any missing privileges.
        try? CurrentProcess.lockMemory()
        loop.enforce()
        Self.warmUp(loop)
        // The exec has restored all capabilities if the guard runs as root.
        GuardProgram.dropCapabilities()
        GuardLog.write(
            "reloaded the guard", ["children": "\(loop.machine.liveCount)"])
        loop.run()
        GuardLog.write("ended")
    }

    private static func reason(_ error: any Error) -> (why: String, ExitStatusCode) {
        switch error {
        case let error as GuardStateDecodingError:
            ("the saved state is unusable: \(error)", .badData)
        case let error as SystemCallFailure: ("\(error.call): \(error.why)", error.exitStatus)
        default: ("\(error)", .software)
        }
    }

    private static func restore(_ state: Int32, _ arguments: [String]) throws -> GuardLoop {
        let memory = OwnedDescriptor(try InheritedDescriptor.adopt(state))
        let saved = try SerializedGuardState(
            decoding: SealedMemfd.read(memory, upTo: SerializedGuardState.maxBytes))
        // Arm the kernel timer before stopping the timer that covered the re-exec (G4).
        var kernelTimer = try KillTimer()
        if let deadline = saved.kernelDeadline { try kernelTimer.arm(deadline) }
        try saved.reexecTimer?.cancel()
        if saved.options.exitsWithParent { CurrentProcess.exitWithParent(saved.parentID) }
        return try Self.restore(saved, kernelTimer, arguments)
    }

    private static func restore(
        _ saved: SerializedGuardState, _ kernelTimer: KillTimer, _ arguments: [String]
    ) throws -> GuardLoop {
        let listener = try UnixSeqpacketListener(
            inherited: saved.listener, lock: saved.lock, path: saved.options.socketPath)
        let launcher = try ChildLauncher(openFileLimits: saved.openFileLimits)
        let restoredStrategy = try Self.strategy(saved)
        let setup = GuardProcessSettings(
            options: saved.options, parentID: saved.parentID, openFileLimits: saved.openFileLimits,
            latencies: saved.latencies, program: Reexec.executablePath, arguments: arguments)
        let loop = try GuardLoop(
            saved.machine, strategy: restoredStrategy, launcher: launcher, listener: listener,
            signals: SignalFD(), setup: setup,
            kernelTimer: kernelTimer, vmReading: saved.vmReading)
        try loop.restore(saved)
        return loop
    }

    private static func strategy(_ saved: SerializedGuardState) throws -> any ContainmentStrategy {
        let tag = RunEnvironmentTag(
            name: saved.options.name, incarnation: saved.machine.incarnation)
        return switch saved.strategy {
        case .cgroup(let parent, let lock, let runs, let usesSelfMove):
            try CgroupContainment(
                inheriting: (parent: parent, lock: lock, runs: runs), tag,
                usesSelfMove: usesSelfMove, live: Set(saved.children.map(\.cgroup)))
        case .procScan:
            try ProcScanContainment(inheriting: saved.machine.containment, tag)
        }
    }

    /// Runs the code that enforces deadlines once to make it resident, unless a deadline is near
    /// (G1).
    private static func warmUp(_ loop: GuardLoop) {
        let wait = loop.machine.nextWakeUp(after: Clocks.read()) ?? .seconds(3600)
        guard wait >= Self.warmUpMargin else { return }
        do {
            _ = try ContainmentProbe(
                loop.strategy, loop.launcher, stepTimeout: Self.warmUpStepTimeout
            ).run()
        } catch {
            GuardLog.write("the fencing self-test failed after the reload", ["cause": error.why])
        }
    }
}
