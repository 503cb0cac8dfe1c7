import HoldfastCore
import HoldfastGuardCore
import Testing

@Suite("Guard state machine: runners, actions and causes")
struct GuardRunnerTests {
    private static let name = GuardSamples.name
    private static let ready = RunStatus(processID: 200, isReady: true, text: "serving")
    private static let reload = RunControl.command(["nginx", "-s", "reload"])

    /// Returns a guard with one run in slot 0, whose process has the PID 100.
    private static func launched(
        hasPlan: Bool = true, _ change: (inout LaunchSpec) -> Void = { _ in }
    ) -> SimulatedGuard {
        var spec = GuardSamples.launchSpec()
        spec.plan = hasPlan ? [1] : []
        (spec.stopGrace, spec.onDeadline) = (.seconds(2), .freeze)
        change(&spec)
        var simulated = SimulatedGuard.leased()
        simulated.launch(spec)
        _ = simulated.popReports()
        return simulated
    }

    @Test("G19: The status is repeated to each agent, and a ready run stays ready")
    func statusIsRetained() throws {
        var simulated = Self.launched()
        simulated.receive(.agentConnected)
        #expect(
            simulated.helloRuns() == [LiveRun(name: Self.name, processID: 100, isReady: false)])
        simulated.runner(.status(Self.ready))
        simulated.runner(.status(RunStatus(processID: 200, isReady: false, text: "serving")))
        #expect(simulated.popReports() == [.status(Self.name, Self.ready)])
        simulated.receive(.agentConnected)
        #expect(
            simulated.reports[1...2] == [
                .launched(Self.name, processID: 200), .status(Self.name, Self.ready),
            ])
        #expect(simulated.helloRuns() == [LiveRun(name: Self.name, processID: 200)])
        // The event loop must keep supervising the process that it started.
        #expect(simulated.machine.liveRuns.map(\.run.processID) == [100])
    }

    @Test("G19: A runner that executes the job makes the run ready only if the exec succeeds")
    func readyAtExec() {
        let status = RunStatus(processID: 100, isReady: true)
        let failure = RunnerReport.failed(.setupFailed, RunDetails())
        for reports in [[.executing], [.executing, failure], []] {
            var simulated = Self.launched()
            for report in reports { simulated.runner(report) }
            #expect(simulated.reports == [])
            simulated.receive(.runnerClosed(slot: 0))
            #expect(
                simulated.reports == (reports == [.executing] ? [.status(Self.name, status)] : []))
        }
    }

    @Test("G19: The first failure stops the run, and the job's status replaces the runner's")
    func firstFailure() throws {
        var simulated = Self.launched()
        var details = RunDetails(orphanCount: 7, message: "status 503", lastLine: "down")
        details.isExitCodeOverridden = true
        simulated.runner(.failed(.unhealthy, details))
        simulated.runner(.failed(.notReady, RunDetails(message: "later")))
        simulated.runner(.status(Self.ready))
        simulated.request(.stop(Self.name, immediately: false))
        #expect(simulated.children[0]?.requests == [.stop(isFenced: false)])
        #expect(simulated.children[0]?.signalCount == 0)
        #expect(!simulated.reports.contains(.status(Self.name, Self.ready)))
        simulated.runner(.exited(.exited(code: 3)))
        let exit = try simulated.finish(.exited(code: 0))
        #expect(exit.status == .exited(code: 3) && exit.cause == .unhealthy)
        #expect(exit.details == RunDetails(message: "status 503", lastLine: "down"))
    }

    @Test("G19: A runner cannot claim a cause that only the guard knows")
    func forgedCause() throws {
        for cause in [RunExit.Cause.natural, .stopped, .fenced, .outOfMemory, .guardShutdown] {
            var simulated = Self.launched()
            simulated.runner(.failed(cause, RunDetails()))
            #expect(try simulated.finish(.exited(code: 0)).cause == .unhealthy)
        }
    }

    @Test("G19: A stop that races with the runner's exec reaches the process")
    func stopDuringExec() {
        var simulated = Self.launched()
        simulated.request(.stop(Self.name, immediately: false))
        simulated.runner(.executing)
        simulated.receive(.runnerClosed(slot: 0))
        #expect(simulated.children[0]?.signalCount == 1 && simulated.reports == [])

        var later = Self.launched()
        later.runner(.executing)
        later.receive(.runnerClosed(slot: 0))
        later.request(.stop(Self.name, immediately: false))
        #expect(later.children[0]?.signalCount == 1 && later.children[0]?.requests == [])
    }

    @Test("G19: No stop command runs after the soft deadline or in a frozen run")
    func noCommandWhenFenced() {
        var late = Self.launched()
        late.advance(by: .milliseconds(3700))
        late.request(.stop(Self.name, immediately: false))
        #expect(late.children[0]?.requests == [.stop(isFenced: true)])

        var frozen = Self.launched()
        frozen.advance(by: .seconds(4))
        frozen.confirmFrozen(0)
        frozen.request(.stop(Self.name, immediately: false))
        #expect(frozen.children[0]?.requests == [] && frozen.children[0]?.isKilled == true)
    }

    @Test("A run that only waits for leftovers names them, also to the next agent")
    func leftoversAreNamed() throws {
        var simulated = Self.launched(hasPlan: false) { $0.waitsForOrphans = true }
        let leftovers = GuardEvent.leftovers(slot: 0, [200: "gpg-agent"], count: 2)
        simulated.receive(leftovers)
        #expect(simulated.popReports() == [])
        simulated.receive(.mainExited(slot: 0, .exited(code: 0), isEmpty: false))
        for _ in 0..<2 { simulated.receive(leftovers) }
        let reports = simulated.popReports()
        guard reports.count == 1, case .status(_, let status) = reports[0] else {
            Issue.record("the guard reports \(reports)")
            return
        }
        #expect(status.isReady && status.text?.contains("gpg-agent (pid 200) and 1 more") == true)
        simulated.receive(.agentConnected)
        #expect(simulated.reports.contains(reports[0]))
    }

    @Test("G19: A run does not outlive the runner that supervised it")
    func runnerDies() throws {
        var simulated = Self.launched { $0.waitsForOrphans = true }
        simulated.runner(.status(Self.ready))
        simulated.receive(.mainExited(slot: 0, .signaled(9, dumpedCore: false), isEmpty: false))
        #expect(simulated.children[0]?.signalCount == 1)

        var preparing = Self.launched()
        let exit = try preparing.finish(.signaled(14, dumpedCore: false))
        #expect(exit.cause == .setupFailed && exit.details.message?.hasPrefix("timed out") == true)
    }

    @Test("C15: A run whose runner dies after the fork may have executed its command")
    func runnerDiesAfterFork() throws {
        var simulated = Self.launched()
        simulated.runner(.forking)
        #expect(try simulated.finish(.signaled(9, dumpedCore: false)).cause == .natural)
    }

    @Test("G20: A signal reaches only the run with its token, while that run can execute")
    func signalWithoutRunner() {
        var simulated = Self.launched(hasPlan: false)
        let older = RunID(key: Self.name.key, token: Self.name.token - 1)
        #expect(simulated.control(.signal(1), of: older) == .refused(.notRunning))
        #expect(simulated.control(.signal(10)) == .done)
        #expect(simulated.control(Self.reload) == .refused(.unsupervised))
        simulated.advance(by: .seconds(4))
        simulated.confirmFrozen(0)
        #expect(simulated.control(.signal(18)) == .refused(.frozen))
        simulated.renew()
        simulated.request(.stop(Self.name, immediately: false))
        #expect(simulated.control(.signal(1)) == .refused(.stopping))
        #expect(simulated.children[0]?.otherSignals == [10])
    }

    @Test("G20: A runner gets one command at a time, and every request gets one response")
    func controlsThroughRunner() {
        var simulated = Self.launched()
        #expect(simulated.control(Self.reload) == .refused(.starting))
        #expect(simulated.control(.signal(10), request: 2) == nil)
        simulated.runner(.status(Self.ready))
        #expect(simulated.control(Self.reload, request: 3) == nil)
        #expect(simulated.control(Self.reload, request: 4) == .refused(.busy))
        #expect(
            simulated.children[0]?.requests == [
                .control(request: 2, .signal(10)), .control(request: 3, Self.reload),
            ])
        for request: UInt64 in [2, 2, 99] { simulated.runner(.controlled(request: request, .done)) }
        #expect(simulated.popReports() == [.controlled(Self.name, request: 2, .done)])
        let results = (10..<30).compactMap { simulated.control(.signal(1), request: $0) }
        #expect(results == Array(repeating: .refused(.busy), count: 5))
        simulated.simulateExit(0)
        let failure = RunControl.Result.failed("the run ended before the command finished")
        #expect(simulated.reports.first == .controlled(Self.name, request: 3, failure))
        #expect(simulated.reports.count == 17)
    }

    @Test("G20: A signal that races with the runner's exec reaches the process")
    func signalDuringExec() {
        var simulated = Self.launched()
        #expect(simulated.control(.signal(10)) == nil)
        simulated.runner(.executing)
        simulated.receive(.runnerClosed(slot: 0))
        #expect(simulated.children[0]?.otherSignals == [10])
        #expect(simulated.reports.last == .controlled(Self.name, request: 1, .done))
    }

    @Test("G7: The state of a runner survives a re-exec")
    func serialization() throws {
        var simulated = Self.launched { $0.mustStayInForeground = true }
        simulated.runner(.status(Self.ready))
        _ = simulated.control(Self.reload)
        _ = simulated.control(.signal(64), request: 2)
        simulated.runner(.failed(.unhealthy, RunDetails(message: "a", lastLine: "b")))
        simulated.runner(.exited(.signaled(11, dumpedCore: true)))
        simulated.receive(.measured(slot: 0, RunUsage(cpuMicroseconds: 5000, ranOutOfMemory: true)))
        #expect(try GuardStateMachine(decoding: simulated.machine.encoded()) == simulated.machine)
    }

    @Test("G21: A kill after the grace period is reported, unless the run ended by itself")
    func killedAfterGrace() throws {
        for (grace, isReported) in [(Duration.seconds(2), true), (.zero, false)] {
            var simulated = Self.launched(hasPlan: false) { $0.stopGrace = grace }
            simulated.request(.stop(Self.name, immediately: false))
            simulated.advance(by: .seconds(2))
            let exit = try simulated.finish(.signaled(9, dumpedCore: false))
            #expect(exit.cause == .stopped && exit.details.wasKilledAfterGrace == isReported)
        }
        var orphaned = Self.launched(hasPlan: false)
        orphaned.receive(.mainExited(slot: 0, .exited(code: 0), isEmpty: false, orphanCount: 1))
        orphaned.advance(by: .seconds(2))
        #expect(orphaned.children[0]?.isKilled == true)
        #expect(try orphaned.finish(nil).details == RunDetails(orphanCount: 1))
    }

    @Test("G21: A service that becomes a daemon within a second of its exec has failed")
    func daemon() throws {
        func cause(
            hasPlan: Bool = false, isService: Bool = true, code: UInt8 = 0, after: Int = 999
        ) throws -> RunExit.Cause {
            var simulated = Self.launched(hasPlan: hasPlan) { $0.mustStayInForeground = isService }
            if hasPlan {
                simulated.advance(by: .seconds(2))
                simulated.runner(.status(Self.ready))
            }
            simulated.advance(by: .milliseconds(after))
            simulated.runner(.exited(.exited(code: code)))
            simulated.receive(
                .mainExited(slot: 0, .exited(code: code), isEmpty: false, orphanCount: 1))
            let exit = try simulated.finish(nil)
            #expect((exit.details.message != nil) == (exit.cause == .daemonExited))
            return exit.cause
        }
        #expect(try cause() == .daemonExited)
        #expect(try cause(hasPlan: true) == .daemonExited)
        #expect(try cause(after: 1000) == .natural)
        #expect(try cause(code: 1) == .natural)
        #expect(try cause(isService: false) == .natural)
    }

    @Test("G21: An OOM kill explains a failure, but neither a success nor a stop")
    func outOfMemory() throws {
        func cause(code: UInt8, _ change: (inout SimulatedGuard) -> Void) throws -> RunExit.Cause {
            var simulated = Self.launched()
            change(&simulated)
            simulated.receive(.measured(slot: 0, RunUsage(cpuMicroseconds: 1, peakMemoryBytes: 9)))
            simulated.receive(
                .measured(slot: 0, RunUsage(cpuMicroseconds: 7000, ranOutOfMemory: true)))
            let exit = try simulated.finish(.exited(code: code))
            #expect(exit.details.cpuMilliseconds == 7 && exit.details.peakMemoryBytes == 9)
            return exit.cause
        }
        #expect(try cause(code: 137) { _ in } == .outOfMemory)
        #expect(try cause(code: 0) { _ in } == .natural)
        #expect(try cause(code: 0) { $0.runner(.failed(.daemonExited, .init())) } == .outOfMemory)
        #expect(try cause(code: 1) { $0.request(.stop(Self.name, immediately: true)) } == .stopped)
    }

    @Test("G16: The host decides whether a plan may use root's privileges")
    func allowsRoot() throws {
        var spec = GuardSamples.launchSpec()
        spec.allowsRoot = true
        for allowsRoot in [false, true] {
            let policy = LaunchPolicy(
                groups: [], allowsOtherGroups: true, programRules: ExecRestrictions(),
                allowsRoot: allowsRoot)
            let decoded = try LaunchPolicy(decoding: policy.encoded())
            #expect(decoded.apply(to: spec)?.allowsRoot == allowsRoot)
        }
        spec.userID = 1000
        var machine = SimulatedGuard.leased(users: .only([1000])).machine
        let effects = machine.receive(.request(.launch(spec)), at: SimulatedGuard().now)
        guard case .launch(let launched, _, _)? = effects.last else {
            Issue.record("\(effects)")
            return
        }
        #expect(!launched.allowsRoot)
    }
}

extension SimulatedGuard {
    fileprivate mutating func runner(_ report: RunnerReport) {
        self.receive(.runner(slot: 0, report))
    }

    fileprivate mutating func helloRuns() -> [LiveRun]? {
        guard case .hello(let hello)? = self.popReports().first else { return nil }
        return hello.runs
    }

    /// Requests an action, and returns its result if the guard responds at once.
    fileprivate mutating func control(
        _ control: RunControl, of name: RunID = GuardSamples.name, request: UInt64 = 1
    ) -> RunControl.Result? {
        self.request(.control(name, request: request, control))
        guard case .controlled(name, request, let result)? = self.popReports().last else {
            return nil
        }
        return result
    }

    /// Ends the run in slot 0, whose main process has already exited if `status` is `nil`.
    fileprivate mutating func finish(_ status: RunExit.Status?) throws -> RunExit {
        self.receive(status.map { .mainExited(slot: 0, $0, isEmpty: true) } ?? .emptied(slot: 0))
        let exits = self.popReports().compactMap { report -> RunExit? in
            if case .exited(_, let exit) = report { exit } else { nil }
        }
        return try #require(exits.first)
    }
}
