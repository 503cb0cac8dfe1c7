import HoldfastCore
import HoldfastGuardCore
import HoldfastRunCore
import Testing

@Suite("The runner's state machine")
struct RunStateMachineTests {
    /// A machine with a virtual clock, whose job has PID 10.
    struct Run {
        var machine: RunStateMachine
        var now = Duration.seconds(1000)
        var effects: [RunEffect] = []

        init(
            executes: Bool = true, waitsForOrphans: Bool = false,
            _ configure: (inout RunnerPlan) -> Void
        ) {
            var plan = RunnerPlan(RunPlan())
            configure(&plan)
            self.machine = RunStateMachine(
                plan, stopSignal: 2, processID: 9, waitsForOrphans: waitsForOrphans)
            self.send(.start)
            if executes { self.send(.executed(processID: 10)) }
        }

        @discardableResult
        mutating func send(_ event: RunEvent) -> [RunEffect] {
            let effects = self.machine.receive(event, at: self.now)
            self.effects += effects
            return effects
        }

        mutating func notify(_ text: String) {
            self.send(.notified(SdNotifyMessage(Array(text.utf8))))
        }

        /// Lets time pass with punctual wake-ups.
        mutating func wait(_ duration: Duration) {
            let end = self.now + duration
            for _ in 0..<10_000 {
                guard let due = self.machine.nextWakeUp, due <= end else { return self.now = end }
                self.now = max(self.now, due)
                self.send(.timer)
            }
            Issue.record("the machine never sleeps")
        }

        var statuses: [RunStatus] {
            self.effects.compactMap {
                if case .report(.status(let each)) = $0 { each } else { nil }
            }
        }

        var failure: (cause: RunExit.Cause, details: RunDetails)? {
            for case .report(.failed(let cause, let details)) in self.effects {
                return (cause, details)
            }
            return nil
        }
    }

    private static let probe = RunTask.healthProbe(.tcp(port: 1))

    @Test(
        "Without a ready probe, the health probe must pass once, and a slow starter keeps its time")
    func healthProbeDecidesReadiness() {
        var run = Run {
            $0.job.health = HealthCheck(probe: .tcp(port: 1))
            $0.job.health?.retries = 20
        }
        run.wait(.seconds(280))
        #expect(run.failure == nil && run.statuses.last?.isReady == false)
        var broken = run
        broken.wait(.seconds(21))
        #expect(broken.failure?.cause == .notReady)
        for _ in 0..<2 {
            run.send(.taskFinished(Self.probe, nil))
            run.wait(.seconds(1))
        }
        #expect(run.statuses.last?.isReady == true)
    }

