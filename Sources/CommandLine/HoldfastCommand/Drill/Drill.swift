internal import Glibc
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastRecords
internal import HoldfastShell
internal import HoldfastSpec

/// Executes a `DrillPlan`, and measures each step by polling the job's state.
///
/// The drill keeps no state in the cluster. If this process dies, the guard ends the freeze, and the
/// job recovers by its own restart policy.
final class Drill {
    typealias Step = DrillReport.Step

    private static let pollMicroseconds: useconds_t = 20_000
    /// How much longer than planned the guard keeps the job frozen if the drill does not thaw it.
    private static let freezeMargin = Duration.seconds(3)
    /// How long the job may run on another host before a move counts as failed.
    private static let detourLimit = Duration.seconds(3)

    private let plan: DrillPlan
    private let client: HoldfastClient
    private let prerequisites: [MissingPrerequisite]
    private let minHealthyTime: Duration
    private let timeout: Duration
    private let onStep: (Step) -> Void
    private var report: DrillReport
    /// The start of the current outage, which spans several steps if one of them fails.
    private var downSince: ContinuousClock.Instant?
    /// Whether the job was stopped, was deleted or has finished, so that it must not be started.
    private var hasJobEnded = false
    /// Whether the drill is putting the job back, which an interrupt does not cancel.
    private var isRestoring = false

    private var key: String { self.plan.key }
    private var isInterrupted: Bool { TerminationSignalRecorder.exitStatus != nil }
    private var isCanceled: Bool { self.isInterrupted && !self.isRestoring }

    /// Creates a drill that passes each completed step to `onStep`.
    init(
        _ plan: DrillPlan, client: HoldfastClient, prerequisites: [MissingPrerequisite],
        minHealthyTime: Duration, timeout: Duration?, onStep: @escaping (Step) -> Void
    ) {
        self.plan = plan
        self.client = client
        self.prerequisites = prerequisites
        self.minHealthyTime = minHealthyTime
        self.timeout = timeout ?? .seconds(30) + plan.transitionTime
        self.onStep = onStep
        self.report = DrillReport(key: plan.key, originalHost: plan.origin)
    }

    /// Runs all steps, and then leaves the job on its original host or on another one that works.
    ///
    /// - Throws: `APIFailure` if the job could not be killed, so that nothing was rehearsed.
    func run() throws(APIFailure) -> DrillReport {
        self.record(try self.kill())
        if !self.isCanceled, !self.hasJobEnded { self.record(self.freeze()) }
        for host in self.plan.destinations where !self.isCanceled && !self.hasJobEnded {
            if !self.isKnownToRun(on: host) { self.record(self.move(to: host)) }
        }
        for (host, reason) in self.plan.skippedHosts where !self.isCanceled && !self.hasJobEnded {
            self.record(
                Step(action: .move, host: host, result: .skipped, message: "the host is \(reason)"))
        }
        self.restore()
        let document = self.describe()
        self.report.finalHost = document?.phase == .running ? document?.host : nil
        self.report.passed =
            self.report.finalHost != nil && !self.isInterrupted
            && self.report.steps.allSatisfy { $0.result == .ok || $0.result == .skipped }
        return self.report
    }

    private func record(_ step: Step) {
        self.report.steps.append(step)
        self.onStep(step)
    }

    private func describe() -> KeyDocument? {
        do {
            let document = try self.client.send(
                EndpointRequest(.getKey, self.key), timeout: .seconds(5))
            // Each step has its own timeout. The command's deadline detects an agent that hangs.
            CommandDeadline.restart()
            return document
        } catch {
            if error.status != 502 { CommandDeadline.restart() }
            guard error.exitStatus == .unknownKey else { return nil }
            return KeyDocument(
                key: self.key, state: .stopped, basis: .consistent, desiredState: .absent)
        }
    }

    /// Returns whether the job runs on a host, and has not been interrupted since it passed there.
    private func isKnownToRun(on host: String) -> Bool {
        let document = self.describe()
        return self.downSince == nil && document?.phase == .running && document?.host == host
    }

