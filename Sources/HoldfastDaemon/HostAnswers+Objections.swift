import HoldfastAPI
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastSessions

extension HostAnswers {
    /// Why jobs can't be declared in this cluster, though each is right by itself.
    func objection(to jobs: [(Key, JobSpec)]) -> APIFailure? {
        for (key, job) in jobs {
            var why =
                key.text.hasPrefix(SlotTask.prefix)
                ? "keys that begin so belong to queues"
                : job.queue.flatMap { _ in QueuePolicy.objection(to: key) }
            if job.queue == nil, self.port.view.tasks[key]?.isDone == false {
                why = "a queue of this name still has tasks"
            }
            if let why {
                return APIFailure(
                    status: 409, what: "cannot declare '\(key)'", why: why,
                    next: "choose another key; nothing was changed", exit: .badData)
            }
        }
        return self.earlierRelease(than: jobs) ?? self.takenPort(of: jobs)
    }

    /// A field is used once every member can read it.
    private func earlierRelease(than jobs: [(Key, JobSpec)]) -> APIFailure? {
        // Releases before this one had no keys, so they are heard only where none is asked for.
        let (view, first) = (self.port.view, "0.2.0")
        guard self.facts.isInsecure,
            let (key, _) = jobs.first(where: { key, job in
                (!job.watch.isEmpty || job.port != nil || job.queue != nil
                    || job.logs.target == .journal) && view.keys[key]?.record.job?.spec != job
            }),
            let old = view.hosts.first(where: {
                $0 != self.facts.host
                    && !Version.isAtLeast(view.sessions[$0]?.record.details?.release ?? "", first)
            })
        else { return nil }
        return APIFailure(
            status: 409, what: "cannot declare '\(key)' yet",
            why:
                "alarms, ports, queues and the journal need release \(first), and \(old) is older, or away",
            next: "upgrade \(old), or remove it; nothing was changed", exit: .temporary)
    }

    private func takenPort(of jobs: [(Key, JobSpec)]) -> APIFailure? {
        guard jobs.contains(where: { $0.1.port != nil }) else { return nil }
        let keys = Set(jobs.map(\.0))
        var owners: [ExactText: Key] = [:]
        for (key, port) in self.port.view.ports where !keys.contains(key) {
            for name in port.names { owners[ExactText(name)] = key }
        }
        for (key, name) in jobs.flatMap({ key, job in (job.port?.names ?? []).map { (key, $0) } }) {
            let other = owners.updateValue(key, forKey: ExactText(name))
            guard other != nil || owners.count > PortFrame.portLimit else { continue }
            return APIFailure(
                status: 409, what: "cannot declare '\(key)'",
                why: other.map { "'\($0)' is reached at \(name) already" }
                    ?? "\(PortFrame.portLimit) ports are in use already",
                next: "choose another, or delete a job; nothing was changed", exit: .badData)
        }
        return nil
    }

}
