import HoldfastCore
import Testing

@testable import HoldfastRecords

/// Samples of key records, and of the job specifications and schedules that they contain.
extension RecordSamples {
    func keys() throws -> [EncodedSample] {
        var samples = [
            self.keyRecord("empty") { _ in },
            self.keyRecord("starting") { $0.holder = self.holder(.starting) },
            self.keyRecord("applied") {
                $0.job = JobDefinition(
                    spec: JobSpec(command: ["/bin/true"]), generation: 1, isWanted: true,
                    isTransient: false)
                $0.job?.revision = .init(number: 3, set: "h1:/jobs.yaml", appliedAt: self.time(1))
            },
            self.keyRecord("running") {
                $0.token = 1 << 40
                $0.holder = self.holder(.running(processID: 4321))
                $0.job = JobDefinition(
                    spec: JobSpec(command: ["/bin/true"]), generation: 4, isWanted: true,
                    isTransient: true, visibleRunFloor: 1 << 39)
                $0.lastOutcome = self.runOutcome()
                $0.restarts = 6
                $0.delay = .seconds(8)
                $0.recentExitTimes = [self.time(1), self.time(2)]
                $0.lastRequest = self.identifier
            },
            self.keyRecord("not-ready") {
                $0.holder = self.holder(.running(processID: 4321))
                $0.holder?.isAwaitingReadiness = true
                $0.holder?.statusText = "loading"
            },
            self.keyRecord("failed-while-running") {
                $0.token = 5
                $0.holder = self.holder(.running(processID: 4321))
                $0.holder?.failure = "refused"
            },
            self.keyRecord("succeeded-with-state") {
                var spec = JobSpec(
                    command: ["/bin/migrate"], restart: RestartPolicy(condition: .never))
                spec.placement.require = [Label(name: "host", value: "h1")]
                spec.plan[.state] = ["shop"]
                $0.job = JobDefinition(
                    spec: spec, generation: 1, isWanted: true, isTransient: false,
                    visibleRunFloor: 0)
                $0.token = 5
                $0.holder = self.holder(.running(processID: 4321))
                $0.noteUsedState()
                $0.holder = nil
                $0.idleReason = .finished
                $0.lastOutcome = self.runOutcome(.exited(code: 0))
                $0.totals = RunTotals(lastSuccessAt: self.time(9))
                $0.totals?.definitionRuns.hasSucceeded = true
                $0.noteSucceededWork()
                #expect($0.usedState != nil && $0.succeededWork != nil)
            },
            self.keyRecord("ticks-given-up") {
                $0.mark = DeploymentMark(7, .delete)
                $0.mark?.givenUp = TickSpan(first: self.time(1), last: self.time(2), count: 2)
            },
            self.keyRecord("ended-with-details") {
                var details = RunDetails(orphanCount: 2, message: "timed out", lastLine: "busy")
                details.cpuMilliseconds = 1500
                details.peakMemoryBytes = 1_048_576
                details.wasKilledAfterGrace = true
                $0.lastOutcome = self.runOutcome()
                $0.lastOutcome?.details = details
            },
            self.keyRecord("ended-with-success-code") {
                $0.lastOutcome = self.runOutcome()
                $0.lastOutcome?.details.isExitCodeOverridden = true
            },
            self.keyRecord("restarted") {
                $0.totals = RunTotals(restartCount: 300, lastSuccessAt: self.time(8))
                $0.totals?.definitionRuns.hasFailed = true
                $0.totals?.definitionRuns.longestCrashMilliseconds = 20_000
                $0.totals?.definitionRuns.longestOtherRunMilliseconds = 90_000
            },
            self.keyRecord("moving") {
                $0.destination = self.otherHost
                $0.move = JobMove(after: $0, from: self.host, to: self.otherHost, needsTurn: true)
                    .advanced(to: .failed, because: "exited 1")
                $0.move?.drain = 3
            },
            self.keyRecord("reverting") {
                var mark = DeploymentMark(7, .replace)
                var target = DeploymentTarget(JobSpec(command: ["/bin/true"]), set: "a")
                target.isRestoration = true
                target.lineage = RevisionLineage()
                mark.reverted = mark.attempt
                mark.target = target
                mark.lastRevision = 3
                mark.reverted?.phase = .failed
                mark.reverted?.failedRun = self.runOutcome(token: 5)
                $0.mark = mark
            },
            self.keyRecord("behind") {
                $0.mark = DeploymentMark(7, .replace)
                $0.mark?.point = .init(before: 7)
                $0.mark?.earlierPoint = .init(at: 9)
                $0.mark?.isBehind = true
            },
            self.keyRecord("paused-queue") {
                $0.queuePause = SchedulePause(since: self.time(0), until: self.time(60), note: "n")
            },
            self.keyRecord("in-window") {
                $0.window = MaintenanceWindow(
                    pause: SchedulePause(since: self.time(0), until: self.time(60), note: "n"),
                    stop: .idle)
            },
            self.keyRecord("stopped-by-window") { $0.window = MaintenanceWindow(stop: .started) },
            self.keyRecord("failed-on-a-host") {
                $0.definitionToken = 4
                $0.hostFailures = JobFailuresByHost([
                    .init(
                        host: self.otherHost, count: 3, isAvoided: true, wasTried: false,
                        lastFailedAt: self.time(9))
                ])
            },
            self.keyRecord("locked") {
                let places = (1...2).map {
                    LockQueueEntry(
                        session: self.session, nonce: Nonce(high: 7, low: UInt64($0)),
                        processID: Int32(4320 + $0), since: self.time(Int64($0)))
                }
                $0.token = 9
                $0.lock = LockState(
                    permits: 1,
                    holders: [LockHolder(queueEntry: places[0], token: 9, since: self.time(3))],
                    waiters: [places[1]])
            },
            self.keyRecord("ended-with-leftovers") {
                $0.lastOutcome = self.runOutcome()
                $0.lastOutcome?.details.orphanCount = 7
            },
        ]
        for (name, how) in self.outcomes {
            samples.append(
                self.keyRecord("ended-\(name)") { $0.lastOutcome = self.runOutcome(how) })
        }
        for cause in RunOutcome.Cause.allCases {
            samples.append(
                self.keyRecord("cause-\(cause)") {
                    $0.lastOutcome = self.runOutcome()
                    $0.lastOutcome?.cause = cause
                })
        }
        return samples
            + JobIdleReason.allCases.map { idleReason in
                self.keyRecord("rest-\(idleReason)") { $0.idleReason = idleReason }
            }
    }

