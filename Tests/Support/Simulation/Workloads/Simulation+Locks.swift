package import HoldfastCore
package import HoldfastGuardCore
package import HoldfastNode
import HoldfastRecords

/// The simulated lock clients, which wait for locks, time out, hold them, release them and die.
///
/// After the grant, a lock holder is killed, frozen and lost like any other simulated process.
extension Simulation {
    /// The number of permits of each simulated lock.
    ///
    /// Locks do not share keys with jobs.
    static let permits: [UInt32] = [1, 1, 3]

    static func lockKey(_ index: Int) -> Key {
        guard let key = try? Key("lock-\(index)") else { preconditionFailure("a key's name") }
        return key
    }

    package static let lockKeys = Self.permits.indices.map(Self.lockKey(_:))

    mutating func drawLockRequests() {
        guard self.plan.lockRequests > 0 else { return }
        let modes = ProcessAttachmentMode.allCases.filter {
            self.settings.hasServers || $0 != .uncontained
        }
        for _ in 0..<self.drawCount(self.plan.lockRequests) {
            let index = self.random.below(Self.permits.count)
            self.requestLock(
                index, on: self.random.below(self.hosts.count),
                hold: self.random.pick(modes),
                waits: self.random.chance(0.9))
        }
    }

    /// Requests the lock with the given index for a new process on `host`.
    ///
    /// - Returns: The ID of the request, or `nil` if the host's agent is not running.
    @discardableResult
    package mutating func requestLock(
        _ index: Int, on host: Int, hold: ProcessAttachmentMode, waits: Bool = true,
        inside parentID: Int32? = nil
    ) -> LockID? {
        guard self.hosts[host].node != nil, !self.hosts[host].isStopped else { return nil }
        self.lastLockID += 1
        let id = self.lastLockID
        var request = LockRequest(
            key: Self.lockKeys[index], processID: Int32(truncatingIfNeeded: 10_000 + id),
            startTime: id, hold: hold,
            onDeadline: hold.isSingleProcess
                ? .kill : self.random.pick([.kill, .freeze, .stop]),
            permits: Self.permits[index], waits: waits)
        request.nonce = Self.lockNonce(id)
        if !id.isMultiple(of: 3) {
            request.owner = LockOwner(userID: 1000 + UInt32(id % 3), name: nil, isPrivileged: false)
        }
        request.requiresConfirmation = hold == .treeAfterGrant
        self.lockClients[id] = SimulatedLockClient(
            id: id, host: host, agentIncarnation: self.hosts[host].agentIncarnation,
            request: request, parentID: parentID)
        self.statistics.lockRequests += 1
        self.log(host, "client", "wants \(request.key) for process \(request.processID)")
        self.lockHistory.recordRequest(request, on: self.names[host], at: self.now - .zero)
        if !self.haveFaultsEnded, self.random.chance(0.3) {
            // The client will time out, or release a lock that only its process holds.
            self.queue.add(
                .lockClientActs(host, id), at: self.now + self.random.duration(upTo: .seconds(4)))
        }
        self.deliverToAgent(host, .lock(.requested(id, request)))
        return id
    }

    private static func lockNonce(_ id: LockID) -> Nonce { Nonce(high: .max, low: id) }

    mutating func handleLockUpdate(_ update: LockUpdate, for id: LockID, _ host: Int) {
        guard let client = self.lockClients[id], client.host == host,
            client.agentIncarnation == self.hosts[host].agentIncarnation
        else { return }
        self.log(
            host, "client", "process \(client.request.processID) receives: \(Self.text(update))")
        self.record(update, of: client)
        switch update {
        case .queued, .heldBySurvivor: break
        case .warned:
            // Some holders obey the warning.
            if id.isMultiple(of: 2) {
                self.queue.add(.lockClientActs(host, id), at: self.now + .milliseconds(100))
            }
        case .held(let nonce, let token, _):
            if self.settings.hasServers, !self.haveFaultsEnded, self.random.chance(0.2) {
                self.deliverToAgent(host, .lock(.breakRequested(client.request.key, token)))
            }
            self.statistics.lockGrants += 1
            self.lockClients[id]?.holding = nonce
            self.lockClients[id]?.grantingIncarnation = client.agentIncarnation
            if client.request.requiresConfirmation {
                // Some clients disconnect now, and their process continues without the lock.
                let leaves = id.isMultiple(of: 4)
                self.deliverToAgent(host, .lock(leaves ? .abandoned(id) : .confirmed(id)))
                if leaves { self.removeLockClient(id) }
            }
            guard client.request.hold.isSingleProcess else {
                // Some holders start a nested request, which may outlive them (C29).
                guard id.isMultiple(of: 2), !self.haveFaultsEnded else { return }
                return self.queue.add(
                    .lockClientActs(host, id),
                    at: self.now + self.random.duration(upTo: .milliseconds(200)))
            }
            let duration = self.random.duration(
                upTo: self.haveFaultsEnded ? .milliseconds(200) : .seconds(3))
            self.queue.add(.lockClientActs(host, id), at: self.now + duration)
        case .inside:
            if client.parentID == nil {
                self.checker.fail(.defect, "an unexpected nested hold of \(client.request.key)")
            }
            self.lockClients[id] = nil
        case .refused(let refusal):
            if case .busy = refusal, client.request.waits {
                self.checker.fail(.defect, "a waiting request was rejected as busy")
            }
            // A holder's command keeps running regardless of the agent's response. After an agent
            // restart, it may have lost the lock.
            if client.grantingIncarnation == client.agentIncarnation, refusal == .noQuorum {
                self.checker.fail(.defect, "a granted request was rejected")
            }
            self.lockClients[id]?.isRejected = true
            self.endLockClient(id)
        case .lost, .released:
            self.lockClients[id] = nil
        }
    }

