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

    /// The start of the status of a run that only its leftovers keep alive.
    package static let waitingPrefix = "the command has exited, and the run waits for "
    /// The end of that status.
    package static let waitingAdvice = "set 'leftovers: stop' to end such processes"
    /// The number of processes that the status names.
    package static let namedProcessLimit = 3

    /// Returns the status of such a run, given the names of some of its `count` processes by PID.
    package static func waitingText(_ names: [Int32: String], count: Int) -> String {
        let list = names.sorted { $0.key < $1.key }.map { "\($1) (pid \($0))" }
        let rest = count > names.count ? " and \(count - names.count) more" : ""
        return Self.waitingPrefix + "what it left behind: \(list.joined(separator: ", "))\(rest); "
            + Self.waitingAdvice
    }
}
