import CCap
import CHoldfastLinux
import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux

/// The entry point of `holdfast-guard`: parses the command line, sets up the process and runs the
/// event loop.
package enum GuardProgram {
    /// Runs the guard until it shuts down.
    ///
    /// - Parameter arguments: The command line, starting with the program name.
    /// - Returns: The exit status.
    package static func run(_ arguments: [String]) -> Int32 {
        // Block signals first, because an upgrade may send SIGHUP before the guard is ready.
        SignalFD.blockSignals()
        if arguments.first == ContainmentProbe.probeName {
            CurrentProcess.sleep(seconds: ContainmentProbe.probeSeconds)
            return 0
        }
        CurrentProcess.resetChildSignal()
        // Unless the threshold is fixed, glibc raises it after a large array is freed. Later arrays
        // then leave holes in the heap, which stay resident because the guard locks its memory.
        mallopt(M_MMAP_THRESHOLD, 128 << 10)
        do {
            switch try GuardOptions.parse(Array(arguments.dropFirst())) {
            case .help: CurrentProcess.writeOutput(GuardOptions.help)
            case .serve(let options): try Self.serve(options, arguments)
            case .resume(let state): try GuardReexec.run(state, arguments)
            }
            return ExitStatusCode.success.rawValue
        } catch {
            CurrentProcess.writeError("holdfast-guard: \(error.description)")
            return error.exitStatus.rawValue
        }
    }

    private static func serve(
        _ options: GuardOptions, _ arguments: [String]
    ) throws(GuardStartupError) {
        CurrentProcess.reserveStandardStreams()
        try Self.requireNotPID1()
        if let missing = MissingKernelFeature.find() {
            throw GuardStartupError(
                missing.summary, why: missing.why, next: missing.next, missing.exitStatus)
        }
        if options.exitsWithParent { CurrentProcess.exitWithParent() }
        let listener = try Self.listen(options)
        let loop: GuardLoop
        do {
            let openFiles = try CurrentProcess.raiseOpenFileLimit()
            let launcher = try ChildLauncher(openFileLimits: openFiles)
            Self.acquirePrivileges()
            let previousState = GuardStateFile(listener.lockFileContents)
            let lockCgroups = LockCgroups(socketPath: options.socketPath)
            Self.withTimeLimit { Self.killPreviousLockHolders(lockCgroups) }
            try CgroupContainment.killPreviousRuns(previousState.runsDirectory)
            let incarnation = CurrentProcess.randomBits()
            let (strategy, cgroupFailure) = try ContainmentProbe.choose(
                options.containment,
                RunEnvironmentTag(name: options.name, incarnation: incarnation),
                after: RunEnvironmentTag(
                    name: options.name, incarnation: previousState.incarnation), launcher)
            if let previous = previousState.incarnation, !previousState.runsDirectory.isEmpty {
                // The sentinel may have died before it wrote the receipt (S10).
                let processes = DeadGuardProcessKiller(
                    runsPath: previousState.runsDirectory, incarnation: previous,
                    socketPath: options.socketPath)
                Self.withTimeLimit { processes.killAndWriteReceipt(within: .zero) }
            }
            if strategy.containment == .cgroup {
                try lockCgroups.createRegistry(agent: options.unprivilegedAgentUser)
            }
            if let agent = options.unprivilegedAgentUser {
                (strategy as? CgroupContainment)?.delegate(to: agent)
            }
            // Write the state file before any launch, so that the next guard can find the runs.
            listener.lockFileContents = GuardStateFile(strategy, incarnation).text
            // Evict the startup code from memory. The probe below faults the code that enforces
            // deadlines back in.
            CurrentProcess.evictCodePages()
            do { try CurrentProcess.lockMemory() } catch {
                Self.logMissingPrivilege("locked memory", error)
            }
            let latencies = try ContainmentProbe(strategy, launcher).run()
            let signals = try SignalFD()
            let settings = GuardStateMachine.Settings(
                incarnation: incarnation, containment: strategy.containment,
                allowedUsers: options.allowedUsers)
            var machine = GuardStateMachine(settings)
            machine.cgroupFailure = cgroupFailure
            loop = try GuardLoop(
                machine, strategy: strategy, launcher: launcher,
                listener: listener,
                signals: signals,
                setup: GuardProcessSettings(
                    options: options, parentID: CurrentProcess.parentID, openFileLimits: openFiles,
                    latencies: latencies, program: Reexec.executablePath,
                    arguments: arguments))
            if let previous = previousState.incarnation,
                let helper = try? HelperProcess({ _ in
                    PrivateTemporaryDirectory.removeEnded(of: previous) { _ in true }
                })
            {
                loop.helpers.insert(helper.processID)
            }
            Self.dropCapabilities()
            Self.logReady(options, strategy, latencies)
        } catch let failure as SystemCallFailure {
            throw .system("cannot prepare to run jobs", failure)
        } catch let failure as GuardStartupError {
            throw failure
        } catch {
            throw GuardStartupError(
                "cannot start", why: "\(error)", next: "report this as a bug", .software)
        }
        SystemdNotify.notify("READY=1\nSTATUS=ready, containment: \(loop.strategy.containment)")
        loop.run()
        GuardLog.write("ended")
    }

    /// Runs work that a user could block in a helper process, and kills the helper after three
    /// seconds (G14).
    private static func withTimeLimit(_ work: () -> Void) {
        guard let helper = try? HelperProcess({ _ in work() }) else { return work() }
        helper.wait(milliseconds: 3000)
        helper.kill()
    }

    /// Kills the lock holders of previous guards and removes their cgroups (G8, G13).
    private static func killPreviousLockHolders(_ groups: LockCgroups) {
        let limit = Clocks.read().advanced(by: PreviousGuardProcessWait.timeout)
        while !groups.kill(of: nil), !Clocks.read().hasReached(limit) {
            CurrentProcess.sleep(milliseconds: 5)
        }
        groups.releaseAll { _, isIdle in !isIdle }
        groups.removeEmpty(of: nil)
    }

    /// Fails if the guard runs as PID 1, because the kernel timer cannot kill that process (G4).
    private static func requireNotPID1() throws(GuardStartupError) {
        guard CurrentProcess.processID == 1 else { return }
        throw GuardStartupError(
            "cannot run as process 1",
            why: "the kernel cannot kill process 1 if it hangs past its deadline",
            next: "start the guard under an init process, for example with 'docker run --init'",
            .configuration)
    }

    private static func listen(_ options: GuardOptions) throws(GuardStartupError)
        -> UnixSeqpacketListener
    {
        let path = options.socketPath
        do {
            return try UnixSeqpacketListener(path: path, owner: options.agentUser)
        } catch {
            let summary = "cannot listen on \(path)"
            switch error {
            case .inUse:
                throw GuardStartupError(
                    summary, why: "another guard is listening on this socket",
                    next: "use the running guard, or stop it with SIGTERM", .temporary)
            case .notASocket:
                throw GuardStartupError(
                    summary, why: "the path exists and is not a socket",
                    next: "move the file away, or choose another --socket", .cannotCreate)
            case .system(let failure):
                throw GuardStartupError(
                    summary, why: failure.why,
                    next: "choose a short path in a directory that the guard's user can write to",
                    .cannotCreate)
            }
        }
    }

    /// Requests real-time scheduling and exemption from the OOM killer, so that the guard meets
    /// deadlines on an overloaded host (G1).
    ///
    /// If the kernel denies either, the guard logs it and continues.
    private static func acquirePrivileges() {
        do { try CurrentProcess.exemptFromOOMKiller() } catch {
            Self.logMissingPrivilege("protection from the out-of-memory killer", error)
        }
        do { try CurrentProcess.becomeRealtime() } catch {
            Self.logMissingPrivilege("real-time scheduling", error)
        }
    }

    /// The capabilities that a guard running as root keeps effective.
    ///
    /// It needs them to kill and move the processes of any user, to launch as any user, and to meet
    /// deadlines on an overloaded host.
    static let requiredCapabilities = [
        CAP_KILL, CAP_SETUID, CAP_SETGID, CAP_DAC_OVERRIDE, CAP_SYS_PTRACE, CAP_SYS_NICE,
        CAP_SYS_RESOURCE, CAP_IPC_LOCK,
    ]

    static func dropCapabilities() {
        do { try Capabilities.setEffective(only: Self.requiredCapabilities) } catch {
            GuardLog.write(
                "cannot drop unneeded privileges", ["cause": error.why])
        }
    }

    private static func logMissingPrivilege(_ privilege: String, _ failure: SystemCallFailure) {
        GuardLog.write(
            "running without an optional privilege", ["privilege": privilege, "cause": failure.why])
    }

    private static func logReady(
        _ options: GuardOptions, _ strategy: any ContainmentStrategy,
        _ latencies: ContainmentProbe.Latencies
    ) {
        let controllers = (strategy as? CgroupContainment)?.controllerNames ?? []
        GuardLog.write(
            "ready",
            [
                "socket": options.socketPath, "containment": strategy.containment.description,
                "launch_us": Self.microseconds(latencies.launch),
                "freeze_us": Self.microseconds(latencies.freeze),
                "kill_us": Self.microseconds(latencies.kill),
                "controllers": controllers.isEmpty ? "none" : controllers.joined(separator: ","),
            ])
    }

    private static func microseconds(_ duration: Duration) -> String {
        "\(duration.wholeNanoseconds / 1000)"
    }
}