    func jobs() throws -> [EncodedSample] {
        let sequence = try IDSequenceName("workers")
        let dump = try Key("dump")
        var queue = QueuePolicy()
        queue.concurrency = 4
        queue.retries = 5
        queue.rateLimit = RateLimit(count: 100, period: .seconds(60))
        queue.timeout = .seconds(60)
        queue.delivery = .atMostOnce
        return [
            self.job("minimal") { _ in },
            self.job("service") {
                $0.command = ["/bin/sh", "-c", "echo ä"]
                $0.environment = [EnvironmentVariable(name: "A", value: "x=y")]
                $0.directory = "/srv"
                $0.user = "billing"
                $0.group = "staff"
                $0.placement = Placement(
                    require: [Label(name: "zone", value: "eu")],
                    prefer: [Label(name: "disk", value: "ssd")])
                $0.start = .onDemand
                $0.restart = RestartPolicy(
                    condition: .onFailure, delay: .milliseconds(50), maximumDelay: .seconds(9),
                    limit: RestartPolicy.Limit(count: 10, within: .seconds(900)))
                $0.stop = StopPolicy(signal: 2, grace: .seconds(3))
                $0.onQuorumLoss = .stop
                $0.freezeLimit = .seconds(60)
                $0.logs = LogPolicy(fileBytes: 4096, fileCount: 7)
                $0.leftovers = .wait
                $0.attributes = [.umask: 0o27, .nice: -5]
                $0.alertHooks = AlertHooks(
                    onFailure: ["/bin/page"], onRecovery: ["/bin/clear"],
                    expectedEvery: .seconds(3600))
            },
            self.job("type-service") { $0.type = .service },
            self.job("type-once") {
                $0.type = .once
                $0.restart.condition = .onFailure
            },
            self.job("with-none") { $0.placement.companion = .nobody },
            self.job("with-job") { $0.placement.companion = .job(dump) },
            self.job("cluster-alerts") { $0.alertHooks.clusterDelay = .seconds(120) },
            self.job("alert-after") { $0.alertHooks.failureCount = 3 },
            self.job("address") {
                $0.placement.addresses = ["192.0.2.10/24", "2001:db8::a/64"].compactMap(
                    IPPrefix.init)
            },
            self.job("strict") {
                $0.refusesOutsideWork = true
                $0.freezeLimit = .seconds(30)
            },
            self.job("strict-with-exceptions") {
                $0 = $0.admitted
                $0.successCodes = Array(0...9)
            },
            self.job("literal") {
                $0.refusesOutsideWork = true
                $0.freezeLimit = .seconds(30)
                $0.isLiteral = true
            },
            self.job("unchecked") {
                $0.plan[.state] = ["app"]
                $0.plan.environmentFiles = [RunPlan.EnvironmentFile(path: "/etc/app.env")]
                $0.checks = .environmentFile
                $0.refusesOutsideWork = true
                $0.isLiteral = true
                $0.needsListedAccount = true
            },
            self.job("listed-account") {
                $0.role = .operator
                $0.user = "app"
                $0.needsListedAccount = true
            },
            self.job("disposable") {
                $0.container = JobContainer(image: "nginx")
                $0.container?.disposable = ["/data"]
            },
            self.job("spread") { $0.placement.spread = .zone },
            self.job("journal") { $0.logs.target = .journal },
            self.job("number-restart") {
                $0.number = HostSequenceNumberSetting(of: sequence, isAgreed: true)
            },
            self.job("number-signal") {
                $0.number = HostSequenceNumberSetting(of: sequence, onRenumber: .signal(1))
            },
            self.job("number-run") {
                $0.number = HostSequenceNumberSetting(
                    of: sequence, onRenumber: .run([ByteEqualString("/bin/reload")]))
            },
            self.job("port") { $0.port = JobPort(.port(80, to: nil)) },
            self.job("port-mapped") {
                $0.port = JobPort(.port(80, to: 8080))
                $0.port?.hasProxyHeader = true
            },
            self.job("port-socket") {
                $0.port = JobPort(.socket(ByteEqualString("/run/app.sock")))
            },
            self.job("queue-minimal") { $0.queue = QueuePolicy() },
            self.job("queue") { $0.queue = queue },
            self.job("queue-slot") {
                $0.task = TaskAttempt(
                    id: self.key, assignment: .init(slot: 2, turn: 3, entryToken: 4), tokenFloor: 5,
                    timeout: .seconds(60), isCanceled: true)
            },
            self.job("queue-slot-history") {
                let earlier = TaskAttempt.FinishedTurn(
                    id: self.key, assignment: .init(slot: 2, turn: 2, entryToken: 1),
                    outcome: self.runOutcome())
                $0.task = TaskAttempt(
                    id: self.key, assignment: .init(slot: 2, turn: 3, entryToken: 4), tokenFloor: 5,
                    isCanceled: false, isWithdrawn: true, recordedThrough: 1,
                    earlierTurns: [earlier], skippedThrough: 6)
            },
        ] + self.supervisedJobs()
    }

