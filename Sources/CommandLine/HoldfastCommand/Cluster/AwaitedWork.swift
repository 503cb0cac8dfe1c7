internal import HoldfastAPI

/// The ticks, tasks and one-time jobs for which `holdfast drain` waits (C9).
///
/// A drained host can still receive work, so only the work that was first found there counts.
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
        let busy = keys.filter {
            $0.key != self.ownKey && $0.work.map { self.hosts.contains($0.host) } == true
        }
        if self.ids == nil {
            self.ids = Dictionary(busy.map { ($0.key, $0.work?.id ?? "") }) { $1 }
        }
        return busy.filter { self.ids?[$0.key] == $0.work?.id }
    }
}
