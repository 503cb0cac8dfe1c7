package import HoldfastCore
import HoldfastLinearizability
package import HoldfastNode
package import HoldfastRecords

/// The sequential specification of a key's record, as clients can observe and change it.
///
/// Hosts also change the record when they claim the key, free it or count failures. For those
/// changes, the model requires only that tokens never decrease. The job definition and the nonce of
/// the latest request depend only on the clients' changes, which the production `KeyRecordChange`
/// applies.
package struct JobDefinitionModel: SequentialModel {
    package struct State: Hashable, Sendable {
        /// The job definition, with its generation set to 0.
        ///
        /// See `generations`.
        package var job: JobDefinition?
        /// The range of generations that the job definition may have, until a response reveals it.
        package var generations: ClosedRange<UInt64>
        package var request: Request
        /// The highest token that a client has seen.
        package var token: Token
    }

    /// The nonce of the latest change, which clients learn only by reading the record.
    package enum Request: Hashable, Sendable {
        case none
        case known(Nonce)
        /// A change took effect, and no client has seen its nonce yet.
        case unseen
    }

    package enum Operation: Hashable, Sendable {
        case read
        case change(RequestedJobChange)
    }

    package enum Response: Hashable, Sendable {
        /// A read returned this record, which is empty if the key was never written.
        case found(KeyRecord)
        /// The change took effect.
        case done
        /// The change failed because the key has no job.
        case unknownKey
    }

    /// Whether the record of a key without a job may be garbage collected (X1).
    private let collectsTombstones: Bool

    package init(collectsTombstones: Bool = false) { self.collectsTombstones = collectsTombstones }

    package var initialState: State {
        State(job: nil, generations: 0...0, request: .none, token: 0)
    }

    package func step(_ state: State, _ operation: Operation, _ response: Response?) -> State? {
        switch (operation, response) {
        case (.read, .found(let record)):
            self.collectsTombstones && record == KeyRecord() && state.job == nil
                ? Self.afterCollection(state) : self.observed(record, state)
        case (.read, nil): state
        case (.change(.schedule), .done): Self.effect(onScheduleOf: state, isDone: true)
        case (.change(.schedule), nil): Self.effect(onScheduleOf: state, isDone: false)
        case (.change(.move), .done): Self.effect(ofMoveOn: state)
        case (.change(.move), nil): Self.effect(ofMoveOn: state) ?? state
        case (.change(let change), .done): Self.effect(of: change, on: state)
        case (.change(let change), nil): Self.effect(of: change, on: state) ?? state
        case (.change, .unknownKey): state.job == nil ? state : nil
        case (.read, .done), (.read, .unknownKey), (.change, .found): nil
        }
    }

    package func isRead(_ operation: Operation, _ response: Response) -> Bool {
        switch response {
        case .found, .unknownKey: true
        case .done: false
        }
    }

    /// Returns the state after a read finds the record garbage collected.
    ///
    /// Tokens continue to increase.
    ///
    /// A voter that has not collected the record may still report it, with its latest request.
    private static func afterCollection(_ state: State) -> State {
        var next = state
        next.generations = 0...state.generations.upperBound
        return next
    }

    private func observed(_ record: KeyRecord, _ state: State) -> State? {
        var job = record.job
        job?.generation = 0
        let wasCollected = self.collectsTombstones && record.token == 0
        guard job == state.job, record.token >= state.token || wasCollected else { return nil }
        var next = state
        next.token = max(record.token, state.token)
        if let generation = record.job?.generation {
            guard state.generations.contains(generation) else { return nil }
            next.generations = generation...generation
        }
        switch (state.request, record.lastRequest) {
        case (.none, nil): break
        case (.known(let known), .some(let request)):
            guard known == request else { return nil }
        case (.unseen, .some(let request)): next.request = .known(request)
        // A collected record restarts without a request.
        case (.known, nil), (.unseen, nil):
            guard self.collectsTombstones, job == nil else { return nil }
        case (.none, .some): return nil
        }
        return next
    }

    /// Returns the state after `change`, or `nil` if the change writes nothing regardless of the
    /// hosts' changes.
    private static func effect(of change: RequestedJobChange, on state: State) -> State? {
        if case .start = change, let job = state.job, job.spec.schedule != nil, job.isWanted {
            // Clients cannot know whether a tick is waiting for a retry, which this change would
            // start.
            return Self.effect(onScheduleOf: state, isDone: true)
        }
        var record = KeyRecord()
        record.job = state.job
        // Mark the job as finished, so that only the clients' changes affect the result.
        record.idleReason = .finished
        let nonce = Nonce(high: 0, low: 0)
        let result = change.keyChange(nonce, at: WallTime(milliseconds: 0))
            .apply(to: record, counter: 0) { _ in true }
        guard case .write(let written) = result else { return nil }
        var next = state
        next.job = written.job
        next.job?.generation = 0
        next.request = .unseen
        let (lower, upper) = (state.generations.lowerBound, state.generations.upperBound)
        if state.job == nil {
            // The generation may continue from a holding that outlived the previous definition.
            next.generations = 1...(upper + 1)
        } else if let increment = written.job?.generation {
            // A start replaces a run that is still stopping, which the model does not track.
            let isStart = state.job?.isWanted == false && written.job?.isWanted == true
            next.generations = (lower + increment)...(upper + (isStart ? 1 : increment))
        }
        return next
    }

    /// Returns the state after a move, or `nil` if the job cannot move.
    ///
    /// Whether a move takes effect depends on the job's host, which the model does not track.
    private static func effect(ofMoveOn state: State) -> State? {
        var record = KeyRecord()
        record.job = state.job
        guard record.isMovable else { return nil }
        var next = state
        next.request = .unseen
        return next
    }

    /// Returns the state after a change to a schedule, which does not affect the job definition.
    ///
    /// Whether the change takes effect depends on the ticks, which clients cannot observe.
    private static func effect(onScheduleOf state: State, isDone: Bool) -> State? {
        guard state.job?.spec.schedule != nil else { return isDone ? nil : state }
        var next = state
        next.request = .unseen
        return next
    }
}

