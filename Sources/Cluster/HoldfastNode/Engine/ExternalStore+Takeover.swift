import HoldfastCore
import HoldfastEngine
import HoldfastPaxos
import HoldfastSessions

/// Acquires the head, and reads the rows.
extension ExternalStore {
    /// The number of rows in a page, before any attempt has failed.
    private static let pageLimit = 512

    // MARK: Watching the head

    /// Handles a head that this process does not own.
    ///
    /// The head may be stale, so every conclusion is confirmed by a commit that compares it (V1).
    mutating func observe(_ bytes: [UInt8]?, _ context: Context, _ outbox: inout Outbox) -> [Output]
    {
        let isNew = self.observed.map { $0.bytes != bytes } ?? true
        let hasAdvanced = isNew && self.observed != nil
        let since = self.observed.flatMap { isNew ? nil : $0.since } ?? outbox.now.clocks
        if hasAdvanced { (self.isAfterOutage, self.inquiry) = (false, nil) }
        self.observed = (bytes, since)
        let configuration = context.configuration
        let head = bytes.flatMap { try? StoreHead(bytes: $0) }
        self.promiser.isVoterReplaced =
            head.map {
                $0.cluster != configuration.cluster || $0.state == .diverged
                    || $0.state == .restored && configuration.voters != [$0.voter]
            } ?? true
        // V10: a marked head must be that of a predecessor, or this host must have marked it (R4).
        let isReplaceable = head.map {
            $0.state.needsRecovery
                && ($0.cluster == configuration.cluster
                    || $0.cluster == configuration.origin?.cluster
                    || $0.version < configuration.version || $0.voter == self.localVoter)
        }
        if context.isRecovering, isReplaceable ?? (bytes == nil) {
            self.swapForNewCluster(configuration, over: bytes, &outbox)
            return []
        }
        guard let head,
            [configuration.cluster, configuration.origin?.cluster].contains(head.cluster)
        else {
            self.record(bytes == nil ? .empty : .foreign, &outbox)
            return []
        }
        if head.state.needsRecovery {
            self.record(.restored, &outbox)
            return []
        }
        if self.isSalvagingIntactStore, context.isCollecting, !hasAdvanced {
            self.mark(head, as: .restored, outbox)
            return []
        }
        // mutant v7OlderHeadIsMarked: false
        if self.isOlderThanKnown(head, context) {
            // A report of a later commit may only have overtaken the response.
            if hasAdvanced, head.cluster == configuration.cluster, self.lacksKnownChange(head),
                self.watermark?.includes(head.watermark) == true
            {
                self.record(nil, &outbox)
                return []
            }
            // A standby has taken over the restored store, if the head has a voter that is unknown here.
            let hasForked =
                head.takeoverVersion > self.watermark?.takeoverVersion ?? 0
                || head.version == configuration.version && configuration.voters != [head.voter]
            self.mark(head, as: hasForked ? .diverged : .restored, outbox)
            return []
        }
        guard head.cluster == configuration.cluster else {
            self.record(.foreign, &outbox)
            return []
        }
        // mutant v12OnlyStandbysTakeOver: true
        let isListed =
            head.voter == self.localVoter || head.standbys.contains(self.localVoter.acceptor)
        let isAbandoned = outbox.now.clocks.voterElapsed(since: since) >= self.lease.leaseDuration
        self.record(!isListed && isAbandoned ? .notStandby : nil, &outbox)
        // Only renewals are missing, but an old primary also looks like this. Try another server first.
        guard exchange(&self.lastCommitNumber, with: head.commitNumber) <= head.commitNumber else {
            self.isConnectionSuspect = true
            return []
        }
        self.raiseWatermark(to: head.watermark)
        if hasAdvanced { self.promiser.hasSeenCommit = true }
        if isListed {
            self.takeOverIfDue(from: head, unchangedSince: since, hasAdvanced, context, &outbox)
        }
        return [.configuration(head.configuration(like: configuration))]
    }

    private mutating func mark(_ head: StoreHead, as state: StoreHead.State, _ outbox: Outbox) {
        var marked = head
        marked.state = state
        // The voter and its standbys must not continue beside an operator's recovery.
        if self.distrustsStore || self.isSalvagingIntactStore {
            (marked.voter, marked.nonce) = (self.localVoter, 0)
        }
        self.headCall = PendingCall(
            call: .commit(StoreCommit(expected: head.bytes, head: marked.bytes)),
            created: outbox.now.clocks)
    }

    /// Returns whether this host has seen a later state of the store than `head` (V7).
    private func isOlderThanKnown(_ head: StoreHead, _ context: Context) -> Bool {
        let known = context.configuration
        // The head of the cluster from before a recovery.
        guard head.cluster == known.cluster else { return self.watermark?.cluster == known.cluster }
        return self.lacksKnownChange(head)
            || head.version + 1 < context.newestVersion
            || head.version == known.version && known.voters != [head.voter]
    }

