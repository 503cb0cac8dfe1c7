import CHoldfastLinux
import Glibc
package import HoldfastCore

/// An IP address on a network interface of this machine.
///
/// Every call can wait for a lock in the kernel that other users contend for (G12).
package struct InterfaceAddress: Sendable {
    package var prefix: IPPrefix
    /// The index of the interface.
    package let interface: UInt32
    /// The address's metric, which names the guard that has added a floating address (G30).
    package var mark: UInt32
    /// Whether programs cannot use the address yet.
    package let isTentative: Bool

    private static let floatingMarkPrefix: UInt32 = 0x48

    /// Whether a guard has added the address for a job.
    package var isFloating: Bool { self.mark >> 24 == Self.floatingMarkPrefix }

    /// Returns the mark of a guard's floating addresses.
    package static func mark(of tag: RunEnvironmentTag) -> UInt32 {
        Self.floatingMarkPrefix << 24 | UInt32(tag.rlimitValue & 0xFF_FFFF)
    }

    /// Returns all addresses of this network namespace.
    ///
    /// - Throws: `SystemCallFailure` if the kernel gives no consistent list.
    package static func all() throws(SystemCallFailure) -> [InterfaceAddress] {
        var capacity: Int32 = 64
        for _ in 0..<16 {
            var list = [holdfast_address](repeating: holdfast_address(), count: Int(capacity))
            let count = holdfast_list_addresses(&list, capacity)
            if count == -EAGAIN { continue }
            guard try SystemCallFailure.check("netlink", count) > capacity else {
                return list.prefix(Int(count)).compactMap(Self.init)
            }
            capacity = count * 2
        }
        throw SystemCallFailure(call: "netlink", errorNumber: EAGAIN)
    }

    package init(_ prefix: IPPrefix, interface: UInt32, mark: UInt32) {
        (self.prefix, self.interface, self.mark, self.isTentative) = (
            prefix, interface, mark, false
        )
    }

    /// Returns whether a guard has added all of these addresses, so that programs can use them.
    package static func areFloating(_ addresses: [IPPrefix]) -> Bool {
        let present = ((try? Self.all()) ?? []).filter { $0.isFloating && !$0.isTentative }
        return Set(present.map(\.prefix.bytes)).isSuperset(of: addresses.map(\.bytes))
    }

    private init?(_ raw: holdfast_address) {
        let bytes = withUnsafeBytes(of: raw.bytes) { Array($0.prefix(Int(raw.size))) }
        guard let prefix = IPPrefix(bytes: bytes, length: Int(raw.prefix_length)) else {
            return nil
        }
        (self.prefix, self.interface, self.mark) = (prefix, raw.interface, raw.metric)
        self.isTentative = raw.is_tentative
    }

    fileprivate func call(_ function: (UnsafePointer<holdfast_address>) -> Int32) -> Int32 {
        var raw = holdfast_address()
        withUnsafeMutableBytes(of: &raw.bytes) { $0.copyBytes(from: self.prefix.bytes) }
        (raw.size, raw.prefix_length) = (UInt8(self.prefix.bytes.count), UInt8(self.prefix.length))
        (raw.interface, raw.metric) = (self.interface, self.mark)
        return function(&raw)
    }

    /// Whether the interface is up and has a carrier.
    package var isLinkUp: Bool { holdfast_is_link_up(self.interface) == 1 }

    /// Returns whether a route uses the address as its gateway.
    package func isGateway() throws(SystemCallFailure) -> Bool {
        try SystemCallFailure.check("netlink", self.call { holdfast_is_gateway($0) }) == 1
    }

    /// Adds or renews the address, which the kernel removes after the given number of seconds.
    package func add(seconds: UInt32) throws(SystemCallFailure) {
        try SystemCallFailure.check("netlink", self.call { holdfast_set_address($0, seconds) })
    }

    /// Removes the address, and returns whether it is gone.
    @discardableResult
    package func remove() -> Bool {
        [0, -EADDRNOTAVAIL, -ENODEV].contains(self.call { holdfast_set_address($0, 0) })
    }
}

/// Announces addresses to the other machines on a link, and asks them whether they have one.
///
/// The sockets stay open, because closing one makes the caller wait for many milliseconds.
package struct NeighborSockets {
    /// The sockets, by the size of their addresses in bytes.
    private var sockets: [Int: OwnedDescriptor] = [:]

    package init() {}

    /// Tells the neighbors that an address is now on its interface.
    package mutating func announce(_ address: InterfaceAddress) throws(SystemCallFailure) {
        try self.send(address, isProbe: false)
    }

    /// Asks the machine that has an address to answer.
    package mutating func probe(_ address: InterfaceAddress) throws(SystemCallFailure) {
        try self.send(address, isProbe: true)
    }

    private mutating func send(_ address: InterfaceAddress, isProbe: Bool) throws(SystemCallFailure)
    {
        let size = address.prefix.bytes.count
        if self.sockets[size] == nil {
            let fd = try SystemCallFailure.check(
                "socket", holdfast_open_neighbor_socket(UInt8(size)))
            self.sockets[size] = OwnedDescriptor(fd)
        }
        let fd = self.sockets[size]?.rawValue ?? -1
        try SystemCallFailure.check(
            "sendto", address.call { holdfast_send_to_neighbors(fd, $0, isProbe) })
    }

    /// Returns the bytes of the addresses for which a machine has answered since the last call, by interface.
    package func receiveAnswers() -> [UInt32: Set<[UInt8]>] {
        var answers: [UInt32: Set<[UInt8]>] = [:]
        for (size, socket) in self.sockets {
            var bytes = [UInt8](repeating: 0, count: size)
            for _ in 0..<4096 {
                let result = holdfast_receive_from_neighbor(
                    socket.rawValue ?? -1, UInt8(size), &bytes)
                guard result >= 0 else { break }
                if result > 0 { answers[UInt32(result), default: []].insert(bytes) }
            }
        }
        return answers
    }
}
