internal import HoldfastAPI

/// The replacement of a sequence number of the local host, because another host allocated the same
/// number and keeps it.
public struct Renumbering: Sendable {
    /// The number that was originally allocated.
    public let old: UInt64
    /// The number that replaces ``old``.
    public let new: UInt64
    /// The time of the renumbering in RFC 3339 format, such as `2026-07-01T12:00:00.000Z`.
    public let time: String
    private let index: UInt64
    private let sequence: NumberSequence
    private let reader: String

    init(_ document: RenumberingDocument, of sequence: NumberSequence, for reader: String) {
        self.old = document.old
        self.new = document.new
        self.time = document.at
        self.index = document.index
        self.sequence = sequence
        self.reader = reader
    }

    /// Acknowledges this renumbering and all earlier ones, so that the reader does not receive them
    /// again.
    ///
    /// - Throws: ``HoldfastError/Code/unreachable`` if no agent is running.
    public func acknowledge() async throws(HoldfastError) {
        _ = try await self.sequence.client.call(
            EndpointRequest(.acknowledgeRenumberings, self.sequence.name)
                .with(.throughIndex, self.index).with(.reader, self.reader))
    }
}

/// An asynchronous stream of the renumberings in a sequence.
///
/// Unacknowledged renumberings are delivered again in the next iteration, even to another program
/// on this host. The stream returns `nil` only when the task is canceled. Otherwise it continues
/// until an error occurs.
public struct Renumberings: AsyncSequence, Sendable {
    /// The type of the stream's elements.
    public typealias Element = Renumbering
    /// The type of error that iteration throws.
    public typealias Failure = HoldfastError

    let sequence: NumberSequence
    let reader: String

    /// Returns an iterator that starts at the first unacknowledged renumbering.
    public func makeAsyncIterator() -> Iterator {
        Iterator(sequence: self.sequence, reader: self.reader)
    }

    /// An iterator over renumberings.
    ///
    /// Use it from one task at a time.
    public struct Iterator: AsyncIteratorProtocol {
        private let sequence: NumberSequence
        private let reader: String
        private var updates: Updates<Renumbering>.Iterator?

        fileprivate init(sequence: NumberSequence, reader: String) {
            self.sequence = sequence
            self.reader = reader
        }

        /// Returns the next renumbering, or `nil` if the task is canceled.
        ///
        /// - Throws: ``HoldfastError/Code/unreachable`` if the connection to the agent ends;
        ///   ``HoldfastError/Code/conflict`` if the sequence is agreed.
        public mutating func next() async throws(HoldfastError) -> Renumbering? {
            if self.updates == nil {
                do {
                    self.updates = try await self.open().makeAsyncIterator()
                } catch {
                    guard error.code != .cancelled else { return nil }
                    throw error
                }
            }
            return try await self.updates?.next()
        }

        /// Returns the next renumbering, or `nil` if the task is canceled.
        ///
        /// - Throws: ``HoldfastError/Code/unreachable`` if the connection to the agent ends;
        ///   ``HoldfastError/Code/conflict`` if the sequence is agreed.
        public mutating func next(
            isolation actor: isolated (any Actor)?
        ) async throws(HoldfastError) -> Renumbering? {
            try await self.next()
        }

        private func open() async throws(HoldfastError) -> Updates<Renumbering> {
            let (sequence, reader) = (self.sequence, self.reader)
            return try await sequence.client.stream(
                EndpointRequest(.watchRenumberings, sequence.name).with(.reader, reader)
            ) { Renumbering($0, of: sequence, for: reader) }
        }
    }
}
