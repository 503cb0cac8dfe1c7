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
        /// Whether the response waits for a state transfer to other hosts, which can take a minute.
        var waitsForStateTransfer = false
    }

    private var pending: [RequestID: PendingRequest] = [:]
    private var lastRequest: RequestID = 0

    mutating func recordRequest(
        _ request: NodeRequest, to process: InvariantChecker.AgentProcess,
        _ checker: InvariantChecker
    ) -> RequestID {
        self.lastRequest += 1
        var register: RegisterID?
        var chosenKeys: [Key] = []
        var waitsForStateTransfer = false
        switch request {
        case .read(let target), .change(let target, _): register = .key(target)
        case .setVoters, .setReplacementDelay: waitsForStateTransfer = true
        case .createCluster, .join, .admit, .remove, .drain, .rekey, .departure, .rebalance,
            .recover, .restore,
            .backup,
            .syncClock:
            break
        case .listKeys: chosenKeys = checker.chosenKeys
        case .syncAll, .listUnlearned: break
        case .readEntry(let target, _), .changeEntry(let target, _, _): register = target.register
        }
        self.pending[self.lastRequest] = PendingRequest(
            register: register, agent: process,
            newestBallot: register.flatMap { checker.registers[$0]?.newest?.ballot },
            chosenKeys: chosenKeys, waitsForStateTransfer: waitsForStateTransfer)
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
        case .changed(let later): self.check(later.current?.bytes, request, response, &checker)
        case .entry(let record, _):
            self.check(
                record.map { $0.bytes }, request, response, &checker)
        case .keys(let keys):
            for key in request.chosenKeys where !keys.contains(key) {
                checker.fail(
                    .linearizable, "'\(key)' was chosen before keys were listed without it")
            }
        case .unknown, .synced, .membership, .backup, .noQuorum, .unreadable: break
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