    /// Asks the other members for their watermarks, and returns whether that is finished (V7).
    private mutating func hasAskedMembers(_ context: Context, _ outbox: inout Outbox) -> Bool {
        let inquiry =
            self.inquiry
            ?? Inquiry(
                id: outbox.nextID(), start: outbox.now.clocks,
                pending: Set(context.members.map(\.host)).subtracting([self.localVoter.host]))
        self.inquiry = inquiry
        for host in inquiry.pending.sorted() {
            outbox.send(.storeInquiry(attempt: inquiry.id), to: host)
        }
        return inquiry.pending.isEmpty
            || outbox.now.clocks.voterElapsed(since: inquiry.start)
                >= self.inquiryTimeout
    }

    var inquiryTimeout: Duration { self.lease.heartbeatInterval * 2 / 5 }

    /// Records a member's response to the inquiry, and reads the head at once after the last one.
    mutating func recordResponse(_ id: UInt64, of host: HostName) {
        guard self.inquiry?.id == id, self.inquiry?.pending.remove(host) != nil else { return }
        if self.inquiry?.pending.isEmpty == true { self.lastCallNanoseconds = .min / 2 }
    }

    private mutating func takeOverIfDue(
        from head: StoreHead, unchangedSince since: ClockReading, _ hasAdvanced: Bool,
        _ context: Context, _ outbox: inout Outbox
    ) {
        let now = outbox.now.clocks
        let (interval, silence) = (self.lease.heartbeatInterval, now.voterElapsed(since: since))
        guard !context.isDiskStalled else { return }
        if head.state == .uploading {
            guard head.voter == self.localVoter else {
                // The other hosts may recover again without the uploader, which resumes if it returns.
                guard silence >= self.lease.leaseDuration * 2 else { return }
                return self.mark(head, as: .diverged, outbox)
            }
            // An earlier agent of this host was interrupted, and has the only complete copy.
            return self.swapForNewCluster(context.configuration, over: head.bytes, &outbox)
        }
        // Each takeover postpones all failovers, so a fragmented cluster must settle on one voter.
        let rescuePause = self.lease.leaseDuration * 10
        let mayRescue = self.lastRescue.map { now.voterElapsed(since: $0) > rescuePause } ?? true
        let isRequested =
            context.isWillingToVote
            && (head.state == .leaving
                || head.state == .isolated && context.isVoterSilent && mayRescue)
        let isUrgent = head.voter == self.localVoter || isRequested
        // A healthy voter commits every h/2.
        guard isUrgent || context.isMember && silence >= interval * 2 / 3 else { return }
        // V7: a voter that has just committed knows of no loss.
        guard isRequested && hasAdvanced || self.hasAskedMembers(context, &outbox) else { return }
        // V7: only the voter may know that the store has lost commits, so it gets time to return.
        var wait = interval * (self.isAfterOutage ? 3 : 1)
        // V11: a voter that responds may be waiting for a slow commit.
        if context.members.contains(where: { $0.host == head.voter.host }),
            self.inquiry?.pending.contains(head.voter.host) == false
        {
            wait = max(wait, self.callTimeout + interval * 2 / 5)
        }
        guard isUrgent || silence >= wait else { return }
        self.inquiry = nil
        var next = head
        // mutant v5VersionRisesByTwo: head.version + 1
        next.version = head.version + 2
        next.voter = self.localVoter
        let standbys = Set(head.standbys + [head.voter.acceptor]).subtracting([next.voter.acceptor])
        next.standbys = standbys.sorted()
        // M19: the store may have lost the commit that lengthened the leases.
        next.longestLeaseDuration = max(
            head.longestLeaseDuration, context.configuration.longestLeaseDuration)
        next.nonce = outbox.randomness.next()
        next.state = .serving
        next.commitNumber += 1
        next.lastChange = next.commitNumber
        (next.takeoverVersion, next.takeoverCommit) = (next.version, next.commitNumber)
        self.headCall = PendingCall(
            call: .commit(StoreCommit(expected: head.bytes, head: next.bytes)),
            result: Ownership(
                head: next, version: next.version, stage: .acquired, standbys: standbys,
                silence: min(silence, interval * 3 / 2),
                replacesOther: head.voter != self.localVoter),
            created: now)
    }

    /// Handles the success of a swap.
    mutating func acquire(_ owned: Ownership, _ context: Context?, _ outbox: Outbox) -> [Output] {
        if let creation = self.creation.take() {
            self.ownership = owned
            return [.created(creation.configuration, creation.request)]
        }
        // Another host may already have taken over again.
        guard let context, owned.head.cluster == context.configuration.cluster,
            owned.version >= context.newestVersion
        else { return [] }
        if self.observed?.bytes.flatMap({ try? StoreHead(bytes: $0) })?.state == .isolated {
            self.lastRescue = outbox.now.clocks
        }
        self.ownership = owned
        self.listCall = nil
        self.raiseWatermark(to: owned.head.watermark)
        return [.configuration(owned.head.configuration(like: context.configuration)), .acquired]
    }

    // MARK: A new cluster (V10)

