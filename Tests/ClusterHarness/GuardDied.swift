/// A guard ended although the test did not end it.
struct GuardDied: Error, CustomStringConvertible {
    let host: String
    let end: ChildProcess.End
    /// The last lines of the guard's log.
    let log: String

    var description: String { "the guard of \(self.host) died with \(self.end)\n\(self.log)" }
}
