package import HoldfastCore
package import HoldfastGuardCore

/// The guard's real state machine with invented processes, which run until they are stopped or the test ends them.
///
/// They cannot be frozen, so the guard kills them at its deadline. Each method returns the resulting reports.
package struct MemoryGuard: Sendable {
    package static let firstProcessID: Int32 = 4121

    package var rejectsAttachments = false
    /// Whether requests to attach a process are lost.
    package var ignoresAttachments = false
    /// Whether all processes ignore their stop signal.
    package var ignoresStops = false
    /// The containment class of the processes that are attached from now on.
    package var attachmentContainment = Containment.cgroup
    /// The result with which runners respond, or `nil` for no response.
    package var controlResult: RunControl.Result? = .done
    /// The duration that is reported for each run instead of its real one.
    package var runDuration: Duration?
    /// The signals and commands that have reached jobs on request, oldest first.
    package private(set) var controls: [RunControl] = []
    /// The attachments that were killed.
    package private(set) var killed: [Nonce] = []
    /// The slot of each run that has not ended.
    package private(set) var liveRuns: [RunID: Int] = [:]

    private var machine: GuardStateMachine
    private var holders: [Int: ProcessAttachmentSpec] = [:]
    private var nextProcessID = Self.firstProcessID
    /// The time of the following events.
    package var now = ClockReading(boot: 0, monotonic: 0, raw: 0)

    package init(incarnation: UInt64 = 1, containment: Containment = .cgroup) {
        self.machine = GuardStateMachine(
            .init(incarnation: incarnation, containment: containment, allowedUsers: .any))
    }

    package var incarnation: UInt64 { self.machine.incarnation }

    /// The reports that an agent would receive if it connected now.
    private var greeting: [GuardReport] {
        var copy = self
        return copy.receive(.agentConnected)
    }

    package var retiredThrough: Epoch {
        if case .hello(let hello) = self.greeting.first { hello.retiredThrough } else { 0 }
    }

    package var unacknowledgedExits: [RunID] {
        self.greeting.compactMap { if case .exited(let run, _) = $0 { run } else { nil } }
    }

    package var attachments: [Nonce: LiveProcessAttachment] {
        self.greeting.reduce(into: [:]) {
            if case .attachment(.live(let live)) = $1 { $0[live.attachment] = live }
        }
    }

    /// Passes an event to the state machine, followed by the events that its effects cause.
    package mutating func receive(_ event: GuardEvent) -> [GuardReport] {
        if self.ignoresAttachments, case .request(.attachment(.attach)) = event { return [] }
        return self.run([event])
    }

    /// Acts on the deadlines that have passed (G3).
    package mutating func enforceDeadlines(at now: ClockReading) -> [GuardReport] {
        self.now = now
        var slots: [Int] = []
        guard self.machine.enforce(at: now, { if $0 == .kill { slots.append($1) } }) else {
            return []
        }
        return self.run(slots.flatMap { self.end($0, .signaled(9, dumpedCore: false)) })
    }

    /// Ends the run of a job, or every process that holds or waits for a lock.
    package mutating func exit(_ key: String, code: UInt8 = 0) -> [GuardReport] {
        self.run(self.slots(of: key).flatMap { self.end($0, .exited(code: code)) })
    }

    package mutating func endAttachment(_ attachment: Nonce) -> [GuardReport] {
        self.run(self.machine.slot(of: attachment).map { self.end($0, .exited(code: 0)) } ?? [])
    }

    /// Sends a report as the runner of a job would.
    package mutating func report(_ key: String, _ report: RunnerReport) -> [GuardReport] {
        self.run(self.slots(of: key).map { .runner(slot: $0, report) })
    }

    package func slots(of key: String) -> [Int] {
        (self.liveRuns.filter { $0.key.key == key }.map(\.value)
            + self.holders.filter { $0.value.key == key }.map(\.key)).sorted()
    }

    private mutating func run(_ events: [GuardEvent]) -> [GuardReport] {
        var (pending, reports) = (events + [.enforced], [GuardReport]())
        while !pending.isEmpty {
            let effects = self.machine.receive(pending.removeFirst(), at: self.now)
            for case .report(var report) in effects {
                if case .exited(let run, var exit) = report, let duration = self.runDuration {
                    exit.duration = duration
                    report = .exited(run, exit)
                }
                reports.append(report)
            }
            pending = effects.flatMap { self.perform($0) } + pending
        }
        return reports
    }

    private mutating func perform(_ effect: GuardEffect) -> [GuardEvent] {
        switch effect {
        case .launch(let spec, let slot, _):
            self.liveRuns[spec.name] = slot
            self.nextProcessID += 1
            return [.launched(slot: slot, processID: self.nextProcessID - 1)]
        case .signal(let slot), .runner(let slot, .stop):
            return self.ignoresStops ? [] : self.end(slot, .signaled(15, dumpedCore: false))
        case .sendSignal(_, let signal): self.controls.append(.signal(signal))
        case .runner(let slot, .control(let request, let control)):
            self.controls.append(control)
            return self.controlResult.map {
                [.runner(slot: slot, .controlled(request: request, $0))]
            } ?? []
        case .kill(let slot):
            if let holder = self.holders[slot] { self.killed.append(holder.attachment) }
            return self.end(slot, .signaled(9, dumpedCore: false))
        case .attachment(.attach(let spec, let slot)):
            guard !self.rejectsAttachments else {
                return [.attachment(.attachFailed(slot: slot, .processGone))]
            }
            self.holders[slot] = spec
            return [.attachment(.attached(slot: slot, self.attachmentContainment))]
        case .attachment(.grant(let slot, _)):
            return [.attachment(.granted(slot: slot, self.attachmentContainment))]
        case .attachment(.killChildren(let slot)): return [.attachment(.childrenEnded(slot: slot))]
        case .release(let slot): self.holders[slot] = nil
        default: break
        }
        return []
    }

    private mutating func end(_ slot: Int, _ status: RunExit.Status) -> [GuardEvent] {
        if self.holders.removeValue(forKey: slot) != nil {
            return [.attachment(.mainExited(slot: slot, isEmpty: true))]
        }
        guard let run = self.liveRuns.first(where: { $0.value == slot })?.key else { return [] }
        self.liveRuns[run] = nil
        return [.mainExited(slot: slot, status, isEmpty: true)]
    }
}
