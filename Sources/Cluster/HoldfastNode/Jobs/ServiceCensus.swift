import HoldfastCore
import HoldfastRecords
import HoldfastSessions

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

    private var tallies: [Group: Tally] = [:]
    /// The number of services of each session that is not known to have ended.
    private var counts: [HostName: [Epoch: [Group: Int]]] = [:]
    private var sessions: [HostName: SessionRecord] = [:]

    /// Returns the groups in which a job counts.
    static func groups(of key: Key, _ record: KeyRecord) -> [Group] {
        guard record.countsAsLoad, let spec = record.job?.spec else { return [] }
        return [.all, .alike(spec.placement, dependencies: spec.dependencies)]
            + (spec.placement.spreadTemplate(of: key).map { [.instances(of: $0)] } ?? [])
    }

    /// Counts a record, or stops counting it if `change` is -1.
    mutating func add(_ key: Key, _ record: KeyRecord, _ change: Int) {
        let groups = Self.groups(of: key, record)
        guard !groups.isEmpty else { return }
        let session = record.holder?.session ?? record.restartSession
        guard session != nil || record.delay == .zero else { return }
        guard let session, self.sessions[session.host]?.proves(closed: session.epoch) != true else {
            for group in groups { self.add(change, to: nil, in: group) }
            return
        }
        for group in groups {
            self.counts[session.host, default: [:]][session.epoch, default: [:]].add(
                change, to: group)
            self.add(change, to: session.host, in: group)
        }
    }

    /// Counts the services of a host's ended sessions as unclaimed.
    mutating func update(_ host: HostName, _ record: SessionRecord) {
        self.sessions[host] = record
        for (epoch, counts) in self.counts[host] ?? [:] where record.proves(closed: epoch) {
            self.counts[host]?[epoch] = nil
            for (group, count) in counts {
                self.add(count, to: nil, in: group)
                self.add(-count, to: host, in: group)
            }
        }
    }

    private mutating func add(_ change: Int, to host: HostName?, in group: Group) {
        var tally = self.tallies.removeValue(forKey: group) ?? Tally()
        if let host { tally.loads.add(change, to: host) } else { tally.unclaimed += change }
        if tally.unclaimed != 0 || !tally.loads.isEmpty { self.tallies[group] = tally }
    }

    func tally(of group: Group) -> Tally { self.tallies[group] ?? Tally() }
}

extension Dictionary where Value == Int {
    /// Changes a count, and removes it at zero.
    fileprivate mutating func add(_ change: Int, to key: Key) {
        let count = (self[key] ?? 0) + change
        self[key] = count == 0 ? nil : count
    }
}
