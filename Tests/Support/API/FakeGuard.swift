internal import Glibc
package import HoldfastCore
internal import HoldfastDaemon
package import HoldfastGuardCore
internal import HoldfastLinux
internal import HoldfastRunCore
internal import MemoryGuard
internal import Synchronization

/// Connects a `MemoryGuard` to an agent in the test's own process, and gives each job a log pipe.
///
/// A job gets an invented process ID and runs until it is stopped or the test calls `exit`. The
/// guard never signals a process and enforces no deadline.
package final class FakeGuard: NodeGuardInterface {
    private struct State {
        var core = MemoryGuard()
        var pipes: [RunID: (log: OwnedDescriptor, output: OwnedDescriptor)] = [:]
        var deliver: (@Sendable (GuardReport, OwnedDescriptor?) -> Void)?
    }

    /// The process ID of the first run.
    ///
    /// Each later run gets the next number.
    package static let firstProcessID: Int32 = MemoryGuard.firstProcessID

    private let state = Mutex(State())

    package init() {}

    package var privilegeDescription: String? { nil }
    package var processID: Int32? { getpid() }
    package var rehearses: Bool { true }
    package func supports(_ spec: LaunchSpec) -> Bool { true }
    package func send(_ request: GuardRequest) { self.step { $0.receive(.request(request)) } }
    package func stop() { self.state.withLock { $0.deliver = nil } }

    /// Finds nothing, because this guard launches anything.
    package func rehearse(_ launches: [LaunchSpec]) -> Rehearsal.Report? {
        let verdicts = launches.map { RehearsalVerdict(token: $0.name.token, findings: []) }
        return Rehearsal.Report(number: 0, output: verdicts.flatMap(\.bytes))
    }

    /// Connects an agent, which receives all later reports through `deliver`.
    func connect(_ deliver: @escaping @Sendable (GuardReport, OwnedDescriptor?) -> Void) {
        self.state.withLock { $0.deliver = deliver }
        self.step { $0.receive(.agentConnected) }
    }

    /// Writes `text` to the output of a running job.
    package func write(_ key: String, _ text: String) {
        let output = self.state.withLock { $0.pipes.first { $0.key.key == key }?.value.output }
        withExtendedLifetime(output) {
            _ = Glibc.write(output?.rawValue ?? -1, text, text.utf8.count)
        }
    }

    /// Makes all jobs ignore their stop signal, so that they keep stopping until `exit` is called.
    package func ignoreStops() { self.state.withLock { $0.core.ignoresStops = true } }

    /// Returns whether a job has been launched and has not ended.
    package func isRunning(_ key: String) -> Bool {
        self.state.withLock { !$0.core.slots(of: key).isEmpty }
    }

    /// Sends a report as the runner of a job would.
    package func report(_ key: String, _ report: RunnerReport) {
        self.step { $0.report(key, report) }
    }

    /// The signals and commands that have reached jobs on request, oldest first.
    package var controls: [RunControl] { self.state.withLock { $0.core.controls } }

    /// Sets the result with which runners respond to later requests, or `nil` for no response.
    package func answerControls(with result: RunControl.Result?) {
        self.state.withLock { $0.core.controlResult = result }
    }

    /// Ends the run of a job, or every process that holds or waits for a lock.
    package func exit(_ key: String, code: UInt8 = 0) {
        self.step { $0.exit(key, code: code) }
    }

    private func step(_ body: (inout MemoryGuard) -> [GuardReport]) {
        self.state.withLock { state in
            state.core.now = Clocks.read()
            for report in body(&state.core) {
                var log: OwnedDescriptor?
                if case .launched(let run, _) = report {
                    let pipe = state.pipes[run] ?? Self.makePipe()
                    state.pipes[run] = pipe
                    log = OwnedDescriptor(fcntl(pipe.log.rawValue ?? -1, F_DUPFD_CLOEXEC, 3))
                }
                if case .exited(let run, _) = report { state.pipes[run] = nil }
                state.deliver?(report, log)
            }
        }
    }

    private static func makePipe() -> (log: OwnedDescriptor, output: OwnedDescriptor) {
        var ends: [CInt] = [-1, -1]
        socketpair(AF_UNIX, CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0, &ends)
        _ = fcntl(ends[0], F_SETFL, O_NONBLOCK)
        return (OwnedDescriptor(ends[0]), OwnedDescriptor(ends[1]))
    }
}
