import HoldfastCore
import HoldfastEngine
import HoldfastPaxos
import HoldfastSessions

/// Acquires the head, and reads the rows.
extension ExternalStore {
    /// The number of rows in a page, before any attempt has failed.
    private static let pageLimit = 512

    /// The rows that have been read, which replace nothing until all of them are verified (V4).
    struct Listing: Sendable {
        var pages: [[RegisterRow]] = []
        var checksum: UInt64 = 0
        /// The key of a row that cannot be decoded.
        var unreadableKey: [UInt8]?
    }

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
        let head: StoreHead?
        switch Stored<StoreHead>(bytes) {
        case .present(let found): head = found
        case .absent: head = nil
        case .unreadable:
            self.promiser.isVoterReplaced = true
            let reason = "a newer version of Holdfast has written the head of the cluster's data"
            self.record(.failed(StoreError(reason, advice: "upgrade this host")), &outbox)
            return []
        }
        let clusters = [configuration.cluster, configuration.origin?.cluster]
        if let head {
            self.promiser.isVoterReplaced =
                !clusters.contains(head.cluster) || head.state == .diverged || head.nonce == 0
        }
        // V10: a marked head must be that of a predecessor, or this host must have marked it (R4).
        let isReplaceable = head.map {
            $0.state.isMarked
                && ($0.cluster == configuration.cluster
                    || $0.cluster == configuration.origin?.cluster
                    || $0.version < configuration.version || $0.voter == self.localVoter)
        }
        if context.isRecovering, isReplaceable ?? (bytes == nil) {
            self.swapForNewCluster(configuration, over: bytes, &outbox)
            return []
        }
        // A member may have begun a recovery, and failed before this host joined its cluster.
        let isUnfinished =
            head?.checksum == nil
            && context.members.contains { $0.acceptor == head?.voter.acceptor }
        guard let head,
            clusters.contains(head.cluster) || isUnfinished && head.version > configuration.version
        else {
            self.record(bytes == nil ? .empty : .foreign, &outbox)
            return []
        }
        // R13: a release replaces a living voter, but not the host of another release.
        let isDue = context.isEndingHold ? head.cluster == configuration.cluster : !hasAdvanced
        if self.isSalvagingIntactStore, context.isCollecting, isDue, head.nonce != 0 {
            self.mark(head, as: head.state == .diverged ? .diverged : .restored, outbox)
            return []
        }
        if head.state.isMarked {
            self.record(head.state == .incomplete ? .incomplete : .restored, &outbox)
            self.resumeRepairIfDue(head, context, &outbox)
            return []
        }
        if head.state == .uploading, head.voter != self.localVoter,
            outbox.now.clocks.voterElapsed(since: since) >= self.lease.leaseDuration * 2
        {
            // The other hosts may recover again without the uploader, which resumes if it returns.
            self.mark(head, as: .incomplete, outbox)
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
            // Only the voter can find out that this swap was given up (V14).
            if head.state == .loading, head.version > configuration.version, !context.isVoterSilent,
                configuration.voters != [self.localVoter]
            {
                self.record(.restored, &outbox)
                return []
            }
            // A standby has taken over the restored store, if the head has a voter that is unknown here.
            let hasForked =
                (head.state == .loading ? head.version : head.takeoverVersion) > self.watermark?
                .takeoverVersion ?? 0
                || head.version == configuration.version && configuration.voters != [head.voter]
            self.mark(
                head,
                as: hasForked && head.cluster == configuration.cluster ? .diverged : .restored,
                outbox)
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
        if head.state != .loading { self.failedTakeover = nil }
        let problem = self.failedTakeover?.problem
        self.record(!isListed && isAbandoned ? .notStandby : problem, &outbox)
        // Only renewals are missing, but an old primary also looks like this. Try another server first.
        guard exchange(&self.lastCommitNumber, with: head.commitNumber) <= head.commitNumber else {
            self.isConnectionSuspect = true
            return []
        }
        self.raiseWatermark(to: head.watermark)
        if hasAdvanced, head.state != .loading { self.promiser.hasSeenCommit = true }
        if hasAdvanced { self.removalReporters = [] }
        // V7: the store may be from before the removal, and its voter no longer asks this host for promises.
        let isRemoved = context.members.contains {
            self.removalReporters.contains($0.host)
                && (head.voter.acceptor == $0.acceptor || head.standbys.contains($0.acceptor))
        }
        if isListed, !isRemoved {
            self.takeOverIfDue(from: head, unchangedSince: since, hasAdvanced, context, &outbox)
        }
        // mutant v4ReadSwapProvesNothing: true
        guard head.state != .loading else { return [] }
        return [.configuration(head.configuration(like: configuration))]
    }

    /// Takes over from an earlier agent of this host whose repair was interrupted (V13).
    private mutating func resumeRepairIfDue(
        _ head: StoreHead, _ context: Context, _ outbox: inout Outbox
    ) {
        guard head.voter == self.localVoter, head.nonce != 0, head.state != .diverged,
            self.hasRows(of: head, context), context.mayTakeOver,
            self.hasAskedMembers(context, &outbox), let inquiry = self.inquiry
        else { return }
        guard head.state == .incomplete || inquiry.confirmed.isSuperset(of: head.standbys) else {
            for member in context.members where head.standbys.contains(member.acceptor) {
                outbox.send(.standbyPromiseRequest(attempt: inquiry.id), to: member.host)
            }
            return
        }
        self.swap(head, afterSilence: .zero, context, &outbox)
    }

