package import HoldfastAPI
import HoldfastCore

/// The backends of a host's API, one for each concern.
///
/// Confined to the loop of the API; lives as long as the process.
package final class HostService {
    package let jobs: JobService
    package let locks: LockService
    package let schedules: ScheduleService
    package let entries: EntryService
    package let cluster: ClusterService
    package let sequences: SequenceService
    package let membership: MembershipService
    package let recovery: RecoveryService
    private let queues: QueueService

    /// - Parameters:
    ///   - port: The way to the host's node.
    ///   - facts: What the host knows of itself.
    ///   - relay: Reads the logs of this and other hosts.
    ///   - sequences: The way to the sequences of this host.
    ///   - processes: Watches the processes that values are bound to; without it none can be.
    ///   - restart: Begins the agent anew.
    package init(
        port: HostPort, facts: HostFacts, relay: LogRelay, sequences: SequencePort,
        processes: BoundProcessWatch? = nil, restart: OwnRestart = OwnRestart()
    ) {
        let answers = HostAnswers(port: port, facts: facts)
        let waits = KeyWaits(answers)
        self.jobs = JobService(answers, waits, relay)
        self.locks = LockService(answers, waits)
        self.schedules = ScheduleService(answers)
        self.entries = EntryService(answers, processes)
        self.cluster = ClusterService(answers)
        self.sequences = SequenceService(answers, sequences)
        self.membership = MembershipService(answers, restart: restart)
        self.recovery = RecoveryService(answers)
        self.queues = QueueService(answers)
    }

    package var backends: HostBackends {
        HostBackends(
            jobs: self.jobs, locks: self.locks, schedules: self.schedules, entries: self.entries,
            cluster: self.cluster, sequences: self.sequences, membership: self.membership,
            recovery: self.recovery, queues: self.queues)
    }
}
