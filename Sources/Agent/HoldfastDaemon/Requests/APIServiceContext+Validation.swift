import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastGuardCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastSpec

extension APIServiceContext {
    /// Returns the error for jobs that are valid individually but conflict with each other or with
    /// the cluster's state.
    ///
    /// The ports and addresses of the `dropped` jobs are free.
    func validationFailure(for jobs: [(Key, JobSpec)], dropping dropped: Set<Key> = [])
        -> APIFailure?
    {
        for (key, job) in jobs {
            var why = job.rejectionReason(for: key)
            if job.kind != .queue, self.node.cache.tasks[key]?.isDone == false {
                why = "a queue with this name still has tasks"
            }
            if let failure = self.templateConflict(of: key, job) { return failure }
            if let why {
                return APIFailure(
                    status: 409, summary: "cannot apply job '\(key)'", why: why,
                    next: "choose another job name; nothing was changed", exit: .badData)
            }
        }
        if let failure = self.outdatedHostFailure(for: jobs) { return failure }
        guard
            jobs.contains(where: { $1.port?.hasListener == true || !$1.placement.addresses.isEmpty }
            )
        else {
            return self.sequenceKindConflict(in: jobs)
        }
        // What an open deployment has staged is as good as taken.
        let cache = self.node.cache
        let keys = Set(jobs.map(\.0))
        let staged = cache.deployments.rows.filter(\.isOpen)
            .flatMap { cache.index.marks[$0.number]?.all ?? [] }.filter { !keys.contains($0) }
            .compactMap { key in cache.keys[key]?.record.mark?.target?.spec.map { (key, $0) } }
        let replaced = keys.union(dropped)
        return self.portConflict(of: jobs, staged, replacing: replaced)
            ?? self.addressConflict(of: jobs, staged, replacing: replaced)
            ?? self.sequenceKindConflict(in: jobs)
    }

    /// Returns an error if a stored template and a declared job would share a name (C38).
    private func templateConflict(of key: Key, _ job: JobSpec) -> APIFailure? {
        guard let name = key.template else { return nil }
        let (cache, why, target): (ClusterCache, String, Key)
        cache = self.node.cache
        if job.kind == .template {
            guard let other = cache.index.pools[name]?.all.first(where: { $0 != name }) else {
                return nil
            }
            why = "a stored template cannot have the instance '\(other)'"
            target = name
        } else if cache.keys[name]?.record.isTemplate == true, key != name {
            why = "the name belongs to the stored template '\(name)'"
            target = name
        } else if cache.keys[key]?.record.isTemplateKey == true {
            why = "it is a key of the deleted template '\(name)'"
            target = key
        } else {
            return nil
        }
        return APIFailure(
            status: 409, summary: "cannot apply job '\(key)'", why: why,
            next:
                "choose another name, or first run 'holdfast delete \(shell: target)'; nothing was changed",
            exit: .badData)
    }

    /// Returns an error if another host would ignore or reject a feature of this release.
    func upgradeFailure(_ summary: String, feature: String, until alternative: String? = nil)
        -> APIFailure?
    {
        self.node.cache.host(earlierThan: Version.text).map { host in
            APIFailure(
                status: 409, summary: summary,
                why:
                    "\(feature) needs Holdfast \(Version.text), and \(host) has an earlier version",
                next: "upgrade or remove that host" + (alternative.map { ", or \($0)" } ?? "")
                    + "; nothing was changed", exit: .badData)
        }
    }

    /// Returns an error if a job has a setting that the release of another host does not know.
    private func outdatedHostFailure(for jobs: [(Key, JobSpec)]) -> APIFailure? {
        for (key, job) in jobs {
            guard let setting = job.newestSetting else { continue }
            return self.upgradeFailure(
                "cannot apply job '\(key)'", feature: setting.name, until: setting.alternative)
        }
        return nil
    }

