package import HoldfastCore
import HoldfastPaxos

/// A pending request for numbers from one sequence.
struct IDAllocationRequest: Hashable, Sendable {
    enum Purpose: Hashable, Sendable {
        case request(UInt64)
        case hostNumber
        /// Replaces the given numbers, which turned out to belong to another host.
        case replacement([UInt64])
    }

    var purpose: Purpose
    var name: IDSequenceName
    /// How many numbers still have to be allocated.
    var count: Int
    /// The numbers that have been allocated for this request so far.
    var numbers: [ClosedRange<UInt64>] = []
    /// The time of the request, in nanoseconds on the host's monotonic clock.
    var requestedAtNanoseconds: Int64
}

/// Allocation requests that share one message to the leader, one commit and one round of
/// replication.
struct IDAllocationBatch: Hashable, Sendable {
    static let itemLimit = 512

    enum Stage: Hashable, Sendable {
        case requested
        /// This host has written the numbers as its own.
        ///
        /// They are replicated once that write is durable.
        case owned(write: UInt64, [IDSequenceGossipState])
    }

    var number: UInt64
    var ballot: Ballot
    var items: [IDAllocationRequest]
    var stage = Stage.requested
    var ageHeartbeats = 0
}

/// A host's pending requests for sequence numbers, and the batch that is in flight (N4).
struct IDAllocationQueue: Hashable, Sendable {
    struct HostNumberRequest: Hashable, Sendable {
        var request: UInt64
        var requestedAtNanoseconds: Int64
    }

    /// The requests that are not in a batch yet, in order of arrival.
    var queue: [IDAllocationRequest] = []
    var batch: IDAllocationBatch?
    var lastBatch: UInt64 = 0
    /// The requests that are waiting for this host's own number in each sequence.
    var hostNumberRequests = SortedMap<IDSequenceName, [HostNumberRequest]>()
}

extension SequenceViewParticipant {
    // MARK: Requests

    /// Queues a client's request for `count` new numbers from a sequence.
    package mutating func request(
        _ id: UInt64, next name: IDSequenceName, count: Int, at time: Int64
    ) {
        self.allocations.queue.append(
            IDAllocationRequest(
                purpose: .request(id), name: name, count: count, requestedAtNanoseconds: time))
        self.startBatch()
        self.deliverLoopbackMessages()
    }

    /// Responds with the number that identifies this host in a sequence, and allocates that number
    /// on first use.
    mutating func requestHostNumber(_ id: UInt64, _ name: IDSequenceName, at time: Int64) {
        let record = self.durableState.sequences[name]
        // mutant n4HostNumberIsReplicated: true
        let isReplicated = record?.hostNumber?.isReplicated == true
        if let hostNumber = record?.hostNumber, isReplicated,
            record?.lost.contains(hostNumber.number) == false
        {
            return self.respond(id, .success(.number(hostNumber.number)))
        }
        let waiting = self.allocations.hostNumberRequests[name]
        self.allocations.hostNumberRequests[name] =
            (waiting ?? []) + [
                IDAllocationQueue.HostNumberRequest(request: id, requestedAtNanoseconds: time)
            ]
        guard waiting == nil, record?.hostNumber == nil, !self.isAllocatingHostNumber(name) else {
            return
        }
        self.allocations.queue.append(
            IDAllocationRequest(
                purpose: .hostNumber, name: name, count: 1, requestedAtNanoseconds: time))
        self.startBatch()
        self.deliverLoopbackMessages()
    }

    private func isAllocatingHostNumber(_ name: IDSequenceName) -> Bool {
        (self.allocations.queue + (self.allocations.batch?.items ?? []))
            .contains { $0.purpose == .hostNumber && $0.name == name }
    }

    /// Fails the requests that arrived at or before `cutoff`.
    ///
    /// Numbers that were already allocated for them are never returned to a client.
    mutating func failRequests(receivedThrough cutoff: Int64) {
        while let first = self.allocations.queue.first, first.requestedAtNanoseconds <= cutoff {
            self.allocations.queue.removeFirst()
            self.fail(first, .unavailable)
        }
        for (name, requests) in self.allocations.hostNumberRequests {
            for request in requests where request.requestedAtNanoseconds <= cutoff {
                self.respond(request.request, .failure(.unavailable))
            }
            let remaining = requests.filter { $0.requestedAtNanoseconds > cutoff }
            self.allocations.hostNumberRequests[name] = remaining.isEmpty ? nil : remaining
        }
        guard let batch = self.allocations.batch else { return }
        for (index, item) in batch.items.enumerated() where item.requestedAtNanoseconds <= cutoff {
            guard case .request(let id) = item.purpose else { continue }
            self.respond(id, .failure(.unavailable))
            // The request's numbers remain owned by this host.
            self.allocations.batch?.items[index].purpose = .replacement([])
        }
    }

    /// Fails all requests that depend on the disk, after the write `lostWrite` has failed.
    mutating func failAll(lostWrite: UInt64) {
        for request in self.allocations.queue { self.fail(request, .notWritten) }
        self.allocations.queue = []
        if let batch = self.allocations.batch {
            if case .owned(let write, _) = batch.stage, write < lostWrite { return }
            for request in batch.items { self.fail(request, .notWritten) }
            self.allocations.batch = nil
        }
    }

