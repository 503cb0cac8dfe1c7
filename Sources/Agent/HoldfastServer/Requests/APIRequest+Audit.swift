package import HoldfastAPI
package import HoldfastCore

/// Audit logging for requests.
extension APIRequest {
    /// An auditor that attributes records to this request's client.
    ///
    /// It stays valid after the connection closes.
    package var auditor: Auditor {
        let (server, peer) = (self.server, self.peer)
        guard !peer.isOtherHost else { return .disabled }
        return Auditor { [connection = self.connection, id = self.id] record in
            if record.outcome != .failed { connection.lastChangingRequest = id }
            guard record.category != .value || server.auditsValues else { return }
            if let remote = peer.remote {
                return server.onAudit("\(remote.name) from \(remote.address)", record)
            }
            server.userNames.resolve(peer.userID) { name in
                let number = "uid \(peer.userID)"
                server.onAudit(name.map { "\($0) (\(number))" } ?? number, record)
            }
        }
    }

    /// Returns a reply handler that audits the result of an operation that cannot be canceled.
    ///
    /// - Parameters:
    ///   - action: The action to record.
    ///   - key: The job or queue that the action applies to.
    ///   - category: The category of the audit record.
    ///   - isAtomic: Whether a definite failure means that nothing was changed.
    ///   - isChange: Returns whether a successful result changed any state.
    ///   - completion: Receives the result. By default, the result is sent to the client.
    /// - Returns: The reply handler to pass to the operation.
    package func audited(
        _ action: @autoclosure @escaping () -> String, key: Key? = nil,
        category: AuditRecord.Category = .change, isAtomic: Bool = true,
        isChange: @escaping (Response) -> Bool = { _ in true },
        completion: ReplyHandler<Response>? = nil
    ) -> ReplyHandler<Response> where Response: Encodable {
        let completion = completion ?? self.reply
        guard category != .value || self.server.auditsValues else { return completion }
        let auditor = self.auditor
        return { result in
            let outcome: AuditRecord.Outcome? =
                switch result {
                case .success(let document): isChange(document) ? .done : nil
                case .failure(let failure) where failure.status == 504: .unknown
                case .failure: isAtomic ? nil : .failed
                }
            if let outcome {
                auditor.record(AuditRecord(action(), key: key, outcome, category: category))
            }
            completion(result)
        }
    }
}
