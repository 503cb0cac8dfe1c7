import HoldfastAPI
import HoldfastCore
import HoldfastServer

extension RecoveryService {
    /// Registers the handlers for recovery, backup and restore.
    func register(with router: Router) {
        router.handle(.previewRecovery) { request in
            self.previewRecovery(without: request[.lostHosts] ?? [], above: request.highestToken) {
                guard case .success(var preview) = $0, !request.access.maySeeSecrets(request.peer)
                else { return request.reply($0) }
                // The holds name the keys of values.
                for index in preview.holds.indices { preview.holds[index].names = [] }
                request.reply(.success(preview))
            }
        }
        router.handle(.recover) { request in
            let hosts = request[.lostHosts] ?? []
            self.recover(
                without: hosts, cluster: request[.confirmedClusterName],
                above: request.highestToken,
                request.auditedSteps(
                    "recover" + (hosts.isEmpty ? "" : " --lost ")
                        + hosts.map(\.text).joined(separator: ",")))
        }
        router.handle(.backup) { request in
            var auditor: Auditor? = request.auditor
            // Audit at the first chunk, because a client that disconnects early keeps the part that
            // it has read.
            func audit(_ chunk: [UInt8]) -> [UInt8] {
                auditor.take()?.record(AuditRecord("backup", .started))
                return chunk
            }
            request.streamBytes { subscriber in self.backup { subscriber($0.map(audit)) } }
        }
        router.handle(.uploadBackup) {
            self.restore($0.bytes, at: $0[.offset] ?? 0, from: $0.peer.processID, $0.reply)
        }
        router.handle(.restore) { request in
            let (name, above) = (request[.newClusterName], request.highestToken)
            if request[.checkStoreOnly] {
                self.createClusterFromStore(name, above: above, isDryRun: true, request.reply)
            } else if request[.fromStore] {
                self.createClusterFromStore(
                    name, above: above, isDryRun: false,
                    request.auditedSteps("init \(name) --from store"))
            } else {
                self.createClusterFromBackup(
                    name, above: above, from: request.peer.processID,
                    request.auditedSteps("init \(name) --from"))
            }
        }
    }
}

extension APIRequest {
    /// The highest fencing token ever issued, if the operator specifies it.
    fileprivate var highestToken: Token? { self[.highestToken].map { Token($0) } }
}
