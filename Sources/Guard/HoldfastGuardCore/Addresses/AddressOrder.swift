package import HoldfastCore

/// The whole desired state of a host's floating addresses, which the guard sends to `AddressKeeper` (G30).
package struct AddressOrder: Hashable, Sendable {
    /// The addresses of one run.
    package struct Entry: Hashable, Sendable {
        package var slot: Int
        /// The run's token, which tells a late report from one about the next run in the slot.
        package var token: Token
        package var addresses: [IPPrefix]
        /// Whether the run still has a process.
        package var isWanted = true
    }

    package var entries: [Entry]
    /// The bounds of the addresses, or `nil` if the host may have none.
    package var lease: AddressLease?
}

/// The result of one comparison of an order with the kernel's state.
package struct AddressReport: Hashable, Sendable {
    /// The state of the addresses of one run.
    package enum State: Error, Hashable, Sendable {
        /// The host has all of them, on links that are up.
        case held
        /// A probe or a removal is in progress, or the lease leaves no room for a lifetime.
        case pending
        /// A link or the host's own address is missing, which may pass.
        case unavailable(String)
        /// A call to the kernel has failed, as it can while an interface or a firewall is being reconfigured.
        case failing(String)
        /// An address belongs to someone else, or the guard lacks the right to add it.
        case refused(String)
        /// The run has ended, and the host has none of them.
        case gone
    }

    package var order: AddressOrder
    /// The state of each entry of the order.
    package var states: [State]
}

extension ByteCodec<AddressOrder.Entry> {
    static let addressEntry = Self {
        $0.write(UInt32($1.slot))
        $0.write($1.token)
        ByteCodec<[IPPrefix]>.addresses.write(&$0, $1.addresses)
        $0.write($1.isWanted)
    } read: { (r) throws(WireFormatError) in
        AddressOrder.Entry(
            slot: Int(try r.integer(UInt32.self)), token: try r.integer(),
            addresses: try ByteCodec<[IPPrefix]>.addresses.read(&r), isWanted: try r.bool())
    }
}

// Both ends are the same program, so these packets need no format version.
extension AddressOrder {
    package var bytes: [UInt8] { AddressReport(order: self, states: []).bytes }

    package init(bytes: [UInt8]) throws(WireFormatError) {
        self = try AddressReport(bytes: bytes).order
    }
}

extension AddressReport {
    package var bytes: [UInt8] {
        var writer = ByteWriter()
        writer.write(list: self.order.entries, ByteCodec.addressEntry.write)
        writer.write(self.order.lease) { writer, lease in
            for time in [lease.deadline, lease.end] { ByteCodec.moment.write(&writer, time) }
        }
        writer.write(list: self.states) { writer, state in
            let (kind, reason): (UInt8, String) =
                switch state {
                case .held: (1, "")
                case .pending: (2, "")
                case .unavailable(let reason): (3, reason)
                case .refused(let reason): (4, reason)
                case .gone: (5, "")
                case .failing(let reason): (6, reason)
                }
            writer.write(kind)
            writer.write(RunDetails.truncated(reason))
        }
        return writer.bytes
    }

    package init(bytes: [UInt8]) throws(WireFormatError) {
        var reader = ByteReader(bytes)
        self.order = AddressOrder(
            entries: try reader.list(limit: Limits.addressCount, ByteCodec.addressEntry.read),
            lease: try reader.optional { reader throws(WireFormatError) in
                AddressLease(
                    deadline: try ByteCodec.moment.read(&reader),
                    end: try ByteCodec.moment.read(&reader))
            })
        self.states = try reader.list(limit: Limits.addressCount) {
            reader throws(WireFormatError) -> State in
            switch (try reader.byte(), try reader.text(limit: Limits.runMessageBytes)) {
            case (1, _): .held
            case (2, _): .pending
            case (3, let reason): .unavailable(reason)
            case (4, let reason): .refused(reason)
            case (5, _): .gone
            case (6, let reason): .failing(reason)
            default: throw .unknown
            }
        }
    }
}

extension ByteCodec<ClockReading> {
    /// A reading of this host's clocks, in the range in which arithmetic on it cannot overflow.
    static let moment = Self {
        for clock in [$1.bootNanoseconds, $1.monotonicNanoseconds, $1.rawNanoseconds] {
            $0.write(clock)
        }
    } read: { (r) throws(WireFormatError) in
        let clocks: [Int64] = [try r.integer(), try r.integer(), try r.integer()]
        guard clocks.allSatisfy(Limits.deadlineRangeNanoseconds.contains) else { throw .tooLarge }
        return ClockReading(boot: clocks[0], monotonic: clocks[1], raw: clocks[2])
    }
}