    /// Returns an error if a job cannot have its floating address in this cluster.
    ///
    /// Two concurrent requests can both pass, and the reservation then lets only one job run (C31).
    private func addressConflict(
        of jobs: [(Key, JobSpec)], _ staged: [(Key, JobSpec)], replacing keys: Set<Key>
    )
        -> APIFailure?
    {
        let wanted = jobs.flatMap { key, job in job.placement.addresses.map { (key, $0) } }
        guard !wanted.isEmpty else { return nil }
        let cache = self.node.cache
        var owners = Dictionary(
            cache.addresses.filter { !keys.contains($0.key) }.flatMap { key, list in
                list.map { ($0.bytes, key) }
            }
        ) { $1 }
        for (key, job) in staged {
            for address in job.placement.addresses { owners[address.bytes] = key }
        }
        for (key, address) in wanted {
            var why = ""
            var next = "choose another address"
            if let term = cache.configuration?.leaseDuration, term < Limits.addressLeaseDuration {
                why =
                    "the cluster's lease.term is \(DurationFormat.format(term)), and the kernel cannot "
                    + "remove an address that quickly"
                next =
                    "set 'lease.term' to at least \(DurationFormat.format(Limits.addressLeaseDuration)) on every host"
            } else if let host = cache.member(at: address) {
                why = "\(address.host) is the address of \(host)"
                next += ", or if a hook has left it there, remove it with 'ip address del'"
            } else if let other = owners.updateValue(key, forKey: address.bytes) {
                why = "job '\(other)' already uses \(address.host)"
                next += ", or first delete the other job"
            } else if owners.count > Limits.addressCount {
                why = "all jobs together can have at most \(Limits.addressCount) addresses"
                next = "reach the other jobs through 'port'"
            } else {
                continue
            }
            return APIFailure(
                status: 409, summary: "cannot apply job '\(key)'", why: why,
                next: next + "; nothing was changed",
                exit: .badData)
        }
        return nil
    }

    /// Returns an error if a job's `number` setting disagrees with the kind of its sequence, or
    /// with another job that uses the sequence (N12).
    private func sequenceKindConflict(in jobs: [(Key, JobSpec)]) -> APIFailure? {
        let numbered = jobs.compactMap { key, job in job.number.map { (key: key, number: $0) } }
        guard !numbered.isEmpty else { return nil }
        let cache = self.node.cache
        let others = cache.numberedKeys.subtracting(jobs.map(\.0)).sorted().compactMap { key in
            cache.keys[key]?.record.job?.spec.number.map { (key: key, number: $0) }
        }
        let first = Dictionary((others + numbered).map { ($0.number.sequence, $0) }) { old, _ in old
        }
        for (key, number) in numbered {
            let name = number.sequence
            let other = number.isAgreed ? "not agreed" : "agreed"
            let why: String
            if let kind = cache.kind(ofSequence: name) {
                guard (kind == .agreed) != number.isAgreed else { continue }
                why = "sequence '\(name)' is \(other)"
            } else if let user = first[name], user.number.isAgreed != number.isAgreed {
                why = "job '\(user.key)' uses sequence '\(name)' as \(other)"
            } else {
                continue
            }
            return APIFailure(
                status: 409, summary: "cannot apply job '\(key)'", why: why,
                next: "set 'number: {of: \(name), agreed: \(!number.isAgreed)}', or choose "
                    + "another sequence; nothing was changed", exit: .badData)
        }
        return nil
    }

    private func portConflict(
        of jobs: [(Key, JobSpec)], _ staged: [(Key, JobSpec)], replacing keys: Set<Key>
    ) -> APIFailure? {
        guard jobs.contains(where: { $0.1.port?.hasListener == true }) else { return nil }
        let cache = self.node.cache
        var owners: [ByteEqualString: Key] = [:]
        for (key, job) in staged {
            for name in job.port?.reservedNames ?? [] { owners[ByteEqualString(name)] = key }
        }
        var count = cache.portOwners.count + owners.keys.count { cache.portOwners[$0] == nil }
        var bytes = cache.portListBytes
        for (key, job) in jobs {
            count -= cache.ports[key]?.port.reservedNames.count ?? 0
            bytes -= cache.ports[key]?.listBytes(for: key) ?? 0
            bytes += PublishedPort(of: job)?.listBytes(for: key) ?? 0
        }
        for (key, name) in jobs.flatMap({ key, job in
            (job.port?.reservedNames ?? []).map { (key, $0) }
        }) {
            let other =
                owners.updateValue(key, forKey: ByteEqualString(name))
                ?? cache.portOwners[ByteEqualString(name)]?.first { !keys.contains($0) }
            count += 1
            guard other != nil || count > JobPortPeerMessage.maxPorts else { continue }
            return APIFailure(
                status: 409, summary: "cannot apply job '\(key)'",
                why: other.map { "job '\($0)' already uses \(name)" }
                    ?? "the cluster has reached its limit of \(JobPortPeerMessage.maxPorts) ports",
                next: (other == nil
                    ? "delete a job that has a port or socket, or omit 'listen' and connect by key"
                    : "choose another port or socket, or delete a job") + "; nothing was changed",
                exit: .badData)
        }
        guard bytes > JobPortPeerMessage.maxListBytes else { return nil }
        return APIFailure(
            status: 409, summary: "cannot add more sockets",
            why: "the job names, paths, users and groups of all ports and sockets would exceed "
                + "\(JobPortPeerMessage.maxListBytes / 1024) KiB",
            next: "use shorter names, or delete a job; nothing was changed", exit: .badData)
    }

}
