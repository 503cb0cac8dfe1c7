import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux

/// Attachments: processes that the guard did not start and that it takes in for a lock.
extension GuardLoop {
    func perform(_ effect: AttachmentEffect) {
        let event =
            switch effect {
            case .enter(let order, let slot): self.enter(order, slot)
            case .grant(let slot, let deadline): self.grant(slot, before: deadline)
            }
        self.perform(self.machine.receive(.attachment(event), at: Clocks.read()))
    }

    // MARK: - Coming in

    private func enter(_ order: AttachmentOrder, _ slot: Int) -> AttachmentEvent {
        do throws(SystemCallFailure) {
            let process = try ProcessFacts.open(order.processID, started: order.started)
            if order.hold != .processAlone, let holder = self.holder(order.key, around: order) {
                return .isInside(slot: slot, holder: holder)
            }
            self.launchCount += 1
            let isAtOnce = order.hold == .treeAtOnce
            let cgroup = isAtOnce ? self.moveIntoCgroup(order.processID, order.key, process) : nil
            var child = Child(
                name: RunName(key: order.key, token: 0), generation: self.launchCount,
                cgroup: cgroup ?? ChildCgroup(name: "entry", number: 0, group: nil),
                processID: order.processID, process: process, stopSignal: order.stopSignal,
                attachment: Child.Attachment(nonce: order.attachment, hold: order.hold))
            child.isGroupLeader = ThisProcess.leadsGroup(order.processID)
            if cgroup == nil, order.hold != .processAlone { try self.entered.prepare() }
            while self.children.count <= slot { self.children.append(nil) }
            self.children[slot] = child
            do {
                try self.watch(child, in: slot)
            } catch {
                self.children[slot] = nil
                if let cgroup { self.tree.release(cgroup, processID: 0) }
                throw error
            }
            return .entered(slot: slot, self.containment(of: child))
        } catch {
            let isGone = error.errorNumber == 3
            return .notEntered(slot: slot, isGone ? .gone : .notPermitted)
        }
    }

    /// Finds the holder of the key that a process is inside of: the process is in the holder's
    /// control group, in one below, or descends from the holder.
    private func holder(_ key: String, around order: AttachmentOrder) -> Int? {
        let exact = ExactText(key)
        let holders = self.children.indices.filter { slot in
            guard let child = self.children[slot], let attachment = child.attachment else {
                return false
            }
            return attachment.isHeld && attachment.hold != .processAlone
                && ExactText(child.name.key) == exact
        }
        guard !holders.isEmpty else { return nil }
        let cgroup = self.tree.cgroup(of: order.processID)
        var ancestors: Set<Int32> = []
        var next = order.processID
        while next > 1, ancestors.insert(next).inserted {
            next = ProcessFacts.of(next)?.parentID ?? 0
        }
        return holders.first { slot in
            guard let child = self.children[slot] else { return false }
            if let cgroup, child.cgroup.group != nil {
                return cgroup == child.cgroup.name || cgroup.hasPrefix(child.cgroup.name + "/")
            }
            return !child.hasEnded && ancestors.contains(child.processID)
        }
    }

    private func containment(of child: Child) -> Containment {
        if child.cgroup.group != nil { return .cgroup }
        // The control group is made when the lock is granted.
        let isToCome =
            child.attachment?.hold == .treeOnceGranted && self.tree.containment == .cgroup
        return isToCome ? .cgroup : .group
    }

    /// Moves a running process into a fresh group, below the guard's group that it is in, if any.
    ///
    /// - Returns: `nil` if that is impossible; then the process is held without a group.
    private func moveIntoCgroup(_ processID: Int32, _ key: String, _ process: OwnedDescriptor)
        -> ChildCgroup?
    {
        let hash = String(StableHash.of(key), radix: 16)
        do throws(SystemCallFailure) {
            let cgroup = try self.tree.moveIntoCgroup(
                processID, "\(hash).entry.\(self.launchCount)",
                number: Int32(truncatingIfNeeded: self.launchCount))
            // The move went by number, which was this process's if this process is still there.
            guard let cgroup, ProcessFacts.hasEnded(process) else { return cgroup }
            self.tree.release(cgroup, processID: 0)
            return nil
        } catch {
            Notice.write("a process cannot be held in a control group", ["error": error.why])
            return nil
        }
    }

    // MARK: - Being granted

    private func grant(_ slot: Int, before deadline: Moment) -> AttachmentEvent {
        guard var child = self.child(slot), let attachment = child.attachment else {
            return .notGranted(slot: slot, .staleToken)
        }
        do throws(SystemCallFailure) {
            if attachment.hold == .treeOnceGranted, child.cgroup.group == nil {
                self.launchCount += 1
                if let cgroup = self.moveIntoCgroup(child.processID, child.name.key, child.process)
                {
                    child.cgroup = cgroup
                    self.children[slot] = child
                    try self.watchGroup(child, in: slot)
                } else {
                    try self.entered.prepare()
                }
            }
            try self.registerWithSentinel(child)
        } catch {
            Notice.write("nothing would stand behind a holder", ["error": error.why])
            return .notGranted(slot: slot, .tooManyRuns)
        }
        guard !Clocks.read().hasReached(deadline), self.vmClock?.isDisrupted != true else {
            self.endWatch(child)
            return .notGranted(slot: slot, .fenced)
        }
        self.children[slot]?.attachment?.isHeld = true
        let isInCgroup = child.cgroup.group != nil
        return .granted(slot: slot, isInCgroup ? .cgroup : .group)
    }

    // MARK: - Ending

    /// Takes in that the process of an attachment has ended; its own parent reaps it.
    func noteAttachmentEnd(_ slot: Int) {
        guard let child = self.child(slot), ProcessFacts.hasEnded(child.process) else { return }
        if let number = child.process.number { self.poller.remove(number) }
        self.children[slot]?.hasEnded = true
        self.tree.beginRound()
        self.entered.beginRound()
        let isEmpty = self.children[slot].map(self.isEmpty) ?? true
        self.perform(
            self.machine.receive(
                .attachment(.mainEnded(slot: slot, isEmpty: isEmpty)), at: Clocks.read()))
        if !isEmpty { self.nameHeirs() }
        // What is left of a tree without a group must be looked for.
        if self.isLoose(slot) { self.beginPolling() }
    }

    /// Whether an attachment without a group has changes to come that no event reports.
    func isLoose(_ slot: Int) -> Bool {
        guard let child = self.child(slot), child.attachment != nil, child.cgroup.group == nil
        else {
            return false
        }
        return child.hasEnded || child.awaitsFrozen || child.isKilled
    }
}