    private mutating func fail(_ request: IDAllocationRequest, _ failure: IDSequenceFailure) {
        switch request.purpose {
        case .request(let id): self.respond(id, .failure(failure))
        case .hostNumber:
            for waiting in self.allocations.hostNumberRequests[request.name] ?? [] {
                self.respond(waiting.request, .failure(failure))
            }
            self.allocations.hostNumberRequests[request.name] = nil
        case .replacement: break
        }
    }

    // MARK: Batches

    /// Sends the pending requests to the leader as one batch, unless a batch is already in flight.
    mutating func startBatch() {
        guard self.phase == .open, let view = self.view, self.allocations.batch == nil else {
            return
        }
        var items = self.replacements(at: self.allocations.queue.first?.requestedAtNanoseconds ?? 0)
        // Replacements do not count against this capacity, so that the largest request always fits.
        var capacity = IDSequenceStateMachine.countLimit
        var dequeuedCount = 0
        for request in self.allocations.queue {
            guard request.count <= capacity, items.count < IDAllocationBatch.itemLimit else {
                break
            }
            capacity -= request.count
            items.append(request)
            dequeuedCount += 1
        }
        self.allocations.queue.removeFirst(dequeuedCount)
        guard !items.isEmpty else { return }
        self.allocations.lastBatch += 1
        self.allocations.batch = IDAllocationBatch(
            number: self.allocations.lastBatch, ballot: view.ballot, items: items)
        self.sendAllocationRequest()
    }

    /// Returns requests to replace the lowest numbers that were lost to other hosts.
    ///
    /// They fill at most half of a batch.
    private func replacements(at time: Int64) -> [IDAllocationRequest] {
        var items: [IDAllocationRequest] = []
        var capacity = IDSequenceStateMachine.countLimit / 8
        for name in self.durableState.sequencesWithLostNumbers.keys(
            after: nil, limit: IDAllocationBatch.itemLimit / 2)
        {
            let all = 1...AllocatedIDBallotMap.maximumNumber
            let old =
                self.durableState.sequences[name]?.lost.numbers(in: all, limit: capacity) ?? []
            guard !old.isEmpty else { break }
            capacity -= old.count
            items.append(
                IDAllocationRequest(
                    purpose: .replacement(old), name: name, count: old.count,
                    requestedAtNanoseconds: time))
        }
        return items
    }

    private mutating func sendAllocationRequest() {
        guard let batch = self.allocations.batch, let leader = self.view?.leader else { return }
        let items = batch.items.map {
            IDSequencePeerMessage.AllocationItem(name: $0.name, count: $0.count)
        }
        self.send(.allocate(batch.ballot, batch: batch.number, items), to: leader)
    }

    /// Handles the leader's grant.
    ///
    /// This host persists the numbers as its own and then has the leader replicate them (N4).
    mutating func handleGrant(
        _ ballot: Ballot, _ number: UInt64, _ grants: [[ClosedRange<UInt64>]]
    ) {
        guard var batch = self.allocations.batch, batch.ballot == ballot, batch.number == number,
            batch.stage == .requested, self.phase == .open, self.view?.ballot == ballot,
            grants.count == batch.items.count,
            zip(batch.items, grants).allSatisfy({ Self.isValidGrant($1, $0.count) })
        else { return }
        var ranges = SortedMap<IDSequenceName, [ClosedRange<UInt64>]>()
        for (index, granted) in grants.enumerated() {
            let item = batch.items[index]
            guard !granted.isEmpty else {
                self.fail(item, .exhausted)
                batch.items[index].purpose = .replacement([])
                continue
            }
            batch.items[index].count = 0
            batch.items[index].numbers = (item.numbers + granted).merged
            ranges[item.name] = (ranges[item.name] ?? []) + granted
            switch item.purpose {
            case .request: self.durableState.recordOwned(item.name, granted, ballot)
            case .hostNumber:
                self.durableState.recordOwned(item.name, granted, ballot)
                self.durableState.setHostNumber(
                    item.name,
                    IDSequenceRecord.HostNumberState(
                        number: granted[0].lowerBound, isReplicated: false))
            case .replacement(let old):
                self.durableState.renumber(item.name, old, by: granted, ballot, at: self.wallTime)
            }
        }
        self.commit()
        let gossip = ranges.map { self.durableState.gossip(of: $0.key, $0.value.merged, ballot) }
        batch.stage = .owned(write: self.newestWrite, gossip)
        batch.ageHeartbeats = 0
        self.allocations.batch = batch
        self.sendWhenDurable(
            .owned(ballot, batch: batch.number, gossip), to: self.view?.leader ?? self.host)
    }

    /// Returns whether a grant is empty, or consists of ascending ranges with exactly `count`
    /// numbers.
    private static func isValidGrant(_ ranges: [ClosedRange<UInt64>], _ count: Int) -> Bool {
        guard !ranges.isEmpty else { return true }
        var total: UInt64 = 0
        var last: UInt64 = 0
        for range in ranges {
            guard range.lowerBound > last else { return false }
            last = range.upperBound
            total += range.upperBound - range.lowerBound + 1
            guard total <= count else { return false }
        }
        return total == count
    }

