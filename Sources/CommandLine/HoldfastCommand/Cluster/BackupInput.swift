internal import Glibc
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastRecords
import HoldfastSpec
internal import HoldfastSystem
internal import SystemPackage

/// A backup file to restore.
///
/// The whole file is validated before any of it is sent to the agent.
final class BackupInput {
    private let path: String
    private let descriptor: FileDescriptor
    /// The work that a restore of this backup puts on hold, because it may have been done since the
    /// backup.
    private(set) var holds: [RecoveryHoldDocument] = []

    /// The number of bytes that are read and uploaded at a time.
    static let chunkBytes = 512 * 1024

    /// Opens and validates a backup file.
    ///
    /// - Throws: `CommandFailure` if the file is unreadable, is a pipe, or is not a complete backup
    ///   in a format that this release supports.
    init(_ path: String) throws {
        self.path = path
        do { self.descriptor = try .openFile(path) } catch { throw Self.readError(path, error) }
        guard (try? self.descriptor.seek(offset: 0, from: .start)) != nil else {
            throw self.failure(
                "a backup is read twice, which is not possible with a pipe",
                next: "save the backup to a regular file, then pass that file to --from")
        }
        var reader = BackupReader()
        var holds = RecoveryRecordRewriter.preview
        do {
            try self.forEachChunk { bytes, _ in
                for row in try reader.append(bytes) {
                    _ = holds.apply(to: row.register, value: row.value)
                }
            }
            self.holds = RecoveryHoldDocument.list(holds)
            try reader.finish()
        } catch let failure as BackupReadError {
            throw self.failure(failure.reason, next: failure.hint)
        }
    }

    deinit { try? self.descriptor.close() }

    /// Uploads the backup to a host that is not in a cluster, and creates a cluster from it there.
    func restore(_ name: String, above: Token?, _ client: HoldfastClient) throws
        -> MembershipDocument
    {
        try self.forEachChunk { bytes, offset in
            try client.send(EndpointRequest(.uploadBackup, bytes: bytes).with(.offset, offset))
        }
        return try client.send(
            EndpointRequest(.restore).with(.newClusterName, name).with(
                .highestToken, text: above?.description))
    }

    private func forEachChunk(_ body: ([UInt8], _ offset: Int) throws -> Void) throws {
        var offset = 0
        while true {
            let chunk: [UInt8]
            do {
                chunk = try self.descriptor.read(upTo: Self.chunkBytes, at: offset)
            } catch {
                throw Self.readError(self.path, error)
            }
            guard !chunk.isEmpty else { return }
            try body(chunk, offset)
            offset += chunk.count
        }
    }

    private static func readError(_ path: String, _ cause: Errno) -> CommandFailure {
        .system(
            "cannot read \(path)", cause: cause, next: "check the path and its permissions",
            exitStatus: .badData)
    }

    private func failure(_ why: String, next: String) -> CommandFailure {
        CommandFailure(
            summary: "cannot restore from \(self.path)", why: why, next: next, exitStatus: .badData)
    }
}
