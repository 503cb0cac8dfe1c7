package import HoldfastCore

/// Sequences of numbers, behind the API; called as `JobBackend` is.
package protocol SequenceBackend: AnyObject {
    /// Gives numbers that are on disk by the time of the answer.
    ///
    /// - Parameters:
    ///   - name: Of a sequence, which need not be there yet.
    ///   - count: How many, from 1 to `Limits.numbersPerCall`.
    ///   - isAgreed: Whether a majority has to agree, so that no other owner ever has the same.
    ///   - answer: Gets the numbers.
    func next(
        _ name: SequenceName, count: Int, isAgreed: Bool,
        _ answer: @escaping Answer<NumbersDocument>)
    /// The one number of this host, which is given by the first question for it.
    func mine(
        _ name: SequenceName, isAgreed: Bool, _ answer: @escaping Answer<NumberDocument>)
    /// Continues an agreed sequence above `number`, and releases the hold of a recovery.
    ///
    /// The answer has the highest number that counts as given.
    func resume(
        _ name: SequenceName, after number: UInt64, _ answer: @escaping Answer<NumberDocument>)
    /// - Parameters:
    ///   - name: A sequence; `nil`: all there are.
    ///   - answer: Gets what this host knows of it.
    func sequences(_ name: SequenceName?, _ answer: @escaping Answer<SequenceList>)
    /// What a number that was given here is now.
    func map(
        _ name: SequenceName, _ number: UInt64, _ answer: @escaping Answer<NumberDocument>)
    /// What was renumbered of this host and this reader has not acknowledged, in order, then what
    /// comes.
    ///
    /// - Parameters:
    ///   - name: Of a sequence that is there.
    ///   - reader: Who has a place of its own; empty for nobody in particular.
    ///   - subscriber: Gets each once.
    /// - Returns: What ends it.
    func renumberings(
        _ name: SequenceName, reader: String,
        _ subscriber: @escaping Subscriber<RenumberingDocument>
    ) -> Cancellation
    /// Has nothing up to this index told again to this reader.
    func acknowledge(
        _ name: SequenceName, reader: String, through index: UInt64,
        _ answer: @escaping Answer<AcknowledgedDocument>)
}
