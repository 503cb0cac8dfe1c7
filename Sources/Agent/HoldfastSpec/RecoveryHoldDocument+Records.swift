package import HoldfastAPI
package import HoldfastRecords

extension RecoveryHoldDocument {
    /// Returns one document for each kind that has held records.
    package static func list(_ holds: RecoveryRecordRewriter) -> [RecoveryHoldDocument] {
        Kind.allCases.compactMap { kind in
            RecoveryRecordRewriter.Kind(rawValue: kind.rawValue).flatMap { holds.groups[$0] }.map {
                Self(kind: kind, count: $0.count, names: $0.names, more: $0.hasMoreNames)
            }
        }
    }
}
