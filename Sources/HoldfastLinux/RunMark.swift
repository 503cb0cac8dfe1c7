/// The entry of the environment by which a process of a guard's run is known, wherever it goes:
/// `HOLDFAST_GUARD_RUN=<name>/<number of the launch>/<incarnation>`.
///
/// Several guards may have one name: by default it is made of a path, which may exist in a
/// container, too. The incarnation is random and belongs to one guard from its start to its end.
package struct RunMark: Hashable, Sendable {
    /// The guard's name.
    package let name: String
    /// The guard's incarnation, hexadecimal in the entry; `nil` if it is not known.
    package let incarnation: UInt64?
    /// The beginning of the entry, the same for all guards of this name.
    let prefix: [CChar]

    package init(name: String, incarnation: UInt64?) {
        self.name = name
        self.incarnation = incarnation
        self.prefix = Array(Self.prefix(name).utf8CString)
    }

    private static func prefix(_ name: String) -> String { "HOLDFAST_GUARD_RUN=\(name)/" }

    /// A second mark: the soft `RLIMIT_LOCKS` of the guard's runs; 0 without an incarnation.
    ///
    /// Linux does not enforce this limit. Unlike the environment, it survives `env -i` and a
    /// changed process title, and every user can read and copy it. It therefore reveals only
    /// half of the incarnation, so that the environment entry cannot be derived from it.
    package var limit: UInt64 { self.incarnation.map { 1 << 62 | $0 >> 32 } ?? 0 }

    /// The entry for the processes of one launch.
    package func text(launch number: Int32) -> String {
        let text = Self.prefix(self.name) + "\(number)"
        return self.incarnation.map { text + "/" + String($0, radix: 16) } ?? text
    }
}