    private mutating func record(_ update: LockUpdate, of client: SimulatedLockClient) {
        let now = self.now - .zero
        let nonce = client.holding ?? client.request.nonce
        switch update {
        case .queued:
            if let nonce { self.lockHistory.recordQueued(nonce, at: now) }
        case .held(let held, let token, _): self.lockHistory.recordGrant(held, token, at: now)
        case .heldBySurvivor, .warned: break
        case .refused(.busy):
            if let nonce { self.lockHistory.recordBusy(nonce, at: now) }
        case .released:
            if let nonce { self.lockHistory.recordRelease(nonce, at: now) }
        case .inside, .refused, .lost:
            if let nonce { self.lockHistory.recordLeaving(nonce, at: now) }
        }
    }

    /// Removes a client that has abandoned its lock request.
    private mutating func removeLockClient(_ id: LockID) {
        guard let client = self.lockClients.removeValue(forKey: id) else { return }
        if let nonce = client.holding ?? client.request.nonce {
            self.lockHistory.recordLeaving(nonce, at: self.now - .zero)
        }
    }

    private static func text(_ update: LockUpdate) -> String {
        switch update {
        case .queued(let ahead, _): "\(ahead) ahead"
        case .held(_, let token, _): "held under \(token)"
        case .heldBySurvivor(_, let processID): "still held by process \(processID)"
        case .inside(_, let token, _): "inside \(token)"
        case .refused(let refusal): "refused, \(refusal)"
        case .lost(let end): "lost, \(end)"
        case .warned(let reason): "warned, \(reason)"
        case .released: "released"
        }
    }

    /// Performs a client's next action.
    ///
    /// A waiter times out, a process tree starts a nested request, and a single-process holder
    /// releases the lock, disconnects or dies.
    mutating func stepLockClient(_ host: Int, _ id: LockID) {
        guard let client = self.lockClients[id], client.host == host else { return }
        guard client.holding != nil else { return self.endLockClient(id) }
        guard client.request.hold.isSingleProcess else {
            guard let index = Self.lockKeys.firstIndex(of: client.request.key) else { return }
            self.requestLock(
                index, on: host, hold: .treeImmediately, inside: client.request.processID)
            return
        }
        switch self.random.below(3) {
        case 0:
            if let nonce = client.holding {
                self.lockHistory.recordLeaving(nonce, at: self.now - .zero)
            }
            self.deliverToAgent(host, .lock(.releaseRequested(id)))
        // If the agent died before it noticed, an uncontained process would hold the lock forever.
        case 1 where client.request.hold != .uncontained:
            self.removeLockClient(id)
            self.deliverToAgent(host, .lock(.abandoned(id)))
        default: self.endLockClient(id)
        }
    }

    /// Terminates a lock client and its process.
    mutating func endLockClient(_ id: LockID) {
        guard let client = self.lockClients[id] else { return }
        self.removeLockClient(id)
        let host = client.host
        if let slot = self.slot(of: client) {
            if let name = self.hosts[host].slots[slot] {
                self.endLockHolder(host, name)
            } else {
                self.hosts[host].attachedPIDs[slot] = nil
                self.deliverToGuard(
                    host, .event(.attachment(.mainExited(slot: slot, isEmpty: true))))
            }
        }
        guard client.agentIncarnation == self.hosts[host].agentIncarnation else { return }
        self.deliverToAgent(host, .lock(.abandoned(id)))
    }

