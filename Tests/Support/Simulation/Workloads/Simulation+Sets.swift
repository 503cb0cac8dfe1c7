import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords

/// Two applications that are deployed as sets, and what their users remember.
///
/// The shop has two files in one directory, which moves. The blog has one job.
struct SetWorkload: Sendable {
    private static func key(_ text: String) -> Key {
        guard let key = try? Key(text) else { preconditionFailure("the name is a valid key") }
        return key
    }

    /// Three names of one singleton.
    static let workers = ["w1", "w2", "w3"].map(Self.key)
    /// The first and the last have the same work.
    static let migrations = ["m1", "m2", "n1"].map(Self.key)
    static let front = Self.key("front")
    static let feed = Self.key("feed")
    static let keys = Self.workers + Self.migrations + [Self.front, Self.feed]
    static let blog = "blog:jobs.yaml"

    /// A request of the shop.
    struct Release: Sendable {
        var directory: String
        var jobs: [Key: JobSpec]
        var prunes = false
        /// The worker that was stopped when the request was sent, with that stop.
        var stopped: (key: Key, request: Nonce?)?
    }

    var last: Release?
    /// The requests by the nonce of their last batch.
    var releases: [UInt64: Release] = [:]
    var committedDirectories: Set<String> = []
    var checkedRows: Set<UInt64> = []
    /// The work that each migration has done or may have done, with the deployment that had installed it.
    var done: [Key: (work: [String], release: UInt64)] = [:]
    var hasFeed = false
    /// Whether an `undo` has put a worker into a directory that the shop has left, so that no set relates them.
    var hasUnrelatedSet = false
}

/// The clients of the `sets` profile.
extension Simulation {
    mutating func stepSets() {
        guard self.settings.hasSets else { return }
        self.checkSets()
        guard !self.haveFaultsEnded else { return }
        guard self.chosen(SetWorkload.front)?.job != nil, self.sets.hasFeed else {
            guard self.occurs(60) else { return }
            self.applyBlog(takesFront: false)
            return self.apply(self.sets.last ?? self.drawRelease(isGood: true), isPlain: true)
        }
        let isPatient = self.settings.seed % 7 < 3
        guard !isPatient || self.checker.deployments.ledger.rows.allSatisfy(\.isSettled),
            self.occurs(isPatient ? 120 : 45)
        else { return }
        repeat { self.actOnSets() } while self.random.chance(0.3)
    }

    private mutating func actOnSets() {
        let host = self.random.below(self.hosts.count)
        let worker = self.random.pick(SetWorkload.workers)
        switch self.random.below(20) {
        case 0..<9: self.apply(self.drawRelease(isGood: self.random.chance(0.7)))
        case 9..<12: if let last = self.sets.last { self.apply(last) }
        case 12: self.applyBlog(takesFront: true)
        case 13..<16: self.undoWorker(worker, on: host)
        case 16: self.sendLater(.change(worker, .stop), nil, on: host)
        case 17: self.sendLater(.change(worker, .start), nil, on: host)
        default: for key in SetWorkload.migrations { self.endChild(of: key, code: 1) }
        }
    }

    private func directory(of key: Key) -> String? {
        self.chosen(key)?.job?.revision?.set.map { $0.prefix { $0 != ":" } + ":" }
    }

    private mutating func job(_ command: String..., exitCode: UInt8? = nil) -> JobSpec {
        var spec = JobSpec(command: command)
        spec.restart = RestartPolicy(
            condition: exitCode == 0 ? .never : .always, delay: .milliseconds(200))
        spec.restart.moveAfter = nil
        spec.stop.grace = .seconds(self.random.pick([1, 1, 2]))
        spec.environment = SimulatedJobBehavior(exitCode: exitCode).environment
        return spec
    }

    /// Returns files that rename the worker and the migration, and may have moved.
    private mutating func drawRelease(isGood: Bool) -> SetWorkload.Release {
        self.uniqueCounter += 1
        let present = self.directory(of: SetWorkload.front) ?? "shop0:"
        let moves = self.sets.last != nil && self.sets.hasFeed && self.random.chance(0.2)
        var release = SetWorkload.Release(
            directory: moves ? "shop\(self.uniqueCounter):" : present,
            jobs: [SetWorkload.front: self.job("shop")])
        var dependencies: [Key] = []
        if self.random.chance(0.7) {
            let key = self.random.pick(SetWorkload.migrations)
            release.jobs[key] = self.job("shop", key.text.hasSuffix("1") ? "1" : "2", exitCode: 0)
            dependencies = self.random.chance(0.5) ? [key] : []
        }
        if self.random.chance(0.85) {
            let key = self.random.pick(SetWorkload.workers)
            release.jobs[key] = self.job(
                "shop", "\(self.uniqueCounter)", exitCode: isGood ? nil : 1)
            release.jobs[key]?.dependencies = dependencies
            if self.random.chance(0.3) { release.jobs[SetWorkload.front]?.dependencies = [key] }
        }
        if self.sets.hasFeed, !isGood, self.random.chance(0.1) {
            release.jobs[SetWorkload.feed] = self.job("shop")
        }
        return release
    }

