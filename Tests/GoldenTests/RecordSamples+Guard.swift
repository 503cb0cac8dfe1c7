import HoldfastCore
import HoldfastGuard
import HoldfastGuardCore
import HoldfastLinux
import TestSupport
import Testing

/// Samples of the guard's messages, and of the state that it keeps when it re-executes itself.
extension RecordSamples {
    func guardStates() throws -> [EncodedSample] {
        try Containment.allCases.map { containment in
            let saved = self.guardState(containment)
            #expect(
                try SerializedGuardState(decoding: saved.encoded() + LaterFields.ignorable) == saved
            )
            return EncodedSample("\(containment)", saved, try saved.encoded()) {
                try SerializedGuardState(decoding: $0)
            }
        }
    }

    /// Returns the messages about the status and control of a run.
    ///
    /// During an upgrade, they pass between different versions of the agent, guard and runner.
    func guardFrames() throws -> [EncodedSample] {
        let run = RunID(key: "a", token: 7)
        let status = RunStatus(processID: 4321, isReady: true, text: "serving")
        let controls: [(String, RunControl)] = [
            ("signal", .signal(1)), ("command", .command(["/bin/reload"])),
            ("freeze", .freeze(.seconds(5))), ("thaw", .thaw),
        ]
        let results: [(String, RunControl.Result)] = [
            ("done", .done), ("refused", .refused(.busy)), ("failed", .failed("no")),
            ("frozen", .frozen(cpuMicroseconds: 1500)),
        ]
        var reports: [(String, GuardReport)] = [("status", .status(run, status))]
        for (name, result) in results {
            reports.append(("controlled-\(name)", GuardReport.controlled(run, request: 9, result)))
        }
        let runnerReports: [(String, RunnerReport)] = [
            ("status", .status(status)), ("executing", .executing), ("forking", .forking),
            ("failed", .failed(.unhealthy, RunDetails(message: "timed out", lastLine: "busy"))),
            ("exited", .exited(.exited(code: 3))), ("controlled", .controlled(request: 9, .done)),
        ]
        var samples: [EncodedSample] = []
        for (name, control) in controls {
            let bytes = try GuardFrame.encode(GuardRequest.control(run, request: 9, control))
            samples.append(EncodedSample("control-\(name)", bytes))
        }
        for (name, report) in reports {
            let frames: [[UInt8]] = try GuardFrame.encode(report)
            samples.append(EncodedSample(name, Array(frames.joined())))
        }
        for (name, report) in runnerReports {
            samples.append(EncodedSample("runner-\(name)", report.bytes))
        }
        return samples
    }

    private func guardState(_ containment: Containment) -> SerializedGuardState {
        let hasGroups = containment == .cgroup
        let child = SerializedGuardState.Child(
            slot: 0, generation: 1, cgroup: "a.3.1", cgroupNumber: 1, group: hasGroups ? 20 : nil,
            cgroupPath: hasGroups ? "/sys/fs/cgroup/app/a.3.1" : nil, pidfd: 30, stopSignal: 15,
            hasExited: false, isKilled: false, isFreezePending: false, isFreezeRequested: true,
            killSwitch: [32, 33])
        var attached = child
        attached.killSwitch = []
        (attached.slot, attached.group, attached.pidfd) = (2, nil, 31)
        (attached.mode, attached.isGroupLeader) = (.processOnly, true)
        // The allowed users are stored with the state machine.
        var options = GuardOptions(
            containment: containment, socketPath: "/run/holdfast/guard.sock", name: "holdfast",
            allowedUsers: .only([]))
        (options.exitsWithParent, options.agentUser) = (true, 999)
        return SerializedGuardState(
            options: options, parentID: 1, openFileLimits: .init(soft: 1024, hard: 4096),
            latencies: .init(
                launch: .milliseconds(1), freeze: .milliseconds(2), kill: .milliseconds(3)),
            listener: 5, lock: 6,
            strategy: hasGroups
                ? .cgroup(parent: 7, lock: 8, runs: 9, usesSelfMove: true) : .procScan,
            launchCount: 3, badFrameCount: 2, vmReading: .init(disruptionMarker: 77, generation: 4),
            kernelDeadline: Self.clockReading(104), reexecTimer: ReexecKillTimer(processID: 4321),
            sentinel: SerializedGuardState.Sentinel(socket: 10, processID: 4322),
            children: [child, attached],
            pipes: [
                SerializedGuardState.Pipe(name: RunID(key: "a", token: 1), descriptor: 40),
                SerializedGuardState.Pipe(name: RunID(key: "b", token: 1), descriptor: 41),
            ],
            machine: self.guardMachine(containment))
    }

    /// Returns a guard state machine with a lease, a live run, an attachment and an unacknowledged
    /// exit.
    ///
    /// The live run has a runner, and is in a trial freeze.
    private func guardMachine(_ containment: Containment) -> GuardStateMachine {
        let session = GuardSession(
            epoch: 3, nonce: self.nonce, owner: self.identifier, fencingBudget: .seconds(4),
            wakeUpDelay: .milliseconds(100))
        let deadlines = GuardDeadlines(soft: Self.clockReading(102), hard: Self.clockReading(103))
        var events: [GuardEvent] = [
            .agentConnected, .request(.adopt(session)),
            .request(.renew(epoch: 3, sequence: 1, deadlines)),
        ]
        for (slot, key) in ["a", "b"].enumerated() {
            var order = LaunchSpec(
                name: RunID(key: key, token: 1), epoch: 3, executable: "/bin/true",
                arguments: ["true"], environment: ["A=b"], directory: "/", userID: 1000,
                groupID: 1001, supplementaryGroups: [1002], stopSignal: 15, stopGrace: .seconds(10),
                onDeadline: .freeze, freezeLimit: .seconds(60))
            if slot == 0 { order.plan = [1] }
            events += [
                .request(.launch(order)), .launched(slot: slot, processID: Int32(100 + slot)),
            ]
        }
        events.append(.runner(slot: 0, .status(RunStatus(processID: 103, isReady: true))))
        let freeze = RunControl.freeze(.seconds(5))
        events.append(.request(.control(RunID(key: "a", token: 1), request: 8, freeze)))
        let attachment = ProcessAttachmentSpec(
            attachment: self.identifier, key: "c", processID: 102, startTicks: 99,
            mode: .processOnly,
            stopSignal: 10, stopGrace: .seconds(3), onDeadline: .kill)
        events += [
            .request(.attachment(.attach(attachment))),
            .attachment(.attached(slot: 2, containment)),
        ]
        events.append(.mainExited(slot: 1, .exited(code: 4), isEmpty: true))
        var machine = GuardStateMachine(
            .init(incarnation: 9, containment: containment, allowedUsers: .only([1000])))
        for event in events { _ = machine.receive(event, at: Self.clockReading(100)) }
        return machine
    }

    private static func clockReading(_ seconds: Int64) -> ClockReading {
        ClockReading(boot: 0, monotonic: 0, raw: 0).advanced(by: .seconds(seconds))
    }
}
