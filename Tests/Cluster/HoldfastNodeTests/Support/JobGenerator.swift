import HoldfastCore
import HoldfastRecords
import HoldfastSpec

/// Generates jobs of every kind from a seed, with sizes below, at and above the limits.
struct JobGenerator {
    private var randomness: SeededRandom
    /// The number of jobs generated so far.
    ///
    /// It makes port numbers and socket paths unique.
    private var count: UInt16 = 0

    init(seed: UInt64) { self.randomness = SeededRandom(seed: seed) }

    private mutating func randomIndex(_ bound: Int) -> Int {
        Int(self.randomness.next() % UInt64(bound))
    }

    private mutating func pick<Value>(_ values: [Value]) -> Value {
        values[self.randomIndex(values.count)]
    }

    private mutating func oneIn(_ count: Int) -> Bool { self.randomIndex(count) == 0 }

    /// Returns a string of exactly `bytes` UTF-8 bytes.
    ///
    /// Unless `isPlain` is true, it may contain characters that JSON or YAML must escape.
    private mutating func text(_ bytes: Int, isPlain: Bool = false) -> String {
        let piece = isPlain ? "x" : self.pick(["x", "x", "\"", "\u{1}", "é", "😀"])
        return String(repeating: piece, count: bytes / piece.utf8.count)
            + String(repeating: "x", count: bytes % piece.utf8.count)
    }

    /// Returns a command of at most `limit` words and about `bytes` bytes.
    private mutating func command(_ bytes: Int, limit: Int) -> [String] {
        let count = self.pick([1, 1, 3, limit - 1])
        return ["/bin/true"] + (0..<count).map { _ in self.text(bytes / count) }
    }

    private mutating func labels() -> [Label] {
        (0..<self.pick([1, Limits.labelCount])).map {
            Label(
                name: self.text(Limits.labelNameBytes - 3, isPlain: true) + "\(100 + $0)",
                value: self.text(Limits.labelValueBytes, isPlain: true))
        }
    }

    private mutating func schedule() -> JobSchedule {
        let anchor = WallTime(milliseconds: 0)
        let rules: [JobSchedule.Rule] = [
            .cron(["0 0 1 1 *"]), .calendar(["yearly"]), .every(.seconds(86_400), anchor: anchor),
        ]
        return JobSchedule(
            self.pick(rules), overlap: self.pick([.skip, .replace]),
            onLost: self.pick([.skip, .hold, .retry(100)]),
            timeout: self.oneIn(2) ? .seconds(3600) : nil,
            historyLimit: self.pick([1, 20, UInt32(Limits.keptTickCount)]))
    }

    /// Sets the fields that services, scheduled jobs and queues have in common.
    private mutating func setCommonFields(_ spec: inout JobSpec, bytes: Int) {
        let count = self.pick([0, 0, 1, 5, Limits.jobEnvironmentCount / 2, 1000])
        spec.environment = (0..<count).map {
            EnvironmentVariable(name: "V\(1000 + $0)", value: self.text(bytes / count))
        }
        if self.oneIn(2) { spec.directory = "/" + self.text(self.pick([1, 4094]), isPlain: true) }
        if self.oneIn(2) { spec.user = self.text(self.pick([1, 255]), isPlain: true) }
        if self.oneIn(2) { spec.group = self.text(self.pick([1, 255]), isPlain: true) }
        if self.oneIn(4) { spec.placement.require = self.labels() }
        // A preference for a required label has no effect, so a jobs file cannot have one.
        if spec.placement.require.isEmpty, self.oneIn(2) { spec.placement.prefer = self.labels() }
        if self.oneIn(2) { spec.attributes = [.umask: 0o777, .nice: 19] }
        if self.oneIn(2) { spec.stop = StopPolicy(signal: 2, grace: Limits.jobDuration) }
        if self.oneIn(2) { spec.freezeLimit = Limits.jobDuration }
        spec.refusesOutsideWork = !self.count.isMultiple(of: 3)
        spec.isLiteral = self.count.isMultiple(of: 5)
        if self.oneIn(2) { spec.logs = LogPolicy(fileBytes: 1 << 30, fileCount: 100) }
        if self.oneIn(3) { spec.alertHooks.onFailure = self.command(bytes / 2, limit: 100) }
        if self.oneIn(3) { spec.alertHooks.onRecovery = self.command(bytes / 2, limit: 100) }
        spec.onQuorumLoss = self.pick(QuorumLossAction.allCases)
    }