    private func options(_ kind: Deployment.Kind) -> Deployment.Options {
        var options = Deployment.Options(kind)
        options.minimumHealthyTime = .seconds(1)
        return options
    }

    private mutating func apply(_ release: SetWorkload.Release, isPlain: Bool = false) {
        var release = release
        var options = self.options(.apply)
        options.revertsOnFailure = !isPlain && self.random.chance(0.4)
        options.timeout = !isPlain && self.random.chance(0.15) ? .milliseconds(500) : nil
        var sets = JobSets([release.directory], declaring: release.jobs.keys)
        sets.prunes = isPlain || self.random.chance(0.8)
        release.prunes = sets.prunes
        if let old = self.directory(of: SetWorkload.front), old != release.directory,
            isPlain || self.random.chance(0.8)
        {
            sets.adopted = [ByteEqualString(old)]
        }
        release.stopped =
            SetWorkload.workers.compactMap { key in
                self.chosen(key).flatMap {
                    $0.job?.isStoppedByUser == true ? (key, $0.lastRequest) : nil
                }
            }.first
        let jobs = release.jobs.sorted { $0.key < $1.key }.map { key, spec in
            let file = key == SetWorkload.front ? "a.yaml" : self.random.pick(["a.yaml", "b.yaml"])
            return DeploymentRequest.Job(key, DeploymentTarget(spec, set: release.directory + file))
        }
        let split = !isPlain && self.random.chance(0.2) ? self.random.below(jobs.count) : nil
        var request = DeploymentRequest(
            options, Array(jobs[(split ?? 0)...]), nonce: self.random.next())
        request.sets = sets
        self.sets.last = release
        self.sets.releases[request.nonce] = release
        if let split {
            var first = DeploymentRequest(options, Array(jobs[..<split]), nonce: self.random.next())
            first.isLast = false
            first.sets = sets
            // Some clients are killed before their second batch, and block the others for a minute.
            if self.settings.seed % 8 != 5 || self.now < .zero + .seconds(15)
                || self.random.chance(0.5)
            {
                self.deployments.laterBatches[first.nonce] = request
            }
            request = first
        }
        self.submit(.deploy(request), on: self.random.below(self.hosts.count))
    }

    private mutating func applyBlog(takesFront: Bool) {
        let keys = [SetWorkload.feed] + (takesFront ? [SetWorkload.front] : [])
        let jobs = keys.map {
            DeploymentRequest.Job($0, DeploymentTarget(self.job("blog"), set: SetWorkload.blog))
        }
        var request = DeploymentRequest(self.options(.apply), jobs, nonce: self.random.next())
        request.sets = JobSets([SetWorkload.blog], declaring: keys)
        request.sets?.prunes = self.sets.hasFeed
        self.submit(.deploy(request), on: self.random.below(self.hosts.count))
    }

    /// Undoes a worker, unless that could restore a dependency that the API would find missing.
    private mutating func undoWorker(_ key: Key, on host: Int) {
        guard let cache = self.controllers.agents[host]?.cache, cache.isComplete,
            let jobs = try? RollbackGroup.plan(
                undoing: [key], to: nil, as: .administrator, cache, at: cache.health.clusterTime),
            jobs.allSatisfy({ $0.target.spec?.dependencies.isEmpty != false })
        else { return }
        self.submit(
            .deploy(DeploymentRequest(self.options(.undo), jobs, nonce: self.random.next())),
            on: host)
    }

    /// Requires that all deployments end, and that a good release then succeeds (I45).
    mutating func requireExactSet() {
        guard self.settings.hasSets, self.violation == nil, self.hasQuorum, self.awaitDeployments(),
            self.chosen(SetWorkload.front)?.job != nil
        else { return }
        for key in SetWorkload.workers { self.sendLater(.change(key, .start), nil, on: 0) }
        self.run(for: .seconds(3))
        let jobs = [SetWorkload.front, SetWorkload.workers[0]].map {
            ($0, self.job("shop", "last"))
        }
        let directory = self.directory(of: SetWorkload.front) ?? ""
        self.deployments.lastResult = nil
        self.apply(.init(directory: directory, jobs: Dictionary(jobs) { $1 }), isPlain: true)
        _ = self.run(within: .seconds(30)) { $0.deployments.lastResult != nil }
        guard self.awaitDeployments(), !self.sets.hasUnrelatedSet else { return }
        let ledger = self.checker.deployments.ledger
        self.statistics.deployments = self.checker.deployments.committed.count
        self.statistics.reverts = ledger.rows.count { $0.isReverted == true }
        guard case .staged(let row, _)? = self.deployments.lastResult,
            ledger[row.number]?.state == .succeeded
        else {
            let result = String(describing: self.deployments.lastResult)
            return self.checker.fail(
                .deploymentsEnd, "\(ledger.rows.last?.summary ?? ""): \(result)")
        }
    }
}