    private func restore() {
        self.isRestoring = true
        if self.isInterrupted, !self.hasJobEnded {
            Output.error(
                "holdfast: ending the drill (press Ctrl-C again to leave the job as it is)")
        }
        let passed = self.report.steps.filter { $0.result == .ok }.map(\.host)
        let hosts =
            (self.plan.canReturn ? [self.plan.origin] : [])
            + self.plan.destinations.reversed().filter(passed.contains)
        for host in hosts where !self.hasJobEnded {
            if self.isKnownToRun(on: host) { break }
            let step = self.move(to: host)
            self.record(step)
            if step.result == .ok { break }
        }
        // A move resets the count of failures. Without one, only a restart does.
        guard self.plan.spec.restart.limit != nil, !self.hasJobEnded,
            let document = self.describe(),
            document.phase == .running, document.restarts > 0
        else { return }
        let step = Step(action: .restart, host: document.host ?? "")
        self.record(
            self.perform(step, EndpointRequest(.restartJob, self.key), above: document.token ?? 0))
    }

    // MARK: Steps

    private func kill() throws(APIFailure) -> Step {
        guard self.plan.isKilled else {
            return Step(
                action: .kill, host: self.plan.origin, result: .skipped,
                message: DrillPlan.killSkipReason)
        }
        let start = ContinuousClock.now
        let killed = try self.client.send(
            EndpointRequest(.signalJob, self.key).with(.signalName, "KILL"))
        self.downSince = start
        var step = Step(action: .kill, host: killed.host ?? self.plan.origin)
        self.watch(&step, above: killed.token ?? 0)
        return step
    }

    private func move(to host: String) -> Step {
        let before = self.describe()
        var token = before?.token ?? before?.last?.token ?? 0
        // After a failure elsewhere, the job may have come to this host by itself.
        if before?.host == host, before?.phase == .starting || before?.phase == .running {
            token = max(token, 1) - 1
        }
        return self.perform(
            Step(action: .move, host: host),
            EndpointRequest(.moveJob, self.key).with(.destination, text: host), above: token)
    }

    private func perform(_ step: Step, _ request: EndpointRequest<KeyDocument>, above token: UInt64)
        -> Step
    {
        var step = step
        let start = ContinuousClock.now
        do {
            try self.client.send(request)
        } catch {
            // A request with an unknown outcome may still take effect.
            guard error.exitStatus == .temporary else {
                step.fail(error.why, hint: error.next)
                return step
            }
        }
        self.downSince = self.downSince ?? start
        self.watch(&step, above: token)
        return step
    }

    private func freeze() -> Step {
        let document = self.describe()
        var step = Step(action: .freeze, host: document?.host ?? self.plan.origin)
        guard let time = self.plan.freezeTime, document?.phase == .running,
            let token = document?.token
        else {
            step.result = .skipped
            step.message =
                self.plan.freezeTime == nil ? self.plan.freezeSkipReason : "the job is not running"
            return step
        }
        var observation = FreezeObservation()
        CommandDeadline.extend(toLeave: time + self.timeout)
        do {
            let first = try self.client.send(
                EndpointRequest(.freezeJob, self.key).with(.runToken, token)
                    .with(.freezeDuration, time + Self.freezeMargin))
            let start = ContinuousClock.now
            self.observe(&observation, on: step.host, run: token, for: time)
            let last = try self.client.send(
                EndpointRequest(.thawJob, self.key).with(.runToken, token))
            step.downtimeSeconds = Self.seconds(start.duration(to: .now))
            if let first = first.cpuSeconds, let last = last.cpuSeconds {
                observation.cpuSeconds = Self.seconds(.seconds(max(0, last - first)))
            }
        } catch {
            step.freeze = observation
            step.fail(error.why, hint: error.next)
            return step
        }
        observation.silent = observation.activity.isEmpty
        step.freeze = observation
        step.message = "silent: " + observation.checks.joined(separator: ", ")
        if let handoff = DaemonDelegatingCommand.find(inJob: self.plan.spec.command) {
            step.message? += ". The work that '\(handoff.client)' started was not frozen"
            step.hint = handoff.hint
            step.freeze?.silent = false
            step.result = .failed
        }
        if !observation.activity.isEmpty {
            step.fail(
                "not silent: " + observation.activity.joined(separator: ", and "),
                hint: "run all of the job's work in its own processes. Holdfast cannot stop other "
                    + "processes, so two copies can run at once")
        }
        self.hold(&step, run: token)
        return step
    }

