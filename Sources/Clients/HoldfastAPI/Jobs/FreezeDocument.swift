/// The response to a request that freezes a run or ends its freeze.
package struct FreezeDocument: Codable, Hashable, Sendable {
    /// The CPU time in seconds that the frozen run has used since its launch, if known.
    ///
    /// The values for the start and the end of a freeze are equal if the run did not execute.
    package var cpuSeconds: Double?

    package init(cpuSeconds: Double?) { self.cpuSeconds = cpuSeconds }

    enum CodingKeys: String, CodingKey {
        case cpuSeconds = "cpu_seconds"
    }
}
