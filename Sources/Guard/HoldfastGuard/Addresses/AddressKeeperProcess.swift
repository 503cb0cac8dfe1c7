import CCap
import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux

/// The process `hf-address`, which gives this host the floating addresses of its runs (G30).
///
/// The guard sends the whole desired state, and the process compares it with the kernel's. A new process can
/// therefore continue where another one died.
struct AddressKeeperProcess {
    /// The desired state.
    struct Order: Equatable {
        /// Increases whenever `addresses` changes.
        var version: UInt64 = 0
        var addresses: [IPPrefix] = []
        var lease: AddressLease?
    }

    /// The result of one comparison with the kernel's state.
    struct Report {
        var version: UInt64
        /// Whether all addresses that are not in the order are gone.
        var isClean = true
        var failures: [(address: IPPrefix, reason: String)] = []
    }

    private struct Failure: Error {
        let reason: String
    }

    /// An address that this process has added or renewed.
    private struct Holding {
        var expiry: ClockReading
        /// An announcement can be lost, so it is repeated in the following rounds.
        var announcementsLeft = 5
    }

    /// The time between two checks of the links and lifetimes.
    private static let intervalMilliseconds: Int32 = 250
    /// How long another machine has to answer for an address, and the time between two probes.
    private static let probeDuration = Duration.milliseconds(50)
    private static let probeIntervalMilliseconds: Int32 = 17
    fileprivate static let failureLimit = 64

    private let mark: UInt32
    private var holdings: [IPPrefix: Holding] = [:]
    private var neighbors = NeighborSockets()
    /// The start of the probe of each address that this process is about to add.
    private var probes: [IPPrefix: ClockReading] = [:]
    /// The version of the order, and when this process began to apply it.
    private var applied: (version: UInt64, since: ClockReading)?

    /// Forks the process, which exits when its socket to the guard closes.
    static func start(tag: RunEnvironmentTag) throws(SystemCallFailure) -> HelperProcess {
        let guardID = CurrentProcess.processID
        let helper = try HelperProcess { parent in
            HelperProcess.becomeResident(name: "hf-address")
            // With the tag, no proof of the guard's death succeeds while this process can add an address (S10).
            tag.markCurrentProcess()
            guard CurrentProcess.parentID == guardID else { return }
            try? Capabilities.setEffective(only: [CAP_NET_ADMIN, CAP_NET_RAW])
            var process = Self(mark: InterfaceAddress.mark(of: tag))
            process.serve(parent)
        }
        helper.favor()
        return helper
    }

    private mutating func serve(_ parent: UnixSeqpacketSocket) {
        var order: Order?
        while true {
            parent.waitForInput(
                milliseconds: self.probes.isEmpty
                    ? Self.intervalMilliseconds : Self.probeIntervalMilliseconds)
            // Only the newest order counts.
            reading: while true {
                switch parent.receive() {
                case .packet(let bytes, _): order = try? Order(bytes: bytes)
                case .wouldBlock: break reading
                case .closed, .failed: return
                }
            }
            guard let order else { continue }
            let since =
                self.applied.flatMap { $0.version == order.version ? $0.since : nil }
                ?? Clocks.read()
            self.applied = (order.version, since)
            var report = self.apply(order)
            // After `longestRemainder`, the kernel has expired an address that could not be removed.
            if Clocks.read().voterElapsed(since: since) > AddressLease.longestRemainder {
                report.isClean = true
            }
            _ = parent.send(report.bytes)
        }
    }

    private mutating func apply(_ order: Order) -> Report {
        var report = Report(version: order.version)
        guard let present = try? InterfaceAddress.all() else {
            return Report(version: order.version, isClean: false)
        }
        var kept: [IPPrefix: Holding] = [:]
        let (now, probes) = (Clocks.read(), exchange(&self.probes, with: [:]))
        let answers = self.neighbors.receiveAnswers()
        if let lease = order.lease, !now.hasReached(lease.deadline) {
            for prefix in order.addresses {
                do throws(Failure) {
                    let address = try self.place(prefix, among: present)
                    let isPresent = present.contains { $0.prefix == prefix }
                    if !isPresent {
                        if probes[prefix] != nil, answers.contains(prefix.bytes) {
                            throw Failure(reason: "another machine answers for that address")
                        }
                        guard try self.finishProbe(address, since: probes[prefix], at: now) else {
                            continue
                        }
                    }
                    kept[prefix] = try self.hold(address, isPresent: isPresent, lease)
                } catch {
                    report.failures.append((prefix, "cannot have \(prefix): \(error.reason)"))
                }
            }
        }
        for address in present where address.mark == self.mark && kept[address.prefix] == nil {
            if !address.remove() { report.isClean = false }
        }
        self.holdings = kept
        return report
    }

