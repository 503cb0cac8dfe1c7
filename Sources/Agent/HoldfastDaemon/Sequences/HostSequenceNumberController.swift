import HoldfastAPI
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastSequences
import Logging
import NIOCore
import SystemPackage

/// Gives jobs this host's sequence number before each launch, and notifies them when the number
/// changes.
///
/// Each job is a reader of the renumbering log, under the job's key. It acknowledges the changes
/// that its process was notified of, so the next agent can determine which number the process has.
///
/// Confined to the API loop.
final class HostSequenceNumberController {
    /// A running process on this host whose host number may change.
    private struct Run {
        var key: Key
        var record: KeyRecord
        var spec: JobSpec
        var number: HostSequenceNumberSetting

        var reader: RenumberingConsumerName { RenumberingConsumerName(self.key.text) }
        var token: Token { self.record.token }
    }

    private let node: APILoopNodeClient
    private let sequences: IDSequenceService
    private let logger: Logger
    private let relay: RunControlRelay
    /// The host number that each run was last given.
    ///
    /// It is kept outside the data directory, because a host that lost its sequence state has no
    /// other record of a change.
    private var delivered: PerRunNumberStore
    /// The keys whose process is being checked or notified.
    private var keysInFlight: Set<Key> = []

    /// The interval at which failed notifications are retried.
    private static let interval = TimeAmount.seconds(4)
    private static let signalTimeout = Duration.seconds(10)

    init(
        node: APILoopNodeClient, sequences: IDSequenceService, relay: RunControlRelay,
        directory: String, logger: Logger
    ) {
        self.relay = relay
        self.delivered = PerRunNumberStore(directory: directory + "/.numbers")
        self.node = node
        self.sequences = sequences
        self.logger = logger
    }

    /// Starts the controller.
    ///
    /// The node client and the sequence client retain it.
    func start(_ client: IDSequenceAllocatorClient) {
        client.onRenumbering(on: self.node.loop) { _ in self.reconcile() }
        let bound = NIOLoopBound(self, eventLoop: self.node.loop)
        self.node.loop.scheduleHousekeeping(every: Self.interval) { bound.value.reconcile() }
    }

    func assign(_ number: HostSequenceNumberSetting, for launch: PendingLaunch) {
        self.sequences.mine(number.sequence, isAgreed: number.isAgreed) { result in
            if case .success(let assigned) = result, let key = try? Key(launch.name.key) {
                self.store(assigned.number, for: key, launch.name.token)
                let reader = RenumberingConsumerName(key.text)
                // The new process starts with the current number, so all earlier changes are
                // acknowledged.
                self.fetchUnacknowledged(number.sequence, by: reader) {
                    self.acknowledge($0 ?? [], of: number.sequence, by: reader)
                }
            }
            self.node.launch(
                launch,
                result.map(\.number).mapError {
                    LaunchPreparationError(
                        reason: "cannot get a number from sequence '\(number.sequence)': \($0.why)",
                        isTransient: $0.status == 503)
                })
        }
    }

    /// Notifies each process on this host whose host number is out of date.
    private func reconcile() {
        let keys = self.node.cache.numberedKeys
        for key in self.delivered.known.keys where !keys.contains(key) {
            self.delivered.remove(key)
        }
        for key in keys where !self.keysInFlight.contains(key) {
            guard let run = self.run(of: key), !run.number.isAgreed else { continue }
            self.keysInFlight.insert(key)
            self.sequences.mine(run.number.sequence, isAgreed: false) { result in
                guard case .success(let assigned) = result,
                    self.delivered.find(run.key, run.token) != [assigned.number]
                else {
                    self.keysInFlight.remove(key)
                    return
                }
                self.compare(run, with: assigned.number)
            }
        }
    }

    private func run(of key: Key) -> Run? {
        guard let record = self.node.cache.keys[key]?.record, let holder = record.holder,
            holder.session.host == self.node.host, case .running = holder.phase,
            let spec = record.job?.spec, let number = spec.number
        else { return nil }
        return Run(key: key, record: record, spec: spec, number: number)
    }

    /// Determines which number the process has, and notifies the process if it differs from `new`.
    private func compare(_ run: Run, with new: UInt64) {
        self.fetchUnacknowledged(run.number.sequence, by: run.reader) { changes in
            guard let changes else {
                self.keysInFlight.remove(run.key)
                return
            }
            let inferred = changes.reversed().reduce(new) { $1.new == $0 ? $1.old : $0 }
            let old = self.delivered.find(run.key, run.token)?.first ?? inferred
            guard old == new else { return self.notify(run, old: old, new: new, changes) }
            self.markDelivered(run, new)
        }
    }

