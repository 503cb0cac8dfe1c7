import HoldfastAPI
import HoldfastAddresses
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastTransport
import HoldfastTrust
import NIOCore

/// Both sides of the join protocol: joining a cluster, and admitting other hosts.
extension MembershipService {
    func invite(
        uses: Int, validity: Duration, host: HostName?, replaces: HostName?,
        pregenerated: Invitation?, _ completion: @escaping ReplyHandler<InvitationDocument>
    ) {
        let summary = "cannot create an invitation"
        self.node.request(.syncClock) { _ in
            guard let configuration = self.cache.configuration else {
                return completion(.failure(self.failure(.notInCluster, summary)))
            }
            // Any member can admit a host. List the voters, because they tend to stay longest.
            let members = self.node.reachableMembers.filter { !$0.isLeaving }
            let voters = members.filter { configuration.voter($0.host) != nil }
            let others = voters.filter { $0.host != self.hostInfo.host }.map(\.address)
            let manager = self.node.addresses
            let addresses =
                [manager?.advertised].compactMap(\.self)
                + others.compactMap { try? PeerAddress($0) }
                + (manager?.alternatives ?? [])
            let warnings = manager?.warningsForJoining ?? []
            guard pregenerated != nil || !addresses.isEmpty else {
                return completion(
                    .failure(
                        APIFailure(
                            status: 409, summary: summary,
                            why: "no member has a 'listen' address for new hosts to connect to",
                            next: "add 'listen: ADDRESS:PORT' to the host configuration and "
                                + "restart the agent",
                            exit: .configuration)))
            }
            // Do not use the agent's seeded generator, whose output is predictable after enough
            // samples.
            var random = SystemRandomNumberGenerator()
            let invitation =
                pregenerated ?? Invitation(using: &random, addresses: addresses)
            let now = self.cache.clusterTime(at: NodeDriver.now())
            let until = WallTime(
                milliseconds: now.milliseconds + validity.wholeNanoseconds / 1_000_000)
            let record = InvitationRecord(
                verifier: InvitationVerifier(of: invitation).bytes, maxUses: uses,
                expiresAt: until,
                host: host, replaces: replaces)
            self.invitations.add(invitation, record, lasting: validity) { failure in
                if let failure { return completion(.failure(failure)) }
                completion(
                    .success(
                        InvitationDocument(
                            invitation: invitation.text, uses: uses,
                            until: Timestamp.format(until),
                            warnings: warnings.isEmpty ? nil : warnings)))
            }
        }
    }

    func join(
        _ request: JoinParameters, _ completion: @escaping ReplyHandler<MembershipDocument>
    ) {
        guard let localAddress = self.node.addresses?.advertised,
            let security = self.hostInfo.security
        else {
            return completion(
                .failure(
                    Self.refusal(
                        "this host has no 'listen' address for other hosts to connect to",
                        next: "add 'listen: ADDRESS:PORT' to the host configuration and "
                            + "restart the agent",
                        .configuration)))
        }
        let addresses = request.address.map { [$0] } ?? request.invitation?.addresses ?? []
        guard addresses.isEmpty, let discovery = self.hostInfo.discovery else {
            return self.join(request, at: addresses, with: security, completion)
        }
        discovery.find(on: self.node.loop).assumeIsolated().whenComplete { result in
            if case .failure(let failure as PeerDiscovery.Failure) = result {
                return completion(
                    .failure(Self.refusal(failure.why, next: failure.next, .configuration)))
            }
            let found = ((try? result.get()) ?? []).filter { $0 != localAddress }
            self.join(request, at: found, with: security, completion)
        }
    }

