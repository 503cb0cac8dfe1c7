import HoldfastCore
import HoldfastJSON
import HoldfastJSONEncoder
import HoldfastRecords

/// Stores the problems of this host in an internal entry, from which the voters send alerts.
///
/// A host that has never had a problem has no entry.
struct HostProblemController: EntryCompareAndSwapController {
    static let bucket = BucketName.hostProblems

    var pending = PendingCASOperation()

    func plan(
        _ batch: [ControllerOperation], over record: EntryRecord?, on host: HostName,
        at now: WallTime
    ) -> PendingCASOperation.Plan {
        var plan = PendingCASOperation.Plan(results: batch.map { _ in .done })
        guard case .reportProblems(_, let problems)? = batch.last,
            problems != record?.decodeValue([HostProblem].self) ?? []
        else { return plan }
        plan.put = (try? JSON.encode(problems)).map {
            EntryPut(value: $0, condition: .unchanged(record), at: now)
        }
        return plan
    }
}
