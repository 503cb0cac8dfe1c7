import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux

/// Executes the effects for attachments, which are lock-holding processes that the guard did not
/// start.
extension GuardLoop {
    func perform(_ effect: ProcessAttachmentEffect) {
        let event: ProcessAttachmentEvent
        switch effect {
        case .attach(let spec, let slot): event = self.attach(spec, slot)
        case .grant(let slot, let deadline): event = self.grant(slot, before: deadline)
        case .killChildren(let slot):
            self.children[slot]?.changedAt = Clocks.read()
            self.attachedTrees.invalidateScan()
            self.startPolling()
            return self.killChildren(slot)
        }
        self.perform(self.machine.receive(.attachment(event), at: Clocks.read()))
    }

    /// Kills all processes of a holder except the attached one, and reports if none was left (G26).
    func killChildren(_ slot: Int) {
        guard let child = self.child(slot),
            child.cgroup.group?.signal(9, except: child.processID)
                ?? self.attachedTrees.killDescendants(of: child)
        else { return }
        self.perform(
            self.machine.receive(.attachment(.childrenEnded(slot: slot)), at: Clocks.read()))
    }

    // MARK: - Attaching

    private func attach(_ spec: ProcessAttachmentSpec, _ slot: Int) -> ProcessAttachmentEvent {
        let pidfd: OwnedDescriptor
        let cgroup: ChildCgroup?
        switch self.preparations.popResult() {
        case .refused(let refusal): return .attachFailed(slot: slot, refusal)
        case .ready(let opened, let group, let enclosingToken):
            (pidfd, cgroup) = (opened, group)
            if let enclosingToken {
                let event = ProcessAttachmentEvent.insideHolder(slot: slot, enclosingToken)
                self.perform(self.machine.receive(.attachment(event), at: Clocks.read()))
            } else if cgroup == nil, !spec.mode.isSingleProcess {
                self.excludeGroup(of: spec)
            }
        }
        do throws(SystemCallFailure) {
            self.launchCount += 1
            var child = SupervisedProcessTree(
                name: RunID(key: spec.key, token: 0), generation: self.launchCount,
                cgroup: cgroup ?? ChildCgroup(name: "entry", launchNumber: 0, group: nil),
                processID: spec.processID, pidfd: pidfd, stopSignal: spec.stopSignal,
                attachment: SupervisedProcessTree.Attachment(
                    nonce: spec.attachment, mode: spec.mode))
            child.isGroupLeader =
                !spec.mode.isSingleProcess && CurrentProcess.isProcessGroupLeader(spec.processID)
            if cgroup == nil, spec.mode != .uncontained { try self.attachedTrees.prepare() }
            while self.children.count <= slot { self.children.append(nil) }
            self.children[slot] = child
            do {
                try self.watch(child, in: slot)
            } catch {
                self.children[slot] = nil
                self.unwatch(child)
                if let cgroup { self.releaseLockCgroup(cgroup) }
                throw error
            }
            return .attached(slot: slot, self.containment(of: child))
        } catch {
            return .attachFailed(slot: slot, .notPermitted)
        }
    }

    /// Stops counting the process group of a waiter as a part of a holder of the same lock.
    ///
    /// A holder without a cgroup covers the group that it leads, including its earlier children. Such
    /// a child may not enter the lock, and would otherwise keep the lock that it waits for (C29).
    private func excludeGroup(of spec: ProcessAttachmentSpec) {
        let group = CurrentProcess.processGroup(of: spec.processID)
        for slot in self.children.indices where self.children[slot]?.processID == group {
            guard let holder = self.children[slot], holder.attachment?.mode == .treeAfterGrant,
                ByteEqualString(holder.name.key) == ByteEqualString(spec.key)
            else { continue }
            self.children[slot]?.isGroupLeader = false
        }
    }

    private func containment(of child: SupervisedProcessTree) -> Containment {
        if child.cgroup.group != nil { return .cgroup }
        // The cgroup is created when the lock is granted.
        let getsCgroupLater =
            child.attachment?.mode == .treeAfterGrant && self.strategy.containment == .cgroup
        return getsCgroupLater ? .cgroup : .group
    }

    // MARK: - Granting

    private func grant(_ slot: Int, before deadline: ClockReading) -> ProcessAttachmentEvent {
        guard var child = self.child(slot), let attachment = child.attachment else {
            return .grantFailed(slot: slot, .staleToken)
        }
        // Neither the guard nor its sentinel ever stops such a holder (G29).
        guard attachment.mode != .uncontained else { return .granted(slot: slot, .group) }
        let isShared = attachment.mode == .processOnly && child.cgroup.group != nil
        defer {
            let isDenied = self.child(slot)?.attachment?.isHeld == false
            if isShared, isDenied { self.releaseLockCgroup(child.cgroup) }
        }
        do throws(SystemCallFailure) {
            if attachment.mode == .treeAfterGrant, child.cgroup.group == nil {
                if case .ready(_, let cgroup?, _) = self.preparations.popResult() {
                    child.cgroup = cgroup
                    self.children[slot] = child
                    try self.watchCgroup(child, in: slot)
                } else {
                    try self.attachedTrees.prepare()
                }
            }
            if isShared { try self.lockCgroups.markHeld(child.cgroup.name) }
            try self.registerWithSentinel(child)
        } catch {
            GuardLog.write(
                "lock refused: cannot set up fencing for the holder", ["error": error.why])
            return .grantFailed(slot: slot, .tooManyRuns)
        }
        guard !Clocks.read().hasReached(deadline), self.vmClock?.isDisrupted != true else {
            self.unregisterFromSentinel(child)
            return .grantFailed(slot: slot, .fenced)
        }
        self.children[slot]?.attachment?.isHeld = true
        self.children[slot]?.changedAt = Clocks.read()
        let isInCgroup = child.cgroup.group != nil
        return .granted(slot: slot, isInCgroup ? .cgroup : .group)
    }

    // MARK: - Exits

    /// Handles the exit of an attached process.
    ///
    /// The process's own parent reaps it.
    func handleAttachmentExit(_ slot: Int) {
        guard let child = self.child(slot), ProcStat.hasExited(child.pidfd) else { return }
        if let fd = child.pidfd.rawValue { self.poller.remove(fd) }
        self.forgetVerified(child.processID)
        self.children[slot]?.hasExited = true
        self.children[slot]?.changedAt = Clocks.read()
        self.strategy.invalidateScan()
        self.attachedTrees.invalidateScan()
        let isEmpty = self.children[slot].map(self.isEmpty) ?? true
        self.perform(
            self.machine.receive(
                .attachment(.mainExited(slot: slot, isEmpty: isEmpty)), at: Clocks.read()))
        if !isEmpty { self.reportSurvivors() }
        if self.child(slot) != nil { self.startPolling() }
    }
}
