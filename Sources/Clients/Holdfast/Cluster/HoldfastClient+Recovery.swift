internal import HoldfastAPI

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
}
