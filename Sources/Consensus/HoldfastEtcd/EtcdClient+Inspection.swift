import Glibc
import HoldfastAddresses
package import HoldfastEngine
import HoldfastJSON
import HoldfastStoreSettings
import HoldfastSystem
import NIOCore

/// The checks that `holdfast init` and `holdfast doctor` make (V8).
extension EtcdClient {
    private static var deadline: NIODeadline { .now() + .seconds(3) }
    /// The number of revisions after which etcd should have compacted.
    ///
    /// An idle cluster adds about as many in a week.
    private static let retainedRevisions = 2_000_000

    package func inspect(cluster: String?) -> [StoreFinding] {
        var members: [(client: EtcdClient, status: JSON)] = []
        var errors: [StoreError] = []
        for endpoint in self.settings.endpoints {
            var single = self.settings
            single.endpoints = [endpoint]
            let client = EtcdClient(single, on: self.loop)
            do {
                members.append((client, try client.status()))
            } catch {
                if !errors.contains(error.error) { errors.append(error.error) }
            }
        }
        guard let first = members.first else { return errors.map { .failure($0) } }
        let count = "\(members.count) of \(self.settings.endpoints.count)"
        var findings =
            [.passed("\(count) endpoints of etcd respond")] + errors.map(StoreFinding.warning)
        let identity = first.status["header"]?["cluster_id"]
        if let other = members.first(where: { $0.status["header"]?["cluster_id"] != identity }) {
            let error = StoreError(
                "\(first.client.endpoint) and \(other.client.endpoint) belong to different etcd "
                    + "clusters",
                advice: "list the members of one cluster in 'engine.etcd.endpoints'")
            return findings + [.failure(error)]
        }
        let prefix = self.settings.prefix(of: cluster ?? "CLUSTER")
        findings += self.accessRisks(isOpen: first.client.isOpenToAll(under: prefix))
            .map(StoreFinding.warning)
        findings += members.compactMap { $0.client.checkQuota() }.prefix(1)
        // A member that is cut off from the others reports its status, but cannot commit.
        for (client, status) in members {
            client.prefix = prefix
            do {
                let checks = [
                    try client.checkCommit(under: prefix), client.checkCompaction(prefix, status),
                ]
                return findings + checks
            } catch {
                guard client === members.last?.client else { continue }
                // Until the cluster has a name, the keys that it will use are unknown.
                let isGuess =
                    cluster == nil && self.settings.prefix == nil && self.settings.user != nil
                    && error.message.contains("permission denied")
                if !isGuess { findings.append(.failure(error.error)) }
            }
        }
        return findings
    }

    /// Returns whether a client without credentials can read the cluster's head.
    private func isOpenToAll(under prefix: String) -> Bool {
        var anonymous = self.settings
        (anonymous.user, anonymous.certificate, anonymous.key) = (nil, nil, nil)
        let client = EtcdClient(anonymous, on: self.loop)
        return (self.endpoint.address != nil || OtherUsers.canWrite(to: self.endpoint.socketPath))
            && (try? client.perform(.readHead, under: prefix, by: Self.deadline)) != nil
    }

    /// Returns the ways in which others could write to the cluster's keys, and thereby run any command.
    private func accessRisks(isOpen: Bool) -> [StoreError] {
        let consequence = "and any user who can write to etcd administers the cluster"
        var risks: [StoreError] = []
        // On loopback too, because any user can take the port while etcd restarts.
        if let plain = self.settings.endpoints.first(where: { !$0.usesTLS && $0.address != nil }) {
            risks.append(
                StoreError(
                    "\(plain) is used without TLS, \(consequence)",
                    advice: "use 'https://' with a client certificate or a login"))
        }
        for endpoint in self.settings.endpoints where endpoint.address == nil {
            let directory = String(endpoint.socketPath.reversed().drop { $0 != "/" }.reversed())
            guard OtherUsers.canWrite(to: directory) else { continue }
            risks.append(
                StoreError(
                    "any user can create the socket \(endpoint.socketPath), and thereby pose as etcd",
                    advice: "move it to a directory that only etcd can write to"))
        }
        if isOpen {
            risks.append(
                StoreError(
                    "etcd accepts clients without credentials, \(consequence)",
                    advice: "run 'etcdctl auth enable', or start it with --client-cert-auth"))
        }
        for path in [self.settings.key, self.settings.passwordFile].compactMap(\.self) {
            var status = stat()
            guard stat(path, &status) == 0, status.st_mode & S_IROTH != 0 else { continue }
            risks.append(
                StoreError(
                    "every user may read \(path), \(consequence)",
                    advice: "let only the agent's user read it"))
        }
        return risks
    }