    /// Looks for signs of life while the job is frozen.
    private func observe(
        _ observation: inout FreezeObservation, on host: String, run token: UInt64,
        for time: Duration
    ) {
        let start = ContinuousClock.now
        let probe = self.plan.spec.port.flatMap { _ in
            PortProbe(key: self.key, agent: self.client.address)
        }
        func lastOutput(after delay: Duration) -> [UInt8]? {
            while ContinuousClock.now < start + delay, !self.isCanceled {
                usleep(Self.pollMicroseconds)
            }
            return try? self.client.run { [key = self.key] client in
                var bytes: [UInt8]? = []
                let request = EndpointRequest(.logParts, key).with(.lines, 1).with(.run, token)
                    .with(.logHost, text: host).with(.timestamps, true)
                for try await part in try await client.stream(request) {
                    if part.missing == nil { bytes? += part.bytes } else { bytes = nil }
                }
                return bytes
            }
        }
        // Output from before the freeze may still be on its way to the log.
        let before = lastOutput(after: min(time / 3, .milliseconds(500)))
        if let before, let after = lastOutput(after: time) {
            observation.wroteOutput = before != after
        }
        while ContinuousClock.now < start + time, !self.isCanceled { usleep(Self.pollMicroseconds) }
        observation.answered = probe?.hasAnswer
    }

    // MARK: Watching the job

    /// Waits until a run with a token above `token` is ready and stays up, or until it fails.
    ///
    /// After a move, only a run on the step's host counts.
    private func watch(_ step: inout Step, above token: UInt64) {
        var deadline = ContinuousClock.now + self.timeout
        var token = token
        var latest = KeyDocument?.none
        var launchedAfter = ContinuousClock.now
        var detourSince = ContinuousClock.Instant?.none
        while ContinuousClock.now < deadline, !CommandDeadline.isOverdue {
            let polledAt = ContinuousClock.now
            defer { if step.timeToReadySeconds == nil { usleep(Self.pollMicroseconds) } }
            guard !self.isCanceled else { return step.result = .canceled }
            guard let document = self.describe() else { continue }
            latest = document
            if self.hasEnded(document, &step) { return }
            if let run = self.firstRun(of: step, above: token, document) {
                guard run.cause == .moved else { return self.fail(&step, with: run) }
                token = run.token
            }
            let isNew = document.token ?? 0 > token
            if step.action == .move, !isNew, document.phase == .running, let move = document.move {
                guard move.state != .failed else {
                    return step.fail(move.reason ?? "", hint: "see 'holdfast ps'")
                }
                // The job is up while it waits for the turn of its pool.
                self.downSince = polledAt
                deadline = polledAt + self.timeout
            }
            guard isNew, step.action != .move || document.host == step.host else {
                launchedAfter = polledAt
                detourSince = isNew && document.phase == .running ? detourSince ?? polledAt : nil
                if let detourSince, detourSince + Self.detourLimit < polledAt {
                    return step.fail(
                        "the job started on \(document.host ?? "another host") instead",
                        hint: "run 'holdfast status' on \(step.host)")
                }
                if step.action == .kill {
                    self.skipLongDelay(document, &step)
                    if document.phase == .backoff { deadline = polledAt + self.timeout }
                }
                continue
            }
            step.host = document.host ?? step.host
            guard document.phase == .running else { continue }
            step.timeToReadySeconds = Self.seconds(launchedAfter.duration(to: .now))
            step.downtimeSeconds = self.downSince.map { Self.seconds($0.duration(to: .now)) }
            self.downSince = nil
            // A run does not start before its host has the address.
            if step.message == nil {
                step.message = document.address.map {
                    "has the address " + $0.joined(separator: ", ")
                }
            }
            return self.hold(&step, run: document.token ?? 0)
        }
        let state = latest.map { $0.reason ?? "it is \($0.stateText)" }
        step.fail(
            "not ready after \(DurationFormat.format(self.timeout)): "
                + (state ?? "the cluster did not respond"),
            hint: "see 'holdfast show \(shell: self.plan.key)', or allow more time with --timeout")
    }