    private func join(
        _ request: JoinParameters, at addresses: [PeerAddress], with security: PeerTLSContext,
        _ completion: @escaping ReplyHandler<MembershipDocument>
    ) {
        func fail(_ why: String, next: String, _ exit: ExitStatusCode) {
            completion(.failure(Self.refusal(why, next: next, exit)))
        }
        guard !addresses.isEmpty else {
            return fail(
                "the invitation contains no address, because it was created before the cluster",
                next: "add --via ADDRESS, or set 'discover' in the host configuration", .usage)
        }
        self.node.refresh {
            let configuration = self.cache.configuration
            guard request.invitation != nil || configuration != nil else {
                return fail(
                    "this host is not in a cluster and needs an invitation",
                    next:
                        "run 'holdfast invite' on a member, then 'holdfast join' here",
                    .notPermitted)
            }
            let host = self.hostInfo.host
            guard !request.isWitness || configuration == nil || self.cache.isWitness(host) else {
                return fail(
                    "\(host) is already a member of \(self.clusterName), and is not a witness",
                    next: "nothing was changed. A host keeps the role with which it joined, so "
                        + "omit --witness", .configuration)
            }
            if let other = request.replaces, other != host, configuration != nil,
                self.cache.hosts.contains(host), self.cache.hosts.contains(other)
            {
                return fail(
                    "\(host) is already a member of \(self.clusterName), so it cannot take the "
                        + "place of \(other)",
                    next:
                        "nothing was changed. Omit --in-place-of, or run the command on a new host",
                    .configuration)
            }
            let joinRequest = PeerJoinRequest(
                admission: AdmissionRequest(
                    host: self.hostInfo.host, acceptor: self.hostInfo.acceptor,
                    address: self.node.addresses.map { "\($0.advertised)" } ?? "",
                    replaces: request.replaces, isWitness: request.isWitness),
                leaseDuration: self.hostInfo.lease.leaseDuration, cluster: configuration?.cluster)
            self.sendJoinRequest(
                joinRequest, at: addresses[...], with: security, by: request.invitation
            ) {
                result in
                switch result.map({ ($0.response, $0) }) {
                case .success((.admitted(let grant), let reply)):
                    if configuration == nil, let local = reply.local {
                        self.node.addresses?.didJoin(over: local.host)
                    }
                    self.enter(
                        grant, from: reply,
                        replacing: request.replaces ?? self.replacedVoter(in: grant)
                    ) { result in
                        guard configuration == nil, let invitation = request.invitation else {
                            return completion(result)
                        }
                        // Only the invitation may have said that this host replaces another.
                        self.invitations.find(invitation.number) {
                            guard case .found(_, true) = $0 else { return completion(result) }
                            completion(result.map(\.notingRevocation))
                        }
                    }
                case .success((.refused(let refusal), _)):
                    self.wasReportedRemoved = refusal.wasRemoved
                    fail(
                        refusal.reason, next: refusal.hint,
                        ExitStatusCode(rawValue: refusal.exitStatus) ?? .temporary)
                case .failure(let failure): completion(.failure(failure))
                }
            }
        }
    }

    private static func refusal(
        _ why: String, next: String, _ exit: ExitStatusCode
    ) -> APIFailure {
        APIFailure(status: 409, summary: "cannot join", why: why, next: next, exit: exit)
    }

    /// An authenticated response to a join request, with details of the connection that carried it.
    private struct Reply {
        var response: PeerJoinResponse
        /// The address that was dialed.
        ///
        /// `key` is the key that the host at this address presented.
        var address: PeerAddress
        var key: TLSPeerPublicKey
        /// The local address from which the connection was made.
        var local: PeerAddress?
    }

