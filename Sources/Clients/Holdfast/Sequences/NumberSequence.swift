internal import HoldfastAPI
internal import HoldfastJSON

/// A named, cluster-wide counter that allocates the lowest unused numbers, starting at 1.
///
///     let workers = holdfast.sequence("workers")
///     let worker = try await workers.mine
///
/// A new sequence is agreed: each number needs a quorum, and never changes. A free sequence, which
/// `agreed: false` creates, stays available even on an isolated host. If two partitions allocate the
/// same number, one owner is assigned a new number when the partition heals, and ``changes`` reports it.
public struct NumberSequence: Sendable {
    /// The name of the sequence: 1 to 63 bytes of letters, digits, `-`, `_`, `.` and `/`.
    public let name: String
    /// The kind that the sequence must have, or `nil` to accept either.
    public let isAgreed: Bool?
    let client: HoldfastClient

    /// Allocates the next number.
    ///
    /// - Returns: A number that is stored on disk and is unique among the hosts that can reach each
    ///   other.
    /// - Throws: ``HoldfastError/Code/conflict`` if the sequence is of the other kind or exhausted;
    ///   ``HoldfastError/Code/unavailable`` if an agreed sequence has no quorum;
    ///   ``HoldfastError/Code/outcomeUnknown`` if a number may have been allocated.
    public func next() async throws(HoldfastError) -> UInt64 {
        let numbers = try await self.next(1)
        // `next(_:)` rejects a response that does not contain exactly the requested count.
        return numbers[0]
    }

    /// Allocates several numbers at once.
    ///
    /// - Parameter count: The number of values to allocate, from 1 to 4096.
    /// - Returns: The numbers in ascending order.
    /// - Throws: ``HoldfastError/Code/invalidRequest`` if `count` is out of range;
    ///   ``HoldfastError/Code/conflict`` if the sequence is of the other kind or exhausted;
    ///   ``HoldfastError/Code/unavailable`` if an agreed sequence has no quorum;
    ///   ``HoldfastError/Code/outcomeUnknown`` if numbers may have been allocated.
    public func next(_ count: Int) async throws(HoldfastError) -> [UInt64] {
        let request = EndpointRequest(.nextNumbers, self.name).with(.numberCount, count)
        return try await self.client.call(request.with(.agreed, self.isAgreed)) { document in
            var numbers: [UInt64] = []
            for (first, last) in document.ranges.map({ ($0.first, $0.last) }) {
                guard first <= last, last - first < UInt64(count - numbers.count) else {
                    throw JSONError(
                        reason: "'ranges' contains an invalid range or more numbers than requested")
                }
                numbers += first...last
            }
            guard numbers.count == count else {
                throw JSONError(reason: "'ranges' contains fewer numbers than requested")
            }
            return numbers
        }
    }

    /// The local host's own number in this sequence.
    ///
    /// The first access allocates the number. Later accesses return the same number, even after a
    /// restart.
    ///
    /// - Throws: ``HoldfastError/Code/conflict`` if the sequence is of the other kind or exhausted;
    ///   ``HoldfastError/Code/unavailable`` if an agreed sequence has no quorum.
    public var mine: UInt64 {
        get async throws(HoldfastError) {
            try await self.client.call(
                EndpointRequest(.hostNumber, self.name).with(.agreed, self.isAgreed)
            ).number
        }
    }

    /// Returns the current value of a number that the local host allocated, following any
    /// renumberings.
    ///
    /// - Parameter number: The number as it was originally allocated.
    /// - Returns: The replacement number, or `number` if it was not renumbered.
    /// - Throws: ``HoldfastError/Code/notFound`` if the local host never allocated `number`.
    public func current(_ number: UInt64) async throws(HoldfastError) -> UInt64 {
        try await self.client.call(
            EndpointRequest(.mapNumber, self.name).with(.issuedNumber, number)
        ).number
    }

    /// The renumberings of the local host's numbers, in order, starting with the first
    /// unacknowledged one.
    ///
    ///     for try await change in workers.changes {
    ///         try await renumber(from: change.old, to: change.new)
    ///         try await change.acknowledge()
    ///     }
    public var changes: Renumberings { self.changes(for: "") }

    /// Returns the renumberings of the local host's numbers for a named reader.
    ///
    /// Each reader has its own acknowledgment cursor.
    ///
    /// - Parameter reader: The name of the reader, up to 255 bytes.
    /// - Returns: The renumberings that this reader has not acknowledged, followed by new ones.
    public func changes(for reader: String) -> Renumberings {
        Renumberings(sequence: self, reader: reader)
    }
}

extension HoldfastClient {
    /// Returns a handle for a number sequence.
    ///
    /// The sequence is created when its first number is allocated.
    ///
    /// - Parameters:
    ///   - name: The name of the sequence: 1 to 63 bytes of letters, digits, `-`, `_`, `.` and `/`.
    ///   - agreed: The kind that the sequence must have. With `nil`, an existing sequence keeps its
    ///     kind, and a new one is agreed.
    /// - Returns: The handle. Creating it does not contact the agent.
    public func sequence(_ name: String, agreed: Bool? = nil) -> NumberSequence {
        NumberSequence(name: name, isAgreed: agreed, client: self)
    }
}
