import CCap
import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux

/// Runs the steps of an attachment that a user could block in helper processes (G12, G13).
extension GuardLoop {
    /// How long a helper process may run before it is killed.
    private static let helperTimeout = Duration.seconds(10)
    /// The minimum interval between log messages about failed cgroup moves, which users can provoke
    /// at any rate.
    private static let moveFailureLogInterval = Duration.seconds(60)

    /// The first byte of a helper process's reply.
    ///
    /// The token of the enclosing holder, or 0, follows in decimal, and then a space and a text.
    private enum Reply: UInt8 {
        case processGone
        case notPermitted
        /// The process was not moved to a cgroup.
        ///
        /// The error text follows if a move failed.
        case notMoved
        /// The process has a cgroup of its own.
        ///
        /// The cgroup's directory follows, and the packet carries its descriptor.
        case moved
    }

    var lockCgroups: LockCgroups { LockCgroups(socketPath: self.setup.options.socketPath) }

    // MARK: - On the guard's thread

    /// Passes an attachment request to the state machine, after a helper process has prepared it if
    /// necessary.
    func submit(_ request: ProcessAttachmentRequest) {
        let target = self.targetPID(of: request)
        guard let key = self.preparations.waiting[request.nonce] ?? target else {
            return self.dispatch(request, nil)
        }
        guard self.preparations.pending[key] == nil else {
            guard self.preparations.queuedCount < Limits.queuedGuardFrameCount else {
                return self.disconnectAgent()
            }
            self.preparations.pending[key]?.queue.append(request)
            self.preparations.waiting[request.nonce] = key
            self.preparations.queuedCount += 1
            return
        }
        if case .attach(let spec) = request, spec.mode == .processOnly,
            let result = self.prepareVerified(spec)
        {
            return self.dispatch(request, result)
        }
        do {
            try self.startPreparation(request, of: key)
        } catch {
            self.dispatch(request, .refused(error.errorNumber == 3 ? .processGone : .tooMany))
        }
    }

    /// Returns the PID that a helper process must inspect or move, or `nil` if the request needs no
    /// helper.
    private func targetPID(of request: ProcessAttachmentRequest) -> Int32? {
        switch request {
        case .attach(let spec):
            let isNew = self.attachedChild(spec.attachment) == nil
            return isNew && self.preparations.pending.count < Limits.runCount ? spec.processID : nil
        case .grant(let nonce, _, _):
            guard let existing = self.attachedChild(nonce),
                existing.attachment?.mode == .treeAfterGrant,
                existing.isAttachedWithoutCgroup,
                existing.attachment?.isHeld == false, self.strategy.containment == .cgroup
            else { return nil }
            return existing.processID
        case .detach, .evict, .abandonWork: return nil
        }
    }

    private func attachedChild(_ nonce: Nonce) -> SupervisedProcessTree? {
        self.machine.slot(of: nonce).flatMap(self.child)
    }

    private func startPreparation(
        _ request: ProcessAttachmentRequest, of processID: Int32
    ) throws(SystemCallFailure) {
        var pidfd = self.attachedChild(request.nonce)?.pidfd
        if pidfd == nil { pidfd = try ProcStat.openPidFD(processID) }
        guard let pidfd else { return }
        self.launchCount += 1
        let name = LockCgroups.name(self.tag, number: self.launchCount)
        let helper = try HelperProcess(keeping: pidfd.rawValue) { socket in
            self.prepare(request, processID, pidfd, groupName: name, replyingTo: socket)
        }
        self.helpers.insert(helper.processID)
        try self.poller.add(
            helper.socket.fileDescriptor, EventSource.data(.helper, slot: Int(processID)))
        self.preparations.pending[processID] = PendingProcessAttachments.Pending(
            helper: helper, pidfd: pidfd, number: self.launchCount,
            deadline: Clocks.read().advanced(by: Self.helperTimeout), request: request)
        self.preparations.waiting[request.nonce] = processID
        self.scheduleTimeoutCheck()
    }

    /// Handles the reply of a helper process, or its exit without a reply.
    func finishPreparation(of processID: Int32) {
        guard let pending = self.preparations.pending[processID] else { return }
        switch pending.helper.socket.receive() {
        case .wouldBlock: return
        case .closed, .failed: self.finishPreparation(of: processID, nil)
        case .packet(let bytes, let attached):
            self.finishPreparation(of: processID, self.decode(bytes, attached, pending))
        }
    }

    /// Kills the helper processes that have timed out, so that the requests queued behind them get
    /// a response.
    func expirePreparations() {
        let now = Clocks.read()
        for (processID, pending) in self.preparations.pending
        where now.hasReached(pending.deadline) {
            GuardLog.write(
                "timed out inspecting a process that requested a lock", ["pid": "\(processID)"])
            if self.helpers.contains(pending.helper.processID) { pending.helper.kill() }
            self.finishPreparation(of: processID, nil)
        }
        self.forgetUnusedVerified()
        if !self.preparations.pending.isEmpty || !self.verifiedProcesses.isEmpty {
            self.scheduleTimeoutCheck()
        }
    }