    /// Fails the step unless the run stays up for `minHealthyTime`.
    private func hold(_ step: inout Step, run token: UInt64) {
        let end = ContinuousClock.now + self.minHealthyTime
        repeat {
            if self.isInterrupted {
                if self.isCanceled { step.result = .canceled }
                return
            }
            usleep(Self.pollMicroseconds * 5)
            guard let document = self.describe() else { continue }
            if self.hasEnded(document, &step) { return }
            guard document.token != token || document.phase == .stopping else { continue }
            self.downSince = .now
            guard let run = self.firstRun(of: step, above: token - 1, document) else {
                return step.fail(
                    "the run did not stay up: the job is \(document.stateText)",
                    hint: "see 'holdfast history \(shell: self.plan.key)'")
            }
            return self.fail(&step, with: run)
        } while ContinuousClock.now < end && !CommandDeadline.isOverdue
        guard CommandDeadline.isOverdue else { return }
        step.fail("the agent did not respond before the timeout", hint: "run 'holdfast status'")
    }

    /// Starts a killed job that would otherwise stay down for long, and says so in the step.
    private func skipLongDelay(_ document: KeyDocument, _ step: inout Step) {
        let delay = document.phase == .backoff ? document.nextAttemptSeconds ?? 0 : 0
        guard document.phase == .failed || .seconds(delay) > DrillPlan.maxRestartDelay,
            (try? self.client.send(EndpointRequest(.startJob, self.key))) != nil
        else { return }
        step.message =
            document.phase == .failed
            ? "started by the drill: a real crash would have reached the restart limit"
            : "a real crash adds a restart delay of \(Formatting.duration(delay))"
    }

    /// Cancels the step if the job is no longer meant to run.
    private func hasEnded(_ document: KeyDocument, _ step: inout Step) -> Bool {
        guard document.desiredState != .running || document.phase == .finished else { return false }
        self.hasJobEnded = true
        step.result = .canceled
        step.message =
            document.phase == .finished ? "the job has finished" : "the job was stopped or deleted"
        return true
    }

    /// Returns the earliest run of the step that has ended and has a token above `token`.
    private func firstRun(of step: Step, above token: UInt64, _ document: KeyDocument)
        -> RunDocument?
    {
        guard let last = document.last, last.token > token else { return nil }
        guard step.action == .move, last.host != step.host else { return last }
        // The job has already failed on another host too, so only the history has the run.
        return (try? self.client.send(EndpointRequest(.listRuns, self.key)))?.runs
            .first { $0.token > token && $0.host == step.host }
    }

    private func fail(_ step: inout Step, with run: RunDocument) {
        let missing = self.prerequisites.first { $0.hosts.contains(run.host) }
        let hint =
            run.exitReason == .failedToStart
            ? missing?.hint
                ?? "fix the cause on \(run.host), or restrict the job to other hosts with "
                + "'hosts.require'"
            : "see 'holdfast logs \(shell: self.plan.key) --run \(shell: run.token)'"
        step.host = run.host
        step.fail(
            Formatting.explainExecFailure(RunFormat.outcome(run), run.launchFailure, self.plan.job),
            hint: hint)
    }

    /// Converts a duration to seconds, rounded to milliseconds.
    private static func seconds(_ duration: Duration) -> Double {
        (duration.inSeconds * 1000).rounded() / 1000
    }
}
