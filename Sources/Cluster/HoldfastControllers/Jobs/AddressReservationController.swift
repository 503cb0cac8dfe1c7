import HoldfastCore
import HoldfastNode
import HoldfastRecords

/// Binds the floating addresses of a run to its holding of its key, before the run is launched (C31).
///
/// It takes them one at a time in ascending order, so that two jobs cannot each hold half of the same addresses.
struct AddressReservationController: Controller {
    /// The progress of one launch.
    struct Tag: Sendable {
        var id: ControllerOperationID
        var run: EntryBoundKeyHolding
        var remaining: ArraySlice<IPPrefix>
        /// When the first of the remaining addresses was first requested.
        var since: ClockReading?
    }

    /// How long a launch waits for the reservation of a run that has just ended to be deleted.
    private static let timeout = Duration.seconds(2)

    private var due: [(reservation: Tag, response: NodeResponse?)] = []

    mutating func accept(_ work: ControllerOperation, id: ControllerOperationID) -> Bool {
        guard case .reserveAddresses(let addresses, let run) = work else { return false }
        // mutant c31EveryAddressIsReserved: addresses.prefix(1)
        let remaining = addresses.sorted()[...]
        self.due.append((Tag(id: id, run: run, remaining: remaining), nil))
        return true
    }

    func backoff(after response: NodeResponse, for tag: Tag) -> Duration? {
        guard case .entry(let record, _?) = response, record?.bindings.key?.key != tag.run.key
        else { return nil }
        return .milliseconds(20)
    }

    mutating func receive(_ response: NodeResponse, for tag: Tag) -> Bool {
        self.due.append((tag, response))
        return true
    }

    mutating func reconcile(_ cache: ClusterCache, at now: EventTime) -> [ControllerRequest<Tag>] {
        exchange(&self.due, with: []).map {
            Self.advance($0.reservation, after: $0.response, at: now)
        }
    }

    private static func advance(_ tag: Tag, after response: NodeResponse?, at now: EventTime)
        -> ControllerRequest<Tag>
    {
        guard let address = tag.remaining.first else { return .effect(.reply(tag.id, .done)) }
        func refuse(_ reason: String, isTransient: Bool = false) -> ControllerRequest<Tag> {
            .effect(
                .reply(
                    tag.id,
                    .addressRefused(
                        reason: "cannot have \(address): \(reason)", isTransient: isTransient)))
        }
        guard let name = try? Key(address.host) else { return refuse("the name is invalid") }
        let (holding, key) = (tag.run, tag.run.key)
        var (next, condition) = (tag, EntryCondition.absent)
        switch response {
        case nil: next.since = now.clocks
        case .entry(let record, _)?:
            let owner = record?.bindings.key
            guard owner != holding else {
                next.remaining.removeFirst()
                return Self.advance(next, after: nil, at: now)
            }
            // This run holds the key, so all earlier runs of its job have ended.
            // mutant c31OnlyEarlierRunIsReplaced: owner != nil
            if owner?.key == key && owner?.token ?? .max < holding.token {
                condition = .unchanged(record)
            }
            if now.clocks.voterElapsed(since: tag.since ?? now.clocks) >= Self.timeout {
                return refuse(owner.map { "job '\($0.key)' has it" } ?? "the run has lost its key")
            }
        case .unreadable?:
            return refuse("a newer version of Holdfast has reserved it", isTransient: true)
        default: return refuse("the cluster did not confirm that it is free", isTransient: true)
        }
        let put = EntryPut(
            value: Array(key.text.utf8), bindings: EntryLifetimeBindings(key: holding),
            condition: condition, at: now.wall)
        return .node(
            .changeEntry(EntryID(bucket: .addresses, key: name), .put(put), within: nil), next)
    }
}
