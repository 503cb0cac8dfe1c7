internal import Glibc
package import HoldfastCore
internal import HoldfastDaemon
package import HoldfastGuardCore
internal import HoldfastLinux
internal import Synchronization

/// A guard in the test's own process, with the real state machine but without processes.
///
/// A job gets an invented process ID and runs until it is stopped or the test calls `exit`. The
/// guard never signals a process and enforces no deadline.
package final class FakeGuard: NodeGuardInterface {
    private struct Process {
        var key: String
        /// The write end of a job's log pipe, or `nil` for a lock holder.
        var output: OwnedDescriptor?
        /// The read end of a job's log pipe.
        var log: OwnedDescriptor?
    }

    private struct State {
        var machine = GuardStateMachine(
            .init(incarnation: 1, containment: .cgroup, allowedUsers: .any))
        var processes: [Int: Process] = [:]
        var ignoresStops = false
        var controls: [RunControl] = []
        var controlResult: RunControl.Result? = .done
        var nextProcessID = FakeGuard.firstProcessID
        var deliver: (@Sendable (GuardReport, OwnedDescriptor?) -> Void)?
    }

    /// The process ID of the first run.
    ///
    /// Each later run gets the next number.
    package static let firstProcessID: Int32 = 4121

    private let state = Mutex(State())

    package init() {}

    package var privilegeDescription: String? { nil }
    package var processID: Int32? { getpid() }
    package func supports(_ spec: LaunchSpec) -> Bool { true }
    package func send(_ request: GuardRequest) { self.step { _ in [.request(request)] } }
    package func reconnect() { self.step { _ in [.agentConnected] } }
    package func stop() { self.state.withLock { $0.deliver = nil } }

    /// Connects an agent, which receives all later reports through `deliver`.
    func connect(_ deliver: @escaping @Sendable (GuardReport, OwnedDescriptor?) -> Void) {
        self.state.withLock { $0.deliver = deliver }
        self.reconnect()
    }

    /// Writes `text` to the output of a running job.
    package func write(_ key: String, _ text: String) {
        let output = self.state.withLock { $0.processes.values.first { $0.key == key }?.output }
        withExtendedLifetime(output) {
            _ = Glibc.write(output?.rawValue ?? -1, text, text.utf8.count)
        }
    }

    /// Makes all jobs ignore their stop signal, so that they keep stopping until `exit` is called.
    package func ignoreStops() { self.state.withLock { $0.ignoresStops = true } }

    /// Returns whether a job has been launched and has not ended.
    package func isRunning(_ key: String) -> Bool {
        self.state.withLock { $0.processes.values.contains { $0.key == key } }
    }

    /// Sends a report as the runner of a job would.
    package func report(_ key: String, _ report: RunnerReport) {
        self.step {
            $0.processes.filter { $0.value.key == key }.keys.map { .runner(slot: $0, report) }
        }
    }

    /// The signals and commands that have reached jobs on request, oldest first.
    package var controls: [RunControl] { self.state.withLock { $0.controls } }

    /// Sets the result with which runners respond to later requests, or `nil` for no response.
    package func answerControls(with result: RunControl.Result?) {
        self.state.withLock { $0.controlResult = result }
    }

    /// Ends the run of a job, or every process that holds or waits for a lock.
    package func exit(_ key: String, code: UInt8 = 0) {
        self.step { state in
            state.processes.filter { $0.value.key == key }.keys.sorted()
                .flatMap { Self.end($0, .exited(code: code), &state) }
        }
    }

    /// Passes events to the state machine, followed by the events that its effects cause.
    private func step(_ events: (inout State) -> [GuardEvent]) {
        self.state.withLock { state in
            var pending = events(&state) + [.enforced]
            while !pending.isEmpty {
                let effects = state.machine.receive(pending.removeFirst(), at: Clocks.read())
                pending = effects.flatMap { Self.perform($0, &state) } + pending
            }
        }
    }

    private static func perform(_ effect: GuardEffect, _ state: inout State) -> [GuardEvent] {
        switch effect {
        case .report(let report):
            var pipe: OwnedDescriptor?
            if case .launched(let run, _) = report,
                let log = state.processes.values.first(where: { $0.key == run.key })?.log?.rawValue
            {
                pipe = OwnedDescriptor(fcntl(log, F_DUPFD_CLOEXEC, 3))
            }
            state.deliver?(report, pipe)
            return []
        case .launch(let spec, let slot, _):
            var ends: [CInt] = [-1, -1]
            socketpair(AF_UNIX, CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0, &ends)
            _ = fcntl(ends[0], F_SETFL, O_NONBLOCK)
            state.processes[slot] = Process(
                key: spec.name.key, output: OwnedDescriptor(ends[1]), log: OwnedDescriptor(ends[0]))
            state.nextProcessID += 1
            return [.launched(slot: slot, processID: state.nextProcessID - 1)]
        case .signal(let slot) where !state.ignoresStops,
            .runner(let slot, .stop) where !state.ignoresStops:
            return Self.end(slot, .signaled(15, dumpedCore: false), &state)
        case .sendSignal(_, let signal):
            state.controls.append(.signal(signal))
            return []
        case .runner(let slot, .control(let request, let control)):
            state.controls.append(control)
            return state.controlResult.map {
                [.runner(slot: slot, .controlled(request: request, $0))]
            } ?? []
        case .kill(let slot): return Self.end(slot, .signaled(9, dumpedCore: false), &state)
        case .attachment(.attach(let spec, let slot)):
            state.processes[slot] = Process(key: spec.key)
            return [.attachment(.attached(slot: slot, .cgroup))]
        case .attachment(.grant(let slot, _)): return [.attachment(.granted(slot: slot, .cgroup))]
        case .attachment(.killChildren(let slot)): return [.attachment(.childrenEnded(slot: slot))]
        case .release(let slot):
            state.processes[slot] = nil
            return []
        default: return []
        }
    }

    private static func end(
        _ slot: Int, _ status: RunExit.Status, _ state: inout State
    ) -> [GuardEvent] {
        guard let process = state.processes.removeValue(forKey: slot) else { return [] }
        return process.output == nil
            ? [.attachment(.mainExited(slot: slot, isEmpty: true))]
            : [.mainExited(slot: slot, status, isEmpty: true)]
    }
}
