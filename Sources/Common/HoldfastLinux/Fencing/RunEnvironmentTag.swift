import Glibc

/// The inherited tag that identifies the processes of a guard's runs, even outside their cgroups.
///
/// It is the environment entry `HOLDFAST_GUARD_RUN=<name>/<launch number>/<incarnation>`.
///
/// Several guards can have the same name, because the default name is derived from a path that may
/// also exist in a container. The incarnation is random and identifies one lifetime of one guard.
package struct RunEnvironmentTag: Hashable, Sendable {
    /// The guard's name.
    package let name: String
    /// The guard's incarnation, or `nil` if it is unknown.
    ///
    /// The entry contains it in hexadecimal.
    package let incarnation: UInt64?
    /// The start of the environment entry, which is the same for all guards with this name.
    let prefix: [CChar]

    package init(name: String, incarnation: UInt64?) {
        self.name = name
        self.incarnation = incarnation
        self.prefix = Array(Self.prefix(name).utf8CString)
    }

    private static func prefix(_ name: String) -> String { "HOLDFAST_GUARD_RUN=\(name)/" }

    /// The second form of the tag: the soft `RLIMIT_LOCKS` of the guard's runs, or 0 if the
    /// incarnation is unknown.
    ///
    /// Linux does not enforce this limit. Unlike the environment, it survives `env -i` and a change
    /// of the process title. Every user can read and copy it, so it reveals only half of the
    /// incarnation. The environment entry cannot be derived from it.
    package var rlimitValue: UInt64 { self.incarnation.map { 1 << 62 | $0 >> 32 } ?? 0 }

    /// The bits of the limit in which the processes of a run have the low 30 bits of its launch number.
    private static let launchBits: UInt64 = 0x3FFF_FFFF << 32

    /// Returns the soft `RLIMIT_LOCKS` for the processes of one launch.
    package func rlimitValue(launch number: Int32) -> UInt64 {
        self.rlimitValue | UInt64(UInt32(bitPattern: number)) << 32 & Self.launchBits
    }

    /// Returns the timer slack for the processes of one launch, in nanoseconds.
    ///
    /// It is a little above the default of 50 µs, and survives a login session, which resets both forms of the tag.
    /// It is too short to identify a guard, and repeats after 8,192 launches.
    package static func timerSlack(launch number: Int32) -> UInt64 {
        50_001 + 2 * UInt64(UInt32(bitPattern: number) % 8192)
    }

    /// Returns whether a soft `RLIMIT_LOCKS` is this guard's tag, of any launch.
    func matches(rlimit value: UInt64) -> Bool {
        self.rlimitValue != 0 && value & ~Self.launchBits == self.rlimitValue
    }

    /// Gives the calling process the second form of the tag, unless its hard limit is lower.
    package func markCurrentProcess() {
        var limit = rlimit()
        let resource = __rlimit_resource_t(__RLIMIT_LOCKS.rawValue)
        guard getrlimit(resource, &limit) == 0 else { return }
        limit.rlim_cur = rlim_t(self.rlimitValue)
        setrlimit(resource, &limit)
    }

    /// Returns the environment entry for the processes of one launch.
    package func environmentEntry(launch number: Int32) -> String {
        let text = Self.prefix(self.name) + "\(number)"
        return self.incarnation.map { text + "/" + String($0, radix: 16) } ?? text
    }
}
