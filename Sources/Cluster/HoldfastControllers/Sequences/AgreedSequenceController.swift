import HoldfastCore
import HoldfastRecords

/// Allocates the numbers of agreed sequences, each of which is an internal entry.
///
/// Each write stores a random ID under this host's name. A later read therefore shows whether a
/// write with an unknown outcome was chosen, and its numbers are not skipped.
struct AgreedSequenceController: EntryCompareAndSwapController {
    static let bucket = BucketName.sequences
    static let maxAttempts = 200
    static let resolvesUnknownOutcomes = true

    var pending = PendingCASOperation()
    private var randomness: SeededRandom

    init(randomness: SeededRandom) { self.randomness = randomness }

    /// Returns this host's number from the cache, because it never changes.
    ///
    /// An incomplete cache may have missed the deletion of the sequence, and is not used.
    func localResult(of work: ControllerOperation, _ cache: ClusterCache, at now: EventTime)
        -> ControllerOperationResult?
    {
        guard case .hostNumber = work, cache.isComplete,
            let record = work.entry.flatMap({ cache.entries[$0]?.record })
        else { return nil }
        return AgreedSequenceRecord(record)?.hostNumber(of: cache.host).map { .numbers($0...$0) }
    }

    mutating func plan(
        _ batch: [ControllerOperation], over record: EntryRecord?, on host: HostName,
        at now: WallTime
    ) -> PendingCASOperation.Plan {
        func reject(_ result: ControllerOperationResult) -> PendingCASOperation.Plan {
            PendingCASOperation.Plan(results: batch.map { _ in result })
        }
        guard record?.value != EntryRecord.freeSequenceMarker else {
            return reject(.sequenceIsFree)
        }
        var numbers = record.flatMap(AgreedSequenceRecord.init) ?? AgreedSequenceRecord()
        var resumes = false
        for case .resumeSequence(_, let after) in batch {
            numbers.skip(through: after)
            resumes = true
        }
        guard resumes || record?.fence ?? 0 == 0 else {
            return reject(.sequenceHeld(last: numbers.last))
        }
        let results = batch.map { work -> ControllerOperationResult in
            let exhausted = ControllerOperationResult.sequenceExhausted(
                last: numbers.last, maximum: numbers.maximum ?? .max)
            switch work {
            case .allocate(_, let count):
                guard numbers.canAllocate(count) else { return exhausted }
                return .numbers(numbers.allocate(count, for: host))
            case .hostNumber:
                guard numbers.hostNumber(of: host) != nil || numbers.canAllocate(1) else {
                    return exhausted
                }
                let number = numbers.allocateHostNumber(for: host)
                return .numbers(number...number)
            default: return .numbers(numbers.last...numbers.last)
            }
        }
        numbers.setWriteID(self.randomness.next() >> 1 | 1, by: host)
        // mutant c14SequenceCompareAndSwap: .any
        let condition: EntryCondition = .unchanged(record)
        // A recovery raises the fence above 0, which rejects this write (R8).
        let put = EntryPut(
            value: EntryRecord.encode(numbers, replacing: record) ?? [], condition: condition,
            fence: 0, resetsFence: resumes, at: now)
        return PendingCASOperation.Plan(put: put, results: results)
    }

    func isApplied(_ put: EntryPut, in record: EntryRecord?, on host: HostName) -> Bool {
        var proposed = EntryRecord()
        proposed.value = put.value
        guard let found = record.flatMap(AgreedSequenceRecord.init)?.writeID(of: host) else {
            return false
        }
        // mutant c14OwnWriteOnly: true
        let isOwnWrite = found == AgreedSequenceRecord(proposed)?.writeID(of: host)
        return isOwnWrite
    }
}
