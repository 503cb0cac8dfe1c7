/// The signs of life of a job while it was frozen.
///
/// A property is `nil` if the sign could not be observed.
struct FreezeObservation: Encodable {
    /// The CPU time that the kernel may still charge to a run for the moment before its freeze.
    private static let cpuToleranceSeconds = 0.02

    var cpuSeconds: Double?
    var wroteOutput: Bool?
    /// Whether something answered at the job's port or socket.
    var answered: Bool?
    /// Whether the guard verified the freeze and none of the signs was observed.
    var silent = false

    /// The signs of life that were observed.
    var activity: [String] {
        [
            (self.cpuSeconds ?? 0 > Self.cpuToleranceSeconds, "it used CPU time"),
            (self.wroteOutput == true, "a process outside the run wrote to its log"),
            (self.answered == true, "a process outside the run answered at its port"),
        ].filter(\.0).map(\.1)
    }

    /// The signs of life that were looked for.
    var checks: [String] {
        [
            (self.cpuSeconds != nil, "no CPU time"), (self.wroteOutput != nil, "no output"),
            (self.answered != nil, "no answer"),
        ].filter(\.0).map(\.1)
    }

    enum CodingKeys: String, CodingKey {
        case cpuSeconds = "cpu_seconds"
        case wroteOutput = "wrote_output"
        case answered, silent
    }
}