    private func supervisedJobs() -> [EncodedSample] {
        [
            self.job("move-never") { $0.restart.moveAfter = nil },
            self.job("supervised") {
                $0.restart.moveAfter = 5
                $0.summary = "Billing"
                $0.successCodes = [0, 143]
                $0.dependencies = [self.key]
                $0.reload = RunControl.signal(1)
                $0.plan = self.runPlan()
            },
            self.job("reload-command") { $0.reload = RunControl.command(["/bin/reload"]) },
            self.job("ready-tcp") { $0.plan.ready = ReadinessCheck(probe: .tcp(port: 5432)) },
            self.job("container-minimal") { $0.container = JobContainer(image: "nginx") },
            self.job("container") {
                var container = JobContainer(image: "docker.io/library/nginx:1.27")
                container.command = ["-g", "daemon off;"]
                container.entrypoint = "nginx"
                container.user = "www:web"
                container.directory = "/www"
                container.volumes = [
                    JobContainer.Volume(source: "/srv/www", destination: "/www", options: ["ro"])
                ]
                container.ports = [
                    JobContainer.Port(host: nil, container: 8080),
                    JobContainer.Port(address: "127.0.0.1", host: 5353, container: 53, isUDP: true),
                ]
                container.hasInit = false
                $0.command = JobContainer.hostCommand
                $0.container = container
            },
        ]
    }

