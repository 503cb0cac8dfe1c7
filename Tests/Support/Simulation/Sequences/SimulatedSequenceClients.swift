import HoldfastCore
import HoldfastPaxos
import HoldfastSequences

/// The requests and the received numbers of the clients in a sequence simulation.
///
/// Clients keep their state when their agent restarts.
struct SimulatedSequenceClients: Sendable {
    struct PendingRequest: Sendable {
        var host: Int
        var name: IDSequenceName
        var request: IDSequenceRequest
        var requestedAt: VirtualTime
    }

    /// The numbers of one sequence that the clients on one host have received.
    struct ClientState: Sendable {
        /// All numbers received, including replacements for duplicates.
        var numbers: Set<UInt64> = []
        var replaced: [UInt64: UInt64] = [:]
        var hostNumber: UInt64?
    }

    let names: [IDSequenceName]
    var pending: [UInt64: PendingRequest] = [:]
    var lastRequestID: UInt64 = 0
    var states: [[IDSequenceName: ClientState]]
    /// The numbers whose owner has lost its disk.
    private(set) var orphanedNumbers: [IDSequenceName: Set<UInt64>] = [:]
    private(set) var hostsWithLostDisks: Set<Int> = []

    init(hostCount: Int, sequenceCount: Int) {
        self.names = (0..<sequenceCount).compactMap { try? IDSequenceName("s\($0)") }
        self.states = Array(repeating: [:], count: hostCount)
    }

    /// Discards the pending requests to an agent that died, which never get a response.
    mutating func dropRequests(to host: Int) {
        self.pending = self.pending.filter { $0.value.host != host }
    }

    /// Records that a host lost its disk and the numbers that it owned.
    ///
    /// Its clients restart with no state.
    mutating func recordDiskLoss(_ host: Int, _ disk: SimulatedSequenceDisk) {
        self.hostsWithLostDisks.insert(host)
        self.states[host] = [:]
        for (name, numbers) in disk.owned {
            self.orphanedNumbers[name, default: []].formUnion(numbers)
        }
    }
}

extension SequenceSimulation {
    private static let reader = RenumberingConsumerName("program")

    /// The maximum time that an isolated host may take to respond.
    private static let isolatedLatencyLimit: Duration = .milliseconds(1200)

    mutating func sendRandomRequest(_ host: Int) {
        guard !self.haveFaultsEnded else { return }
        self.queue.add(
            .request(host), at: self.now + self.random.duration(upTo: self.settings.thinkTime * 2))
        self.checkPendingRequests(of: host)
        let name = self.random.pick(self.clients.names)
        let number = UInt64(1 + self.random.below(20))
        let count = 1 + self.random.below(self.settings.maximumCount)
        let kind = self.random.below(20)
        guard self.hosts[host].core != nil else { return }
        switch kind {
        case 0: self.submit(host, name, .mine(name))
        case 1: self.submit(host, name, .info(nil))
        case 2: self.submit(host, name, .map(name, number))
        default: self.submit(host, name, .next(name, count: count))
        }
    }

    mutating func submit(_ host: Int, _ name: IDSequenceName, _ request: IDSequenceRequest) {
        guard self.hosts[host].core != nil else { return }
        self.clients.lastRequestID += 1
        self.clients.pending[self.clients.lastRequestID] = SimulatedSequenceClients.PendingRequest(
            host: host, name: name, request: request, requestedAt: self.now)
        self.step(host, .requested(self.clients.lastRequestID, request))
    }

    mutating func scheduleRenumberingRead(_ host: Int, _ name: IDSequenceName) {
        self.queue.add(.read(host, name), at: self.now)
    }

    /// Schedules a read of each sequence's renumberings, which the host's clients may have missed.
    mutating func scheduleRenumberingReads(on host: Int) {
        for name in self.clients.names { self.scheduleRenumberingRead(host, name) }
    }

    mutating func readRenumberings(_ host: Int, _ name: IDSequenceName) {
        self.submit(host, name, .renumberings(name, reader: Self.reader, after: nil))
    }

    // MARK: Responses

    mutating func handleResponse(
        _ id: UInt64, _ result: Result<IDSequenceResponse, IDSequenceFailure>, by host: Int
    ) {
        guard let pending = self.clients.pending.removeValue(forKey: id), pending.host == host
        else {
            return self.fail(.defect, "request \(id) got two responses, or was never sent")
        }
        self.log(host, "client", SequenceTraceFormatter.describe(pending.request, result))
        guard case .success(let response) = result else { return self.increment(\.failures) }
        self.increment(\.responses)
        switch response {
        case .numbers(let ranges):
            self.checkIsolatedLatency(to: pending, by: host)
            for range in ranges { self.recordAllocation(range, of: pending.name, to: host) }
        case .number(let number):
            if case .mine = pending.request {
                self.recordHostNumber(number, pending.name, to: host)
            }
        case .renumberings(let list): self.handleRenumberings(list, of: pending.name, by: host)
        case .summaries, .acknowledged: break
        }
    }