    /// Records that the process has the current number.
    private func markDelivered(_ run: Run, _ number: UInt64) {
        self.keysInFlight.remove(run.key)
        self.store(number, for: run.key, run.token)
    }

    private func store(_ number: UInt64, for key: Key, _ token: Token) {
        do {
            try self.delivered.set([number], for: key, token)
        } catch {
            // The next agent falls back on the changes that the job has not acknowledged.
            self.logger.warning(
                "cannot record the host number of a job",
                metadata: ["key": "\(key)", "cause": "\(error)"])
        }
    }

    // MARK: Renumbering

    /// Fetches all renumberings that a job has not acknowledged.
    ///
    /// The result is `nil` if the request fails.
    private func fetchUnacknowledged(
        _ name: IDSequenceName, by reader: RenumberingConsumerName, after position: UInt64? = nil,
        _ found: [Renumbering] = [], _ completion: @escaping ([Renumbering]?) -> Void
    ) {
        self.sequences.request(.renumberings(name, reader: reader, after: position)) { result in
            guard case .success(.renumberings(let page)) = result else { return completion(nil) }
            guard let last = page.last else { return completion(found) }
            self.fetchUnacknowledged(
                name, by: reader, after: last.position, found + page, completion)
        }
    }

    private func acknowledge(
        _ changes: [Renumbering], of name: IDSequenceName, by reader: RenumberingConsumerName
    ) {
        guard let last = changes.last else { return }
        // If the acknowledgment fails, the next agent repeats the notification, which is allowed.
        self.sequences.request(.acknowledge(name, reader: reader, through: last.position)) { _ in }
    }

    private func notify(_ run: Run, old: UInt64, new: UInt64, _ changes: [Renumbering]) {
        func finish(_ isNotified: Bool) {
            let metadata: Logger.Metadata = [
                "key": "\(run.key)", "old": "\(old)", "new": "\(new)",
            ]
            guard isNotified else {
                self.keysInFlight.remove(run.key)
                return self.logger.warning(
                    "cannot notify a job of its new host number; retrying", metadata: metadata)
            }
            self.markDelivered(run, new)
            self.acknowledge(changes, of: run.number.sequence, by: run.reader)
            self.logger.notice("notified a job of its new host number", metadata: metadata)
        }
        switch run.number.onRenumber {
        // A scheduled run exits by itself, and the next tick gets the new number.
        case .restart where run.spec.kind == .scheduled: finish(true)
        case .restart:
            self.node.request(.change(run.key, .automatic(.restart))) { finish($0.isChosen) }
        // A run may not have installed its signal handler before it is ready.
        case .signal where run.record.holder?.isReady != true: self.keysInFlight.remove(run.key)
        case .signal(let signal):
            self.relay.send(
                .control(.signal(signal)), to: run.key, run.record, timeout: Self.signalTimeout
            ) { finish($0 == .done) }
        case .run(let command):
            guard let key = Self.commandKey(of: run.key) else { return finish(false) }
            let job = Self.job(command.map(\.text), run.spec, old, new, on: self.node.host)
            self.node.request(.change(key, .run(job))) { finish($0.isChosen) }
        }
    }

    /// Returns the key of the job that runs a renumbering hook.
    ///
    /// As a separate job, the hook is supervised and its output is logged.
    private static func commandKey(of key: Key) -> Key? {
        if let nested = try? Key("\(key)/\(ReservedKeyPrefixes.renumbered)") { return nested }
        return try? Key("\(ReservedKeyPrefixes.renumbered)/\(StableHash.of(key.text))")
    }

    static func job(
        _ command: [String], _ spec: JobSpec, _ old: UInt64, _ new: UInt64, on host: HostName
    ) -> JobSpec {
        var job = JobSpec(
            command: command + ["\(old)", "\(new)"],
            environment: spec.environment + [
                EnvironmentVariable(name: "HOLDFAST_NEW", value: "\(new)"),
                EnvironmentVariable(name: JobVariable.oldNumber, value: "\(old)"),
            ], directory: spec.directory, user: spec.user, group: spec.group,
            placement: Placement(require: [Label(name: "host", value: host.text)]),
            restart: RestartPolicy(condition: .onFailure), leftovers: .wait,
            attributes: spec.attributes)
        job.hook = .renumbering
        job.role = spec.role
        job.plan.hasContainerVariables = spec.container != nil
        job.plan.environmentFiles = spec.plan.environmentFiles
        job.plan.directories = spec.plan.directories.filter { $0.kind != .runtime }
        return job
    }
}