    private mutating func mark(_ head: StoreHead, as state: StoreHead.State, _ outbox: Outbox) {
        var marked = head
        marked.state = state
        if head.state == .loading, state == .diverged { marked.recordTakeover(head.version) }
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
        guard head.cluster == known.cluster else {
            return head.cluster == known.origin?.cluster && self.watermark?.cluster == known.cluster
        }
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
        // The pause lets a living voter take its head back.
        let pause = self.failedTakeover.map { now.voterElapsed(since: $0.at) }
        guard context.mayTakeOver, pause.map({ $0 >= interval * 3 }) ?? true else { return }
        if head.state == .uploading {
            guard head.voter == self.localVoter else { return }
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
        let voters = Set([head.voter, context.configuration.voters[0]])
        let isOwn =
            head.state == .loading ? voters == [self.localVoter] : head.voter == self.localVoter
        let isUrgent = isOwn || isRequested
        // A healthy voter commits every h/2.
        guard isUrgent || context.isMember && silence >= interval * 2 / 3 else { return }
        // V7: a voter that has just committed knows of no loss.
        let hasJustCommitted =
            isRequested && hasAdvanced || isOwn && context.hasLease && context.hasLatestRows
        guard hasJustCommitted || self.hasAskedMembers(context, &outbox) else { return }
        // V7: only the voter may know that the store has lost commits, so it gets time to return.
        var wait = interval * (self.isAfterOutage ? 3 : 1)
        // V11: a voter that responds may be waiting for a slow commit.
        let isVoterAlive = voters.contains { voter in
            voter != self.localVoter && context.members.contains { $0.host == voter.host }
                && self.inquiry?.pending.contains(voter.host) == false
        }
        if isVoterAlive { wait = max(wait, self.callTimeout + interval * 2 / 5) }
        guard isUrgent || silence >= wait else { return }
        // mutant v14StandbyProvesCommit: false
        if isVoterAlive && !isUrgent,
            outbox.hasExpired(self.inquiry?.evidenceNanoseconds ?? .min / 2)
        {
            self.headCall = PendingCall(call: .trialWrite, created: now)
            return
        }
        self.swap(head, afterSilence: silence, context, &outbox)
    }

    /// Reads the head again if this host could commit in time, and otherwise asks again whether the voter lives.
    mutating func endTrial(succeeded: Bool, latency: Duration, _ outbox: Outbox) {
        self.headCall = nil
        guard succeeded, latency <= self.lease.leaseDuration / 4 else {
            self.inquiry = nil
            return
        }
        let end = outbox.deadline(after: self.lease.leaseDuration / 2)
        self.inquiry?.evidenceNanoseconds = end
        self.lastCallNanoseconds = .min / 2
    }

    private mutating func swap(
        _ head: StoreHead, afterSilence silence: Duration, _ context: Context,
        _ outbox: inout Outbox
    ) {
        self.inquiry = nil
        var next = head
        if head.state.isMarked {
            (next.version, next.checksum) = (max(head.version, context.newestVersion), nil)
        }
        // mutant v5VersionRisesByTwo: next.version + 1
        next.version = next.version + 2
        next.voter = self.localVoter
        let standbys = Set(head.standbys + [head.voter.acceptor]).subtracting([next.voter.acceptor])
        next.standbys = standbys.sorted()
        // M19: the store may have lost the commit that lengthened the leases.
        next.longestLeaseDuration = max(head.leaseBound, context.configuration.longestLeaseDuration)
        next.proposedLeaseDuration = nil
        next.nonce = outbox.randomness.next()
        next.state = .loading
        next.commitNumber += 1
        self.headCall = PendingCall(
            call: .commit(StoreCommit(expected: head.bytes, head: next.bytes)),
            result: Ownership(
                head: next, version: next.version, stage: .loading, standbys: standbys,
                silence: min(silence, self.lease.heartbeatInterval * 3 / 2),
                replacesOther: head.voter != self.localVoter
                    || head.state == .loading && context.configuration.voters != [self.localVoter],
                takeoverVersion: next.version),
            created: outbox.now.clocks)
    }

    /// Ends a takeover under whose version this host has not served, and never will.
    mutating func giveUpTakeover(because problem: StoreHealth.Problem?, _ outbox: inout Outbox) {
        self.resign()
        self.failedTakeover = (problem, outbox.now.clocks)
        if let problem { self.record(problem, &outbox) }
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
        if case .present(let head) = Stored<StoreHead>(self.observed?.bytes),
            head.state == .isolated
        {
            self.lastRescue = outbox.now.clocks
        }
        self.ownership = owned
        guard owned.stage == .creating else {
            self.startListing(outbox)
            return []
        }
        (self.listCall, self.failedTakeover) = (nil, nil)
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
        guard case .present(let head) = Stored<StoreHead>(bytes), head.state == .uploading,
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
        if case .present(let before) = Stored<StoreHead>(bytes), before.cluster == head.cluster {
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
        self.isSalvagingIntactStore = self.health(at: outbox.now.clocks)?.problem != .restored
        if self.ownership != nil || self.headCall?.result != nil {
            self.resign()
            self.isSalvagingIntactStore = true
        }
        self.startListing(outbox)
    }

    private mutating func startListing(_ outbox: Outbox) {
        self.listing = Listing()
        self.listCall = PendingCall(
            call: .list(after: [], limit: Self.pageLimit), created: outbox.now.clocks)
    }

    mutating func receivePage(
        _ result: Result<StoreResponse, StoreError>, _ context: Context?, _ outbox: inout Outbox
    ) -> [Output] {
        guard let context, let pending = self.listCall,
            case .list(let last, let limit) = pending.call
        else { return [] }
        let page: StoreResponse
        switch result {
        case .success(let success): page = success
        case .failure(let error):
            // The page may have been too large to arrive in time.
            self.listCall?.call = .list(after: last, limit: max(limit / 2, 8))
            return self.repeatPage(after: error, &outbox)
        }
        // V4: no commit changes the rows under this head, and a page from before it is stale.
        guard case .present(let head) = Stored<StoreHead>(page.head),
            self.ownership.map({ head.nonce == $0.head.nonce })
                ?? (self.isSalvagingIntactStore ? head.nonce == 0 : head.state.isMarked),
            // R13: of two releases, only the one whose mark has succeeded continues.
            // mutant r13OneRelease: true
            !context.isEndingHold || head.voter == self.localVoter
        else {
            // One such page may only be stale.
            self.isConnectionSuspect = pending.failureCount > 2
            let error = StoreError(
                "the store returns older data than this host has written",
                advice: "check that 'engine' leads to one store, and not to a lagging copy")
            return self.repeatPage(after: error, &outbox)
        }
        self.addToListing(page.rows)
        let isInVain = head.checksum == nil && self.ownership != nil
        if page.rows.count == limit, !isInVain, let last = page.rows.last?.key {
            self.listCall = PendingCall(
                call: .list(after: last, limit: limit), created: outbox.now.clocks)
            return []
        }
        self.listCall = nil
        // mutant v4ChecksumIsCompared: head.checksum != nil
        let isComplete = head.checksum == self.listing.checksum
        if isComplete, let key = self.listing.unreadableKey {
            let name = String(decoding: key.prefix(2 * Limits.keyBytes), as: UTF8.self)
            let reason =
                "cannot load the cluster's data: the row \(name.debugDescription) has an unknown format"
            outbox.warnOnce(reason, host: self.localVoter.host)
            self.giveUpTakeover(
                because: .failed(StoreError(reason, advice: "upgrade this host")), &outbox)
            return []
        }
        guard self.ownership == nil else { return self.endLoading(isComplete, context, &outbox) }
        let rows = exchange(&self.listing, with: Listing()).pages.joined()
        return [.salvaged(Array(rows), head, isComplete: isComplete)]
    }

    private mutating func addToListing(_ rows: [StoreRow]) {
        var page: [RegisterRow] = []
        for row in rows {
            guard let decoded = try? RegisterRow(row) else {
                self.listing.unreadableKey = row.key
                continue
            }
            page.append(decoded)
            if self.ownership != nil { self.queue.checksum.set(row, for: decoded.register) }
        }
        self.listing.pages.append(page)
        self.listing.checksum &+= rows.checksum
    }

    private mutating func repeatPage(after cause: StoreError, _ outbox: inout Outbox) -> [Output] {
        let error = StoreError(
            "cannot load the cluster's data: \(cause.reason)", advice: cause.advice)
        let lease = self.lease
        self.listCall?.error = error
        self.listCall?.scheduleRetry(lease, outbox)
        guard self.listCall?.failureCount ?? 0 > 8 else { return [] }
        outbox.warnOnce(error.reason, host: self.localVoter.host)
        if self.ownership != nil { self.giveUpTakeover(because: .failed(error), &outbox) }
        return []
    }

    /// Completes a takeover with the store's rows if they are complete, or else with the local ones.
    private mutating func endLoading(_ isComplete: Bool, _ context: Context, _ outbox: inout Outbox)
        -> [Output]
    {
        guard let owned = self.ownership, owned.version > context.newestVersion,
            !self.lacksKnownChange(owned.head), isComplete || self.hasRows(of: owned.head, context)
        else {
            let problem: StoreHealth.Problem =
                self.ownership?.head.checksum == nil ? .incomplete : .mismatched
            self.giveUpTakeover(because: isComplete ? nil : problem, &outbox)
            return []
        }
        self.failedTakeover = nil
        self.record(nil, &outbox)
        self.ownership?.stage = .acquired
        if !isComplete {
            self.listing = Listing()
            self.ownership?.loss = Loss(head: owned.head, start: outbox.now.clocks)
        }
        return [.configuration(owned.head.configuration(like: context.configuration)), .acquired]
    }
}
