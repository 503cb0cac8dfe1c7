import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux

/// Re-executes the guard's program in place on SIGHUP (G7).
///
/// The process keeps its PID and its children, and no child receives a parent-death signal. The
/// watchdog has no gap (G4): `ReexecKillTimer` starts before the exec, and stops after the new
/// process image has armed its own timer.
extension GuardLoop {
    /// The re-exec is postponed while the next deadline is closer than this.
    private static let reexecMargin = Duration.milliseconds(100)
    /// The maximum time to wait for killed helper processes before the re-exec.
    private static let helperKillTimeout = Duration.milliseconds(250)

    var isReexecDue: Bool {
        // A re-exec would lose the exits that have not been reported to the state machine, and the scan.
        guard self.isReexecRequested, self.unverifiedExits.isEmpty, !self.needsEscapeScan else {
            return false
        }
        guard let wait = self.machine.nextWakeUp(after: Clocks.read()) else { return true }
        return wait >= Self.reexecMargin
    }

    /// Re-executes the guard's program.
    ///
    /// It returns only on failure, after which the agent reconnects.
    func reexec() {
        self.isReexecRequested = false
        guard let path = self.setup.program, Reexec.isExecutable(path) else {
            GuardLog.write(
                "reload failed: the program file is not executable; still running",
                ["path": self.setup.program ?? "unknown"])
            return
        }
        GuardLog.write("reloading the guard", ["path": path])
        do {
            try self.saveStateAndExec(path)
        } catch {
            GuardLog.write("reload failed; still running", ["path": path, "cause": "\(error)"])
        }
    }

    private func saveStateAndExec(_ path: String) throws {
        // The exec would not close the connection while a frozen child has a copy of it. The agent
        // reconnects and receives the guard's full state.
        self.closeConnection()
        self.closeRetiredDescriptors()
        self.killPendingHelpers()
        var saved = self.serialized
        if let deadline = self.kernelTimer.deadline {
            saved.reexecTimer = try ReexecKillTimer.start(at: deadline)
        }
        defer { try? saved.reexecTimer?.cancel() }
        let bytes = try saved.encoded()
        // The next process image would kill all runs if it rejected the state.
        _ = try SerializedGuardState(decoding: bytes)
        let memory = try SealedMemfd.make("holdfast-guard", bytes)
        // Extend the lifetime, or the descriptor could be closed before the exec.
        throw withExtendedLifetime(memory) {
            let fd = memory.rawValue ?? -1
            return Reexec.execute(
                path, Self.arguments(self.setup.arguments, state: fd),
                keeping: saved.descriptors + [fd])
        }
    }

    /// Kills the pending helper processes, so that they cannot move a process after the new process
    /// image has started its own helpers (G12).
    ///
    /// The new image releases the cgroups that they leave behind.
    private func killPendingHelpers() {
        let helpers = self.preparations.pending.values.map(\.helper)
        for helper in helpers where self.helpers.contains(helper.processID) { helper.kill() }
        let start = Clocks.read()
        let available = self.machine.nextWakeUp(after: start).map { $0 - Self.reexecMargin / 2 }
        let limit = min(available ?? Self.helperKillTimeout, Self.helperKillTimeout)
        for helper in helpers {
            // A helper that has replied no longer moves any process.
            let remaining = limit - Clocks.read().holderElapsed(since: start)
            helper.wait(milliseconds: Int32(max(0, remaining.wholeNanoseconds / 1_000_000)))
        }
    }

    /// Returns the original command line plus the option that names the state descriptor, so that
    /// `ps` still shows the original arguments.
    private static func arguments(_ original: [String], state: Int32) -> [String] {
        original.filter { argument in !argument.hasPrefix(GuardOptions.resumeOption) }
            + [GuardOptions.resumeOption + "\(state)"]
    }

