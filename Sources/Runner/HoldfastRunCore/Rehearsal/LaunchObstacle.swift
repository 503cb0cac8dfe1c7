/// The kind of thing that keeps a step of a launch from working, which decides the remedy.
package enum LaunchObstacle: UInt8, Codable, Hashable, Sendable {
    /// Something exists, and is of no use to any account.
    case invalid = 1
    case missing = 2
    /// The owner or the mode of a file does not suit the job's account.
    case denied = 3
    /// The host configuration, or the role of the job's author, rules it out.
    case forbidden = 4
    /// The default account may not read an `env_file`, and other jobs share that account.
    case sharedAccount = 5
    /// A state directory that must be on a network file system is not.
    case localDisk = 6
    /// A state directory that the job has used on this host is gone.
    case lostState = 7

    /// Whether the step could work for another account or host configuration.
    package var dependsOnRights: Bool {
        switch self {
        case .denied, .forbidden, .sharedAccount: true
        case .invalid, .missing, .localDisk, .lostState: false
        }
    }
}
