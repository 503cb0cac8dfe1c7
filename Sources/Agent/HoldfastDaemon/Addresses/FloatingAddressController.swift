import HoldfastAPI
import HoldfastAddresses
import HoldfastControllers
import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux
import HoldfastNode
import HoldfastRecords
import HoldfastSessions
import HoldfastSpec
import NIOCore

/// Publishes which floating addresses this host can have.
///
/// Confined to the API loop.
final class FloatingAddressController {
    private static let checkInterval = TimeAmount.milliseconds(250)

    private let node: APILoopNodeClient
    private let configuration: HostConfiguration
    private var published: [Label]?

    /// Creates the controller, which its timer retains.
    @discardableResult
    init(node: APILoopNodeClient, _ configuration: HostConfiguration) {
        (self.node, self.configuration) = (node, configuration)
        guard !configuration.addressRanges.isEmpty else { return }
        let this = NIOLoopBound(self, eventLoop: node.loop)
        node.loop.scheduleHousekeeping(every: Self.checkInterval) { this.value.publishLabels() }
    }

    /// Returns the labels of a host, including those of its `AddressOffer`, or `nil` if they are unknown.
    static func labels(of configuration: HostConfiguration) -> [Label]? {
        let ranges = configuration.addressRanges
        guard !ranges.isEmpty else { return configuration.labels }
        guard let present = try? InterfaceAddress.all() else { return nil }
        let subnets = present.filter { address in
            !address.isFloating && !address.isTentative
                && ranges.contains { $0.contains(address.prefix) || address.prefix.contains($0) }
        }.compactMap { address in
            // On a link that is down, the address is still the host's own, but offers no subnet.
            address.isLinkUp ? address.prefix : IPPrefix(address.prefix.host)
        }
        return
            (configuration.labels
            + AddressOffer(ranges: ranges, subnets: subnets).labels).sorted()
    }

    private func publishLabels() {
        guard let labels = Self.labels(of: self.configuration),
            exchange(&self.published, with: labels) != labels
        else { return }
        self.node.send(.labelsChanged(labels))
    }
}

extension APILoopNodeClient {
    /// Continues a launch once its floating addresses are reserved (C31).
    func reserveAddresses(for launch: PendingLaunch) {
        func fail(_ reason: String, isTransient: Bool) {
            self.launch(
                launch, .failure(LaunchPreparationError(reason: reason, isTransient: isTransient)))
        }
        let addresses = launch.spec.placement.addresses
        for address in addresses {
            guard let host = self.cache.member(at: address) else { continue }
            return fail("cannot have \(address): it is the address of \(host)", isTransient: false)
        }
        guard let key = try? Key(launch.name.key) else {
            return fail("the name is invalid", isTransient: false)
        }
        self.controllers.submit(
            .reserveAddresses(addresses, for: .init(key: key, token: launch.name.token))
        ) { result in
            guard case .addressRefused(let reason, let isTransient) = result else {
                return self.submit(.addressReserved(launch))
            }
            fail(reason, isTransient: isTransient)
        }
    }
}

extension ClusterCache {
    /// Returns the member that has an IP address as its own, or is reached at it.
    func member(at address: IPPrefix) -> HostName? {
        self.members.first { member in
            let labels = self.sessions[member.host]?.record.candidate(member.host).labels ?? []
            return AddressOffer(labels).isOwn(address)
                || (try? PeerAddress(member.address)).flatMap { IPPrefix($0.host) }?.bytes
                    == address.bytes
        }?.host
    }
}
