import HoldfastCore
import HoldfastPaxos

/// Finds registers whose chosen value this host has not learned or stored, and schedules reads and
/// repairs (P8, P11).
///
/// The approach is the anti-entropy of Demers et al., "Epidemic Algorithms for Replicated Database
/// Maintenance" (1987). Unlike there, a value is never copied into an acceptor directly. Every
/// repair is a Paxos write-back.
struct AntiEntropy: Sendable {
    /// The interval at which a page request is repeated until a majority has responded.
    private static let retryInterval = Duration.milliseconds(300)
    /// The minimum interval between the ballot scans that replace digest comparison for oversized
    /// buckets.
    private static let minimumScanInterval = Duration.seconds(60)
    /// The number of pending reads at which the ballot scan pauses.
    private static let unlearnedLimit = 4096
    /// How long to wait for a missing record to arrive by itself before it is repaired.
    private static let repairDelay = Duration.seconds(1)

    /// The registers whose accepted record is not known to be chosen, ordered by the time of their
    /// next read.
    private var unlearned = TimerQueue<RegisterID>()
    /// The registers whose chosen record is newer than the locally accepted one, ordered by the
    /// time of their repair (P11).
    private var missing = TimerQueue<RegisterID>()
    /// Whether the timer that polls `unlearned` has stopped, because no read was pending.
    private var isPollingSuspended = false
    private var scan: BallotScan?
    /// The monotonic time at which the last ballot scan started.
    private var lastScanNanoseconds: Int64 = 0
    private(set) var hasFinishedScan = false
    /// The registers that the first ballot scan has found, and that are still being read.
    private var foundByFirstScan: Set<RegisterID> = []

    /// Whether the cache lacks records until the next ballot scan has finished.
    private var needsScan = true
    /// Whether the cache was last filled for a voter, which evicts no record.
    private(set) var isForVoter = false
    /// The highest ballot of each register that a needed scan has found, until it is learned or read.
    private var awaited: [RegisterID: Ballot] = [:]

    // MARK: Completeness (P10)

    /// Whether the cache has every record that was chosen before the last call of `invalidate`.
    var isComplete: Bool { !self.needsScan && self.awaited.isEmpty }

    /// Makes the cache incomplete until a new ballot scan and its reads have finished.
    mutating func invalidate(isVoter: Bool) {
        if !isVoter || !self.isForVoter {
            (self.hasFinishedScan, self.foundByFirstScan) = (false, [])
        }
        (self.needsScan, self.isForVoter, self.scan, self.awaited) = (true, isVoter, nil, [:])
    }

    /// Notes that the cache is incomplete until the register is read, or known at this ballot.
    mutating func expect(_ register: RegisterID, at ballot: Ballot) {
        if self.needsScan { self.awaited[register] = ballot }
    }

    /// Notes that this host knows the chosen record at `ballot`, or the result of a read if it is `nil`.
    mutating func didResolve(_ register: RegisterID, at ballot: Ballot? = nil) {
        guard !self.awaited.isEmpty, let awaited = self.awaited[register],
            awaited <= ballot ?? awaited
        else { return }
        self.awaited[register] = nil
    }

    // MARK: Ballot scan (P8)

    var isScanning: Bool { self.scan != nil }

    /// Whether a ballot scan was started earlier and none is in progress.
    var hasScanned: Bool { self.scan == nil && self.lastScanNanoseconds > 0 }

    /// Notes that a ballot scan has found a register whose record must be read from a quorum.
    mutating func didFind(_ register: RegisterID) {
        if !self.hasFinishedScan { self.foundByFirstScan.insert(register) }
    }

    /// Notes that all registers of the current page have been compared.
    mutating func didComparePage() {
        if self.scan == nil { (self.hasFinishedScan, self.needsScan) = (true, false) }
    }

    /// Returns whether a record that this host has just learned may be older than the agent.
    mutating func takeIsOld(_ register: RegisterID) -> Bool {
        let wasFound =
            !self.foundByFirstScan.isEmpty && self.foundByFirstScan.remove(register) != nil
        return wasFound || self.isScanning && !self.hasFinishedScan
    }

    /// Returns whether enough time has passed since the last ballot scan to start another.
    func isScanDue(at now: ClockReading) -> Bool {
        self.scan == nil
            && now.monotonicNanoseconds - self.lastScanNanoseconds
                > Self.minimumScanInterval.wholeNanoseconds
    }

    mutating func startScan(
        pageDelay: Duration, _ configuration: ClusterConfiguration?, _ outbox: inout Outbox
    ) {
        self.lastScanNanoseconds = outbox.now.clocks.monotonicNanoseconds
        self.scan = BallotScan(attempt: outbox.nextID(), last: nil, pageDelay: pageDelay)
        self.requestPage(configuration, &outbox)
    }

