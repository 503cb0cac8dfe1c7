package import HoldfastAPI

/// Backup, restore and recovery from the permanent loss of a quorum.
extension HoldfastClient {
    /// Downloads a consistent backup of the cluster, and validates it as it arrives.
    ///
    /// Discard the received bytes if this method throws.
    ///
    /// - Parameter receive: Called with each chunk of the backup file. Throwing ends the download.
    /// - Returns: The description of the complete backup.
    /// - Throws: ``HoldfastError/Code/unavailable`` if there is no quorum or the transfer is
    ///   interrupted; ``HoldfastError/Code/invalidResponse`` if the data is invalid; any error that
    ///   `receive` throws.
    package func backup(_ receive: ([UInt8]) throws -> Void) async throws -> BackupSummary {
        let response = try await self.open(Request(EndpointRequest(.backup), timeout: self.timeout))
        response.exchange.setTimeout(nil)
        var reader = BackupReader()
        do {
            while let bytes = try await Self.nextChunk(response, hasData: reader.byteCount > 0) {
                _ = try reader.append(bytes)
                try receive(bytes)
            }
            try reader.finish()
        } catch let error as BackupReadError {
            throw Self.backupError(
                .invalidResponse, "the agent sent invalid data: \(error.reason)",
                hint: "check that holdfastd is running and has the same version as holdfast, then "
                    + "try again")
        }
        return BackupSummary(reader)
    }

    private static func nextChunk(
        _ response: HTTPResponseBodyReader, hasData: Bool
    ) async throws(HoldfastError) -> [UInt8]? {
        do {
            return try await response.nextChunk()
        } catch {
            guard hasData, error.code != .cancelled else { throw error }
            // The backup stream cannot carry an error message, so the exact cause is unknown.
            throw Self.backupError(
                .unavailable,
                "the transfer was interrupted (the agent or a majority of voters restarted or "
                    + "became unreachable, or the output was not read for 10 minutes)",
                hint: "check 'holdfast status', then run the backup again")
        }
    }

    private static func backupError(
        _ code: HoldfastError.Code, _ cause: String, hint: String
    ) -> HoldfastError {
        HoldfastError(code, message: "cannot create a backup", cause: cause, hint: hint)
    }

    /// Uploads the part of a backup file that starts at the byte `offset`.
    ///
    /// Upload the parts in order, each of at most 1 MiB. Then call ``restoreCluster(_:above:)``.
    ///
    /// - Throws: ``HoldfastError/Code/conflict`` if the local host belongs to a cluster;
    ///   ``HoldfastError/Code/invalidRequest`` if the backup is invalid.
    @discardableResult
    package func uploadBackup(_ bytes: [UInt8], at offset: Int) async throws(HoldfastError)
        -> RestoreProgressDocument
    {
        try await self.call(EndpointRequest(.uploadBackup, bytes: bytes).with(.offset, offset))
    }

    /// Creates a cluster on the local host from the uploaded backup.
    ///
    /// `token` is the highest fencing token ever issued. Pass it if tokens that are derived from
    /// the host's clock could be lower.
    ///
    /// - Throws: ``HoldfastError/Code/conflict`` if the local host belongs to a cluster;
    ///   ``HoldfastError/Code/invalidRequest`` if the upload is incomplete.
    @discardableResult
    package func restoreCluster(_ name: String, above token: FencingToken? = nil)
        async throws(HoldfastError) -> MembershipDocument
    {
        try await self.call(
            EndpointRequest(.restore).with(.newClusterName, name).with(
                .highestToken, text: token?.description))
    }

    /// Describes what ``recover(without:cluster:above:)`` would lose, and changes nothing.
    ///
    /// - Throws: ``HoldfastError/Code/busy`` if one of `hosts` still responds;
    ///   ``HoldfastError/Code/conflict`` if no recovery is needed or possible.
    package func previewRecovery(without hosts: [String], above token: FencingToken? = nil)
        async throws(HoldfastError) -> RecoveryPreviewDocument
    {
        try await self.call(
            EndpointRequest(.previewRecovery).with(.lostHosts, text: hosts.joined(separator: ","))
                .with(.highestToken, text: token?.description))
    }

    /// Recovers the cluster after a majority of its voters is permanently lost.
    ///
    /// **Never reconnect the lost hosts with their old data, because jobs could run twice.** Pass
    /// the cluster's name as confirmation. `token` is as in ``restoreCluster(_:above:)``.
    ///
    /// - Throws: ``HoldfastError/Code/busy`` if one of `hosts` still responds;
    ///   ``HoldfastError/Code/conflict`` if no recovery is needed or possible, or the name is
    ///   wrong.
    @discardableResult
    package func recover(without hosts: [String], cluster: String, above token: FencingToken? = nil)
        async throws(HoldfastError) -> MembershipDocument
    {
        try await self.call(
            EndpointRequest(.recover).with(.lostHosts, text: hosts.joined(separator: ",")).with(
                .confirmedClusterName, cluster
            ).with(.highestToken, text: token?.description))
    }
}
