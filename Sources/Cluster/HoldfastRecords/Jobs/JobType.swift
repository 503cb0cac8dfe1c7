/// The value of the field `type`, which settles the kind of a job whose other fields leave it open (C45).
package enum JobType: UInt8, Hashable, Sendable, CaseIterable {
    case service = 1
    case once = 2
}