    /// Records and checks numbers that were returned to the clients on a host.
    private mutating func recordAllocation(
        _ range: ClosedRange<UInt64>, of name: IDSequenceName, to host: Int
    ) {
        self.increment(\.numbers, range.count)
        for number in range
        where self.clients.states[host][name, default: .init()].numbers.insert(number).inserted
            == false
        {
            self.fail(.allocatedOnce, "\(number) of \(name) was allocated twice on one host")
        }
        guard let view = self.hosts[host].core?.openView else { return }
        let others = self.hosts.indices.filter { other in
            view.hosts.contains(self.hosts[other].name)
                && !self.clients.hostsWithLostDisks.contains(other)
        }
        for number in range { self.checkAllocation(number, of: name, to: host, others) }
        // N9. Hosts that are down alternately never reach each other, even if no link is cut.
        guard self.settings.keepsHostsConnected, !self.wasCut, !self.crashesOverlap else { return }
        for other in self.hosts.indices where other != host {
            guard let number = range.first(where: { self.isInUse($0, of: name, other) }) else {
                continue
            }
            self.fail(
                .allocatedOnce,
                "\(number) of \(name) is already \(self.hosts[other].name)'s, and nothing has "
                    + "happened but one restart")
        }
    }

    /// Returns whether a host's clients received a number that the host does not know to be a
    /// duplicate.
    private func isInUse(_ number: UInt64, of name: IDSequenceName, _ host: Int) -> Bool {
        self.clients.states[host][name]?.numbers.contains(number) == true
            && self.hosts[host].disk.lost[name]?.contains(number) != true
    }

    private mutating func checkAllocation(
        _ number: UInt64, of name: IDSequenceName, to host: Int, _ others: [Int]
    ) {
        let view = self.hosts[host].core?.openView?.ballot
        var ballots: Set<Ballot> = []
        for other in others {
            let disk = self.hosts[other].disk
            guard let ballot = disk.ballot(of: number, in: name) else {
                return self.fail(
                    .durableInView,
                    "\(number) of \(name) was returned, but \(self.hosts[other].name) in the view "
                        + "has not persisted it")
            }
            // A settled number has no ballot. A host that has left the view may learn of other
            // ballots.
            if ballot.counter > 0, self.hosts[other].core?.openView?.ballot == view {
                ballots.insert(ballot)
            }
            if other != host, self.isInUse(number, of: name, other) {
                self.fail(
                    .allocatedOnce,
                    "\(number) of \(name) is already \(self.hosts[other].name)'s in the same view")
            }
        }
        if ballots.count > 1 {
            self.fail(
                .allocatedOnce,
                "\(number) of \(name) was allocated twice, and a view member knew it")
        }
    }

    private mutating func recordHostNumber(_ number: UInt64, _ name: IDSequenceName, to host: Int) {
        var client = self.clients.states[host][name, default: .init()]
        if let previous = client.hostNumber, previous != number {
            let current = self.currentNumber(previous, of: name, on: host)
            if current != number {
                self.fail(
                    .oneOwner,
                    "\(self.hosts[host].name)'s own number of \(name) was \(previous), which is "
                        + "\(current ?? 0) now, but it returned \(number)")
            }
        }
        client.hostNumber = number
        self.clients.states[host][name] = client
        if !client.numbers.contains(number) {
            self.recordAllocation(number...number, of: name, to: host)
        }
    }

    /// Returns the number that has replaced `number` according to the host, or `number` itself if
    /// it is unchanged.
    private func currentNumber(_ number: UInt64, of name: IDSequenceName, on host: Int) -> UInt64? {
        guard var core = self.hosts[host].core else { return nil }
        for effect in core.receive(.requested(0, .map(name, number)), at: self.clock()) {
            if case .respond(0, .success(.number(let now))) = effect { return now }
        }
        return nil
    }

    private mutating func handleRenumberings(
        _ list: [Renumbering], of name: IDSequenceName, by host: Int
    ) {
        for renumbering in list {
            let before = self.clients.states[host][name, default: .init()]
                .replaced.updateValue(renumbering.new, forKey: renumbering.old)
            if let before, before != renumbering.new {
                self.fail(
                    .oneOwner,
                    "\(renumbering.old) of \(name) became \(before), and then \(renumbering.new)")
            }
            guard before == nil else { continue }
            self.increment(\.renumberings)
            // The client may already know the new number as the host's number, or the new number
            // may be a duplicate too.
            let isLost = self.hosts[host].disk.lost[name]?.contains(renumbering.new) == true
            if isLost {
                self.clients.states[host][name]?.numbers.insert(renumbering.new)
            } else if self.clients.states[host][name]?.numbers.contains(renumbering.new) != true {
                self.recordAllocation(renumbering.new...renumbering.new, of: name, to: host)
            }
        }
        // Clients sometimes fail to acknowledge, or crash before they do.
        guard let last = list.last, self.haveFaultsEnded || self.random.chance(0.7) else { return }
        let position = last.position
        self.queue.add(.acknowledge(host, name, position), at: self.now)
    }