    /// Reserves the store for a cluster that does not exist yet.
    mutating func create(
        _ configuration: ClusterConfiguration, for request: RequestID, within timeout: Duration,
        _ outbox: inout Outbox
    ) {
        self.creation = Creation(
            configuration: configuration, request: request,
            deadlineNanoseconds: outbox.deadline(after: timeout))
        self.swapForNewCluster(configuration, over: nil, &outbox)
    }

    /// Handles a head that was found in the place of a new cluster.
    mutating func continueCreation(over bytes: [UInt8]?, _ outbox: inout Outbox) -> [Output] {
        guard let creation = self.creation else { return [] }
        // Only the remains of this host's own attempt may be replaced.
        guard let head = bytes.flatMap({ try? StoreHead(bytes: $0) }), head.state == .uploading,
            head.voter == self.localVoter
        else {
            self.creation = nil
            return [.notCreated(.foreign, creation.request)]
        }
        self.swapForNewCluster(creation.configuration, over: bytes, &outbox)
        return []
    }

    private mutating func swapForNewCluster(
        _ configuration: ClusterConfiguration, over bytes: [UInt8]?, _ outbox: inout Outbox
    ) {
        var head = StoreHead(
            cluster: configuration.cluster, version: configuration.version, voter: self.localVoter,
            nonce: outbox.randomness.next(), state: .uploading,
            leaseDuration: configuration.leaseDuration,
            longestLeaseDuration: configuration.longestLeaseDuration)
        // The numbers of an interrupted upload continue, because other hosts may have seen them.
        if let before = bytes.flatMap({ try? StoreHead(bytes: $0) }), before.cluster == head.cluster
        {
            head.commitNumber = before.commitNumber + 1
            head.lastChange = head.commitNumber
        }
        var commit = StoreCommit(expected: bytes, head: head.bytes)
        commit.deletesAllRows = true
        self.headCall = PendingCall(
            call: .commit(commit),
            result: Ownership(head: head, version: head.version, stage: .creating),
            created: outbox.now.clocks)
    }

    // MARK: Reading the rows

    /// Starts to read the rows for a recovery, which are accepted once the head is marked.
    mutating func startSalvage(_ outbox: Outbox) {
        self.isSalvagingIntactStore = self.health(at: outbox.now.clocks)?.problem == .notStandby
        self.startListing(outbox)
    }

    /// Starts to read all rows, either after a takeover or to salvage those of a restored store.
    mutating func startListing(_ outbox: Outbox) {
        self.ownership?.stage = .loading
        self.listCall = PendingCall(
            call: .list(after: [], limit: Self.pageLimit), created: outbox.now.clocks)
    }

    mutating func receivePage(_ result: Result<StoreResponse, StoreError>, _ outbox: inout Outbox)
        -> [Output]
    {
        guard let pending = self.listCall, case .list(let last, let limit) = pending.call else {
            return []
        }
        do throws(StoreError) {
            let page = try result.get()
            let head = page.head.flatMap { try? StoreHead(bytes: $0) }
            // V4: the rows do not change under this head, and a page from before it is stale.
            // mutant v4PageFollowsSwap: head != nil
            let isCurrent =
                self.ownership.map { head?.nonce == $0.head.nonce }
                ?? (head?.state.needsRecovery == true)
            guard isCurrent, let head else {
                // One such page may only be stale.
                self.isConnectionSuspect = pending.failureCount > 2
                self.listCall?.error = StoreError(
                    "the store returns older data than this host has written",
                    advice: "check that 'engine' leads to one store, and not to a lagging copy")
                let lease = self.lease
                self.listCall?.scheduleRetry(lease, outbox)
                return []
            }
            let rows = try Self.decode(page.rows)
            let isLast = rows.count < limit
            self.listCall = page.rows.last.flatMap {
                isLast
                    ? nil
                    : PendingCall(
                        call: .list(after: $0.key, limit: limit), created: outbox.now.clocks)
            }
            guard let owned = self.ownership else { return [.salvaged(rows, head, isLast: isLast)] }
            if isLast { self.ownership?.stage = .loaded }
            return [.loaded(rows, owned.head, isLast: isLast)]
        } catch {
            outbox.warnOnce(
                "cannot load the cluster's data: \(error.reason)", host: self.localVoter.host)
            self.listCall?.error = StoreError(
                "cannot load the cluster's data: \(error.reason)", advice: error.advice)
            // The page may have been too large to arrive in time.
            self.listCall?.call = .list(after: last, limit: max(limit / 2, 8))
            let lease = self.lease
            self.listCall?.scheduleRetry(lease, outbox)
            return []
        }
    }

    private static func decode(_ rows: [StoreRow]) throws(StoreError) -> [RegisterRow] {
        try rows.map { row throws(StoreError) in
            guard let decoded = try? RegisterRow(row) else {
                let name = String(decoding: row.key.prefix(2 * Limits.keyBytes), as: UTF8.self)
                throw StoreError(
                    "the row \(name.debugDescription) has an unknown format",
                    advice: "upgrade this host")
            }
            return decoded
        }
    }
}
