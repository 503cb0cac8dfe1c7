import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux

/// Starts runners and exchanges messages with them (G19).
///
/// A runner may be frozen, stopped or hostile, so the guard never waits for one (G12).
extension GuardLoop {
    /// The maximum number of packets to read from one runner between two checks for timeouts.
    ///
    /// It keeps a job from occupying the guard and from flooding the agent.
    private static let reportsPerInterval = 16
    /// The maximum number of packets to read from a runner that has exited.
    ///
    /// A socket buffer of the default size holds fewer.
    private static let reportsAfterExit = 512

    /// Creates the connection and the other descriptors of a runner.
    func makeRunner(
        for spec: LaunchSpec, in cgroup: ChildCgroup
    ) throws(ChildLauncher.Failure) -> (ChildLauncher.Runner, RunnerChannel) {
        // The program rules of the host's policy can make the frame too long (E2BIG).
        guard let frame = try? GuardFrame.encode(.launch(spec)) else {
            throw .step(.execute, errorNumber: 7)
        }
        // In the class `group`, a process in another process group would escape (G9).
        let options = self.strategy.containment == .group ? ["--shared-group"] : []
        do {
            let (channel, runnerEnd) = try RunnerChannel.make()
            let runner = ChildLauncher.Runner(
                path: self.setup.path(ofSibling: "holdfast-run"),
                // Every user can read the arguments, so they do not name the job.
                arguments: ["holdfast-run", "\(spec.name.token)"] + options, channel: runnerEnd,
                launch: try SealedMemfd.make("launch", frame), cgroup: cgroup.group)
            return (runner, channel)
        } catch {
            throw .step(.clone, errorNumber: error.errorNumber)
        }
    }

    /// Starts polling the connection of a runner, if it has been executed.
    func watchRunner(_ slot: Int) {
        guard let child = self.child(slot), child.launch == nil,
            let fd = child.channel?.socket.rawValue
        else { return }
        do {
            try self.poller.add(
                fd, EventSource.data(.runner, generation: child.generation, slot: slot))
        } catch {
            // Treat the runner as throttled, so that the next check for timeouts tries again.
            self.children[slot]?.reportCount = Self.reportsPerInterval
            self.scheduleTimeoutCheck()
        }
    }

    func send(_ request: RunnerRequest, toRunnerIn slot: Int) {
        guard let child = self.child(slot) else { return }
        let isAccepted = child.channel?.send(request.bytes) ?? true
        switch request {
        case .stop:
            // If the runner reads no requests, the run is killed after its grace period.
            self.children[slot]?.wasSignaled = true
            self.continueStoppedProcesses(of: child)
        case .control(let number, _):
            guard !isAccepted else { return }
            let refusal = RunnerReport.controlled(request: number, .refused(.busy))
            self.perform(self.machine.receive(.runner(slot: slot, refusal), at: Clocks.read()))
        }
    }

    func handleRunnerEvent(_ slot: Int, _ generation: UInt32) {
        guard let child = self.child(slot), child.generation & 0xFF_FFFF == generation,
            let channel = child.channel
        else { return }
        guard self.readReport(from: channel, slot) != .closed else {
            self.closeChannel(slot)
            return self.perform(self.machine.receive(.runnerClosed(slot: slot), at: Clocks.read()))
        }
        self.children[slot]?.reportCount += 1
        self.scheduleTimeoutCheck()
        if child.reportCount + 1 >= Self.reportsPerInterval {
            self.poller.remove(channel.socket.rawValue ?? -1)
        }
    }

    /// Starts a new interval of the rate limit, and polls the runners that had reached it again.
    func resumeThrottledRunners() {
        for slot in self.children.indices {
            guard let count = self.children[slot]?.reportCount, count > 0 else { continue }
            self.children[slot]?.reportCount = 0
            if count >= Self.reportsPerInterval { self.watchRunner(slot) }
        }
    }

    /// Reads the remaining reports of a runner that has exited, and closes its connection.
    func drainReports(_ slot: Int) {
        guard let channel = self.child(slot)?.channel else { return }
        for _ in 0..<Self.reportsAfterExit {
            guard self.readReport(from: channel, slot) == .packet else { break }
        }
        self.closeChannel(slot)
    }

    private enum ReadResult { case packet, wouldBlock, closed }

    private func readReport(from channel: RunnerChannel, _ slot: Int) -> ReadResult {
        switch channel.receive() {
        case .report(let report):
            self.perform(self.machine.receive(.runner(slot: slot, report), at: Clocks.read()))
            return .packet
        case .unknown: return .packet
        case .wouldBlock: return .wouldBlock
        case .closed: return .closed
        }
    }

    /// Stops using the connection to a runner, and leaves its last close to the sentinel.
    func closeChannel(_ slot: Int) {
        guard let socket = self.child(slot)?.channel?.socket else { return }
        self.children[slot]?.channel = nil
        self.poller.remove(socket.rawValue ?? -1)
        self.retiredDescriptors.append(socket)
    }
}