    mutating func acknowledge(_ host: Int, _ name: IDSequenceName, _ position: UInt64) {
        self.submit(host, name, .acknowledge(name, reader: Self.reader, through: position))
        // Without a delay, a failing disk would cause a busy loop.
        self.queue.add(.read(host, name), at: self.now + .milliseconds(10))
    }

    // MARK: Latency

    private mutating func checkIsolatedLatency(
        to pending: SimulatedSequenceClients.PendingRequest, by host: Int
    ) {
        guard let since = self.isolatedSince[host] else { return }
        let wait = self.now - max(since, pending.requestedAt)
        self.recordIsolatedLatency(wait)
        if wait > Self.isolatedLatencyLimit {
            self.fail(.partitionResponds, "\(self.hosts[host].name) is isolated and took \(wait)")
        }
    }

    /// The maximum time that any host may take to respond after the last fault or repair.
    ///
    /// If many messages are lost or delayed, any number of attempts may fail. The request must then
    /// fail by its timeout.
    private var latencyLimit: Duration {
        self.settings.loss + self.settings.longDelays < 0.05
            ? .seconds(5) : IDSequenceStateMachine.timeout + .seconds(1)
    }

    private mutating func checkPendingRequests(of host: Int) {
        let areDisksHealthy = self.hosts.allSatisfy { self.now >= $0.disk.degradedUntil }
        for pending in self.clients.pending.values where pending.host == host && areDisksHealthy {
            let wait = self.now - max(self.lastDisruption, pending.requestedAt)
            guard wait > self.latencyLimit else { continue }
            let name = self.hosts[host].name
            self.fail(.partitionResponds, "\(name) does not respond, and no fault explains it")
        }
        guard let since = self.isolatedSince[host] else { return }
        for pending in self.clients.pending.values.filter({ $0.host == host })
        where self.now - max(since, pending.requestedAt) > Self.isolatedLatencyLimit {
            self.fail(.partitionResponds, "\(self.hosts[host].name) is isolated and silent")
        }
    }

    // MARK: Final checks

    /// The first reason that the hosts have not converged yet, or `nil` if they have.
    var convergenceProblem: (rule: Violation.Rule, text: String)? {
        // N13: no client may have asked for a number.
        let isAsleep = self.hosts.allSatisfy {
            $0.core.map { $0.nextWakeUp(after: self.clock()) == nil } == true
        }
        if isAsleep, self.clients.pending.isEmpty { return nil }
        for (index, host) in self.hosts.enumerated() {
            guard let view = host.core?.openView, view.hosts.count == self.hosts.count else {
                return (.partitionResponds, "\(host.name) is in no view of all hosts")
            }
            if let pending = self.clients.pending.values.first(where: { $0.host == index }) {
                return (.partitionResponds, "\(host.name) doesn't respond to \(pending.request)")
            }
            if !host.disk.chunksWithDuplicates.isEmpty {
                return (.oneOwner, "\(host.name) doesn't replace its duplicates")
            }
            for name in self.clients.names {
                guard let client = self.clients.states[index][name],
                    let number = host.disk.lost[name]?.intersection(client.numbers)
                        .filter({ client.replaced[$0] == nil }).min()
                else { continue }
                return (
                    .renumberingDelivered,
                    "\(host.name) was never notified that \(number) of \(name) is a duplicate"
                )
            }
            if host.disk.shared != self.hosts[0].disk.shared {
                return (.mapsConverge, "\(host.name) and \(self.hosts[0].name) differ")
            }
        }
        return nil
    }

    /// Checks that each number has exactly one owner at the end, and that only duplicates were
    /// replaced (N6).
    mutating func checkFinalOwnership() {
        let wasUnreachable = self.wasCut || self.statistics.restarts > 0
        if self.settings.keepsHostsConnected, !wasUnreachable, self.statistics.renumberings > 0 {
            self.fail(
                .allocatedOnce, "hosts that were always connected got the same number")
        }
        for name in self.clients.names {
            var owners: [UInt64: Int] = [:]
            for host in self.hosts {
                for number in host.disk.owned[name] ?? [] {
                    let isLost = host.disk.lost[name]?.contains(number) == true
                    owners[number, default: 0] += isLost ? 0 : 1
                }
            }
            for (number, count) in owners.sorted(by: { $0.key < $1.key }) where count != 1 {
                if count == 0, self.clients.orphanedNumbers[name]?.contains(number) == true {
                    continue
                }
                self.fail(.oneOwner, "\(number) of \(name) has \(count) owners in the end")
            }
            for (index, host) in self.hosts.enumerated() {
                guard let client = self.clients.states[index][name] else { continue }
                for number in client.numbers.sorted()
                where client.replaced[number] != nil
                    && host.disk.lost[name]?.contains(number) != true
                {
                    self.fail(.oneOwner, "\(number) of \(name) was replaced unnecessarily")
                }
            }
        }
    }
}