    private func slot(of client: SimulatedLockClient) -> Int? {
        self.hosts[client.host].attachedPIDs.filter { $0.value == client.request.processID }
            .keys.min()
    }

    /// Handles the lock clients of an agent that has died.
    ///
    /// Some waiters exit. Others retry with the next agent, even if the lock was granted without
    /// their knowledge. Some single-process holders reconnect.
    mutating func disconnectLockClients(_ host: Int) {
        for id in self.lockClients.keys.sorted() where self.lockClients[id]?.host == host {
            guard let client = self.lockClients[id] else { continue }
            guard client.holding != nil else {
                if client.request.hold.isSingleProcess, id.isMultiple(of: 2), !client.isRejected {
                    if let nonce = client.request.nonce {
                        self.lockHistory.recordAgentExit(nonce, at: self.now - .zero)
                    }
                    self.queue.add(
                        .lockClientReconnects(host, id), at: self.now + Self.reconnectDelay)
                } else {
                    self.endLockClient(id)
                }
                continue
            }
            // Nothing else would end the holding of an uncontained process.
            guard
                client.request.hold == .uncontained
                    || client.request.hold == .processOnly && self.random.chance(0.5)
            else {
                self.lockClients[id] = nil
                continue
            }
            self.queue.add(
                .lockClientReconnects(host, id),
                at: self.now + self.random.duration(upTo: .seconds(6)))
        }
    }

    private static let reconnectDelay = Duration.milliseconds(700)
    private static let reconnectLimit = 20

    mutating func reconnectLockClient(_ host: Int, _ id: LockID) {
        guard var client = self.lockClients[id] else { return }
        guard self.hosts[host].node != nil else {
            guard client.holding == nil || client.request.hold == .uncontained else {
                return self.lockClients[id] = nil
            }
            // A waiter tries to reach the next agent a limited number of times.
            guard client.failedReconnects < Self.reconnectLimit else {
                return self.endLockClient(id)
            }
            self.lockClients[id]?.failedReconnects += 1
            return self.queue.add(
                .lockClientReconnects(host, id), at: self.now + Self.reconnectDelay)
        }
        self.lockClients[id] = nil
        guard client.agentIncarnation != self.hosts[host].agentIncarnation else { return }
        self.lastLockID += 1
        client.id = self.lastLockID
        client.agentIncarnation = self.hosts[host].agentIncarnation
        client.failedReconnects = 0
        var request = client.request
        if let nonce = client.holding {
            request.resumes = nonce
        } else {
            request.earlierNonces += [request.nonce].compactMap(\.self)
            request.nonce = Self.lockNonce(client.id)
            client.request = request
            self.lockHistory.recordRequest(request, on: self.names[host], at: self.now - .zero)
        }
        self.lockClients[client.id] = client
        self.deliverToAgent(host, .lock(.requested(client.id, request)))
    }

    // MARK: Guard effects

    mutating func execute(_ effect: ProcessAttachmentEffect, _ host: Int) {
        switch effect {
        case .attach(let spec, let slot):
            let client = self.lockClients.values.first {
                $0.host == host && $0.request.processID == spec.processID
            }
            let isAlive = client != nil
            // The single-process holders stand for all holders that get no cgroup.
            let containment: Containment = spec.mode.isSingleProcess ? .group : .cgroup
            self.hosts[host].attachedContainments[slot] = containment
            self.hosts[host].attachedModes[slot] = spec.mode
            let parentSlot = self.hosts[host].attachedPIDs.filter { $0.value == client?.parentID }
                .keys.min()
            let enclosing = parentSlot.flatMap { self.hosts[host].guardProcess?.holding(in: $0) }
            self.hosts[host].enclosingTokens[slot] = enclosing?.token
            if let enclosing {
                self.step(host, .attachment(.insideHolder(slot: slot, enclosing.token)))
            }
            if isAlive {
                self.hosts[host].attachedPIDs[slot] = spec.processID
                self.hosts[host].attachedNonces[slot] = spec.attachment
            }
            self.step(
                host,
                .attachment(
                    isAlive
                        ? .attached(slot: slot, containment)
                        : .attachFailed(slot: slot, .processGone)))
        case .grant(let slot, let deadline): self.grant(host, slot, deadline)
        case .killChildren(let slot): self.step(host, .attachment(.childrenEnded(slot: slot)))
        }
    }