    /// Sends a join request to each address in turn, until one returns an authenticated response.
    ///
    /// A failure lists the reason for every address.
    private func sendJoinRequest(
        _ request: PeerJoinRequest, at addresses: ArraySlice<PeerAddress>,
        with security: PeerTLSContext, by invitation: Invitation?,
        _ completion: @escaping (Result<Reply, APIFailure>) -> Void
    ) {
        guard let address = addresses.first else { return }
        let localIdentity = security.fingerprint
        OneShotPeerRequest.send(to: address, with: security, on: self.node.loop) { key in
            guard let invitation else { return request.bytes }
            return AuthenticatedJoinMessage(
                request: request.bytes, with: invitation, joiner: localIdentity, member: key
            ).bytes
        }.assumeIsolated().whenComplete { result in
            var checked: Result<Reply, APIFailure>
            var hasResponded = true
            switch result {
            case .success(let response):
                checked = self.verify(response, from: address, as: localIdentity, by: invitation)
                    .map {
                        Reply(
                            response: $0, address: address, key: response.key,
                            local: response.localAddress)
                    }
                // The host that created an invitation may also use it, which has no effect.
                if response.key.fingerprint == localIdentity,
                    invitation == nil || (try? checked.get()) == nil
                {
                    hasResponded = false
                    checked = .failure(
                        Self.refusal(
                            "\(address) is this host's own address", next: Self.otherAddressHint,
                            .unavailable))
                }
            case .failure(OneShotPeerRequest.Failure.unreachable(let why)):
                hasResponded = false
                checked = .failure(
                    Self.refusal(
                        "cannot connect to \(address): \(why)",
                        next: "check that holdfastd is running there and its port is open, or "
                            + Self.otherAddressHint,
                        .unavailable))
            case .failure:
                checked = .failure(
                    Self.refusal(
                        "the server at \(address) is not a Holdfast agent, or does not respond in time",
                        next:
                            "use the 'listen' address from a member's host configuration. If it is right, "
                            + "run the command again",
                        .unavailable))
            }
            // The next address may belong to a member of the cluster.
            guard case .failure(let first) = checked, addresses.count > 1 else {
                return completion(checked)
            }
            self.sendJoinRequest(request, at: addresses.dropFirst(), with: security, by: invitation)
            {
                completion(
                    $0.mapError { last in
                        // A host that responded gives better advice than an unreachable one.
                        var failure = hasResponded ? first : last
                        failure.document.cause = "\(first.why); \(last.why)"
                        return failure
                    })
            }
        }
    }

    private static let otherAddressHint =
        "specify a reachable address of a member "
        + "('holdfast join --via ADDRESS' or 'holdfast reach ADDRESS')"

    /// Authenticates and decodes a join response.
    ///
    /// The responder must know the invitation or, without one, be a member of this host's cluster.
    private func verify(
        _ received: OneShotPeerRequest.Response, from address: PeerAddress,
        as localIdentity: Identifier128,
        by invitation: Invitation?
    ) -> Result<PeerJoinResponse, APIFailure> {
        var content = received.bytes
        if let invitation {
            // This response is unauthenticated, but forging it gains an attacker nothing.
            guard received.bytes != Self.noQuorumResponse.bytes else {
                return .failure(
                    Self.refusal(
                        "the host at \(address) has no quorum and cannot verify the invitation",
                        next: "check 'holdfast status' on that host. The invitation was not "
                            + "used up", .unavailable
                    ))
            }
            guard let authenticated = try? AuthenticatedJoinMessage(bytes: received.bytes),
                authenticated.isResponse(
                    for: InvitationVerifier(of: invitation), joiner: localIdentity,
                    member: received.key.fingerprint)
            else {
                return .failure(
                    Self.refusal(
                        "the host at \(address) does not know this invitation. It may "
                            + "be in another cluster, or the connection was intercepted",
                        next: "check the address and the invitation", .notPermitted))
            }
            content = authenticated.content
        } else {
            guard
                received.key.match(among: self.cache.members.map({ $0.key ?? $0.acceptor })) != nil
            else {
                return .failure(
                    Self.refusal(
                        "the host at \(address) is not a known member of \(self.clusterName)",
                        next: "check the address. If that host joined while this one was "
                            + "down, run 'holdfast invite' there and 'holdfast join' here",
                        .notPermitted))
            }
        }
        guard let response = try? PeerJoinResponse(bytes: content) else {
            return .failure(
                Self.refusal(
                    "the host at \(address) runs an incompatible version of Holdfast",
                    next: "install the same version on both hosts", .unavailable))
        }
        return .success(response)
    }

