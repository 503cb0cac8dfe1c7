import Glibc
package import Testing

/// Checks upper limits on elapsed time.
///
/// Limits are enforced only in the release gate, which runs on an idle machine. A missed limit
/// always fails the test. If the machine was overloaded, the failure is labelled as inconclusive.
package struct TimeLimit {
    /// A limit was missed on a machine that was too busy to measure it.
    ///
    /// `Tests/gate` looks for the first word of the description.
    private struct Inconclusive: Error, CustomStringConvertible {
        let description: String
    }

    /// The share of time with tasks waiting for a CPU above which the machine is overloaded.
    private static let overload = 0.5

    private let start = ContinuousClock.now
    private let stalledAtStart = Self.totalStall()

    /// Starts to observe the machine's load.
    ///
    /// Create the value just before the timed operation.
    package init() {}

    /// Records an issue unless `seconds` is below `limit`, which is also in seconds.
    package func expect(
        _ seconds: Double, below limit: Double, _ what: String,
        sourceLocation: SourceLocation = #_sourceLocation
    ) {
        guard Gate.isRunning, !(seconds < limit) else { return }
        let share = (Self.totalStall() - self.stalledAtStart) / (.now - self.start)
        let text =
            "\(what): \(seconds) s exceeds the limit of \(limit) s; "
            + "tasks waited for a CPU \((share * 100).rounded()) % of the time"
        if share > Self.overload {
            Issue.record(
                Inconclusive(description: "INCONCLUSIVE: \(text)"), sourceLocation: sourceLocation)
        } else {
            Issue.record("\(text)", sourceLocation: sourceLocation)
        }
    }

    /// Records an issue unless `elapsed` is below `limit`.
    package func expect(
        _ elapsed: Duration, below limit: Duration, _ what: String,
        sourceLocation: SourceLocation = #_sourceLocation
    ) {
        self.expect(
            elapsed / .seconds(1), below: limit / .seconds(1), what, sourceLocation: sourceLocation)
    }

    /// The time since boot in which at least one task waited for a CPU.
    ///
    /// It is zero if the kernel has no pressure stall information.
    private static func totalStall() -> Duration {
        let file = open("/proc/pressure/cpu", O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { return .zero }
        defer { close(file) }
        var bytes = [UInt8](repeating: 0, count: 256)
        let count = max(0, read(file, &bytes, bytes.count))
        let field = String(decoding: bytes[..<count], as: UTF8.self)
            .split(whereSeparator: \.isWhitespace).first { $0.hasPrefix("total=") }
        return .microseconds(field.flatMap { Int($0.dropFirst("total=".count)) } ?? 0)
    }
}