    /// Passes a prepared request to the state machine, and resubmits the requests queued behind it.
    ///
    /// - Parameters:
    ///   - processID: The process that the helper worked on.
    ///   - result: The helper's result, or `nil` if it did not finish.
    private func finishPreparation(of processID: Int32, _ result: PendingProcessAttachments.Result?)
    {
        guard let pending = self.preparations.pending.removeValue(forKey: processID) else { return }
        self.poller.remove(pending.helper.socket.fileDescriptor)
        let queue = pending.queue
        self.preparations.queuedCount -= queue.count
        for request in [pending.request].compactMap({ $0 }) + queue {
            self.preparations.waiting[request.nonce] = nil
        }
        if result == nil {
            self.releaseLockCgroup(named: LockCgroups.name(self.tag, number: pending.number))
        }
        if case .attach(let spec)? = pending.request, spec.mode == .processOnly,
            case .ready(let pidfd, let cgroup, _)? = result
        {
            self.verifiedProcesses.insert(spec, pidfd: pidfd, cgroup: cgroup)
        }
        let connectionID = self.connectionID
        if let request = pending.request {
            self.dispatch(request, result ?? .refused(.notPermitted))
        } else if case .ready(_, let cgroup?, _)? = result {
            self.releaseLockCgroup(cgroup)
        }
        for request in queue where self.connectionID == connectionID { self.submit(request) }
    }

    private func decode(
        _ bytes: [UInt8], _ attached: OwnedDescriptor?, _ pending: PendingProcessAttachments.Pending
    ) -> PendingProcessAttachments.Result? {
        let digits = bytes.dropFirst().prefix { $0 != UInt8(ascii: " ") }
        let token = Token(String(decoding: digits, as: UTF8.self)).flatMap { $0 > 0 ? $0 : nil }
        let text = String(decoding: bytes.dropFirst(digits.count + 2), as: UTF8.self)
        switch bytes.first.flatMap(Reply.init) {
        case nil: return nil
        case .processGone: return .refused(.processGone)
        case .notPermitted: return .refused(.notPermitted)
        case .notMoved:
            let now = Clocks.read()
            if !text.isEmpty, self.preparations.nextLogTime.map(now.hasReached) ?? true {
                self.preparations.nextLogTime = now.advanced(by: Self.moveFailureLogInterval)
                GuardLog.write("cannot move a lock holder into a cgroup", ["error": text])
            }
            return .ready(pidfd: pending.pidfd, nil, inside: token)
        case .moved:
            guard let group = attached?.take().flatMap({ try? Cgroup.inherit($0) }) else {
                return nil
            }
            let cgroup = ChildCgroup(
                name: LockCgroups.name(self.tag, number: pending.number),
                launchNumber: Int32(truncatingIfNeeded: pending.number), group: group,
                path: text)
            return .ready(pidfd: pending.pidfd, cgroup, inside: token)
        }
    }

    private func dispatch(
        _ request: ProcessAttachmentRequest, _ result: PendingProcessAttachments.Result?
    ) {
        self.preparations.result = result
        if case .detach(let nonce, kills: false) = request, self.isExiting(nonce) {
            // The exit closed the connection, so this is not a release by a program (G26).
            return self.dispatch(.attachment(.detach(nonce, kills: true)))
        }
        self.dispatch(.attachment(request))
        // The result is still unconsumed if the state machine rejected the request.
        if case .ready(_, let cgroup?, _) = self.preparations.popResult() {
            self.releaseLockCgroup(cgroup)
        }
    }

    /// Returns whether the holder of a single-process lock is exiting.
    private func isExiting(_ nonce: Nonce) -> Bool {
        guard let child = self.attachedChild(nonce), child.attachment?.mode == .processOnly,
            child.cgroup.group != nil
        else { return false }
        // A process loses its memory before its descriptors close.
        return !ProcStat.hasMemory(child.processID) || ProcStat.hasExited(child.pidfd)
    }

    /// Moves the processes of an attachment back to their original cgroup, where they keep running
    /// without the lock.
    ///
    /// A cgroup that is kept for other locks of the same process becomes idle instead (G26).
    func releaseLockCgroup(_ cgroup: ChildCgroup) {
        guard cgroup.group != nil else { return }
        let slots = self.attachments(in: cgroup)
        let isKept = self.verifiedProcesses.entries.values.contains {
            $0.cgroup?.launchNumber == cgroup.launchNumber
        }
        if slots.isEmpty, !isKept {
            self.releaseLockCgroup(named: cgroup.name)
        } else if !slots.contains(where: { self.children[$0]?.attachment?.isHeld == true }) {
            self.lockCgroups.markIdle(cgroup.name)
        }
    }

    private func releaseLockCgroup(named name: String) {
        self.lockCgroups.markReleased(name)
        self.releasedCgroups.append(name)
    }

    /// Starts a helper for each released cgroup.
    ///
    /// This is the last step of a turn, so that the agent does not wait for the forks.
    func removeReleasedCgroups() {
        for name in exchange(&self.releasedCgroups, with: []) {
            self.runInHelper { self.lockCgroups.release(name) }
        }
    }

