import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastListeners
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions
import HoldfastSpec
import HoldfastTransport
import NIOCore

/// Keeps a listener on this host for each job that declares a port or a socket (C10).
///
/// A non-voter does not learn all keys, so it copies the list of ports from a voter. Confined to the API loop.
final class JobPortOffers {
    /// The number of rounds after which a report expires, or the last records have arrived.
    private static let settlingRounds = 3

    private let node: APILoopNodeClient
    private let address: String
    private let socketDirectory: JobSocketDirectory
    /// The user for jobs that specify none.
    private let defaultUser: String?
    private let owners: SocketOwnerIDLookup
    /// The keys that were last passed to the port listeners.
    private var offered: Set<Key> = []
    /// The keys whose listeners may have to change.
    private var changedOffers: Set<Key> = []
    /// The sockets whose paths are too long for this host.
    private var overlongSockets: [Key: String] = [:]
    /// On a non-voter, the port list that was last received from a voter.
    private var portsFromVoter: [Key: PublishedPort]?
    /// The facts about this host on which all listeners depend, as of the last update.
    private var role: (isVoter: Bool, isWitness: Bool) = (false, false)
    private var listenErrorRounds: [HostName: Int] = [:]
    private var round = 0
    /// The number of consecutive rounds in which this host has known all jobs that have ports.
    private var informedRounds = 0
    /// The owner of the sockets that an earlier agent has left, until the unused ones are closed.
    private var inherited: Listeners?
    private var isUpdateScheduled = false

    init(_ node: APILoopNodeClient, _ configuration: HostConfiguration) {
        self.node = node
        self.address = configuration.ports
        self.defaultUser = configuration.user
        self.owners = SocketOwnerIDLookup(loop: node.loop)
        self.socketDirectory = JobSocketDirectory(beside: configuration.socket)
    }

    /// The ports of all jobs that have a listener.
    var ports: [Key: PublishedPort] {
        (self.isVoter ? nil : self.portsFromVoter) ?? self.node.cache.ports
    }

    private var isVoter: Bool { self.node.cache.isVoter }

    /// Opens the listeners, and starts the periodic rounds.
    func start(with listeners: Listeners) {
        self.inherited = listeners
        self.offered = []
        self.invalidateAll()
        self.node.refresh(.basic, self.runRound)
    }

    func observe(_ key: Key) {
        guard self.offered.contains(key) || self.ports[key] != nil else { return }
        self.changedOffers.insert(key)
        self.scheduleUpdate()
    }

    /// Adds a port that a voter has named to a waiting client, before the next list has it.
    func learn(_ port: PublishedPort, of key: Key) {
        guard !self.offered.contains(key) else { return }
        self.portsFromVoter?[key] = port
        self.observe(key)
    }

    // MARK: Rounds

    private func runRound() {
        self.round += 1
        let isIdle =
            self.isVoter && self.ports.isEmpty && self.listenErrorRounds.isEmpty
            && self.inherited == nil
        let interval = min(self.node.cache.health.status.lease.heartbeatInterval * 2, .seconds(2))
        self.node.loop.assumeIsolated().scheduleTask(
            deadline: .nextMultiple(of: TimeAmount(interval * (isIdle ? 2 : 1)))
        ) {
            self.node.refresh(.basic, self.runRound)
        }
        self.update()
        self.requestPortList()
        self.closeInheritedIfInformed()
        for (host, round) in self.listenErrorRounds where self.round - round > Self.settlingRounds {
            self.recordListenErrors([:], omitted: 0, of: host)
        }
        guard !self.ports.isEmpty || !self.listenErrorRounds.isEmpty else { return }
        self.refreshOwners()
        self.node.portListeners.eventLoop.submit { [box = self.node.portListeners] in
            box.value?.listenErrors ?? []
        }.hop(to: self.node.loop).assumeIsolated().whenSuccess(self.reportListenErrors)
    }

    /// Closes the inherited sockets that no job has asked for.
    ///
    /// A host without a quorum does not know the jobs, and keeps all sockets.
    private func closeInheritedIfInformed() {
        let health = self.node.cache.health
        let isInformed =
            self.isVoter
            ? self.node.isCacheComplete && health.status.quorum.isAvailable
            : self.portsFromVoter != nil
        self.informedRounds = isInformed ? self.informedRounds + 1 : 0
        guard
            health.status.configuration == nil || health.isRemoved
                || self.informedRounds > Self.settlingRounds,
            let listeners = self.inherited.take()
        else { return }
        self.node.portListeners.eventLoop.execute { listeners.closeUnused(.job) }
    }

    // MARK: Listeners

    private func invalidateAll() {
        self.changedOffers.formUnion(self.offered.union(self.ports.keys))
        self.scheduleUpdate()
    }

    private func scheduleUpdate() {
        guard !exchange(&self.isUpdateScheduled, with: true) else { return }
        self.node.refresh {
            self.isUpdateScheduled = false
            self.update()
        }
    }

    private func update() {
        let role = (self.isVoter, self.node.cache.isWitness(self.node.host))
        if role != exchange(&self.role, with: role) { self.invalidateAll() }
        let offers = self.takeChangedOffers()
        guard !offers.isEmpty else { return }
        self.node.portListeners.eventLoop.execute { [box = self.node.portListeners] in
            box.value?.update(offers)
        }
    }