    private func status() throws(Failure) -> JSON {
        do {
            return try self.post("/v3/maintenance/status", "{}", by: Self.deadline)
        } catch {
            // Some releases show the status only to root. Any user may run an empty transaction.
            guard error.message.contains("permission denied") else { throw error }
            return try self.post("/v3/kv/txn", "{}", by: Self.deadline)
        }
    }

    /// Sends the largest commit with a comparison that cannot hold, next to the cluster's keys.
    ///
    /// etcd checks the permissions, the limits and the quota as for any other commit.
    private func checkCommit(under prefix: String) throws(Failure) -> StoreFinding {
        _ = try self.perform(.list(after: [], limit: 1), under: prefix, by: Self.deadline)
        let probe = prefix + ".probe/"
        var commit = StoreCommit(expected: [0], head: [1])
        let size = StoreCommit.byteLimit / StoreCommit.rowLimit - 1
        commit.puts = (1...UInt8(StoreCommit.rowLimit)).map {
            StoreRow(key: [$0], value: Array(repeating: 1, count: size))
        }
        guard try self.perform(.commit(commit), under: probe, by: Self.deadline).head != nil else {
            return .passed("\(prefix) is writable, and a commit that must fail does fail")
        }
        let range = [probe, prefix + ".probe0"].map { Self.quote(Array($0.utf8)) }
        _ = try? self.post(
            "/v3/kv/deleterange", #"{"key":\#(range[0]),"range_end":\#(range[1])}"#,
            by: Self.deadline)
        return .failure(
            StoreError(
                "the server at \(self.endpoint) applied a commit whose comparison was false",
                advice: "connect to etcd itself, and not to a proxy or a substitute"))
    }

    package func soleServer() -> String? {
        guard let list = try? self.post("/v3/cluster/member/list", "{}", by: Self.deadline),
            case .array(let members)? = list["members"], members.count == 1
        else { return nil }
        // The endpoint may be a proxy, unless the member knows only addresses on its own machine.
        guard case .array(let urls)? = members[0]["clientURLs"] else { return nil }
        let own = urls.compactMap { $0.text.flatMap(EtcdSettings.Endpoint.init)?.address }
            .first { !$0.isLoopback && !$0.isWildcard }
        return (own ?? self.endpoint.address)?.host ?? "localhost"
    }

    /// The size excludes the pages that a compaction has freed, which etcd uses again.
    package func space() -> (used: Int, quota: Int)? {
        guard let (used, quota) = self.metrics("etcd_mvcc_db_total_size_in_use_in_bytes") else {
            self.useNextEndpoint()
            return nil
        }
        return (used, quota)
    }

    /// Returns a size from the member's metrics, and its quota.
    private func metrics(_ sizeName: String) -> (size: Int, quota: Int)? {
        let lines = try? self.send("/metrics", nil, by: Self.deadline).body.split(separator: 0x0A)
        func value(_ name: String) -> Int? {
            let line = lines?.first { $0.starts(with: (name + " ").utf8) }
            let text = String(decoding: line?.dropFirst(name.utf8.count + 1) ?? [], as: UTF8.self)
            return Double(text).flatMap { (1..<1e15).contains($0) ? Int($0) : nil }
        }
        guard let size = value(sizeName), let quota = value("etcd_server_quota_backend_bytes")
        else { return nil }
        return (size, quota)
    }

    /// Returns a warning if the database has reached 80 % of its quota, or if that is unknown.
    private func checkQuota() -> StoreFinding? {
        guard let (size, quota) = self.metrics("etcd_mvcc_db_total_size_in_bytes") else {
            return .warning(
                StoreError(
                    "\(self.endpoint) shows no space quota in /metrics, so writes are not refused "
                        + "before etcd is full",
                    advice: "connect to etcd itself, and do not turn its quota off"))
        }
        guard size * 5 >= quota * 4 else { return nil }
        return .warning(
            StoreError(
                "etcd at \(self.endpoint) has used \(size * 100 / quota) % of its space quota",
                advice: Self.quotaAdvice))
    }

    /// Reads an old revision, which fails if etcd discards its history.
    ///
    /// No call reports the setting.
    private func checkCompaction(_ prefix: String, _ status: JSON) -> StoreFinding {
        let current = status["header"]?["revision"]?.text.flatMap { Int($0) } ?? 1
        let old = max(1, current - Self.retainedRevisions)
        let body = #"{"key":\#(Self.quote(Array("\(prefix)head".utf8))),"revision":\#(old)}"#
        do {
            _ = try self.post("/v3/kv/range", body, by: Self.deadline)
        } catch {
            guard error.message.contains("compacted") else { return .warning(error.error) }
            return .passed("etcd compacts its history")
        }
        return .warning(
            StoreError(
                "etcd has not compacted its history \(old == 1 ? "yet" : "recently"), and fills "
                    + "its quota if it never does",
                advice: "make sure that it runs with --auto-compaction-retention=1h"))
    }
}
