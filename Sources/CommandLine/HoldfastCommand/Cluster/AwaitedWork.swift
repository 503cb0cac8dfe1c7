internal import HoldfastAPI

/// The ticks, tasks and one-time jobs for which `holdfast drain` waits (C9).
///
/// A drained host can still receive work, so only the work that was first found there counts, and
/// one tick of each job that follows it.
struct AwaitedWork {
    private let hosts: Set<String>
    /// The job from which the command runs, which cannot end before it.
    let ownKey: String?
    /// The ID of the awaited work of each key, or `nil` before the first listing.
    private var ids: [String: String]?

    init(on hosts: Set<String>, except ownKey: String?) {
        (self.hosts, self.ownKey) = (hosts, ownKey)
    }

    /// Returns the jobs of a new listing whose awaited work has not ended.
    mutating func unfinished(among keys: [KeyDocument]) -> [KeyDocument] {
        let busy = keys.filter { job in
            guard let work = job.work, self.hosts.contains(work.host) else { return false }
            return !([job.key] + work.follows).contains { $0 == self.ownKey }
        }
        var ids = self.ids ?? [:]
        for job in busy where ids[job.key] == nil {
            let isFollower = job.work?.follows.contains { ids[$0] != nil } == true
            if self.ids == nil || isFollower { ids[job.key] = job.work?.id }
        }
        self.ids = ids
        return busy.filter { self.ids?[$0.key] == $0.work?.id }
    }
}
