@testable import ClusterHarness

/// Something that goes on acting while hosts are struck, and knows what must never have been.
protocol StormWitness: AnyObject {
    /// From now on only what it does later counts as acting.
    func beginAnew()

    /// What is missing until all of it acts again, in words; `nil` when nothing is.
    ///
    /// - Throws: `Trouble` for a broken promise.
    func absence() throws -> String?

    /// Looks at everything since the last time, all hosts being back.
    ///
    /// - Parameter isCalm: Nothing since then may have ended, moved or paused anything.
    /// - Throws: `Trouble` for a broken promise.
    func judge(isCalm: Bool) throws

    /// Acknowledged writes may be lost from now until `dataLossEnded`.
    func dataLossBegins()
    func dataLossEnded()

    /// A line for the end of the storm.
    var summary: String { get }

    /// Ends what it started itself.
    func end()
}

extension StormWitness {
    func dataLossBegins() {}
    func dataLossEnded() {}
    func end() {}
}