    /// Releases the cgroups of requests that were still unanswered when the guard re-executed
    /// itself.
    func releaseUnusedLockCgroups() {
        let (groups, tag, count) = (self.lockCgroups, self.tag, self.launchCount)
        self.runInHelper {
            let live = Set(self.children.compactMap { $0?.cgroup.name })
            groups.releaseAll { name, _ in
                guard let number = name.split(separator: ".").last.flatMap({ UInt32($0) }) else {
                    return true
                }
                return number > count || live.contains(name)
                    || name != LockCgroups.name(tag, number: number)
            }
        }
    }

    /// Runs cleanup work in a helper process.
    ///
    /// If no helper can be started, the next guard does the cleanup.
    private func runInHelper(_ work: () -> Void) {
        guard let helper = try? HelperProcess({ _ in work() }) else { return }
        self.helpers.insert(helper.processID)
    }

    /// Waits up to one second for the helper processes to finish before the guard exits.
    func awaitHelpers() {
        self.preparations.dropRequests()
        for processID in self.preparations.pending.keys {
            self.finishPreparation(of: processID, nil)
        }
        for processID in self.verifiedProcesses.entries.keys { self.forgetVerified(processID) }
        self.removeReleasedCgroups()
        self.temporaryFileRemover = nil
        self.removeTemporaryFilesIfDue()
        let limit = Clocks.read().advanced(by: .seconds(1))
        while !self.helpers.isEmpty, !Clocks.read().hasReached(limit) {
            CurrentProcess.sleep(milliseconds: 1)
            self.reapOrphans()
        }
    }

    // MARK: - In the helper process

    private func prepare(
        _ request: ProcessAttachmentRequest, _ processID: Int32, _ pidfd: OwnedDescriptor,
        groupName: String, replyingTo socket: UnixSeqpacketSocket
    ) {
        var enclosingToken: Token = 0
        @discardableResult
        func reply(_ kind: Reply, _ text: String = "", attached: Int32? = nil) -> Bool {
            socket.send([kind.rawValue] + "\(enclosingToken) \(text)".utf8, attached: attached)
                == .sent
        }
        var (shouldMove, isShared) = (true, false)
        if case .attach(let spec) = request {
            // The pidfd was opened before this check. If it has not exited, it refers to the
            // requested process.
            guard (try? ProcStat.openPidFD(processID, startTicks: spec.startTicks)) != nil,
                !ProcStat.hasExited(pidfd)
            else { return _ = reply(.processGone) }
            if !spec.mode.isSingleProcess { enclosingToken = self.enclosingToken(of: spec) ?? 0 }
            isShared = spec.mode == .processOnly
            shouldMove =
                (isShared || spec.mode == .treeImmediately) && self.strategy.containment == .cgroup
        }
        guard shouldMove, !ProcStat.hasExited(pidfd) else { return _ = reply(.notMoved) }
        let groups = self.lockCgroups
        do {
            let agent = self.setup.options.unprivilegedAgentUser
            if agent != nil {
                try Capabilities.setEffective(only: GuardProgram.requiredCapabilities + [CAP_CHOWN])
            }
            // The new cgroup must not be nested in the one that it replaces.
            if isShared { self.releasedCgroups.forEach(groups.release) }
            let (group, path) = try groups.contain(
                processID, name: groupName, agent: agent, isIdle: isShared)
            defer { withExtendedLifetime(group) {} }
            // The move used the PID, which identified this process only if the process is still
            // alive.
            if !ProcStat.hasExited(pidfd), reply(.moved, path, attached: group.directory) {
                return
            }
            groups.markReleased(groupName)
            groups.release(groupName)
        } catch {
            return _ = reply(.notMoved, error.why)
        }
        reply(.notMoved)
    }

    /// Returns the token of the holder of the same key that contains a process (C29).
    private func enclosingToken(of spec: ProcessAttachmentSpec) -> Token? {
        let exact = ByteEqualString(spec.key)
        for case (let slot, let child?) in self.children.enumerated() {
            guard let holding = self.machine.holding(in: slot),
                child.attachment?.mode.isSingleProcess != true,
                ByteEqualString(child.name.key) == exact
            else { continue }
            let isInside =
                child.isAttachedWithoutCgroup
                ? Self.isProcess(spec.processID, startedBy: child, after: holding.since)
                : child.cgroup.containsProcess(spec.processID) == true
            if isInside { return holding.token }
        }
        return nil
    }

    /// Returns whether a process is the holder, or descends from a child that the holder started
    /// after its grant.
    private static func isProcess(
        _ processID: Int32, startedBy holder: SupervisedProcessTree, after grant: ClockReading
    ) -> Bool {
        guard !holder.hasExited else { return false }
        var visited: Set<Int32> = []
        var next = processID
        while next > 1, visited.insert(next).inserted, let parent = ProcStat.parent(of: next) {
            guard parent != holder.processID else {
                return holder.attachment?.mode == .treeImmediately
                    || ProcStat.of(next)?.wasStarted(after: grant) == true
            }
            next = parent
        }
        return processID == holder.processID
    }
}
