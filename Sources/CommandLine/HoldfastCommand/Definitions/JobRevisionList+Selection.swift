internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore

extension JobRevisionList {
    /// The revision that the job has now, or `nil` if the job was deleted.
    var current: JobRevisionDocument? { self.revisions.first(where: \.current) }

    /// Returns the definition of a revision.
    ///
    /// - Throws: `APIFailure` if the revision or its definition was not kept.
    func job(inRevision number: UInt64, of key: Key) throws(APIFailure) -> JobDocument {
        let revision = self.revisions.first { $0.revision == number }
        if let job = revision?.job { return job }
        throw .unknownRevision(number, of: key, isKnown: revision != nil)
    }
}

extension HoldfastClient {
    /// Reads the revisions of a job from a quorum.
    ///
    /// - Throws: `CommandFailure` if the job has no revisions, or `APIFailure` if the read fails.
    func revisionList(of key: String) throws -> JobRevisionList {
        let list = try self.send(EndpointRequest(.listRevisions, key))
        guard list.revisions.isEmpty else { return list }
        throw CommandFailure(
            summary: "'\(key)' has no revisions",
            why:
                "it was created by 'holdfast run' or 'holdfast queue add', not by 'holdfast apply'",
            next: "run 'holdfast get \(shell: key)' to see its definition",
            exitStatus: .unknownKey)
    }
}