    /// Returns the address on the interface that has its subnet.
    private func place(_ prefix: IPPrefix, among present: [InterfaceAddress]) throws(Failure)
        -> InterfaceAddress
    {
        guard prefix.isHostAddress else { throw Failure(reason: "no host can have that address") }
        if present.contains(where: { $0.prefix.bytes == prefix.bytes && $0.mark != self.mark }) {
            throw Failure(reason: "the host already has that address")
        }
        let neighbors = present.filter {
            !$0.isFloating && !$0.isTentative && $0.prefix.subnet == prefix.subnet
        }
        // The address stays on its interface, even if another one with the subnet comes up.
        let current = present.first { $0.prefix == prefix }?.interface
        guard
            var address = neighbors.first(where: {
                $0.interface == current ?? $0.interface && $0.isLinkUp
            })
        else {
            throw Failure(
                reason: neighbors.isEmpty
                    ? "no interface has the subnet \(prefix.subnet)" : "the link is down")
        }
        (address.prefix, address.mark) = (prefix, self.mark)
        return address
    }

    /// Starts or continues to ask whether another machine has an address, and returns whether that is complete.
    private mutating func finishProbe(
        _ address: InterfaceAddress, since start: ClockReading?, at now: ClockReading
    )
        throws(Failure) -> Bool
    {
        if let start, now.voterElapsed(since: start) >= Self.probeDuration { return true }
        // A gateway is refused even while it is silent.
        if start == nil, try Self.check({ () throws(SystemCallFailure) in try address.isGateway() })
        {
            throw Failure(reason: "it is the address of a gateway")
        }
        do {
            try self.neighbors.probe(address)
        } catch {
            throw Failure(reason: "cannot ask whether another machine has it: \(error.why)")
        }
        self.probes[address.prefix] = start ?? Clocks.read()
        return false
    }

    /// Adds or renews an address as far as the lease allows.
    ///
    /// - Returns: `nil` if the host does not have the address now.
    private mutating func hold(_ address: InterfaceAddress, isPresent: Bool, _ lease: AddressLease)
        throws(Failure) -> Holding?
    {
        var holding =
            (isPresent ? self.holdings[address.prefix] : nil) ?? Holding(expiry: Clocks.read())
        let now = Clocks.read()
        let seconds = lease.lifetime(at: now)
        if let seconds,
            now.advanced(by: .seconds(seconds) - .milliseconds(200)).hasReached(holding.expiry)
        {
            try Self.check { () throws(SystemCallFailure) in try address.add(seconds: seconds) }
            // If the call was delayed, the lifetime can end after the lease.
            guard lease.covers(seconds: seconds, from: Clocks.read()) else {
                address.remove()
                return nil
            }
            holding.expiry = now.advanced(by: .seconds(seconds))
        } else if !isPresent {
            return nil
        }
        if holding.announcementsLeft > 0, (try? self.neighbors.announce(address)) != nil {
            holding.announcementsLeft -= 1
        }
        return holding
    }

    private static func check<Value>(_ call: () throws(SystemCallFailure) -> Value) throws(Failure)
        -> Value
    {
        do {
            return try call()
        } catch {
            throw Failure(
                reason: error.errorNumber == 1
                    ? "the guard must run as root, with CAP_NET_ADMIN" : error.why)
        }
    }
}

// Both ends are the same program, so these packets need no format version.
extension AddressKeeperProcess.Order {
    var bytes: [UInt8] {
        var writer = ByteWriter()
        writer.write(self.version)
        writer.write(list: self.addresses, ByteCodec.prefix.write)
        writer.write(self.lease) { writer, lease in
            writer.write(lease.deadline)
            writer.write(lease.end)
        }
        return writer.bytes
    }

    init(bytes: [UInt8]) throws(WireFormatError) {
        var reader = ByteReader(bytes)
        self.version = try reader.integer()
        self.addresses = try reader.list(limit: Limits.addressCount, ByteCodec.prefix.read)
        self.lease = try reader.optional { reader throws(WireFormatError) in
            AddressLease(deadline: try reader.clockReading(), end: try reader.clockReading())
        }
    }
}

extension AddressKeeperProcess.Report {
    var bytes: [UInt8] {
        var writer = ByteWriter()
        writer.write(self.version)
        writer.write(self.isClean)
        writer.write(list: Array(self.failures.prefix(AddressKeeperProcess.failureLimit))) {
            ByteCodec.prefix.write(&$0, $1.address)
            $0.write($1.reason)
        }
        return writer.bytes
    }

    init(bytes: [UInt8]) throws(WireFormatError) {
        var reader = ByteReader(bytes)
        (self.version, self.isClean) = (try reader.integer(), try reader.bool())
        self.failures = try reader.list(limit: AddressKeeperProcess.failureLimit) {
            reader throws(WireFormatError) in
            (try ByteCodec.prefix.read(&reader), try reader.text(limit: Limits.textBytes))
        }
    }
}