    /// Returns the voter that this host replaces, as specified by its invitation.
    private func replacedVoter(in grant: JoinGrant) -> HostName? {
        grant.configuration.voters.first { voter in
            !grant.members.contains {
                $0.host == voter.host && $0.acceptor == voter.acceptor && !$0.isLeaving
            }
        }?.host
    }

    private func enter(
        _ grant: JoinGrant, from reply: Reply, replacing replaced: HostName?,
        _ completion: @escaping ReplyHandler<MembershipDocument>
    ) {
        self.request(.join(grant), "cannot join") { result in
            if case .failure(let failure) = result { return completion(.failure(failure)) }
            if let member = grant.members.first(where: {
                reply.key.authenticates($0.key ?? $0.acceptor)
            }) {
                self.node.suggestAddress(member.host, at: reply.address)
            }
            // The replaced host may stay listed until this host has learned the host records.
            func isListed() -> Bool {
                self.cache.hosts.contains { $0 == replaced && $0 != self.hostInfo.host }
            }
            self.waitUntil({
                self.isServing && self.isVoterChangeComplete(replacing: replaced) && !isListed()
                    // The response says whether this host reaches the external store.
                    && self.cache.health.status.store.map { $0.latency != nil || $0.problem != nil }
                        != false
            }) {
                let quorum = self.cache.health.status.quorum
                guard quorum.isAvailable else {
                    let problems = self.node.addresses?.warnings ?? []
                    let next =
                        "this host is a member and does not need to join again; "
                        + (problems.isEmpty
                            ? "check 'holdfast status' on each host"
                            : problems.joined(separator: "; "))
                    return completion(
                        .failure(
                            .noQuorum(
                                "\(self.hostInfo.host) joined \(self.clusterName), but "
                                    + "cannot run jobs yet", reachable: quorum.reachable,
                                of: quorum.total,
                                next: next)))
                }
                let isWitness = self.cache.isWitness(self.hostInfo.host)
                var document = self.document(
                    "\(self.hostInfo.host) is a \(isWitness ? "witness" : "member") of \(self.clusterName)",
                    counts: true)
                if isWitness {
                    document.warning =
                        Self.witnessWarning + (document.warning.map { ". Also, \($0)" } ?? "")
                }
                completion(.success(document))
            }
        }
    }

    private static let witnessWarning =
        "a witness can run commands as root on every server, even from an unprivileged account. "
        + "To limit that, set 'users' and 'allow: {root: false}' in the host configuration of each server"

    // MARK: Requests from unauthenticated peers

    func handleJoinRequest(
        _ request: UnauthenticatedPeerRequest, _ completion: @escaping ([UInt8]) -> Void
    ) {
        // Until a second host has joined, the advertised address is unverified.
        let isAlone = self.cache.hosts.count == 1
        func recordOutcome(_ reply: PeerJoinResponse) {
            if case .admitted = reply, isAlone,
                request.key.fingerprint != self.hostInfo.security?.fingerprint,
                let interface = request.address.flatMap({ LocalAddresses.source(to: $0.host) })
            {
                self.node.addresses?.didJoin(over: interface)
            }
            guard case .refused(let refusal) = reply else { return }
            self.node.recordRejectedJoin(at: request.address, because: refusal.reason)
        }
        guard AuthenticatedJoinMessage.hasFormatPrefix(request.bytes) else {
            return self.handleJoinRequest(request.bytes, request.key, guestOf: nil) { reply in
                recordOutcome(reply)
                completion(self.withWorkingAddresses(reply).bytes)
            }
        }
        let key = request.key.fingerprint
        guard let localIdentity = self.hostInfo.security?.fingerprint,
            let authenticated = try? AuthenticatedJoinMessage(bytes: request.bytes)
        else { return completion(Self.unknownInvitationResponse.bytes) }
        self.invitations.find(authenticated.invitationID) { lookup in
            if case .failed = lookup { return completion(Self.noQuorumResponse.bytes) }
            guard case .found(let record, let isRevoked) = lookup,
                authenticated.isRequest(
                    for: InvitationVerifier(bytes: record.verifier), joiner: key,
                    member: localIdentity)
            else {
                recordOutcome(Self.unknownInvitationResponse)
                return completion(Self.unknownInvitationResponse.bytes)
            }
            self.handleJoinRequest(
                authenticated.content, request.key,
                guestOf: (authenticated.invitationID, record, isRevoked)
            ) { reply in
                recordOutcome(reply)
                completion(
                    AuthenticatedJoinMessage(
                        response: self.withWorkingAddresses(reply).bytes,
                        invitationID: authenticated.invitationID,
                        verifier: InvitationVerifier(bytes: record.verifier), joiner: key,
                        member: localIdentity
                    ).bytes)
            }
        }
    }

