package import HoldfastCore

/// Computes the order in which hosts try to claim a key (C6).
///
/// The order is only a preference, and gives no host a right to the key.
package enum PlacementOrder {
    /// A host that could run a job.
    package struct Candidate: Hashable, Sendable {
        package var host: HostName
        /// The host's labels, without the implicit label `host`.
        package var labels: [Label]

        package init(host: HostName, labels: [Label]) {
            self.host = host
            self.labels = labels
        }

        /// The label that a host publishes while one of its disks does not respond (D6).
        package static let failedDiskLabel = Label(name: "disk-stalled", value: "true")

        package var hasFailedDisk: Bool {
            !self.labels.isEmpty && self.labels.contains(Self.failedDiskLabel)
        }

        /// The label of a host whose guard runs as root without cgroups, unless it accepts that (G33).
        package static let noCgroupsLabel = Label(name: "no-cgroups", value: "true")

        package var lacksCgroups: Bool {
            !self.labels.isEmpty && self.labels.contains(Self.noCgroupsLabel)
        }

        /// The host's zone, which is the same for all hosts without that label.
        package var zone: ByteEqualString {
            ByteEqualString(self.labels.first { $0.name == "zone" }?.value ?? "")
        }
    }

    /// Returns at most `limit` eligible hosts, best first.
    ///
    /// All hosts compute the same order from the same input.
    ///
    /// The criteria are, in descending priority:
    ///
    /// 1. Whether the host is the destination of a move.
    /// 2. Whether the job avoids the host because it keeps failing there (C15). Avoided hosts take
    ///    turns: the one whose last failure is oldest ranks first among them.
    /// 3. The number of preferred labels that the host has. A host whose disk has failed is below all.
    /// 4. The host of the last run. It ranks first, so that a restart keeps its caches. It ranks
    ///    last if it failed to launch the job, was lost or handed the job over. Unless
    ///    `staysAfterFailure` is set, hosts with failures rank lower still, and take turns.
    /// 5. A rendezvous hash (Thaler and Ravishankar, 1998).
    package static func order(
        _ candidates: [Candidate], for key: Key, placement: Placement, lastOutcome: RunOutcome?,
        destination: HostName? = nil, failures: JobFailuresByHost = JobFailuresByHost(),
        staysAfterFailure: Bool = true, limit: Int = .max
    ) -> [HostName] {
        Self.tiers(
            candidates, for: key, placement: placement, lastOutcome: lastOutcome,
            destination: destination, failures: failures, staysAfterFailure: staysAfterFailure,
            limit: limit
        ).tiers.flatMap(\.self)
    }

    /// Returns the hosts of `order` in groups, within which only the hash decides.
    static func tiers(
        _ candidates: [Candidate], for key: Key, placement: Placement, lastOutcome: RunOutcome?,
        destination: HostName?, failures: JobFailuresByHost, staysAfterFailure: Bool, limit: Int
    ) -> (tiers: [[HostName]], omitted: Int) {
        // An instance should return to a host that was lost, and not join its sibling.
        let isHostLost =
            lastOutcome?.termination == .lost
            || [.hostShutdown, .fenced].contains(lastOutcome?.cause)
        let lastOutcome = placement.spread != .none && isHostLost ? nil : lastOutcome
        let isPlain = placement.admitsAll(candidates) && placement.prefer.isEmpty
        let hashes = StableHash.Prefix(key.text)
        var ranks: [Rank] = []
        ranks.reserveCapacity(candidates.count)
        for index in candidates.indices
        where isPlain || Self.isEligible(candidates[index], placement) {
            let host = candidates[index].host
            // The penalty is negative, and lowest for the latest failure.
            let penalty = failures.entries.firstIndex { $0.host == host }.map { -1 - $0 }
            let group = (
                host == destination
                    ? 1 : penalty != nil && failures.avoids(host) ? penalty ?? 0 : 0,
                Self.preference(for: candidates[index], placement),
                (staysAfterFailure ? nil : penalty) ?? Self.affinity(of: host, lastOutcome)
            )
            ranks.append(Rank(group: group, hash: hashes.hash(host.text), index: index))
        }
        func precedes(_ left: Rank, _ right: Rank) -> Bool {
            guard left.group == right.group else { return left.group > right.group }
            guard left.hash == right.hash else { return left.hash > right.hash }
            return candidates[left.index].host > candidates[right.index].host
        }
        var best = ranks.prefix(limit).sorted(by: precedes)
        for rank in ranks.dropFirst(limit) where precedes(rank, best[limit - 1]) {
            best.removeLast()
            best.insert(rank, at: best.lastIndex { precedes($0, rank) }.map { $0 + 1 } ?? 0)
        }
        var tiers: [[HostName]] = []
        var group = (Int.max, 0, 0)
        for rank in best {
            if rank.group != group { tiers.append([]) }
            tiers[tiers.count - 1].append(candidates[rank.index].host)
            group = rank.group
        }
        return (tiers, ranks.count { $0.group == group } - (tiers.last?.count ?? 0))
    }

    /// The position of a candidate in an order.
    private struct Rank {
        /// The criteria before the hash.
        var group: (Int, Int, Int)
        var hash: UInt64
        var index: Int
    }

    /// Returns the candidates that have more of a job's preferred labels than `host`.
    package static func hosts(
        preferredTo host: HostName, among candidates: [Candidate], _ placement: Placement
    ) -> Set<HostName> {
        let own =
            candidates.first { $0.host == host }.map { Self.preference(for: $0, placement) } ?? 0
        return Set(candidates.lazy.filter { Self.preference(for: $0, placement) > own }.map(\.host))
    }

    /// Returns how many of a job's preferred labels the candidate has, or -1 if its disk has failed.
    static func preference(for candidate: Candidate, _ placement: Placement) -> Int {
        candidate.hasFailedDisk ? -1 : placement.prefer.count { Self.hasLabel(candidate, $0) }
    }

    static func affinity(of host: HostName, _ last: RunOutcome?) -> Int {
        guard let last, last.session.host == host else { return 1 }
        switch last.termination {
        case .exited, .signalled:
            return [.hostShutdown, .fenced, .moved].contains(last.cause) ? 0 : 2
        case .launchFailed, .refused, .lost: return 0
        case .neverStarted: return last.cause == .spontaneous ? 0 : 1
        }
    }

    /// Returns whether the candidate matches a job, and can contain it (G33).
    package static func isEligible(_ candidate: Candidate, _ placement: Placement) -> Bool {
        !candidate.lacksCgroups && Self.matches(candidate, placement)
    }

    /// Returns whether the candidate has all the labels that a job requires, and can have its address.
    private static func matches(_ candidate: Candidate, _ placement: Placement) -> Bool {
        let hasLabels = placement.require.allSatisfy { label in
            if Self.hasLabel(candidate, label) { return true }
            return label.name == "host" && placement.requiredHosts.contains(candidate.host.text)
        }
        guard hasLabels, !placement.addresses.isEmpty else { return hasLabels }
        return AddressOffer(candidate.labels).refusal(of: placement.addresses) == nil
    }

    /// Returns why none of the hosts that are up is eligible for a job, or `nil` if one is.
    package static func obstacle(to placement: Placement, among hosts: [Candidate]) -> String? {
        guard !placement.admitsAll(hosts),
            !hosts.contains(where: { Self.isEligible($0, placement) })
        else { return nil }
        if let reason = Self.cgroupObstacle(to: placement, among: hosts) { return reason }
        let matching = hosts.filter { Self.isEligible($0, Placement(require: placement.require)) }
        guard let first = matching.first,
            let refusal = AddressOffer(first.labels).refusal(of: placement.addresses)
        else {
            let labels = placement.require.map { "\($0.name)=\($0.value)" }.joined(separator: ", ")
            return "no host that is up and runs jobs matches"
                + (labels.isEmpty ? "" : " 'hosts.require' (\(labels))")
        }
        return "no host that is up can have its 'address' (on \(first.host), \(refusal))"
    }

    /// Returns a reason if some of the hosts match a job, and none of those has cgroups.
    package static func cgroupObstacle(to placement: Placement, among hosts: [Candidate]) -> String?
    {
        let matching = hosts.filter { Self.matches($0, placement) }
        guard let first = matching.first, matching.allSatisfy(\.lacksCgroups) else { return nil }
        return matching.count == 1
            ? "the only matching host that is up, \(first.host), has no cgroups"
            : "no matching host that is up has cgroups"
    }

    /// Returns whether drained hosts take work, because the others that could do it are down (C9).
    ///
    /// - Parameters:
    ///   - placement: The placement of the work.
    ///   - undrained: The hosts that are not drained, whether they are up or down.
    ///   - isUp: Returns whether a host is up.
    /// - Returns: `false` if every eligible host is drained.
    package static func needsDrainedHosts(
        _ placement: Placement, undrained: [Candidate], isUp: (HostName) -> Bool
    ) -> Bool {
        let eligible = undrained.filter { Self.isEligible($0, placement) }
        // mutant c9DrainedHostIsLastResort: false
        return !eligible.isEmpty && !eligible.contains { isUp($0.host) }
    }

    private static func hasLabel(_ candidate: Candidate, _ label: Label) -> Bool {
        label == Label(name: "host", value: candidate.host.text)
            || candidate.labels.contains(label)
    }
}

extension Placement {
    /// Returns whether all of the hosts are eligible, for the price of one look at each.
    package func admitsAll(_ hosts: [PlacementOrder.Candidate]) -> Bool {
        self.isUnrestricted && !hosts.contains(where: \.lacksCgroups)
    }

    /// Returns the name of the template whose instances `key` is kept apart from, if there is one.
    package func spreadTemplate(of key: Key) -> Key? {
        self.spread == .none ? nil : key.template
    }
}

extension Key {
    /// The template of an instance, such as `worker@` for `worker@1`.
    package var template: Key? {
        self.text.unicodeScalars.firstIndex(of: "@").flatMap {
            try? Key(String(self.text.unicodeScalars[...$0]))
        }
    }
}