    /// Returns the listeners of the keys that have changed, where `nil` stands for none.
    private func takeChangedOffers() -> [Key: JobPortListeners.PortConfiguration?] {
        var offers: [Key: JobPortListeners.PortConfiguration?] = [:]
        for key in exchange(&self.changedOffers, with: []) {
            self.overlongSockets[key] = nil
            // A witness is often in another network, where nobody expects the ports of the jobs.
            guard let published = self.ports[key], !self.role.isWitness else {
                if self.offered.remove(key) != nil { offers[key] = .some(nil) }
                continue
            }
            var offer = JobPortListeners.PortConfiguration(
                address: try? self.listenAddress(of: published.port),
                connectTimeout: published.port.connectTimeout,
                hasProxyHeader: published.port.hasProxyHeader)
            if offer.address == nil { self.overlongSockets[key] = published.port.name }
            offer.extraPorts = published.port.extraPorts.compactMap { port in
                (try? SocketAddress(ipAddress: self.address, port: Int(port.listen))).map {
                    .init(address: $0, hasProxyHeader: port.hasProxyHeader)
                }
            }
            if let owner = self.owner(of: published) {
                // While the lookup is pending, a new socket is not opened, and an open socket has
                // no owner.
                let ids = self.owners.resolved[owner]
                if ids == nil { self.changedOffers.insert(key) }
                guard ids != nil || self.offered.contains(key) else { continue }
                offer.policy = JobSocketPermissions(
                    userID: ids?.user, groupID: ids?.group, mode: published.port.mode)
            }
            offers[key] = offer
            self.offered.insert(key)
        }
        if !self.changedOffers.isEmpty { self.refreshOwners() }
        return offers
    }

    private func refreshOwners() {
        self.owners.refresh(Set(self.ports.values.lazy.compactMap(self.owner))) { hasChanged in
            if hasChanged {
                self.invalidateAll()
            } else if !self.changedOffers.isEmpty {
                self.scheduleUpdate()
            }
        }
    }

    /// Returns the user and group of a Unix socket, or `nil` for a TCP port.
    private func owner(of published: PublishedPort) -> SocketOwnerIDLookup.Names? {
        guard published.isSocket else { return nil }
        return SocketOwnerIDLookup.Names(
            user: published.user ?? self.defaultUser, group: published.port.group)
    }

    private func listenAddress(of port: JobPort) throws -> SocketAddress {
        switch port.endpoint {
        case .port(let number, _): try SocketAddress(ipAddress: self.address, port: Int(number))
        case .socket, .privateSocket:
            try SocketAddress(unixDomainSocketPath: "\(self.socketDirectory.path)/\(port.name)")
        }
    }

    // MARK: Peer messages

    private var voters: [HostName] { self.node.cache.configuration?.voters.map(\.host) ?? [] }

    private func requestPortList() {
        let reachable = self.voters.filter { self.node.cache.isReachable($0, at: NodeDriver.now()) }
        guard !self.isVoter, let voter = reachable.randomElement() else { return }
        let checksum =
            self.portsFromVoter.map { CRC32C.of(OpaquePeerMessage.port(.list($0)).bytes) } ?? 0
        self.node.send(.port(.listRequest(checksum)), to: voter)
    }

    func sendPortList(to host: HostName, ifDifferentFrom checksum: UInt32) {
        let list = OpaquePeerMessage.port(.list(self.ports)).bytes
        // A voter that has just started may not know all ports yet.
        guard self.node.isCacheComplete, self.round > Self.settlingRounds,
            CRC32C.of(list) != checksum,
            list.count < Limits.peerFrameBytes - 4096
        else { return }
        self.node.send(.relay(list, to: host))
    }

    func receive(portList: [Key: PublishedPort]) {
        self.portsFromVoter = portList
        self.invalidateAll()
    }

    private func reportListenErrors(_ errors: [JobPortListeners.ListenError]) {
        let errors =
            errors
            + self.overlongSockets.map { .init(key: $0, name: $1, why: "the path is too long") }
        let all = Dictionary(grouping: errors, by: \.key).map { key, errors -> (Key, String) in
            // A job has at most 19 listeners, so the text fits in a peer message.
            let errors = errors.sorted { $0.name < $1.name }
            let first = errors.prefix(1).map { "\($0.name) for job '\(key)': \($0.why)" }
            let others = errors.dropFirst().map { ", nor on \($0.name): \($0.why)" }
            let text =
                "\(self.node.host) cannot listen on \((first + others).joined()) "
                + "(retrying; 'holdfast connect' still works on that host)"
            return (key, text)
        }.sorted { $0.0 < $1.0 }
        let texts = Dictionary(uniqueKeysWithValues: all.prefix(JobPortPeerMessage.maxListenErrors))
        let omitted = UInt32(all.count - texts.count)
        self.recordListenErrors(texts, omitted: omitted, of: self.node.host)
        for voter in self.voters where voter != self.node.host && !texts.isEmpty {
            self.node.send(.port(.listenErrors(texts, omitted: omitted)), to: voter)
        }
    }

    func recordListenErrors(_ texts: [Key: String], omitted: UInt32, of host: HostName) {
        self.listenErrorRounds[host] = texts.isEmpty ? nil : self.round
        let errors = texts.sorted { $0.key < $1.key }.map {
            StatusDocument.PortError(host: host.text, key: $0.key.text, text: $0.value)
        }
        self.node.portErrors[host] = errors.isEmpty ? nil : errors
        let summary = "\(host) cannot listen for \(omitted) more \(omitted == 1 ? "job" : "jobs")"
        self.node.setWarnings(
            .jobs, errors.map(\.text) + (omitted > 0 ? [summary] : []), about: "ports of \(host)")
    }
}
