import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords

/// Follows the requests and responses of one agent's proposer and learner, and checks each step against them.
struct ProposerObserver: Sendable {
    /// A ballot for which voters have been asked to promise, by a prepare or by the accept before it (P6).
    private struct Round: Sendable {
        let attempt: UInt64
        let ballot: Ballot
        /// The ballot of the row that each voter had when it promised.
        var rows: [HostName: Ballot?] = [:]
        /// The proposal whose acceptance implies the promise, or `nil` for a prepare request.
        let previous: Ballot?
    }

    /// The latest round of each register since the last seal.
    private var rounds: [RegisterID: Round] = [:]
    private var registers: [UInt64: RegisterID] = [:]
    /// The IDs of the requests that have started since the last seal.
    private var requests: Set<UInt64> = []
    private var highestProposed: [RegisterID: Ballot] = [:]
    /// The changes that may have been proposed, by ID.
    private var proposed: [UInt64: PendingChange] = [:]

    mutating func check(
        _ step: NodeStep, of node: borrowing Node, _ checker: inout InvariantChecker
    ) {
        var selected: Ballot?
        var (hasSealed, hasRequested) = (false, false)
        for action in step.actions {
            switch action {
            case .submitted, .batched: break
            case .selected(let ballot): selected = ballot
            case .requested(let request):
                hasRequested = true
                self.checkRequest(request, over: selected, step, &checker)
            case .received(let response, let host):
                // M7: a response of another version does not count.
                guard host == step.host || step.senderVersion == step.configuration?.version,
                    step.configuration?.voter(host) != nil
                else { continue }
                self.record(response, from: host)
            case .learned(let register, let ballot):
                guard !checker.isChosen(register, at: ballot) else { continue }
                checker.fail(
                    .learnedIsChosen,
                    "\(step.host) learns \(register) at \(ballot), which is not chosen")
            case .sealed:
                (self.rounds, self.registers, self.requests, hasSealed) = ([:], [:], [], true)
            }
        }
        if hasSealed { self.checkSeal(of: node, step, &checker) }
        if hasRequested || !self.proposed.isEmpty { self.checkChanges(of: node, step, &checker) }
    }

    private mutating func record(_ response: PeerMessage, from host: HostName) {
        switch response {
        case .promise(let attempt, let accepted, _): self.record(accepted?.ballot, attempt, host)
        case .accepted(let attempt):
            let previous = self.registers[attempt].flatMap { self.rounds[$0]?.previous }
            if let previous { self.record(previous, attempt, host) }
        default: break
        }
    }

    private mutating func record(_ row: Ballot?, _ attempt: UInt64, _ host: HostName) {
        guard let register = self.registers[attempt], let round = self.rounds[register],
            round.attempt == attempt, round.rows[host] == nil,
            // A late promise has the ID of the accept request that followed it.
            round.previous == nil || round.previous == row
        else { return }
        self.rounds[register]?.rows[host] = .some(row)
    }

    /// Checks that a proposal has a new ballot, a majority's promises and their highest row (I53, I54).
    private mutating func checkRequest(
        _ request: PeerMessage, over selected: Ballot?, _ step: NodeStep,
        _ checker: inout InvariantChecker
    ) {
        switch request {
        case .read(let attempt, _): self.requests.insert(attempt)
        case .prepare(let attempt, let register, let ballot):
            self.start(Round(attempt: attempt, ballot: ballot, previous: nil), of: register)
        case .accept(let attempt, let register, let proposal, _):
            let ballot = proposal.ballot
            if let highest = self.highestProposed.updateValue(ballot, forKey: register),
                highest >= ballot
            {
                checker.fail(
                    .proposedBallotsRise,
                    "\(step.host) proposes \(register) at \(ballot) after \(highest)")
            }
            let rows = self.rounds[register].flatMap { $0.ballot == ballot ? $0.rows : nil } ?? [:]
            // The proposer ignores the promise of a voter that has rejected a duplicate of the request.
            let older = rows.values.filter { row in
                row.map { row in selected.map { row <= $0 } ?? false } ?? true
            }
            if older.count < step.configuration?.majority ?? .max || !older.contains(selected) {
                checker.fail(
                    .proposalHasPromises,
                    "\(step.host) proposes \(register) at \(ballot) with \(rows.count) promises, "
                        + "over \(selected?.description ?? "nothing")")
            }
            self.start(Round(attempt: attempt, ballot: ballot.next, previous: ballot), of: register)
        default: break
        }
    }

    private mutating func start(_ round: Round, of register: RegisterID) {
        if let last = self.rounds.updateValue(round, forKey: register) {
            self.registers[last.attempt] = nil
        }
        self.registers[round.attempt] = register
        self.requests.insert(round.attempt)
    }

    /// Checks that no ballot or read of the previous version is left (I55).
    private func checkSeal(
        of node: borrowing Node, _ step: NodeStep, _ checker: inout InvariantChecker
    ) {
        guard
            !node.quorumRequestIDs.allSatisfy(self.requests.contains)
                || node.preparedBallots.contains(where: { self.rounds[$0]?.ballot != $1.ballot })
        else { return }
        checker.fail(.sealEndsRequests, "\(step.host) keeps a request of its previous version")
    }

    /// Checks that a change stays marked as proposed, and as possibly collected (I56).
    private mutating func checkChanges(
        of node: borrowing Node, _ step: NodeStep, _ checker: inout InvariantChecker
    ) {
        let earlier = exchange(&self.proposed, with: [:])
        for (register, change) in node.pendingChanges.sorted(by: { $0.change.id < $1.change.id }) {
            if change.firstProposed != nil || change.mayBeCollected {
                self.proposed[change.id] = change
            }
            guard let before = earlier[change.id] else { continue }
            let isCleared = before.firstProposed != nil && change.firstProposed == nil
            guard
                before.mayBeCollected && !change.mayBeCollected
                    || isCleared && checker.wasApplied(change.change, to: register)
            else { continue }
            checker.fail(
                .proposedChangesStayMarked,
                "\(step.host) forgets that a change of \(register) may have taken effect")
        }
    }
}
