/// The policy for processes of a run that outlive its main process.
package enum OrphanProcessPolicy: UInt8, Hashable, Sendable, CaseIterable {
    /// The orphaned processes receive the job's stop sequence, and the run then ends.
    case stop = 1
    /// The run continues until its last process exits.
    case wait = 2

    /// Returns a suffix for an exit message that reports how many orphaned processes were stopped.
    ///
    /// The suffix is empty for 0.
    package static func text(stopped count: UInt32) -> String {
        switch count {
        case 0: ""
        case 1: "; 1 leftover process was stopped"
        default: "; \(count) leftover processes were stopped"
        }
    }
}