    private mutating func grant(_ host: Int, _ slot: Int, _ deadline: HoldfastCore.ClockReading) {
        let now = self.hosts[host].clock.read(at: self.now).clocks
        guard let live = self.hosts[host].guardProcess?.liveRuns.first(where: { $0.slot == slot }),
            // mutant g5RecheckedBeforeExec: true
            !now.hasReached(deadline)
        else { return self.step(host, .attachment(.grantFailed(slot: slot, .fenced))) }
        let containment = self.hosts[host].attachedContainments[slot] ?? .cgroup
        guard self.hosts[host].attachedPIDs[slot] != nil,
            self.hosts[host].attachedModes[slot] != .uncontained
        else {
            // The process has exited, or may execute at any time. Only the lock's history is checked.
            return self.step(host, .attachment(.granted(slot: slot, containment)))
        }
        let isNested = self.hosts[host].enclosingTokens[slot] == live.run.name.token
        let name =
            isNested
            ? InvariantChecker.name(ofProcess: live.run.processID, inside: live.run.name)
            : live.run.name
        self.hosts[host].slots[slot] = name
        let epoch = self.hosts[host].launchDeadline?.epoch ?? 0
        let lifetime =
            self.haveFaultsEnded
            ? Duration.milliseconds(200) : self.random.pick([.milliseconds(200), .seconds(3)])
        self.hosts[host].children[name] = SimulatedProcess(
            name: name, slot: slot, guardIncarnation: self.hosts[host].guardIncarnation,
            epoch: epoch,
            ignoresStop: self.random.chance(self.plan.ignoredStopSignals), exitCode: 0,
            hasSurvivor: false,
            isAttachment: true, lockNonce: self.hosts[host].attachedNonces[slot],
            remainingLifetime: self.random.duration(upTo: lifetime), status: .exited(code: 0))
        self.log(host, "child", "\(name) holds")
        let execution = InvariantChecker.Execution(host: host, name: name, epoch: epoch)
        if self.hasUndetectedPause(host) {
            self.resumeStale(execution)
        } else {
            self.checker.recordExecutionStart(execution, isLaunch: !isNested)
        }
        self.scheduleExit(host, name)
        self.step(host, .attachment(.granted(slot: slot, containment)))
    }

    /// Frees an attachment's slot.
    ///
    /// The process continues without the lock.
    mutating func releaseAttachment(_ host: Int, _ slot: Int) {
        if self.hosts[host].attachedModes.removeValue(forKey: slot) == .uncontained,
            self.hosts[host].attachedPIDs[slot] != nil,
            let nonce = self.hosts[host].attachedNonces[slot]
        {
            self.lockHistory.recordLeaving(nonce, at: self.now - .zero)
        }
        guard self.hosts[host].attachedPIDs.removeValue(forKey: slot) != nil,
            let name = self.hosts[host].slots[slot]
        else { return }
        self.removeChild(host, name)
    }

    // MARK: Linearizability

    /// The maximum number of search steps per lock.
    private static let lockSearchLimit = 50_000

    /// Adds the session closes and openings that were chosen in the current step to the lock
    /// history.
    mutating func recordSessionChanges() {
        for host in self.checker.newlyClosedHosts {
            self.lockHistory.recordSessionClosed(host, at: self.now - .zero)
        }
        for host in self.checker.newlyOpenedHosts { self.lockHistory.recordSessionOpened(host) }
        self.checker.newlyClosedHosts = []
        self.checker.newlyOpenedHosts = []
    }

    /// Checks that the responses to lock clients are linearizable (I4).
    mutating func checkLockHistories() {
        guard self.violation == nil else { return }
        let recorder = self.lockHistory.completeHistory()
        self.statistics.histories += recorder.keys.count
        for (key, verdict) in recorder.failures(
            by: LockHistory.Model(), stepLimit: Self.lockSearchLimit)
        {
            switch verdict {
            case .linearizable: break
            case .notLinearizable(let counterexample):
                self.checker.fail(
                    .linearizable, "no linearization exists for \(key):\n\(counterexample)")
            case .undecided: self.statistics.undecidedHistories += 1
            }
        }
    }

    // MARK: Convergence

    /// Returns the reason that a lock is not free after all requests have ended, or `nil` if it is
    /// free.
    package func convergenceProblem(ofLock key: Key) -> String? {
        if let stray = self.checker.executing[key.text]?.first {
            return "\(stray.name) still holds after its lifetime"
        }
        if let lock = self.chosen(key)?.lock {
            return "\(key) has \(lock.holders.count) holders and \(lock.waiters.count) waiters"
        }
        // A host that was removed from the cluster leaves its clients waiting.
        let waiting = self.lockClients.values.filter {
            $0.request.key == key && !$0.isRejected && self.isInCluster(self.hosts[$0.host])
        }
        return waiting.isEmpty ? nil : "\(waiting.count) still wait for \(key), which has no holder"
    }
}
