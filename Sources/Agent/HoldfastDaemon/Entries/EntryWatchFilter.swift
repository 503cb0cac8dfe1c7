import HoldfastCore
import HoldfastRecords

/// The set of entries that a watch covers.
///
/// It never includes Holdfast's internal entries.
enum EntryWatchFilter: Hashable, Sendable {
    case all
    case prefix(BucketName, String)
    case one(EntryID)

    func contains(_ entry: EntryID) -> Bool {
        switch self {
        case .all: !entry.bucket.isInternal
        case .prefix(let bucket, let prefix):
            entry.bucket == bucket && entry.key.text.utf8.starts(with: prefix.utf8)
        case .one(let one): entry == one
        }
    }
}
