import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords

/// A white-box linearizability checker, which compares each response with the records that were
/// chosen at the time (I4).
///
/// Ballots order all versions of a register. A response is valid if its record was the newest
/// chosen one at some time between the request and the response.
struct ResponseChecker: Sendable {
    private struct PendingRequest: Sendable {
        /// The register that the request reads or changes, or `nil` if there is none, as for a
        /// listing.
        var register: RegisterID?
        var agent: InvariantChecker.AgentProcess
        /// The register's newest chosen ballot at the time of the request.
        var newestBallot: Ballot?
        /// For a listing, the keys that had a chosen record at the time of the request.
        var chosenKeys: [Key] = []
        /// The job spec that the request writes, which is unique to this request.
        var declaredSpec: JobSpec?
        /// Whether the response waits for a state transfer to other hosts, which can take a minute.
        var waitsForStateTransfer = false
    }

    private var pending: [RequestID: PendingRequest] = [:]
    private var lastRequest: RequestID = 0
    /// The specs of requests that failed with "no quorum" and must never be chosen.
    private var failedSpecs: [JobSpec] = []

    mutating func recordRequest(
        _ request: NodeRequest, to process: InvariantChecker.AgentProcess,
        _ checker: InvariantChecker
    ) -> RequestID {
        self.lastRequest += 1
        var register: RegisterID?
        var chosenKeys: [Key] = []
        var spec: JobSpec?
        var waitsForStateTransfer = false
        switch request {
        case .read(let target): register = .key(target)
        case .setVoters, .setReplacementDelay: waitsForStateTransfer = true
        case .createCluster, .join, .admit, .remove, .drain, .rekey, .rebalance, .recover, .restore,
            .backup,
            .syncClock:
            break
        case .listKeys: chosenKeys = checker.chosenKeys
        case .syncAll, .listUnlearned: break
        case .readEntry(let target, _), .changeEntry(let target, _, _): register = target.register
        case .change(let target, let change):
            register = .key(target)
            switch change {
            case .declare(let declared), .run(let declared), .stopTemplateKey(let declared):
                spec = declared
            case .deploy, .removeRevision, .remove, .start, .stop, .restart, .move, .decideMove,
                .schedule, .automatic,
                .pauseQueue:
                break
            }
        }
        self.pending[self.lastRequest] = PendingRequest(
            register: register, agent: process,
            newestBallot: register.flatMap { checker.registers[$0]?.newest?.ballot },
            chosenKeys: chosenKeys,
            declaredSpec: spec, waitsForStateTransfer: waitsForStateTransfer)
        return self.lastRequest
    }

    mutating func checkResponse(
        _ id: RequestID, _ response: NodeResponse, _ checker: inout InvariantChecker
    ) {
        guard let request = self.pending.removeValue(forKey: id) else {
            checker.fail(.defect, "request \(id) got two responses, or was never sent")
            return
        }
        switch response {
        case .chosen(let record), .refused(_, let record):
            self.check(
                record.map { $0.bytes }, request, response, &checker)
        case .entry(let record, _):
            self.check(
                record.map { $0.bytes }, request, response, &checker)
        case .keys(let keys):
            for key in request.chosenKeys where !keys.contains(key) {
                checker.fail(
                    .linearizable, "'\(key)' was chosen before keys were listed without it")
            }
        case .unknown, .synced, .membership, .backup: break
        case .noQuorum, .unreadable:
            if let spec = request.declaredSpec { self.failedSpecs.append(spec) }
        }
    }

    private func check(
        _ value: [UInt8]?, _ request: PendingRequest, _ response: NodeResponse,
        _ checker: inout InvariantChecker
    ) {
        guard let register = request.register else { return }
        let history = checker.registers[register] ?? RegisterHistory()
        guard
            history.wasNewest(value, since: request.newestBallot)
                || value.map({
                    history.wasOverwritten($0, of: register, since: request.newestBallot)
                }) == true
                || value == nil && history.wasTombstone(register, since: request.newestBallot)
        else {
            checker.fail(
                .linearizable,
                "the response for \(register) was never the newest since the request: "
                    + "\(response)")
            return
        }
    }

    /// Checks that a change that was reported as failed is never chosen (P9).
    func check(_ record: KeyRecord, _ checker: inout InvariantChecker) {
        guard let spec = record.job?.spec, self.failedSpecs.contains(spec) else { return }
        checker.fail(.linearizable, "a change that failed with \"no quorum\" is chosen")
    }

    /// Allows any response to the pending requests, because either the lost cluster or its
    /// successor may send it.
    mutating func exemptPendingRequests() {
        for id in self.pending.keys {
            self.pending[id]?.register = nil
            self.pending[id]?.chosenKeys = []
        }
    }

    /// Returns the oldest request to a live agent process that has no response yet.
    ///
    /// Requests to an agent that has died never get a response.
    func firstPendingRequest(to process: InvariantChecker.AgentProcess) -> RequestID? {
        self.pending.filter { $0.value.agent == process && !$0.value.waitsForStateTransfer }.keys
            .min()
    }
}
