package import HoldfastCore

/// The floating addresses that a host can have, which it publishes as two of its labels (G30).
package struct AddressOffer: Hashable, Sendable {
    /// The ranges that the host configuration allows.
    private var ranges: [IPPrefix]
    /// The host's own addresses, with the prefix lengths of their subnets if their links are up.
    private var subnets: [IPPrefix]

    private static let (rangesLabel, subnetsLabel) = ("address-ranges", "address-subnets")
    package static let labelNames = [Self.rangesLabel, Self.subnetsLabel]

    /// Creates the offer of a host, without the subnets that overlap no range.
    package init(ranges: [IPPrefix], subnets: [IPPrefix]) {
        let usable = Set(subnets).filter { subnet in
            ranges.contains { $0.contains(subnet) || subnet.contains($0) }
        }
        self.ranges = ranges
        self.subnets = Array(
            usable.sorted { $0.description < $1.description }.prefix(Limits.addressRangeCount))
    }

    package init(_ labels: [Label]) {
        func list(_ name: String) -> [IPPrefix] {
            labels.first { $0.name == name }?.value.split(separator: ",").compactMap {
                IPPrefix(String($0))
            } ?? []
        }
        (self.ranges, self.subnets) = (list(Self.rangesLabel), list(Self.subnetsLabel))
    }

    package var labels: [Label] {
        zip(Self.labelNames, [self.ranges, self.subnets]).filter { !$1.isEmpty }.map {
            Label(name: $0, value: $1.map(\.description).joined(separator: ","))
        }
    }

    /// Returns whether an address is one of the host's own.
    package func isOwn(_ address: IPPrefix) -> Bool {
        self.subnets.contains { $0.bytes == address.bytes }
    }

    /// Returns why the host cannot have all of these addresses, or `nil` if it can.
    package func refusal(of addresses: [IPPrefix]) -> String? {
        addresses.lazy.compactMap(self.refusal(ofOne:)).first
    }

    private func refusal(ofOne address: IPPrefix) -> String? {
        guard self.ranges.contains(where: { $0.contains(address) }) else {
            return "'allow.addresses' does not include \(address.host)"
        }
        return self.subnets.contains { $0.subnet == address.subnet }
            ? nil : "no interface with the subnet \(address.subnet) is up"
    }
}
