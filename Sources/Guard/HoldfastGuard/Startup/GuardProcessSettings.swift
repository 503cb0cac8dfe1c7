import HoldfastLinux

/// The settings that stay constant for the lifetime of the guard process, including across
/// re-execs.
struct GuardProcessSettings {
    let options: GuardOptions
    /// The PID of the process that started the guard.
    let parentID: Int32
    /// The open-file limits to apply to children.
    let openFileLimits: CurrentProcess.OpenFileLimits
    let latencies: ContainmentProbe.Latencies
    /// The path of the program that is re-executed on SIGHUP, or `nil` if it is unknown.
    let program: String?
    /// The guard's command line, starting with the program name.
    let arguments: [String]

    /// Returns the path of a program in the directory of the guard's own program.
    ///
    /// Only a user who can replace the guard can replace that program.
    func path(ofSibling name: String) -> String {
        let program = self.program ?? ""
        return (program.lastIndex(of: "/").map { program[..<$0] } ?? "") + "/" + name
    }
}
