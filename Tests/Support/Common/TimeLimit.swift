import Glibc
package import Testing

/// Checks upper limits on elapsed time.
///
/// Limits are enforced only in the release gate, which runs on an idle machine. There, a missed
/// limit always fails the test. If the machine was overloaded, the failure is labeled as
/// inconclusive.
package struct TimeLimit {
    /// The error for a time limit that was missed on a machine that was too busy for a valid
    /// measurement.
    ///
    /// `Tests/gate` looks for the first word of the description.
    private struct InconclusiveTiming: Error, CustomStringConvertible {
        let description: String
    }

    /// The CPU pressure above which the machine counts as overloaded, as the fraction of time in
    /// which tasks waited for a CPU.
    private static let overloadThreshold = 0.5

    private let start = ContinuousClock.now
    private let stalledAtStart = Self.totalStall()

    /// Starts to observe the machine's load.
    ///
    /// Create the value just before the timed operation, in a test that has the trait `.timed`.
    package init(sourceLocation: SourceLocation = #_sourceLocation) {
        if Test.current?.traits.contains(where: { $0 is TimedTrait }) != true {
            Issue.record(
                "a test with a time limit needs the trait .timed", sourceLocation: sourceLocation)
        }
    }

    /// Records an issue unless `seconds` is below `limit`, which is also in seconds.
    package func expect(
        _ seconds: Double, below limit: Double, _ label: String,
        sourceLocation: SourceLocation = #_sourceLocation
    ) {
        guard ReleaseGate.enforcesLimits, !(seconds < limit) else { return }
        let share = (Self.totalStall() - self.stalledAtStart) / (.now - self.start)
        let text =
            "\(label): \(seconds) s exceeds the limit of \(limit) s; "
            + "tasks waited for a CPU \((share * 100).rounded()) % of the time"
        if share > Self.overloadThreshold {
            Issue.record(
                InconclusiveTiming(description: "INCONCLUSIVE: \(text)"),
                sourceLocation: sourceLocation)
        } else {
            Issue.record("\(text)", sourceLocation: sourceLocation)
        }
    }

    /// Records an issue unless `elapsed` is below `limit`.
    package func expect(
        _ elapsed: Duration, below limit: Duration, _ label: String,
        sourceLocation: SourceLocation = #_sourceLocation
    ) {
        self.expect(
            elapsed / .seconds(1), below: limit / .seconds(1), label, sourceLocation: sourceLocation
        )
    }

    /// Returns the total time since boot during which at least one task waited for a CPU.
    ///
    /// Returns zero if the kernel has no pressure stall information.
    private static func totalStall() -> Duration {
        let descriptor = open("/proc/pressure/cpu", O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return .zero }
        defer { close(descriptor) }
        var bytes = [UInt8](repeating: 0, count: 256)
        let count = max(0, read(descriptor, &bytes, bytes.count))
        let field = String(decoding: bytes[..<count], as: UTF8.self)
            .split(whereSeparator: \.isWhitespace).first { $0.hasPrefix("total=") }
        return .microseconds(field.flatMap { Int($0.dropFirst("total=".count)) } ?? 0)
    }
}
