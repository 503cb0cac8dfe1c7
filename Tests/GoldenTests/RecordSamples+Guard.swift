import HoldfastCore
import HoldfastGuard
import HoldfastGuardCore
import HoldfastLinux

/// The state that a guard hands to the program that replaces it.
extension RecordSamples {
    func savedGuards() throws -> [Sample] {
        try Containment.allCases.map { containment in
            let saved = self.savedGuard(containment)
            return Sample("\(containment)", saved, try saved.encoded()) {
                try SavedGuard(decoding: $0)
            }
        }
    }

    private func savedGuard(_ containment: Containment) -> SavedGuard {
        let hasGroups = containment == .cgroup
        let child = SavedGuard.Child(
            slot: 0, generation: 1, cgroup: "a.3.1", cgroupNumber: 1, group: hasGroups ? 20 : nil,
            origin: hasGroups ? "/sys/fs/cgroup/app" : nil, process: 30, stopSignal: 15,
            hasEnded: false, isKilled: false, awaitsFrozen: false, isPaused: true, tie: [32, 33])
        var attached = child
        attached.tie = []
        (attached.slot, attached.group, attached.process) = (2, nil, 31)
        (attached.hold, attached.isGroupLeader) = (.processAlone, true)
        // The allowed users are stored with the state machine.
        var options = GuardOptions(
            containment: containment, socketPath: "/run/holdfast/guard.sock", name: "holdfast",
            allowedUsers: .only([]))
        (options.exitsWithParent, options.agentUser) = (true, 999)
        return SavedGuard(
            options: options, parentID: 1, openFiles: .init(soft: 1024, hard: 4096),
            measured: .init(
                launch: .milliseconds(1), freeze: .milliseconds(2), kill: .milliseconds(3)),
            listener: 5, lock: 6,
            tree: hasGroups ? .groups(own: 7, lock: 8, runs: 9, isBornByItself: true) : .processes,
            launchCount: 3, badFrameCount: 2, vmReading: .init(marker: 77, generation: 4),
            kernelDeadline: Self.moment(104), standIn: StandIn(processID: 4321),
            sentinel: SavedGuard.Sentinel(socket: 10, processID: 4322),
            children: [child, attached],
            pipes: [
                SavedGuard.Pipe(name: RunName(key: "a", token: 1), descriptor: 40),
                SavedGuard.Pipe(name: RunName(key: "b", token: 1), descriptor: 41),
            ],
            machine: self.guardMachine(containment))
    }

    /// A state machine with a lease, a live run, an attachment and an unacknowledged exit.
    private func guardMachine(_ containment: Containment) -> GuardMachine {
        let session = GuardSession(
            epoch: 3, nonce: self.nonce, owner: self.identifier, fencingBudget: .seconds(4),
            wakeUpDelay: .milliseconds(100))
        let deadlines = GuardDeadlines(soft: Self.moment(102), hard: Self.moment(103))
        var events: [GuardEvent] = [
            .agentConnected, .request(.adopt(session)),
            .request(.renew(epoch: 3, sequence: 1, deadlines)),
        ]
        for (slot, key) in ["a", "b"].enumerated() {
            let order = LaunchOrder(
                name: RunName(key: key, token: 1), epoch: 3, executable: "/bin/true",
                arguments: ["true"], environment: ["A=b"], directory: "/", userID: 1000,
                groupID: 1001, supplementaryGroups: [1002], stopSignal: 15, stopGrace: .seconds(10),
                onDeadline: .freeze, freezeLimit: .seconds(60))
            events += [
                .request(.launch(order)), .launched(slot: slot, processID: Int32(100 + slot)),
            ]
        }
        let attachment = AttachmentOrder(
            attachment: self.identifier, key: "c", processID: 102, started: 99, hold: .processAlone,
            stopSignal: 10, stopGrace: .seconds(3), onDeadline: .kill)
        events += [
            .request(.attachment(.enter(attachment))), .attachment(.entered(slot: 2, containment)),
        ]
        events.append(.mainEnded(slot: 1, .exited(code: 4), ranOutOfMemory: false, isEmpty: true))
        var machine = GuardMachine(
            .init(incarnation: 9, containment: containment, allowedUsers: .only([1000])))
        for event in events { _ = machine.receive(event, at: Self.moment(100)) }
        return machine
    }

    private static func moment(_ seconds: Int64) -> Moment {
        Moment(boot: 0, monotonic: 0, raw: 0).advanced(by: .seconds(seconds))
    }
}
