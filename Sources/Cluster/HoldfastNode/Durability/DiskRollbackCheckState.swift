import HoldfastCore
import HoldfastPaxos

/// The state of the check that the local disk has not been rolled back, which must pass before this
/// host votes (D4).
///
///     unknown ──cluster joined──▶ verifying ──no peer has seen a later commit──▶ voting
///                                     │                                            │
///                                     └────────────────▶ amnesic ◀─────────────────┘
///                                       a peer has seen a commit that the disk lacks
///
/// The amnesic state is permanent. It is persisted, and the peers keep their watermarks. A host
/// promises, accepts, serves reads, acknowledges heartbeats and grants pre-votes only in the voting
/// state.
enum DiskRollbackCheckState: Equatable, Sendable {
    case unknown
    case verifying(WatermarkQuery)
    case voting
    case amnesic(Amnesia)

    /// The progress of asking the other members for their watermarks of the local disk.
    struct WatermarkQuery: Equatable, Sendable {
        let attempt: UInt64
        /// The monotonic time until which a sole voter waits for the other members.
        let deadlineNanoseconds: Int64
        var responded: Set<HostName> = []
        /// The number of request rounds that were sent to the members that have not responded.
        var rounds = 0
    }
}