    /// The state that the next process image needs, except for the `ReexecKillTimer`.
    var serialized: SerializedGuardState {
        let listening = self.listener.descriptors
        var saved = SerializedGuardState(
            options: self.setup.options, parentID: self.setup.parentID,
            openFileLimits: self.setup.openFileLimits, latencies: self.setup.latencies,
            listener: listening.socket, lock: listening.lock, strategy: self.strategy.serialized,
            launchCount: self.launchCount, badFrameCount: self.badFrameCount,
            vmReading: self.vmClock?.last, kernelDeadline: self.kernelTimer.deadline,
            reexecTimer: nil,
            sentinel: self.sentinel.map { sentinel in
                .init(socket: sentinel.socket.rawValue ?? -1, processID: sentinel.processID)
            },
            children: self.children.enumerated().compactMap { slot, child in
                child?.serialized(in: slot)
            },
            pipes: self.pipes.sorted { left, right in left.key < right.key }
                .map { name, pipe in .init(name: name, descriptor: pipe.rawValue ?? -1) },
            machine: self.machine)
        saved.execHelpers = self.serializedExecHelpers
        return saved
    }

    /// Restores the state of the previous process image, and handles the events that occurred
    /// during the re-exec.
    ///
    /// A run or lock holder that cannot be restored is killed, and does not affect the others.
    func restore(_ saved: SerializedGuardState) throws(SystemCallFailure) {
        self.launchCount = saved.launchCount
        self.badFrameCount = saved.badFrameCount
        if let sentinel = saved.sentinel {
            let inherited = try Sentinel(
                inheriting: sentinel.socket, processID: sentinel.processID)
            self.sentinel = inherited
            try self.poller.add(sentinel.socket, EventSource.data(.sentinel))
        }
        var damagedSlots: [Int] = []
        for (child, live) in zip(saved.children, self.machine.liveRuns) {
            var failure: SystemCallFailure?
            let inherited = SupervisedProcessTree(
                inheriting: child, live.run, live.attachment,
                runsDirectory: (self.strategy as? CgroupContainment)?.runsDirectory,
                failure: &failure)
            while self.children.count <= child.slot { self.children.append(nil) }
            self.children[child.slot] = inherited
            if inherited.attachment == nil { self.strategy.register(inherited) }
            do throws(SystemCallFailure) {
                if inherited.isAttachedWithoutCgroup { try self.attachedTrees.prepare() }
                try self.watch(inherited, in: child.slot)
            } catch {
                failure = error
            }
            if let failure {
                GuardLog.write(
                    "cannot restore a job or lock holder after the reload; killing it",
                    ["key": inherited.name.key, "error": "\(failure.call): \(failure.why)"])
                damagedSlots.append(child.slot)
            }
            self.watchRunner(child.slot)
            guard inherited.attachment != nil, inherited.hasExited else { continue }
            self.survivorsCheckedAt = Clocks.read()
            // The previous image may have re-executed before it reported this exit to the state
            // machine.
            let ended = ProcessAttachmentEvent.mainExited(slot: child.slot, isEmpty: false)
            self.perform(self.machine.receive(.attachment(ended), at: Clocks.read()))
        }
        for pipe in saved.pipes {
            // Without its pipe, a run loses its output, and ends at its next write.
            self.pipes[pipe.name] =
                (try? InheritedDescriptor.adoptPipe(pipe.descriptor))
                ?? (try? LogPipe.make().reading)
        }
        // Without cgroups, a kill would also take the runs that are not registered yet.
        self.perform(damagedSlots.map { .kill(slot: $0) })
        self.restore(execHelpers: saved.execHelpers)
        self.reapOrphans()
        if self.strategy.containment == .cgroup { self.releaseUnusedLockCgroups() }
        self.needsTemporaryFileRemoval = true
        self.refreshTreeStates()
    }
}

