import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux

/// The guard's view of the process that sets the floating addresses.
struct FloatingAddressState {
    /// The last order that the present keeper has been sent.
    fileprivate var sentOrder: AddressOrder?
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

    /// Sends the keeper the desired state if that has changed, and replaces a keeper that has failed.
    func updateAddresses() {
        guard let order = self.machine.addressOrder, !self.isReexecDue else {
            self.floating.startedAt = nil
            return self.stopAddressKeeper()
        }
        let now = Clocks.read()
        self.scheduleTimeoutCheck()
        if now.holderElapsed(since: self.floating.activeAt) > Self.keeperTimeout {
            self.stopAddressKeeper()
        }
        if self.floating.keeper == nil { self.startAddressKeeper(at: now) }
        if self.floating.sentOrder != order, self.floating.keeper?.socket.send(order.bytes) == .sent
        {
            self.floating.sentOrder = order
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
            self.floating.sentOrder = nil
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
            let report = try? AddressReport(bytes: bytes)
        else { return self.stopAddressKeeper() }
        self.floating.activeAt = Clocks.read()
        self.checkVMClock()
        self.perform(self.machine.receive(.addresses(report), at: Clocks.read()))
    }
}