    /// Sets the hooks, probes, limits and dependencies of a service.
    private mutating func setSupervisionFields(_ spec: inout JobSpec, bytes: Int) {
        var plan = RunPlan()
        plan.ready = ReadinessCheck(probe: .command(self.command(bytes, limit: 100)))
        plan.health = HealthCheck(probe: .tcp(port: 80), watchdog: .seconds(30))
        plan.environmentFiles = [.init(path: "/etc/a"), .init(path: "/etc/b", isOptional: true)]
        plan.preStart = [.init(command: self.command(bytes, limit: 100))]
        plan.stopCommand = self.command(bytes, limit: 100)
        plan.pidFile = "/run/a/pid"
        plan.directories = RunPlan.Directory.Kind.allCases.map { .init($0, "a") }
        plan.ulimits = [.init(.nofile, soft: 1024, hard: 4096)]
        plan.limits = .init(memoryBytes: 1 << 30, milliCPUs: 500, pids: 100)
        plan.capabilities = ["net_bind_service"]
        plan.protections = [.tmp, .home]
        spec.plan = plan
        spec.summary = "a service"
        spec.reload = .signal(1)
        spec.successCodes = [0, 3]
        spec.restart.moveAfter = self.pick([nil, 100])
        guard self.oneIn(2) else { return }
        spec.dependencies = (0..<Limits.dependencyCount).map { key("dependency/\(100 + $0)") }
    }

    mutating func job() -> JobSpec {
        var spec = self.fields()
        spec.checks = self.count.isMultiple(of: 4) ? [] : spec.applicableChecks
        if spec.kind == .oneTime { spec.restart.limit = nil }
        return spec.admitted
    }

    private mutating func fields() -> JobSpec {
        self.count += 1
        let bytes = self.pick([10, 10, 2000, 15_000, 25_000])
        var spec = JobSpec(command: QueuePolicy.placeholderCommand)
        self.setCommonFields(&spec, bytes: bytes)
        guard !self.oneIn(6) else {
            spec.queue = QueuePolicy()
            return spec
        }
        spec.command =
            self.oneIn(4)
            ? ["/bin/sh", "-c", self.text(bytes)] : self.command(bytes, limit: Limits.argumentCount)
        if self.count.isMultiple(of: 5) { spec.alertHooks.failureCount = 3 }
        guard !self.count.isMultiple(of: 7) else {
            let template = "version: 1\njobs: {c@: {command: [w], max_instances: 9, port: {}}}"
            let parsed = try? JobsFile.parse(text: template, file: "f").jobs[0].spec
            spec.maxInstances = parsed?.maxInstances
            spec.port = parsed?.port
            return spec
        }
        if self.oneIn(3) {
            spec.schedule = self.schedule()
            spec.leftovers = self.oneIn(2) ? .stop : .wait
        } else {
            spec.start = self.pick(StartMode.allCases)
            spec.restart.condition = self.pick(RestartPolicy.Condition.allCases)
            if self.oneIn(2) { spec.restart.limit = .init(count: 100, within: .seconds(60)) }
            spec.leftovers = self.oneIn(2) ? .wait : .stop
            let endpoints: [JobPort.Endpoint?] = [
                nil, .port(2000 + self.count, to: nil),
                .socket(ByteEqualString("/run/\(self.count)")),
            ]
            spec.port = self.pick(endpoints).map { JobPort($0) }
            if self.count.isMultiple(of: 2) {
                spec.port?.extraPorts = [.init(name: "metrics", listen: 30_000 + self.count)]
            }
        }
        if bytes <= 2000, spec.leftovers == (spec.kind == .scheduled ? .wait : .stop),
            spec.port == nil, self.oneIn(6)
        {
            var container = JobContainer(image: "localhost/app:1")
            container.command = self.command(bytes, limit: 100)
            container.volumes = [.init(source: "/srv/a", destination: "/a", options: ["ro"])]
            spec.container = container
            spec.command = JobContainer.hostCommand
            return spec
        }
        if bytes <= 2000, spec.schedule == nil, self.oneIn(3) {
            self.setSupervisionFields(&spec, bytes: bytes)
            return spec
        }
        if self.oneIn(3) { spec.alertHooks.expectedEvery = Limits.jobDuration }
        if self.oneIn(2), let name = try? IDSequenceName("n") {
            let words = self.command(self.pick([bytes, bytes, 300_000]), limit: 100)
            spec.number = HostSequenceNumberSetting(
                of: name, onRenumber: .run(words.map { ByteEqualString($0) }))
        }
        if spec.schedule == nil, spec.queue == nil, self.oneIn(3) {
            spec.placement.addresses = ["192.0.2.10/24", "2001:db8::a/64"].compactMap(IPPrefix.init)
        }
        if self.oneIn(2) { self.pad(&spec, excess: self.pick([0, 0, 0, 1])) }
        return spec
    }

    /// Extends the last argument until the commands and environment exceed their limit by `excess`
    /// bytes.
    private mutating func pad(_ spec: inout JobSpec, excess: Int) {
        var words = spec.command + spec.alertHooks.onFailure + spec.alertHooks.onRecovery
        words += spec.environment.flatMap { [$0.name, $0.value] }
        if case .run(let command) = spec.number?.onRenumber { words += command.map(\.text) }
        let remainingBytes = Limits.jobCommandBytes - words.reduce(0) { $0 + $1.utf8.count + 1 }
        spec.command[spec.command.count - 1] += self.text(max(0, remainingBytes + excess))
    }
}