extension JobDefinitionModel.State: CustomStringConvertible {
    package var description: String {
        let job = self.job.map {
            "\($0.spec.command.joined(separator: " ")), generation \(self.generations), "
                + ($0.isWanted ? "wanted" : "not wanted") + ($0.isTransient ? ", by run" : "")
        }
        return "\(job ?? "nothing declared"), last request \(self.request), token \(self.token)"
    }
}

extension JobDefinitionModel.Request: CustomStringConvertible {
    package var description: String {
        switch self {
        case .none: "none"
        case .known(let nonce): "\(nonce)"
        case .unseen: "unseen"
        }
    }
}

extension JobDefinitionModel.Operation: CustomStringConvertible {
    package var description: String {
        switch self {
        case .read: "read"
        case .change(.declare(let spec)): "declare \(spec.command.joined(separator: " "))"
        case .change(.run(let spec)): "run \(spec.command.joined(separator: " "))"
        case .change(.deploy(let step, _)): "deploy \(step.number)"
        case .change(.removeRevision(let number)): "remove revision \(number)"
        case .change(.remove): "remove"
        case .change(.start): "start"
        case .change(.stop), .change(.stopTemplateKey): "stop"
        case .change(.restart): "restart"
        case .change(.automatic(let change)): "\(change)"
        case .change(.move(let host)): "move to \(host)"
        case .change(.schedule(let change)): "\(change)"
        case .change(.decideMove(let move)): "set the move to \(move.phase)"
        case .change(.pauseQueue(let pause)): pause == nil ? "resume" : "pause"
        case .change(.window(let change)): "\(change) in a window"
        }
    }
}

extension JobDefinitionModel.Response: CustomStringConvertible {
    package var description: String {
        switch self {
        case .found(let record): Self.text(record)
        case .done: "done"
        case .unknownKey: "unknown key"
        }
    }

    private static func text(_ record: KeyRecord) -> String {
        let state = JobDefinitionModel.State(
            job: record.job,
            generations: (record.job?.generation ?? 0)...(record.job?.generation ?? 0),
            request: record.lastRequest.map { .known($0) } ?? .none, token: record.token)
        return "\(state)"
    }
}
