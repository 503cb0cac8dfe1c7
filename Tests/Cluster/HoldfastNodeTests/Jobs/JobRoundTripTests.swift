import Foundation
import HoldfastAPI
import HoldfastCore
import HoldfastJSON
import HoldfastJSONEncoder
import HoldfastPaxos
import HoldfastRecords
import HoldfastSpec
import HoldfastStorage
import TestSupport
import Testing

@testable import HoldfastNode

/// Passes generated jobs through every component that stores or transmits job records (P1).
///
/// `TestCluster` encodes and decodes every message, so a record that exceeds the frame size also
/// fails these tests.
@Suite("Every accepted job can be stored, sent, backed up, started, stopped and deleted")
struct JobRoundTripTests {
    private typealias Jobs = [(key: Key, spec: JobSpec)]

    private static let seeds: ClosedRange<UInt64> = ReleaseGate.isRunning ? 1...10 : 1...1
    private static let jobsPerSeed = 8

    private let a = name("a")
    private let b = name("b")
    private let c = name("c")
    private let d = name("d")

    /// Returns `jobsPerSeed` generated jobs that pass `holdfast check`.
    ///
    /// Also verifies that the API accepts and rejects the same jobs as `holdfast check`.
    private static func acceptedJobs(seed: UInt64) throws -> Jobs {
        var generator = JobGenerator(seed: seed)
        var jobs: Jobs = []
        for number in 0..<10 * Self.jobsPerSeed where jobs.count < Self.jobsPerSeed {
            var spec = generator.job()
            let padding = number % 2 == 0 || spec.queue != nil ? 1 : Limits.keyBytes - 4
            // Only the instances of a service can be spread.
            let isTemplate = spec.maxInstances != nil
            let isSpread =
                number % 3 == 0 && spec.queue == nil && spec.schedule == nil && !isTemplate
            if isSpread { spec.placement.spread = number % 2 == 0 ? .host : .zone }
            let key = key(
                String(repeating: "k", count: padding)
                    + (isTemplate ? "\(100 + number)@" : (isSpread ? "@" : "k") + "\(100 + number)")
            )
            let checked = try? JobsFile.parse(text: JobsFile.serialize([(key, spec)]), file: "f")
            let json = try JSON.encode(JobDocument(spec))
            let applied = try? JSON.decode(JobDocument.self, from: json).spec(of: key)
            let isSame = checked?.jobs.first?.spec == applied && (applied ?? spec) == spec
            try #require(isSame, "job \(number): check and apply disagree, or change the job")
            guard applied != nil else { continue }
            #expect(json.count < ApplyRequest.byteLimit)
            jobs.append((key, spec))
        }
        try #require(jobs.count == Self.jobsPerSeed)
        return jobs
    }

    @Test(
        "Jobs are unchanged after a join, a restart, a backup and a restore", arguments: Self.seeds)
    func jobsSurviveRestartBackupAndRestore(seed: UInt64) throws {
        let jobs = try Self.acceptedJobs(seed: seed)
        var cluster = try TestCluster.joined([self.a], waiting: [self.b, self.c, self.d])
        for (key, spec) in jobs { try self.change(key, .declare(spec), &cluster, at: self.a) }
        try self.runOnce(jobs, &cluster, at: self.a)

        for host in [self.b, self.c] { cluster.join(host, through: self.a) }
        try self.waitForVoters([self.a, self.b, self.c], &cluster)
        for host in [self.a, self.b, self.c] { try self.restartFromStore(host, &cluster) }
        try self.waitForVoters([self.a, self.b, self.c], &cluster)
        self.expectDeclared(jobs, &cluster, at: self.b)
        let (rows, longestLease) = try self.backup(&cluster, at: self.c)
        for (key, _) in jobs { try self.change(key, .remove, &cluster, at: self.b) }

        for host in [self.a, self.b, self.c] { cluster.crashMachine(host) }
        let options = RestoreOptions(longestLease: longestLease, takenAt: cluster.currentTime.wall)
        for request in [NodeRequest.restore(rows, nil), .restore([], options)] {
            #expect(cluster.perform(request, at: self.d) == .membership(.restored))
        }
        try cluster.changeMembership(.createCluster(name: "restored"), at: self.d)
        try self.waitForVoters([self.d], &cluster)
        self.expectDeclared(jobs, &cluster, at: self.d)
        #expect(cluster.failures.isEmpty)
    }

    @Test("The generator uses every job field and crosses the size limit", .gateOnly)
    func generatorCoversFieldsAndSizeLimit() throws {
        var generator = JobGenerator(seed: 1)
        // A cluster has only one `cluster_alerts` section, which has its own round trip test.
        var missing = Set(JobField.allCases).subtracting([.clusterAlerts])
        var storableResults: Set<Bool> = []
        for _ in 0..<200 where !missing.isEmpty || storableResults.count < 2 {
            let spec = generator.job()
            storableResults.insert(spec.isStorable)
            let json = String(decoding: try JSON.encode(JobDocument(spec)), as: UTF8.self)
            missing = missing.filter { !json.contains("\"\($0.rawValue)\":") }
        }
        #expect(missing == [] && storableResults.count == 2)
    }