    /// Replaces each member's address in a join grant with the address at which this host reaches
    /// it.
    private func withWorkingAddresses(_ reply: PeerJoinResponse) -> PeerJoinResponse {
        guard case .admitted(var grant) = reply, let addresses = self.node.addresses else {
            return reply
        }
        grant.members = grant.members.map(addresses.withReachableAddress)
        return .admitted(grant)
    }

    /// The response to a join request whose invitation is unknown or not proven.
    private static let unknownInvitationResponse = PeerJoinResponse.refused(
        JoinRefusal(
            reason: "the cluster does not know this invitation",
            hint: "run 'holdfast invite' on a member to get a new invitation",
            exitStatus: ExitStatusCode.notPermitted.rawValue))

    /// The response to a join request while invitations cannot be read from a quorum.
    private static let noQuorumResponse = PeerJoinResponse.refused(
        JoinRefusal(
            reason: "there is no quorum", hint: "try again",
            exitStatus: ExitStatusCode.unavailable.rawValue)
    )

    /// Validates a join request and admits the host if it is invited or already a member.
    ///
    /// - Parameters:
    ///   - request: The encoded join request.
    ///   - key: The key that the joining host presented.
    ///   - invitation: The invitation that the host has proved to know, if any.
    ///   - completion: Called with the response for the host.
    private func handleJoinRequest(
        _ request: [UInt8], _ key: TLSPeerPublicKey,
        guestOf invitation: (number: UInt64, record: InvitationRecord, isRevoked: Bool)?,
        _ completion: @escaping (PeerJoinResponse) -> Void
    ) {
        func refuse(_ why: String, next: String, _ exit: ExitStatusCode) {
            completion(.refused(JoinRefusal(reason: why, hint: next, exitStatus: exit.rawValue)))
        }
        guard let request = try? PeerJoinRequest(bytes: request) else {
            return refuse(
                "\(self.hostInfo.host) runs an incompatible version of Holdfast",
                next: "install the same version on both hosts", .unavailable)
        }
        self.node.refresh {
            guard let configuration = self.cache.configuration else {
                return refuse(
                    "the host at that address, \(self.hostInfo.host), is not in a cluster",
                    next: "run 'holdfast init NAME' on \(self.hostInfo.host), then try again",
                    .unavailable)
            }
            var admission = request.admission
            admission.replaces = invitation?.record.replaces ?? admission.replaces
            // A host is in the cluster only after a grant, which follows all steps of its admission.
            let isUnfinished = request.cluster == nil && admission.replaces != nil
            // The replaced host departs, which revokes the invitations.
            func finish(_ response: PeerJoinResponse) {
                guard case .admitted = response, isUnfinished, invitation != nil else {
                    return completion(response)
                }
                self.invitations.revokeAll("cannot join") { failure in
                    completion(failure.map { PeerJoinResponse(incomplete: $0) } ?? response)
                }
            }
            // A join is idempotent. If all addresses changed at once, a repeated join also lets
            // this host find the other one again, without a quorum.
            let isMember = self.cache.members.contains {
                $0.host == admission.host && $0.acceptor == admission.acceptor && !$0.isLeaving
                    && key.authenticates($0.key ?? $0.acceptor)
            }
            let replaced = self.cache.hosts.first {
                isUnfinished && $0 == admission.replaces && $0 != admission.host
            }
            if isMember, !isUnfinished, invitation?.isRevoked == false,
                let other = admission.replaces,
                other != admission.host, self.cache.hosts.contains(other)
            {
                return refuse(
                    "\(admission.host) is already a member, so it cannot take the place of \(other)",
                    next: "nothing was changed. Use this invitation on a new host", .configuration)
            }
            if isMember, replaced == nil {
                return finish(
                    .admitted(JoinGrant(configuration: configuration, members: self.cache.members)))
            }
            // Since the attempt that admitted this host, the invitation may have ended, or the old host returned.
            func finishOrAdvise(_ response: PeerJoinResponse) {
                guard isMember, let replaced, case .refused(let refusal) = response,
                    let status = ExitStatusCode(rawValue: refusal.exitStatus),
                    status != .unavailable
                else { return finish(response) }
                refuse(
                    "an earlier attempt admitted \(admission.host), but did not remove \(replaced), and \(refusal.reason)",
                    next:
                        "run 'holdfast remove \(shell: replaced)' on a member, then repeat this command",
                    status)
            }
            // An uninvited host learns nothing else about the cluster.
            guard let (number, record, isRevoked) = invitation else {
                return refuse(
                    "joining requires an invitation",
                    next: "run 'holdfast invite' on a member to get one", .notPermitted)
            }
            guard request.cluster ?? configuration.cluster == configuration.cluster else {
                return refuse(
                    "this host is in a different cluster from \(configuration.name)",
                    next: "nothing was changed. Check the invitation, and see 'holdfast status' "
                        + "for this host's cluster", .configuration)
            }
            guard request.leaseDuration == configuration.leaseDuration else {
                let leaseDuration = DurationFormat.format(configuration.leaseDuration)
                return refuse(
                    "this host's lease term is \(DurationFormat.format(request.leaseDuration)), "
                        + "but \(configuration.name) uses \(leaseDuration)",
                    next:
                        "set 'lease: {term: \(leaseDuration)}' in the host configuration and restart "
                        + "the agent",
                    .configuration)
            }
            guard key.fingerprint == admission.acceptor else {
                return refuse(
                    "this host's key does not match its data directory",
                    next: "run 'holdfast leave', then join again", .notPermitted)
            }
            self.node.request(.syncClock) { _ in
                self.node.refresh(.admission(admission)) {
                    self.admit(admission, by: number, isRevoked ? nil : record, finishOrAdvise)
                }
            }
        }
    }