    mutating func cancelScan() { self.scan = nil }

    private mutating func requestPage(
        _ configuration: ClusterConfiguration?, _ outbox: inout Outbox
    ) {
        guard let scan = self.scan else { return }
        outbox.setRetryTimer(.ballotScan, after: Self.retryInterval)
        for voter in configuration?.voters ?? []
        where scan.pages[voter.host] == nil {
            outbox.send(.listBallots(attempt: scan.attempt, after: scan.last), to: voter.host)
        }
    }

    /// Records a page of the ballots that a voter has accepted.
    ///
    /// - Returns: Whether enough voters have responded to call `finishPage`.
    mutating func record(
        _ page: BallotScan.Page, attempt: UInt64, from host: HostName, majority: Int
    ) -> Bool {
        guard self.scan?.attempt == attempt, page.isLast || !page.ballots.isEmpty else {
            return false
        }
        self.scan?.pages[host] = page
        return self.hasEnoughPages(majority)
    }

    /// Repeats the current page request to the voters that have not responded.
    ///
    /// - Returns: Whether enough voters have responded to call `finishPage`.
    mutating func retry(_ configuration: ClusterConfiguration, _ outbox: inout Outbox) -> Bool {
        if self.hasEnoughPages(configuration.majority) { return true }
        self.requestPage(configuration, &outbox)
        return false
    }

    private func hasEnoughPages(_ majority: Int) -> Bool {
        self.scan?.pages.count ?? 0 >= majority
    }

    /// Finishes the current page of the ballot scan, unless too many reads are pending.
    ///
    /// - Returns: The reported ballots of each register, and the delay before the next page if
    ///   there is one.
    mutating func finishPage(
        _ outbox: inout Outbox
    ) -> (registers: SortedMap<RegisterID, [BallotScanEntry]>, delay: Duration?)? {
        guard var scan = self.scan else { return nil }
        guard self.unlearned.count < Self.unlearnedLimit else {
            outbox.setTimer(.ballotScan, after: Self.retryInterval)
            return nil
        }
        let (registers, commonEnd) = scan.tally()
        scan.attempt = outbox.nextID()
        scan.last = commonEnd
        scan.pages = [:]
        self.scan = commonEnd == nil ? nil : scan
        return (registers, self.scan?.pageDelay)
    }

    // MARK: Pending reads

    mutating func scheduleRead(of register: RegisterID, dueNanoseconds: Int64) {
        self.unlearned.set(register, dueNanoseconds: dueNanoseconds)
    }

    /// Returns whether any read is pending, and otherwise suspends polling.
    mutating func continuePolling() -> Bool {
        self.isPollingSuspended = self.unlearned.count == 0
        return !self.isPollingSuspended
    }

    /// Returns whether polling was suspended, in which case the caller must set its timer.
    mutating func resumePolling() -> Bool { exchange(&self.isPollingSuspended, with: false) }

    func isReadPending(_ register: RegisterID) -> Bool {
        self.unlearned.dueNanoseconds(register) != nil
    }

    mutating func cancelRead(of register: RegisterID) {
        if self.awaited.isEmpty || self.awaited[register] == nil { self.unlearned.cancel(register) }
    }

    /// Returns the next register whose read is due.
    ///
    /// The register becomes due again at `retryAtNanoseconds`, unless it is learned first.
    mutating func nextRead(at now: ClockReading, retryAtNanoseconds: Int64) -> RegisterID? {
        guard let register = self.unlearned.pop(at: now.monotonicNanoseconds) else { return nil }
        self.unlearned.set(register, dueNanoseconds: retryAtNanoseconds)
        return register
    }

    // MARK: Pending repairs (P11)

    var hasPendingRepairs: Bool { self.missing.count > 0 }

    /// Schedules a repair because the local disk lacks the chosen record of a register.
    ///
    /// The repair is delayed, because the record may be in flight. For a register that changes
    /// continuously, the next change delivers a newer record anyway.
    mutating func scheduleRepair(_ register: RegisterID, _ outbox: inout Outbox) {
        self.missing.set(register, dueNanoseconds: outbox.deadline(after: Self.repairDelay))
        if !outbox.timers.isSet(.repair) { outbox.setTimer(.repair, after: Self.repairDelay) }
    }

    mutating func nextRepair(at now: ClockReading) -> RegisterID? {
        self.missing.pop(at: now.monotonicNanoseconds)
    }

    mutating func cancelRepair(of register: RegisterID) { self.missing.cancel(register) }
}