    // MARK: Steps

    private func change(
        _ key: Key, _ change: RequestedJobChange, _ cluster: inout TestCluster, at host: HostName,
        _ location: SourceLocation = #_sourceLocation
    ) throws {
        let problem: String? =
            switch cluster.perform(.change(key, change), at: host) {
            case .changed, .refused(.already, _): nil
            case .refused(let refusal, _): "refused: \(refusal)"
            default: "not confirmed"
            }
        try #require(problem == nil, sourceLocation: location)
    }

    /// Starts each job, makes its process fail and stops the job, so that its record has an
    /// outcome.
    private func runOnce(_ jobs: Jobs, _ cluster: inout TestCluster, at host: HostName) throws {
        for (key, spec) in jobs {
            try self.change(key, .start, &cluster, at: host)
            if spec.kind.hasOwnProcess, spec.placement.isUnrestricted, spec.dependencies.isEmpty {
                if spec.schedule != nil {
                    try self.change(key, .schedule(.runNow(at: nil)), &cluster, at: host)
                }
                let runs = cluster.run(until: { !$0.runners(of: key).isEmpty }, within: .seconds(5))
                try #require(runs)
                cluster.exit(key, on: host, code: 1)
                cluster.run(for: .milliseconds(50))
                let outcome = cluster.hosts[host]?.node?.value.learner.keys[key]?.record.lastOutcome
                #expect(outcome?.termination == .exited(code: 1))
            }
            try self.change(key, .stop, &cluster, at: host)
        }
    }

    private func waitForVoters(_ hosts: [HostName], _ cluster: inout TestCluster) throws {
        let areVoting = cluster.run(
            until: { cluster in
                hosts.allSatisfy { cluster.hosts[$0]?.node?.value.mayVote == true }
            }, within: .seconds(30))
        try #require(areVoting)
        cluster.run(for: .seconds(2))
    }

    private func expectDeclared(_ jobs: Jobs, _ cluster: inout TestCluster, at host: HostName) {
        for (key, spec) in jobs {
            var isDeclared = false
            if case .chosen(let record) = cluster.perform(.read(key), at: host) {
                isDeclared = record?.job?.spec == spec
            }
            #expect(isDeclared, "\(key.text.suffix(3)) on \(host)")
        }
    }

    /// Restarts an agent after writing its rows to a real store and loading them back.
    private func restartFromStore(_ host: HostName, _ cluster: inout TestCluster) throws {
        cluster.crashAgent(host)
        let disk = try #require(cluster.hosts[host]?.disk)
        let directory = NSTemporaryDirectory() + "/holdfast-jobs.\(UUID().uuidString)"
        defer { try? FileManager.default.removeItem(atPath: directory) }
        let store = try AcceptorStore(
            directory: directory, host: host, freshIdentity: disk.acceptor)
        try store.commit(disk.registers.map { .accepted($0.key, $0.value) }, commitNumber: 1)
        let loaded = try store.load().registers
        let isSame = loaded == disk.registers
        #expect(isSame)
        cluster.hosts[host]?.disk.registers = loaded
        cluster.start(host)
    }

    /// Encodes a backup file and returns the rows decoded from it, with the longest configured
    /// lease.
    private func backup(
        _ cluster: inout TestCluster, at host: HostName
    ) throws -> (rows: [RegisterRow], longest: Duration) {
        let configuration = try unwrap(cluster.hosts[host]?.node?.value.configuration)
        var writer = BackupWriter()
        var reader = BackupReader()
        var file = writer.encodeHeader(
            BackupFile.Header(
                cluster: configuration.cluster, name: configuration.name, host: host, release: "1",
                createdAt: cluster.currentTime.wall,
                maxLeaseDuration: configuration.longestLeaseDuration,
                desiredVoterCount: configuration.desiredVoterCount,
                replacementDelay: configuration.replacementDelay))
        var last: RegisterID?
        for _ in 0..<2 * Self.jobsPerSeed {
            guard case .backup(let page, _) = cluster.perform(.backup(1, after: last), at: host)
            else { throw WireFormatError.unknown }
            file += writer.encodeRows(
                page.rows.filter(\.register.isBackedUp).map {
                    BackupFile.Row(
                        register: $0.register, counter: $0.accepted.ballot.counter,
                        incarnation: $0.accepted.ballot.incarnation, value: $0.accepted.value)
                })
            last = page.last
            if last == nil { break }
        }
        let rows = try reader.append(file + writer.encodeEnd()).map {
            let ballot = Ballot(counter: $0.counter, incarnation: $0.incarnation)
            return RegisterRow(
                register: $0.register, accepted: Accepted(ballot: ballot, value: $0.value))
        }
        #expect(last == nil && reader.isComplete)
        return (rows, configuration.longestLeaseDuration)
    }
}