    /// Returns a plan in which no field has its default value.
    private func runPlan() -> RunPlan {
        var health = HealthCheck(probe: .command(["/bin/check"]), watchdog: .seconds(30))
        health.interval = .seconds(7)
        health.timeout = .seconds(2)
        health.retries = 4
        var plan = RunPlan()
        plan.ready = ReadinessCheck(
            waitsForNotification: true, probe: .http(path: "/ready", port: 8080),
            after: .seconds(1), timeout: .seconds(20))
        plan.health = health
        plan.environmentFiles = [RunPlan.EnvironmentFile(path: "/etc/app.env", isOptional: true)]
        plan.preStart = [RunPlan.PreStartHook(command: ["/bin/prepare"], runsAsRoot: true)]
        plan.stopCommand = ["/bin/stop"]
        plan.pidFile = "/run/app/pid"
        plan[.runtime] = ["app"]
        plan[.state] = ["app-state"]
        plan.ulimits = [RunPlan.Ulimit(.nofile, soft: 1024, hard: 4096)]
        plan.limits = RunPlan.ResourceLimits(memoryBytes: 1_048_576, milliCPUs: 500, pids: 64)
        plan.capabilities = ["net_bind_service"]
        plan.protections = [.tmp, .privileges]
        plan.attachSecret = 0x1234
        return plan
    }

