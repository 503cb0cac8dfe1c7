import HoldfastAPI
import HoldfastCore
import HoldfastEngine
import HoldfastNode
import HoldfastPaxos
import NIOCore

/// The requests that concern an external store itself.
extension APIServiceContext {
    /// Checks the store of the host configuration (V8).
    ///
    /// There are no findings without one.
    func inspectStore(cluster: String?, _ completion: @escaping ([StoreFinding]) -> Void) {
        guard let store = self.hostInfo.store else { return completion([]) }
        let loop = self.node.loop
        store.inspect(cluster: cluster, isNew: self.node.cache.configuration == nil, on: loop)
            .assumeIsolated().whenSuccess { findings in
                // The status of a member already has the next warning.
                guard self.node.cache.configuration == nil, case .passed? = findings.first else {
                    return completion(findings)
                }
                store.checkPlacement(host: self.hostInfo.host, members: [], on: loop)
                    .assumeIsolated()
                    .whenSuccess { completion(findings + ($0.map { [.warning($0)] } ?? [])) }
            }
    }

    /// Checks the store before a cluster is created in it, and returns the warnings, if any.
    func checkStore(
        for cluster: String, _ completion: @escaping (Result<String?, APIFailure>) -> Void
    ) {
        guard self.node.cache.configuration == nil else { return completion(.success(nil)) }
        self.inspectStore(cluster: cluster) { findings in
            var warnings: [String] = []
            for finding in findings {
                switch finding {
                case .passed: break
                case .warning(let error): warnings.append("\(error.reason); \(error.advice).")
                case .failure(let error):
                    let failure = APIFailure(
                        status: 409, summary: "cannot create a cluster", why: error.reason,
                        next: "\(error.advice). Nothing was changed", exit: .configuration)
                    return completion(.failure(failure))
                }
            }
            completion(.success(warnings.isEmpty ? nil : warnings.joined(separator: " ")))
        }
    }

    /// Converts the node's refusal to an API error, with the place of a cluster that is in the way.
    func failure(_ refusal: MembershipRefusal, _ summary: String, creating name: String?)
        -> APIFailure
    {
        let cluster = name ?? self.node.cache.configuration?.name ?? ""
        guard case .store(let engine, .foreign) = refusal, let store = self.hostInfo.store else {
            return MembershipFormatter.failure(refusal, summary, in: cluster, self.node.cache.hosts)
        }
        let location = store.layout.location(of: cluster)
        let deletion = "copy it, and delete it with \(store.layout.deleteCommand(for: cluster))"
        let next =
            name == nil
            ? "if this cluster was restored on other hosts, a recovery here would run every job twice: run holdfastd "
                + "with --reset-data, and join those hosts. Otherwise, \(location.alternative). Only if no cluster needs that data, \(deletion)"
            : "to add this host to that cluster, use 'holdfast join'. If all of its hosts are lost, "
                + "continue with its data: 'holdfast init \(shell: cluster) --from store'. For a separate "
                + "cluster, \(location.alternative)"
        return APIFailure(
            status: 409, summary: summary,
            why: "\(engine) already has another cluster under \(location.text)", next: next,
            exit: .configuration)
    }

    /// Deletes a destroyed cluster's data from its store, and returns a warning if that fails.
    func eraseStore(of cluster: ClusterConfiguration, _ completion: @escaping (String?) -> Void) {
        guard cluster.engine != .builtin else { return completion(nil) }
        let warning = "the cluster's data is still in \(cluster.engine)"
        guard let store = self.hostInfo.store else { return completion(warning) }
        let erasure = store.erase(cluster, as: self.hostInfo.host, on: self.node.loop)
        erasure.assumeIsolated().whenSuccess { isErased in
            completion(
                isErased
                    ? nil
                    : "\(warning); once no host uses it, delete it with "
                        + store.layout.deleteCommand(for: cluster.name))
        }
    }
}

extension NodeRequest {
    /// The name of the cluster that this request creates, if it does.
    var newClusterName: String? { if case .createCluster(let name) = self { name } else { nil } }
}

extension FindingDocument {
    init(_ finding: StoreFinding) {
        switch finding {
        case .passed(let text): self.init(.engine, .ok, text)
        case .warning(let error): self.init(.engine, .warning, error.reason, hint: error.advice)
        case .failure(let error): self.init(.engine, .failure, error.reason, hint: error.advice)
        }
    }
}
