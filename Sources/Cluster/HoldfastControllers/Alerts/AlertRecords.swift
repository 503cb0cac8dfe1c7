package import HoldfastCore
import HoldfastRecords

/// A period in which the failures of a job, queue or cluster problem send no alerts.
///
/// It stays stored for a day after its end, because that end triggers a reminder.
package struct AlertSilence: Codable, Hashable, Sendable {
    /// How long a silence is stored after its end.
    package static let retention = Duration.seconds(86_400)

    /// The cluster time at which the silence ends, in milliseconds since 1970.
    package var until: Int64
    package var note: String

    package init(until: WallTime, note: String) {
        (self.until, self.note) = (until.milliseconds, note)
    }

    package var end: WallTime { WallTime(milliseconds: self.until) }
}

/// A problem that only the affected host can detect, and therefore reports to the voters.
package struct HostProblem: Codable, Hashable, Sendable {
    package var kind: ClusterAlerts.Problem
    /// A description of the problem and of its remedy, of at most 1,000 characters.
    package var text: String

    package init(_ kind: ClusterAlerts.Problem, _ text: String) {
        (self.kind, self.text) = (kind, String(text.unicodeScalars.prefix(1000)))
    }
}

/// The decoded values of the internal entries that alerts depend on.
package struct AlertRecords: Sendable {
    package private(set) var states: [Key: AlertState] = [:]
    package private(set) var silences: [Key: AlertSilence] = [:]
    /// The problems that each host has reported, by the host's name.
    private(set) var hostProblems: [Key: [HostProblem]] = [:]
    /// The keys of `states` that name cluster problems.
    private(set) var clusterKeys: Set<Key> = []

    /// Notes the new record of an entry, which is `nil` if the entry was evicted.
    mutating func update(_ entry: EntryID, _ record: EntryRecord?) {
        guard entry.bucket.isInternal, entry.bucket != .tasks else { return }
        let key = entry.key
        if entry.bucket == .alerts {
            self.states[key] = record?.decodeValue(AlertState.self)
            if self.states[key] != nil, ClusterAlerts.owns(key.text) {
                self.clusterKeys.insert(key)
            } else {
                self.clusterKeys.remove(key)
            }
        } else if entry.bucket == .silences {
            self.silences[key] = record?.decodeValue(AlertSilence.self)
        } else if entry.bucket == .hostProblems {
            self.hostProblems[key] = record?.decodeValue([HostProblem].self)
        }
    }

    /// Returns the end of the last silence that covers an alert, which may be in the past.
    func silenceEnd(of key: Key) -> WallTime? {
        guard !self.silences.isEmpty else { return nil }
        let keys = ClusterAlerts.owns(key.text) ? [key, ClusterAlerts.key] : [key]
        return keys.compactMap { self.silences[$0]?.end }.max()
    }
}