    func schedules() throws -> [EncodedSample] {
        let rules: [(String, JobSchedule)] = [
            ("cron", JobSchedule(.cron(["* * * * *"]))),
            (
                "calendar",
                JobSchedule(
                    .calendar(["Mon..Fri *-*-* 09:00"]), zone: "Europe/Berlin", gap: .skip,
                    repeated: .both, jitter: .seconds(30),
                    dailyWindow: .init(startSecond: 3600, endSecond: 7200),
                    until: self.time(1),
                    missed: MissedTickPolicy(run: .all, within: .seconds(60), maximumCount: 100),
                    overlap: .queue(count: 3, maximumAge: .seconds(9)), onLost: .retry(2),
                    retries: RetryPolicy(count: 4, delay: .seconds(1), maximumDelay: .seconds(2)),
                    timeout: .seconds(77), historyLimit: 1000, lateThreshold: .seconds(5))
            ),
            (
                "every",
                JobSchedule(
                    .every(.seconds(90), anchor: self.time(2)), gap: .shift, repeated: .last,
                    missed: MissedTickPolicy(run: .once), overlap: .replace, onLost: .hold)
            ),
        ]
        return rules.map { name, rule in
            self.job("rule-\(name)") { $0 = JobSpec(command: $0.command, schedule: rule) }
        } + [
            self.job("accepted-skips") {
                $0 = JobSpec(command: $0.command, schedule: rules[0].1)
                $0.schedule?.acceptsSkips = true
                $0.schedule?.acceptsMisses = true
            },
            self.job("backfill") {
                $0 = JobSpec(command: $0.command, schedule: rules[0].1)
                $0.schedule?.allowsBackfill = true
            },
            self.schedule("state-minimal") { _ in },
            self.schedule("state") {
                var run = UnfinishedTick(tick: self.time(2), isManual: true)
                run.attempt = 4
                run.losses = 2
                run.token = 8
                run.startedAt = self.time(3)
                run.cancellation = .replaced
                run.wasQueued = true
                run.lastResult = self.tickRunResult(.exited(code: 1))
                $0.run = run
                $0.decidedThrough = self.time(4)
                $0.queue = [self.time(5), self.time(6)]
                $0.held = UnacknowledgedLostTick(
                    run: UnfinishedTick(tick: self.time(7)), result: self.tickRunResult(.lost))
                $0.pause = SchedulePause(
                    since: self.time(8), until: self.time(9), note: "maintenance")
                $0.trimmedThrough = self.time(1)
                $0.resumedAt = self.time(2)
            },
            self.schedule("manual-run") {
                var run = UnfinishedTick(tick: self.time(2), isManual: true)
                run.request = ManualRun(tick: self.time(1), arguments: ["-n"], role: .operator)
                $0.run = run
                $0.outcomes = [TickOutcome(of: run, .ended(self.tickRunResult(.lost)))]
            },
            self.schedule("missed-in-window") {
                $0.windowPeriod = SchedulePause(since: self.time(1), until: self.time(9), note: "")
                $0.outcomes = [TickOutcome(self.time(2), .missed(.noHost))]
                $0.outcomes[0].isInWindow = true
            },
            self.schedule("tick-outcomes") { $0.outcomes = self.tickOutcomes },
            // Long lists use a packed encoding.
            self.schedule("tick-outcomes-many") {
                $0.outcomes =
                    self.tickOutcomes
                    + (1...50).map { TickOutcome(self.time($0 * 60), self.tickOutcomes[0].kind) }
            },
        ]
    }

    private var tickOutcomes: [TickOutcome] {
        var ticks = self.outcomes.map {
            TickOutcome(self.time(1), .ended(self.tickRunResult($0.how)))
        }
        ticks += TickOutcome.SkipReason.allCases.map {
            TickOutcome(self.time(2), isManual: true, .skipped($0))
        }
        ticks += TickOutcome.MissReason.allCases.map {
            TickOutcome(first: self.time(3), last: self.time(4), count: 7, kind: .missed($0))
        }
        return ticks + [
            TickOutcome(first: self.time(5), last: self.time(6), count: 0, kind: .redefined)
        ]
    }

    private func tickRunResult(_ how: RunOutcome.Termination) -> TickRunResult {
        TickRunResult(
            host: self.host, token: 9, termination: how, cause: .timedOut, attempts: 3,
            startedAt: self.time(10), endedAt: self.time(11), wasReplaced: how == .lost,
            details: .init(orphanCount: how == .lost ? 0 : 2))
    }

    private func holder(_ phase: Holder.Phase) -> Holder {
        Holder(
            session: self.session, nonce: self.nonce, phase: phase, generation: 3,
            since: self.time(0))
    }

    private func keyRecord(_ name: String, _ change: (inout KeyRecord) -> Void) -> EncodedSample {
        var record = KeyRecord()
        change(&record)
        return EncodedSample(name, record, record.bytes, KeyRecord.init(bytes:))
    }

    private func job(_ name: String, _ change: (inout JobSpec) -> Void) -> EncodedSample {
        var spec = JobSpec(command: ["/bin/true"])
        change(&spec)
        return self.keyRecord(name) {
            $0.job = JobDefinition(spec: spec, generation: 1, isWanted: true, isTransient: false)
        }
    }

    private func schedule(_ name: String, _ change: (inout ScheduleState) -> Void) -> EncodedSample
    {
        var state = ScheduleState(since: self.time(0))
        change(&state)
        return self.keyRecord(name) { $0.schedule = state }
    }
}