    /// Completes the current batch after all members of the view have persisted its numbers.
    mutating func handleCommitted(_ ballot: Ballot, _ number: UInt64) {
        guard let batch = self.allocations.batch, batch.ballot == ballot, batch.number == number,
            case .owned = batch.stage
        else { return }
        self.allocations.batch = nil
        for item in batch.items { self.complete(item) }
        self.startBatch()
    }

    private mutating func complete(_ item: IDAllocationRequest) {
        switch item.purpose {
        case .request(let id): self.respond(id, .success(.numbers(item.numbers)))
        case .hostNumber: self.confirmHostNumber(item.name)
        case .replacement(let old):
            guard !old.isEmpty else { return }
            self.confirmHostNumber(item.name)
            self.announceRenumberings(of: item.name)
        }
    }

    /// Marks this host's own number as replicated to all members of a view, and returns it to the
    /// waiting clients.
    private mutating func confirmHostNumber(_ name: IDSequenceName) {
        guard let record = self.durableState.sequences[name], let hostNumber = record.hostNumber,
            !record.lost.contains(hostNumber.number)
        else { return }
        if !hostNumber.isReplicated {
            self.durableState.setHostNumber(
                name,
                IDSequenceRecord.HostNumberState(number: hostNumber.number, isReplicated: true))
        }
        for waiting in self.allocations.hostNumberRequests[name] ?? [] {
            self.respond(waiting.request, .success(.number(hostNumber.number)))
        }
        self.allocations.hostNumberRequests[name] = nil
    }

    // MARK: View changes

    /// Requeues a batch that was requested but not granted in the previous view.
    ///
    /// A batch that is already persisted is kept.
    mutating func requeueUngrantedBatch() {
        guard let batch = self.allocations.batch, batch.stage == .requested else { return }
        self.allocations.batch = nil
        self.allocations.queue.insert(
            contentsOf: batch.items.filter {
                if case .replacement = $0.purpose { false } else { true }
            }, at: 0)
    }

    /// Resumes allocation in a newly opened view.
    ///
    /// All members now know this host's persisted numbers, so they can be returned to clients,
    /// unless they were lost to another host.
    mutating func resumeAllocation() {
        if let batch = self.allocations.batch, case .owned = batch.stage {
            self.allocations.batch = nil
            var retries: [IDAllocationRequest] = []
            for var item in batch.items {
                if case .request = item.purpose, self.discardLostNumbers(of: &item) {
                    retries.append(item)
                } else {
                    self.complete(item)
                }
            }
            self.allocations.queue.insert(contentsOf: retries, at: 0)
        }
        for index in self.allocations.queue.indices
        where !self.allocations.queue[index].numbers.isEmpty {
            var item = self.allocations.queue[index]
            if self.discardLostNumbers(of: &item) { self.allocations.queue[index] = item }
        }
        for (name, record) in self.durableState.sequences {
            if record.hostNumber?.isReplicated == false { self.confirmHostNumber(name) }
            if record.announcedPosition < record.renumberings.lastPosition {
                self.announceRenumberings(of: name)
            }
        }
        self.startBatch()
    }

    /// Removes the numbers that were lost to another host from a request (N6).
    ///
    /// - Returns: Whether the request now needs more numbers.
    private mutating func discardLostNumbers(of item: inout IDAllocationRequest) -> Bool {
        guard let record = self.durableState.sequences[item.name] else { return false }
        // mutant n6LostIsNotReturned: []
        let lost = item.numbers.flatMap { record.lost.numbers(in: $0) }
        guard !lost.isEmpty else { return false }
        self.durableState.drop(item.name, lost)
        let lostSet = Set(lost)
        item.numbers =
            item.numbers.joined().filter { !lostSet.contains($0) }
            .map { $0...$0 }.merged
        item.count += lost.count
        return true
    }

    /// Retransmits the unanswered message of the current batch, on every second heartbeat.
    mutating func retransmitAsOwner() {
        guard let batch = self.allocations.batch, self.phase == .open, let view = self.view,
            view.ballot == batch.ballot
        else { return }
        self.allocations.batch?.ageHeartbeats += 1
        guard batch.ageHeartbeats % 2 == 1 else { return }
        switch batch.stage {
        case .requested: self.sendAllocationRequest()
        case .owned(_, let gossip):
            self.sendWhenDurable(.owned(batch.ballot, batch: batch.number, gossip), to: view.leader)
        }
        self.deliverLoopbackMessages()
    }
}

extension [ClosedRange<UInt64>] {
    /// The same numbers in ascending order, with adjacent and overlapping ranges merged.
    var merged: Self {
        var result: Self = []
        for range in self.sorted(by: { $0.lowerBound < $1.lowerBound }) {
            if let last = result.last, last.upperBound + 1 >= range.lowerBound {
                result[result.count - 1] =
                    last.lowerBound...Swift.max(last.upperBound, range.upperBound)
            } else {
                result.append(range)
            }
        }
        return result
    }
}
