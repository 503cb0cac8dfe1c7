/// The part of a job's definition that kept one of its commands from being executed.
///
/// Programs decide by this value. The message that accompanies it is only for people.
package enum LaunchFailureCause: UInt8, Codable, Hashable, Sendable, CaseIterable {
    /// The user or the group does not exist on the host.
    case unknownAccount = 1
    /// The host's user database did not answer.
    case accountLookup = 2
    /// The host configuration forbids the user or the group.
    case accountNotAllowed = 3
    /// The job needs more rights than the operator who declared it has.
    case operatorNotAllowed = 4
    /// The host configuration forbids a variable.
    case environmentNotAllowed = 5
    case environmentFile = 6
    /// The working directory is missing, inaccessible or forbidden.
    case directory = 7
    /// The job's program is missing, or cannot be executed.
    case program = 8
}