    /// Consumes an invitation and admits the host.
    ///
    /// The invitation is not consumed if the admission is certain to fail. `record` is `nil` if it
    /// was revoked.
    private func admit(
        _ admission: AdmissionRequest, by number: UInt64, _ record: InvitationRecord?,
        _ completion: @escaping (PeerJoinResponse) -> Void
    ) {
        func refuse(_ refusal: MembershipRefusal) {
            var wasRemoved = false
            if case .wasRemoved = refusal { wasRemoved = true }
            completion(
                PeerJoinResponse(self.failure(refusal, "cannot join"), wasRemoved: wasRemoved))
        }
        let key = admission.acceptor
        let wasRemoved = self.cache.hostRecords.values.contains { $0.hasRetired(key) }
        guard !wasRemoved else { return refuse(.wasRemoved(admission.host)) }
        let guest = InvitationRecord.AdmittedHost(
            key: key, host: admission.host, admittedAt: self.cache.clusterTime(at: NodeDriver.now())
        )
        guard var trial = record else {
            return completion(PeerJoinResponse(InvitationControllerClient.revoked))
        }
        if let refusal = self.cache.health.refusal, (try? trial.admit(guest)) != nil {
            return refuse(refusal)
        }
        self.invitations.admit(guest, by: number) { result in
            switch result {
            case .success: self.admit(admission, completion)
            case .failure(let failure): completion(PeerJoinResponse(failure))
            }
        }
    }

