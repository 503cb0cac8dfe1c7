import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux

/// A running `hf-exec`, as the guard knows it.
struct ExecHelper {
    let process: HelperProcess
    /// Whether new runs get this helper.
    ///
    /// After a reload they get a new one, which has the rules of the new program.
    var takesNewRuns: Bool
}

/// Supervises the helpers that judge the programs of runs (G32).
extension GuardLoop {
    /// Returns the helper for a new run, and starts it if necessary.
    func requireExecHelper() throws(ChildLauncher.Failure) -> HelperProcess {
        if let helper = self.execHelpers.first(where: \.takesNewRuns) { return helper.process }
        do {
            let process = try ExecHelperProcess.start()
            try self.supervise(ExecHelper(process: process, takesNewRuns: true))
            return process
        } catch {
            throw .step(.execFilter, errorNumber: error.errorNumber)
        }
    }

    /// Returns what the child of the latest launch needs to hand its programs to a helper.
    func filter(of helper: HelperProcess, for slot: Int, in cgroup: ChildCgroup)
        -> ChildLauncher.ExecFilter
    {
        let runs = (self.strategy as? CgroupContainment)?.runsDirectory
        let request = ExecHelperMessage.watch(
            .init(slot: slot, generation: self.launchCount),
            cgroup: runs.map { "\($0)/\(cgroup.name)" })
        return ChildLauncher.ExecFilter(socket: helper.socket, request: request.bytes)
    }

    private func supervise(_ helper: ExecHelper) throws(SystemCallFailure) {
        self.execHelpers.append(helper)
        do {
            try self.poller.add(helper.process.socket.fileDescriptor, EventSource.data(.execHelper))
        } catch {
            self.stop(helper.process)
            throw error
        }
    }

    /// Passes the refusals of all helpers to the state machine, and kills the runs of a dead helper.
    ///
    /// Call this before an exit is reported. A run that was refused a program, or whose helper has
    /// died, may exit successfully at once.
    func consultExecHelpers() {
        for helper in self.execHelpers.map(\.process) {
            // A dying process loses its memory before it closes its listeners.
            let isDying = ProcStat.hasLostMemory(helper.processID)
            if !self.readRefusals(of: helper) || isDying { self.handleDeath(of: helper) }
        }
    }

    /// Reads the pending packets, of which each run causes at most one, and returns whether the socket is open.
    private func readRefusals(of helper: HelperProcess) -> Bool {
        while true {
            switch helper.socket.receive() {
            case .packet(let bytes, _):
                guard case .refused(let run, let reason)? = try? ExecHelperMessage(bytes: bytes),
                    self.child(run.slot)?.generation == run.generation
                else { continue }
                let event = GuardEvent.programRefused(slot: run.slot, reason: reason)
                self.perform(self.machine.receive(event, at: Clocks.read()))
            case .wouldBlock: return true
            case .closed, .failed: return false
            }
        }
    }

    private func handleDeath(of helper: HelperProcess) {
        self.stop(helper)
        let slots = self.slots(of: helper)
        GuardLog.write("hf-exec has died; killing its jobs", ["count": "\(slots.count)"])
        for slot in slots {
            self.children[slot]?.execHelperID = nil
            self.perform(self.machine.receive(.execHelperDied(slot: slot), at: Clocks.read()))
        }
    }

    func continueStoppedExecHelpers() {
        for helper in self.execHelpers where helper.process.continueIfStopped() {
            GuardLog.write("hf-exec was stopped; continuing it")
        }
    }

    /// Stops the helpers that have no run and get no new one.
    func stopUnusedExecHelpers() {
        for helper in self.execHelpers
        where !helper.takesNewRuns && self.slots(of: helper.process).isEmpty {
            self.stop(helper.process)
        }
    }

    func stopExecHelpers() {
        for helper in self.execHelpers { self.stop(helper.process) }
    }

    private func stop(_ helper: HelperProcess) {
        self.poller.remove(helper.socket.fileDescriptor)
        self.execHelpers.removeAll { $0.process.processID == helper.processID }
        self.helpers.insert(helper.processID)
        helper.kill()
    }

    private func slots(of helper: HelperProcess) -> [Int] {
        self.children.indices.filter { self.children[$0]?.execHelperID == helper.processID }
    }

    // MARK: Reloading

    var serializedExecHelpers: [SerializedGuardState.ExecHelper] {
        self.execHelpers.map(\.process).map {
            .init(
                socket: $0.socket.fileDescriptor, processID: $0.processID, slots: self.slots(of: $0)
            )
        }
    }

    /// Supervises the helpers of the previous process image, after its children have been restored.
    func restore(execHelpers: [SerializedGuardState.ExecHelper]) {
        for saved in execHelpers {
            do {
                let process = try HelperProcess(
                    inheriting: saved.socket, processID: saved.processID)
                try self.supervise(ExecHelper(process: process, takesNewRuns: false))
                for slot in saved.slots { self.children[slot]?.execHelperID = saved.processID }
            } catch {
                for slot in saved.slots {
                    self.perform(
                        self.machine.receive(.execHelperDied(slot: slot), at: Clocks.read()))
                }
            }
        }
        self.continueStoppedExecHelpers()
        self.stopUnusedExecHelpers()
    }
}