extension SupervisedProcessTree {
    func serialized(in slot: Int) -> SerializedGuardState.Child {
        var saved = SerializedGuardState.Child(
            slot: slot, generation: self.generation, cgroup: self.cgroup.name,
            cgroupNumber: self.cgroup.launchNumber, group: self.cgroup.group?.directory,
            cgroupPath: self.cgroup.path, pidfd: self.pidfd.rawValue ?? -1,
            stopSignal: self.stopSignal, hasExited: self.hasExited, isKilled: self.isKilled,
            isFreezePending: self.isFreezePending, isFreezeRequested: self.isFreezeRequested,
            isGroupLeader: self.isGroupLeader, mode: self.attachment?.mode,
            killSwitch: self.killSwitch?.descriptors ?? [],
            launch: self.launch.map {
                .init(reportSocket: $0.reportSocket.rawValue ?? -1, deadline: $0.deadline)
            },
            wasSignaled: self.wasSignaled, channel: self.channel?.socket.rawValue)
        saved.cpuMicroseconds = self.cpuMicroseconds
        saved.peakMemoryBytes = self.peakMemoryBytes
        return saved
    }

    /// Restores as much of a child as is needed to kill it, and sets `failure` if a part was lost.
    init(
        inheriting saved: SerializedGuardState.Child, _ run: LiveRun, _ attachment: Nonce?,
        runsDirectory: String?, failure: inout SystemCallFailure?
    ) {
        func attempt<Part>(_ body: () throws -> Part) -> Part? {
            do {
                return try body()
            } catch {
                failure = failure ?? error as? SystemCallFailure
                return nil
            }
        }
        // An attached process may be a child of the guard or of any other process.
        let isChild = attachment == nil ? !saved.hasExited : nil
        // The previous image has seen no exit, so the PID still belongs to the same process.
        let pidfd =
            attempt { try InheritedDescriptor.adoptPidFD(saved.pidfd, isChild: isChild) }
            ?? (saved.hasExited ? nil : try? ProcStat.openPidFD(run.processID))
        let group = saved.group.flatMap { directory in
            attempt { try Cgroup.inherit(directory) }
                ?? (try? Cgroup.open(saved.cgroupPath ?? "\(runsDirectory ?? "")/\(saved.cgroup)"))
        }
        self.init(
            name: run.name, generation: saved.generation,
            cgroup: ChildCgroup(
                name: saved.cgroup, launchNumber: saved.cgroupNumber, group: group,
                path: saved.cgroupPath),
            processID: run.processID, pidfd: pidfd ?? OwnedDescriptor(-1),
            stopSignal: saved.stopSignal,
            hasExited: saved.hasExited || pidfd == nil, isKilled: saved.isKilled,
            isFreezePending: saved.isFreezePending,
            isFreezeRequested: saved.isFreezeRequested)
        self.wasSignaled = saved.wasSignaled
        self.mayHaveTemporaryFiles = true
        self.cpuMicroseconds = saved.cpuMicroseconds
        self.peakMemoryBytes = saved.peakMemoryBytes
        guard let attachment else {
            if self.hasExited, !saved.hasExited {
                self.unreportedExit = .signaled(9, dumpedCore: false)
            }
            self.killSwitch = attempt { try ProcessGroupKillSwitch(inheriting: saved.killSwitch) }
            self.channel = saved.channel.flatMap { socket in
                attempt { RunnerChannel(OwnedDescriptor(try InheritedDescriptor.adopt(socket))) }
            }
            self.launch = saved.launch.map { launch in
                let socket = attempt { try InheritedDescriptor.adopt(launch.reportSocket) }
                return PendingExec(
                    reportSocket: OwnedDescriptor(socket ?? -1), deadline: launch.deadline)
            }
            return
        }
        self.isGroupLeader = saved.isGroupLeader
        self.attachment = Attachment(
            nonce: attachment, mode: saved.mode ?? .processOnly,
            isHeld: run.name.token > 0 && saved.mode != .uncontained)
    }
}
