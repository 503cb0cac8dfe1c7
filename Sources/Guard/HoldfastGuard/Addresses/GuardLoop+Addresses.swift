import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux

/// The guard's view of the floating addresses, and of the process that sets them.
struct FloatingAddressState {
    /// The addresses of the runs, by slot, until they are known to be gone.
    var addresses: [Int: IPPrefix] = [:]
    /// The slots whose processes have all exited.
    fileprivate var releasing: Set<Int> = []
    fileprivate var order = AddressKeeperProcess.Order()
    fileprivate var isOrderSent = false
    fileprivate var keeper: HelperProcess?
    /// The PID of the last keeper, which may have been killed.
    fileprivate var keeperID: Int32 = 0
    fileprivate var startedAt: ClockReading?
    /// When the keeper started or last reported.
    fileprivate var activeAt = Clocks.read()
}

/// Gives runs their floating addresses, without waiting for the kernel (G30).
extension GuardLoop {
    /// How long the keeper may be silent before it is replaced.
    private static let keeperTimeout = Duration.milliseconds(1500)
    private static let keeperRestartDelay = Duration.milliseconds(250)

    /// Whether a keeper exists that could still change an address.
    var hasAddressKeeper: Bool {
        self.floating.keeperID != 0 && self.helpers.contains(self.floating.keeperID)
    }

    /// Starts to remove the address of a run without processes, and returns whether it is gone.
    func releaseAddress(of slot: Int) -> Bool {
        guard self.floating.addresses[slot] != nil else { return true }
        self.floating.releasing.insert(slot)
        return false
    }

    /// Sends the keeper the desired state if that has changed, and replaces a keeper that has failed.
    func updateAddresses() {
        guard !self.floating.addresses.isEmpty, !self.isReexecDue else {
            self.floating.startedAt = nil
            return self.stopAddressKeeper()
        }
        let now = Clocks.read()
        self.scheduleTimeoutCheck()
        // A run that fails before its runner has started never gets the address.
        let slots = self.floating.addresses.keys.sorted().filter {
            self.child($0)?.launch == nil && !self.floating.releasing.contains($0)
        }
        if self.machine.isLeaseTooShortForAddresses {
            let minimum = DurationFormat.format(Limits.addressLeaseDuration)
            for slot in slots {
                self.failRun(
                    in: slot, because: "cannot have an address with a lease.term below \(minimum)")
            }
        }
        for slot in slots.dropFirst(Limits.addressCount) {
            self.failRun(in: slot, because: "a host has at most \(Limits.addressCount) addresses")
        }
        var order = self.floating.order
        order.addresses = slots.prefix(Limits.addressCount).compactMap {
            self.floating.addresses[$0]
        }
        order.lease = self.machine.addressLease
        if order.addresses != self.floating.order.addresses { order.version += 1 }
        if exchange(&self.floating.order, with: order) != order {
            self.floating.isOrderSent = false
        }
        if now.holderElapsed(since: self.floating.activeAt) > Self.keeperTimeout {
            self.stopAddressKeeper()
        }
        if self.floating.keeper == nil { self.startAddressKeeper(at: now) }
        if !self.floating.isOrderSent {
            self.floating.isOrderSent = self.floating.keeper?.socket.send(order.bytes) == .sent
        }
    }

    private func startAddressKeeper(at now: ClockReading) {
        // A killed keeper can still complete its last call, so the next one waits for its exit.
        guard !self.hasAddressKeeper,
            self.floating.startedAt.map({ now.holderElapsed(since: $0) > Self.keeperRestartDelay })
                ?? true
        else { return }
        (self.floating.startedAt, self.floating.activeAt) = (now, now)
        do throws(SystemCallFailure) {
            let keeper = try AddressKeeperProcess.start(tag: self.tag)
            self.helpers.insert(keeper.processID)
            (self.floating.keeper, self.floating.keeperID) = (keeper, keeper.processID)
            self.floating.isOrderSent = false
            try self.poller.add(keeper.socket.fileDescriptor, EventSource.data(.addresses))
        } catch {
            GuardLog.write("cannot start hf-address", ["error": error.why])
            self.stopAddressKeeper()
        }
    }

    /// Kills the keeper, and leaves the addresses to the next one or to their lifetimes.
    func stopAddressKeeper() {
        guard let keeper = self.floating.keeper.take() else { return }
        self.poller.remove(keeper.socket.fileDescriptor)
        if self.hasAddressKeeper { keeper.kill() }
    }

    func handleAddressReport() {
        guard let received = self.floating.keeper?.socket.receive() else { return }
        if case .wouldBlock = received { return }
        guard case .packet(let bytes, _) = received,
            let report = try? AddressKeeperProcess.Report(bytes: bytes)
        else { return self.stopAddressKeeper() }
        self.floating.activeAt = Clocks.read()
        guard report.version == self.floating.order.version else { return }
        for (slot, address) in self.floating.addresses {
            if let failure = report.failures.first(where: { $0.address == address }) {
                self.failRun(in: slot, because: failure.reason)
            }
            guard report.isClean, self.floating.releasing.contains(slot),
                !self.floating.order.addresses.contains(address)
            else { continue }
            self.floating.releasing.remove(slot)
            self.floating.addresses[slot] = nil
            self.scheduleExitVerification(slot)
        }
    }

    private func failRun(in slot: Int, because reason: String) {
        self.perform(self.machine.failRun(in: slot, because: reason, at: Clocks.read()))
    }
}
