/// The record that a guard stores next to its socket, so that the next guard can find and kill its
/// runs (G8).
struct GuardStateFile {
    /// The directory that contains the cgroups of the runs, or an empty string if the guard uses no
    /// cgroups.
    let runsDirectory: String
    /// The guard's incarnation, which is part of the tag of its runs.
    ///
    /// `nil` if no record exists.
    let incarnation: UInt64?

    init(_ strategy: any ContainmentStrategy, _ incarnation: UInt64) {
        self.runsDirectory = (strategy as? CgroupContainment)?.runsDirectory ?? ""
        self.incarnation = incarnation
    }

    /// Parses the record of the previous guard.
    ///
    /// - Parameter text: The stored text, or an empty string if no record exists.
    init(_ text: String) {
        let lines = text.split(separator: "\n", omittingEmptySubsequences: false)
        self.runsDirectory = lines.first.map(String.init) ?? ""
        self.incarnation = lines.count > 1 ? UInt64(lines[1], radix: 16) : nil
    }

    var text: String {
        guard let incarnation else { return self.runsDirectory }
        return self.runsDirectory + "\n" + String(incarnation, radix: 16)
    }
}