    private func admit(
        _ admission: AdmissionRequest, _ completion: @escaping (PeerJoinResponse) -> Void
    ) {
        self.request(.admit(admission), "cannot join") { result in
            switch result {
            case .success(.admitted(let grant)): completion(.admitted(grant))
            case .failure(let failure) where failure.status == 503:
                completion(PeerJoinResponse(incomplete: failure))
            case .failure(let failure): completion(PeerJoinResponse(failure))
            case .success:
                let why = "the outcome of the join is unknown"
                completion(PeerJoinResponse(Self.refusal(why, next: "try again", .temporary)))
            }
        }
    }

    // MARK: Peer discovery

    /// Calls `body`, with any warning, unless a discovered address answers as a member of a cluster (M21).
    func checkDiscoveredHosts(
        _ onFailure: @escaping (APIFailure) -> Void, _ body: @escaping (String?) -> Void
    ) {
        guard let discovery = self.hostInfo.discovery, self.cache.configuration == nil else {
            return body(nil)
        }
        discovery.find(on: self.node.loop).assumeIsolated().whenComplete { result in
            if case .failure(let failure as PeerDiscovery.Failure) = result {
                return body("cannot check whether the cluster already exists: \(failure.why)")
            }
            self.context.findOtherClusters(at: (try? result.get()) ?? []) { found in
                guard let address = found.first else { return body(nil) }
                onFailure(
                    APIFailure(
                        status: 409, summary: "cannot create a cluster",
                        why: "the discovered address \(address) answers as a member of a cluster",
                        next:
                            "nothing was changed. To add this host to that cluster, run 'holdfast invite' "
                            + "there and 'holdfast join' here, with '--in-place-of \(shell: self.hostInfo.host)' if "
                            + "it was rebuilt. For a separate cluster, change 'discover' in the host configuration",
                        exit: .configuration))
            }
        }
    }

    /// Runs the configured peer discovery every 10 seconds while there is no quorum, because all
    /// addresses may have changed.
    func startPeerDiscovery() {
        guard let discovery = self.hostInfo.discovery else { return }
        self.node.loop.assumeIsolated().scheduleTask(in: .seconds(10)) {
            self.startPeerDiscovery()
            self.node.refresh {
                guard self.cache.configuration != nil, !self.cache.health.status.quorum.isAvailable
                else { return self.node.setWarnings(.members, [], about: "discovery") }
                discovery.find(on: self.node.loop).assumeIsolated().whenComplete { result in
                    if case .failure(let failure as PeerDiscovery.Failure) = result {
                        let text = "\(failure.why); \(failure.next)"
                        return self.node.setWarnings(.members, [text], about: "discovery")
                    }
                    self.node.setWarnings(.members, [], about: "discovery")
                    let addresses = (try? result.get()) ?? []
                    for address in addresses where address != self.node.addresses?.advertised {
                        self.join(JoinParameters(address: address)) { _ in }
                    }
                }
            }
        }
    }
}

extension PeerJoinResponse {
    /// Creates the response for a join that has consumed its invitation, and may have admitted the
    /// host.
    fileprivate init(incomplete failure: APIFailure) {
        var failure = failure
        failure.document.hint =
            "the join may be incomplete. Once there is a quorum, repeat it on this host with the "
            + "same invitation"
        self.init(failure)
    }

    fileprivate init(_ failure: APIFailure, wasRemoved: Bool = false) {
        self = .refused(
            JoinRefusal(
                reason: failure.why, hint: failure.next, exitStatus: failure.exitStatus.rawValue,
                wasRemoved: wasRemoved))
    }
}