    @Test(
        "An exit before the first pass of the health probe succeeds only if it ends the job",
        arguments: [true, false])
    func exitBeforeHealthProbe(mayFinish: Bool) {
        var run = Run {
            ($0.job.ready, $0.job.health) = (
                .init(probe: .tcp(port: 2)), .init(probe: .tcp(port: 1))
            )
            $0.mayFinish = mayFinish
        }
        #expect(
            run.send(.taskFinished(.readinessProbe(.tcp(port: 2)), nil)) == [.start(Self.probe)])
        run.send(.processExited(10, .exited(code: 0), survivor: nil))
        #expect(run.failure?.cause == (mayFinish ? nil : .notReady))
    }

    @Test("Hooks run in order, and a job that needs no keeper replaces the runner")
    func hooks() {
        let hooks = [RunPlan.PreStartHook(command: ["a"]), .init(command: ["b"])]
        var run = Run(executes: false) { $0.job.preStart = hooks }
        #expect(run.effects == [.start(.preStart(0))])
        #expect(run.send(.taskFinished(.preStart(0), nil)) == [.start(.preStart(1))])
        var failing = run
        var stopped = run
        var slow = run
        #expect(run.send(.taskFinished(.preStart(1), nil)).last == .execute)

        failing.send(.taskFinished(.preStart(1), RunStepFailure("no", status: .exited(code: 3))))
        #expect(failing.failure?.cause == .preStartFailed)
        #expect(failing.failure?.details.message == "hook 2 of 2: no")
        #expect(failing.effects.suffix(2) == [.report(.exited(.exited(code: 3))), .exit])

        #expect(stopped.send(.request(.stop(isFenced: false))) == [.terminate(.preStart(1))])
        #expect(stopped.send(.taskFinished(.preStart(1), nil)).last == .exit)
        #expect(stopped.failure == nil && !stopped.effects.contains(.execute))

        slow.wait(.seconds(90))
        #expect(slow.failure?.cause == .preStartFailed)
    }

    @Test("A reload lasts from RELOADING=1 until READY=1, if the job announces it")
    func announcedReload() {
        var run = Run { ($0.job.ready, $0.reloadSignal) = (.init(waitsForNotification: true), 1) }
        run.notify("READY=1")
        let done = RunEffect.report(.controlled(request: 7, .done))
        #expect(run.send(.request(.control(request: 7, .signal(1)))) == [.signalMain(1)])
        var silent = run
        silent.wait(.seconds(1))
        #expect(silent.effects.last == done)
        run.notify("RELOADING=1\nEXTEND_TIMEOUT_USEC=100000000")
        run.wait(.seconds(99))
        var stuck = run
        stuck.wait(.seconds(1))
        #expect(
            stuck.effects.contains(.log("reload failed: the job has not sent READY=1 after 1m30s")))
        #expect(!run.effects.contains(done))
        run.notify("READY=1")
        #expect(run.effects.last == done)
    }

    @Test("STOPPING=1 replaces the watchdog with the grace period, which the job can extend")
    func announcedStop() {
        var run = Run { $0.job.ready = ReadinessCheck(waitsForNotification: true) }
        run.notify("READY=1\nWATCHDOG_USEC=1000000")
        var stopped = run
        run.notify("STOPPING=1")
        run.wait(.seconds(9))
        run.notify("EXTEND_TIMEOUT_USEC=5000000")
        run.wait(.seconds(4))
        #expect(run.failure == nil)
        run.wait(.seconds(1))
        #expect(run.failure?.cause == .unhealthy)

        stopped.send(.request(.stop(isFenced: false)))
        for _ in 0..<100 { stopped.notify("EXTEND_TIMEOUT_USEC=5000000") }
        #expect(stopped.effects.count { $0 == .report(.extendGrace(.seconds(6))) } == 1)
    }

    @Test("C15: An exec that hangs does not count as a run that never started")
    func hangingExec() {
        var run = Run(executes: false) { $0.listener = .port(80) }
        #expect(run.effects == [.report(.forking), .startMain])
        run.wait(.seconds(90))
        #expect(run.failure?.cause == .notReady)
    }

    @Test("A run is ready only when every condition is met, and then sleeps")
    func readiness() {
        var run = Run {
            $0.job.ready = ReadinessCheck(waitsForNotification: true, after: .seconds(2))
            $0.listener = .port(80)
        }
        run.notify("READY=1")
        run.wait(.milliseconds(1999))
        #expect(!run.effects.contains(.start(.listenerCheck)))
        run.wait(.milliseconds(1))
        run.send(.taskFinished(.listenerCheck, RunStepFailure("deaf")))
        #expect(run.machine.nextWakeUp == run.now + .milliseconds(1))
        run.wait(.milliseconds(30))
        run.send(.taskFinished(.listenerCheck, RunStepFailure("deaf")))
        #expect(run.machine.nextWakeUp == run.now + .milliseconds(10))
        run.wait(.milliseconds(10))
        #expect(run.statuses.map(\.isReady) == [false])
        run.send(.taskFinished(.listenerCheck, nil))
        #expect(run.statuses.map(\.isReady) == [false, true])
        #expect(run.machine.nextWakeUp == nil)
    }

    @Test("The ready timeout can be extended, and does not count frozen time")
    func readyTimeout() {
        var run = Run { $0.job.ready = ReadinessCheck(waitsForNotification: true) }
        run.wait(.seconds(80))
        run.notify("EXTEND_TIMEOUT_USEC=20000000")
        run.now += .seconds(500)
        run.send(.thawed)
        run.now += .seconds(500)
        run.wait(.seconds(18))
        #expect(run.failure == nil)
        run.wait(.seconds(2))
        #expect(run.failure?.cause == .notReady)
        #expect(run.failure?.details.message?.hasSuffix("has not sent READY=1") == true)
    }

    @Test("Only a service fails by exiting with status 0 too early", arguments: [true, false])
    func earlyExit(isService: Bool) {
        var run = Run { ($0.listener, $0.isService) = (.port(80), isService) }
        #expect(run.send(.processExited(10, .exited(code: 0), survivor: nil)).last == .exit)
        #expect(run.failure?.cause == (isService ? .notReady : nil))
    }

    @Test("Misses count from zero after a success and after a thaw")
    func health() {
        var run = Run { $0.job.health = HealthCheck(probe: .tcp(port: 1)) }
        run.send(.taskFinished(Self.probe, nil))
        func miss(_ count: Int) {
            for _ in 0..<count {
                run.wait(.seconds(10))
                run.send(.taskFinished(Self.probe, RunStepFailure("refused", lastLine: "last")))
            }
        }
        miss(2)
        run.wait(.seconds(10))
        run.send(.taskFinished(Self.probe, nil))
        miss(2)
        run.wait(.seconds(11))
        run.now += .seconds(60)
        #expect(run.send(.thawed) == [.cancel(Self.probe)])
        run.wait(.seconds(15))
        #expect(
            run.effects.contains(.log("health check failed (1 of 3): the probe timed out after 5s"))
        )
        miss(1)
        #expect(run.failure == nil)
        miss(1)
        #expect(run.failure?.cause == .unhealthy && run.failure?.details.lastLine == "last")
        #expect(run.machine.nextWakeUp == nil)
    }

    @Test("Runs that are out of step start their health probes at the same instants")
    func alignedProbes() {
        for (offset, due) in [(0, 10_000), (1, 10_000), (249, 10_000), (250, 10_250)] {
            var run = Run(executes: false) { $0.job.health = HealthCheck(probe: .tcp(port: 1)) }
            let start = run.now
            run.wait(.milliseconds(offset))
            run.send(.executed(processID: 10))
            run.send(.taskFinished(Self.probe, nil))
            #expect(run.machine.nextWakeUp == start + .milliseconds(due))
            run.wait(.milliseconds(due - offset + 3))
            run.send(.taskFinished(Self.probe, nil))
            #expect(run.machine.nextWakeUp == start + .milliseconds(due + 10_000))
        }
    }

    @Test("The watchdog follows WATCHDOG_USEC, and restarts after a freeze")
    func watchdog() {
        var run = Run { $0.job.health = HealthCheck(watchdog: .seconds(30)) }
        var triggered = run
        run.wait(.seconds(29))
        for text in ["WATCHDOG=1", "RELOADING=1", "READY=1"] {
            run.notify(text)
            run.wait(.seconds(29))
        }
        run.notify("WATCHDOG_USEC=5000000")
        run.now += .seconds(60)
        run.wait(.seconds(4))
        #expect(run.failure == nil)
        run.wait(.seconds(1))
        #expect(run.failure?.cause == .unhealthy)
        triggered.notify("WATCHDOG=trigger")
        #expect(triggered.failure?.cause == .unhealthy)
    }

    @Test("A stream of status texts causes few reports, and the last text arrives")
    func statusRate() {
        var run = Run { $0.job.health = HealthCheck(watchdog: .seconds(3600)) }
        for index in 0..<600 {
            run.notify("STATUS=\(index)")
            run.wait(.milliseconds(100))
        }
        run.wait(.seconds(10))
        #expect(run.statuses.count <= 12 && run.statuses.last?.text == "599")
    }

    @Test("The PID file names the main process, also after an upgrade")
    func pidFile() {
        var run = Run { $0.job.pidFile = "/p" }
        run.send(.pidFileRead(.success(11)))
        #expect(run.machine.mainProcessID == 10)
        var failed = run
        failed.send(.processExited(10, .exited(code: 1), survivor: 11))
        #expect(failed.effects.suffix(2) == [.report(.exited(.exited(code: 1))), .exit])

        #expect(run.send(.processExited(10, .exited(code: 0), survivor: 11)) == [.readPIDFile])
        run.send(.pidFileRead(.success(11)))
        #expect(run.statuses.last == RunStatus(processID: 11, isReady: true))
        run.send(.processExited(11, .exited(code: 0), survivor: 12))
        run.send(.pidFileRead(.failure(RunStepFailure("missing"))))
        run.wait(.seconds(1))
        run.send(.pidFileRead(.success(12)))
        #expect(run.statuses.last?.processID == 12 && run.failure == nil)
        run.send(.processExited(12, .signaled(9, dumpedCore: false), survivor: 13))
        #expect(run.send(.pidFileRead(.failure(RunStepFailure("stale")))).last == .exit)
        #expect(run.failure?.cause == .daemonExited)
    }

    @Test("The loss of the attached client fails the run with its own cause")
    func clientLost() {
        var run = Run { $0.job.attachSecret = 1 }
        run.send(.clientLost)
        #expect(run.failure?.cause == .clientLost)
    }

    @Test("The stop command replaces the signal, unless it fails or the run is fenced")
    func stopCommand() {
        var run = Run { $0.job.stopCommand = ["stop"] }
        var fenced = run
        let signals: [RunEffect] = [.signalMain(2), .signalMain(18)]
        #expect(fenced.send(.request(.stop(isFenced: true))) == signals)
        #expect(run.send(.request(.stop(isFenced: false))).last == .start(.stop(["stop"])))
        var failing = run
        #expect(
            failing.send(.taskFinished(.stop(["stop"]), RunStepFailure("no"))).suffix(2)
                == signals[...]
        )
        #expect(!run.send(.processExited(10, .exited(code: 0), survivor: nil)).contains(.exit))
        #expect(run.send(.taskFinished(.stop(["stop"]), nil)) == [.exit])
        #expect(!run.effects.contains(.signalMain(2)))
    }

    @Test("Every reload gets one answer")
    func reload() {
        var run = Run { $0.job.ready = ReadinessCheck(waitsForNotification: true) }
        run.send(.request(.control(request: 1, .command(["r"]))))
        run.notify("READY=1")
        for request: UInt64 in [2, 3] {
            run.send(.request(.control(request: request, .command(["r"]))))
        }
        run.wait(.seconds(90))
        run.send(.request(.control(request: 4, .command(["r"]))))
        run.send(.taskFinished(.reload(["r"]), nil))
        run.wait(.milliseconds(500))
        var answers: [UInt64: RunControl.Result] = [:]
        for case .report(.controlled(let request, let result)) in run.effects {
            #expect(answers.updateValue(result, forKey: request) == nil)
        }
        #expect(answers[1] == .refused(.starting) && answers[3] == .refused(.busy))
        #expect(answers[2] == .failed("the command timed out after 1m30s") && answers[4] == .done)
    }

    @Test("A run waits for its addresses after a hook, unless it is stopped")
    func missingAddressDelaysStart() {
        var run = Run(executes: false) {
            $0.job.preStart = [.init(command: ["a"]), .init(command: ["b"])]
            $0.job.ready = ReadinessCheck(waitsForNotification: true, timeout: .seconds(1))
        }
        (run.machine.hasAddresses, run.effects) = (false, [])
        run.send(.taskFinished(.preStart(0), nil))
        run.wait(.seconds(3))
        #expect(run.effects.isEmpty)
        run.machine.hasAddresses = true
        var stopped = run
        stopped.send(.request(.stop(isFenced: false)))
        stopped.wait(.milliseconds(100))
        #expect(stopped.effects == [.report(.exited(.exited(code: 0))), .exit])
        run.wait(.milliseconds(100))
        #expect(run.effects == [.start(.preStart(1))])
    }

    @Test("Health probes pause while an address is missing")
    func missingAddressPausesProbes() {
        var run = Run { $0.job.health = HealthCheck(probe: .tcp(port: 1)) }
        run.send(.taskFinished(Self.probe, nil))
        (run.machine.hasAddresses, run.effects) = (false, [])
        run.wait(.seconds(300))
        #expect(run.failure == nil && !run.effects.contains(.start(Self.probe)))
        run.machine.hasAddresses = true
        run.wait(.seconds(300))
        #expect(run.failure?.cause == .unhealthy)
    }

    @Test(
        "An attached run lasts until its leftovers have exited, and has its command's status",
        arguments: [UInt8(0), 3])
    func attachedLeftovers(code: UInt8) {
        var run = Run(waitsForOrphans: true) { ($0.job.attachSecret, $0.isService) = (1, false) }
        run.send(.processExited(10, .exited(code: code), survivor: 11))
        run.wait(.seconds(2))
        #expect(run.effects.contains(.listLeftovers) && !run.effects.contains(.exit))
        run.send(.leftoversListed([11: "exim"], count: 1))
        #expect(run.statuses.last?.text?.contains("exim (pid 11)") == true)
        run.send(.processExited(11, .exited(code: 9), survivor: 12))
        let effects = run.send(.processExited(12, .signaled(9, dumpedCore: false), survivor: nil))
        #expect(effects == [.report(.exited(.exited(code: code))), .exit] && run.failure == nil)
    }
}
