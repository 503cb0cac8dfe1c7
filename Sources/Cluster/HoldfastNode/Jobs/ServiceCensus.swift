import HoldfastCore
import HoldfastRecords

/// Counts the services of each session, and those that wait for a host (C6).
struct ServiceCensus: Sendable {
    enum Group: Hashable, Sendable {
        case all
        /// The services that can start on the same hosts at the same time.
        case alike(Placement, dependencies: [Key])
        /// The instances of a template that are kept apart.
        case instances(of: Key)
    }

    /// The services of a group that each host has, and the number that no host has.
    struct Tally {
        var loads: [HostName: Int] = [:]
        var unclaimed = 0

        /// Returns the load up to which `loads` fill if the unclaimed services are spread evenly.
        ///
        /// It is rounded down, so that the remainder goes to different hosts. It always exceeds the
        /// lowest load.
        func level(of loads: [Int]) -> Int {
            let sorted = loads.sorted()
            var (sum, count) = (self.unclaimed, 0)
            for load in sorted where count == 0 || load < sum / count {
                sum += load
                count += 1
            }
            return max(sum / max(count, 1), (sorted.first ?? 0) + 1)
        }
    }

    /// The number of services by session, which is `nil` for those that any host may claim now.
    private var counts: [Group: [SessionID?: Int]] = [:]

    /// Returns the groups in which a job counts.
    ///
    /// There are none for ticks, tasks and attached runs, which are short.
    static func groups(of key: Key, _ record: KeyRecord) -> [Group] {
        guard record.shouldRun, let spec = record.job?.spec, spec.schedule == nil, spec.task == nil,
            spec.plan.attachSecret == nil
        else { return [] }
        return [.all, .alike(spec.placement, dependencies: spec.dependencies)]
            + (spec.placement.spreadTemplate(of: key).map { [.instances(of: $0)] } ?? [])
    }

    /// Counts a record, or stops counting it if `change` is -1.
    mutating func add(_ key: Key, _ record: KeyRecord, _ change: Int) {
        let groups = Self.groups(of: key, record)
        guard !groups.isEmpty else { return }
        let session = record.holder?.session ?? record.restartSession
        guard session != nil || record.delay == .zero else { return }
        for group in groups {
            let count = (self.counts[group]?[session] ?? 0) + change
            self.counts[group, default: [:]][session] = count == 0 ? nil : count
            if self.counts[group]?.isEmpty == true { self.counts[group] = nil }
        }
    }

    /// Returns the tally of a group, in which the services of an ended session are unclaimed.
    func tally(of group: Group, isOver: (SessionID) -> Bool) -> Tally {
        var tally = Tally()
        for (session, count) in self.counts[group] ?? [:] {
            if let session, !isOver(session) {
                tally.loads[session.host, default: 0] += count
            } else {
                tally.unclaimed += count
            }
        }
        return tally
    }
}
