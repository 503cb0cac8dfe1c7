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

/// Publishes which floating addresses this host can have, and reserves a run's address before its launch.
///
/// Confined to the API loop.
final class FloatingAddressController {
    private static let checkInterval = TimeAmount.milliseconds(250)
    /// How long a launch waits for the reservation of a run that has just ended to be deleted.
    private static let reservationTimeout = TimeAmount.seconds(2)

    private let node: APILoopNodeClient
    private let configuration: HostConfiguration
    private var published: [Label]?

    /// Creates the controller, which the node client retains.
    @discardableResult
    init(node: APILoopNodeClient, _ configuration: HostConfiguration) {
        (self.node, self.configuration) = (node, configuration)
        node.onAddressNeeded = {
            self.reserve($1, for: $0, until: .now() + Self.reservationTimeout)
        }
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

    /// Binds the address to the run's holding of its key, and then continues the launch (C31).
    private func reserve(
        _ address: IPPrefix, for launch: PendingLaunch,
        replacing condition: EntryCondition = .absent,
        until deadline: NIODeadline
    ) {
        func fail(_ reason: String, isTransient: Bool = false) {
            let error = LaunchPreparationError(
                reason: "cannot have \(address): \(reason)", isTransient: isTransient)
            self.node.launch(launch, .failure(error))
        }
        guard let key = try? Key(launch.name.key), let name = try? Key(address.host) else {
            return fail("the name is invalid")
        }
        if let host = self.node.cache.member(at: address) {
            return fail("it is the address of \(host)")
        }
        let holding = EntryBoundKeyHolding(key: key, token: launch.name.token)
        let put = EntryPut(
            value: Array(key.text.utf8), bindings: EntryLifetimeBindings(key: holding),
            condition: condition,
            at: WallClock.read())
        self.node.request(
            .changeEntry(EntryID(bucket: .addresses, key: name), .put(put), within: nil)
        ) { response in
            if case .unreadable(let register) = response {
                return fail(APIFailure.unreadable("", register).why, isTransient: true)
            }
            guard case .entry(let record, _) = response else {
                return fail("the cluster did not confirm that it is free", isTransient: true)
            }
            let owner = record?.bindings.key
            if owner == holding { return self.node.resume(withAddress: launch) }
            guard .now() < deadline else {
                return fail(owner.map { "job '\($0.key)' has it" } ?? "the run has lost its key")
            }
            // This run holds the key, so all earlier runs of its job have ended.
            if let record, let owner, owner.key == key, owner.token < holding.token {
                return self.reserve(
                    address, for: launch, replacing: .token(record.token), until: deadline)
            }
            self.node.loop.assumeIsolated().scheduleTask(in: .milliseconds(20)) {
                self.reserve(address, for: launch, until: deadline)
            }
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
