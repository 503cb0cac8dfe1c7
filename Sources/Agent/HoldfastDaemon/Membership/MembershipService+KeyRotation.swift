import HoldfastAPI
import HoldfastCore
import HoldfastNode
import HoldfastTransport
import HoldfastTrust
import NIOCore

/// Key rotation (M17).
///
///     store the new key ──▶ present it ──▶ record it in the cluster ──▶ peers refuse the old key
///
/// The new key is signed by the old one, so every peer accepts it after each of these steps.
extension MembershipService {
    private static let keyUnchangedSummary = "the key of this host is unchanged"

    func rekey(_ completion: @escaping ReplyHandler<MembershipDocument>) {
        guard let security = self.hostInfo.security, let keys = self.restart.keys else {
            return completion(.failure(self.failure(.notInCluster, Self.keyUnchangedSummary)))
        }
        // Recording the current key first checks the quorum before anything changes.
        self.request(.rekey(security.fingerprint), Self.keyUnchangedSummary) { result in
            switch result {
            case .success: self.node.refresh { self.rotate(security, keys, completion) }
            case .failure(let failure) where failure.status == 504:
                completion(.failure(.noQuorum(Self.keyUnchangedSummary, self.cache.health.status)))
            case .failure(let failure): completion(.failure(failure))
            }
        }
    }

    private func rotate(
        _ security: PeerTLSContext, _ keys: HostKeyStore,
        _ completion: @escaping ReplyHandler<MembershipDocument>
    ) {
        guard !self.isStoringKey else {
            let failure = APIFailure(
                status: 409, summary: "cannot start another rotation of this host's key",
                why: "an earlier 'holdfast rekey' is still writing its key to the data directory",
                next: "wait for that command; 'holdfast status' shows whether the disk hangs",
                exit: .temporary)
            return completion(.failure(failure))
        }
        self.isStoringKey = true
        let fullChain = self.hosts(notConfirming: security.fingerprint).first.map(
            self.keyChainFullError)
        self.node.onDataLoop {
            // After a failed write, the file may be one key ahead of the connections.
            let stored = try keys.load()
            if stored.predecessorCount == HostKey.predecessorLimit, let fullChain {
                throw fullChain
            }
            let key = try stored.makeSuccessor()
            try keys.store(key)
            return key
        } completion: { (result: Result<HostKey, any Error>) in
            self.isStoringKey = false
            do {
                let key = try result.get()
                try security.setKey(key)
                self.record(key, completion)
            } catch {
                let failure = APIFailure(
                    status: 500, summary: "cannot store a new key",
                    why: (error as? any UserFacingError).map { "\($0.summary): \($0.why)" }
                        ?? "\(error)",
                    next:
                        "check that the disk is mounted and has free space, and run 'holdfast rekey' again",
                    exit: .inputOutput)
                completion(.failure(error as? APIFailure ?? failure))
            }
        }
    }

    private func record(_ key: HostKey, _ completion: @escaping ReplyHandler<MembershipDocument>) {
        self.request(.rekey(key.fingerprint), Self.keyUnchangedSummary) { result in
            guard case .failure(let failure) = result else {
                return self.awaitConfirmations(of: key.fingerprint, completion)
            }
            self.recordKey()
            completion(
                .failure(
                    APIFailure(
                        status: 504, code: .partlyDone,
                        summary:
                            "\(self.hostInfo.host) has a new key, but the old key may still work",
                        why: failure.why,
                        next: "the agent revokes the old key as soon as there is a quorum; "
                            + "'holdfast status' shows a warning until then", exit: .temporary)))
        }
    }

    private func keyChainFullError(waitingFor host: HostName) -> APIFailure {
        APIFailure(
            status: 409, summary: Self.keyUnchangedSummary,
            why: "a key can prove at most \(HostKey.predecessorLimit) rotations, and \(host) has "
                + "not confirmed the last one, so another rotation could lock it out",
            next: "start \(host), or run 'holdfast remove \(shell: host)', and try again",
            exit: .temporary
        )
    }

    /// Waits for the reachable hosts to confirm `key`, and then responds with the hosts that have
    /// not confirmed it.
    private func awaitConfirmations(
        of key: Identifier128, _ completion: @escaping ReplyHandler<MembershipDocument>
    ) {
        self.waitUntil({
            let now = NodeDriver.now()
            return !self.hosts(notConfirming: key).contains { self.cache.isReachable($0, at: now) }
        }) {
            let missing = self.hosts(notConfirming: key).map(\.text).joined(separator: ", ")
            let result =
                missing.isEmpty
                ? "No host accepts the old key any more"
                : "Not confirmed by: \(missing). These hosts accept both keys until they reconnect"
            completion(.success(self.document("\(self.hostInfo.host) has a new key. \(result)")))
        }
    }

    private func hosts(notConfirming key: Identifier128) -> [HostName] {
        self.cache.members.filter { !$0.isLeaving }.map(\.host).filter {
            $0 != self.hostInfo.host && self.cache.health.keysKnownToPeers[$0] != key
        }
    }

    /// Records this host's current key in the cluster if the cluster still has one of its
    /// predecessors.
    ///
    /// This completes a rotation that a crash or a partition interrupted, or that `recover` undid.
    func recordKey() {
        guard !self.isRecordingKey, let key = self.hostInfo.security?.key,
            let localMember = self.cache.members.first(where: { $0.host == self.hostInfo.host }),
            !localMember.isLeaving, key.replaces(localMember.key ?? localMember.acceptor)
        else { return }
        self.isRecordingKey = true
        self.node.request(.rekey(key.fingerprint)) { _ in
            self.node.loop.assumeIsolated().scheduleTask(in: .seconds(1)) {
                self.isRecordingKey = false
                self.recordKey()
            }
        }
    }
}
