import HoldfastAPI
import HoldfastCore
import HoldfastNode
import HoldfastRecords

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
        return self.takenPort(of: jobs)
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
