import Glibc

/// Detects whether the tests run in the release gate, the script `Tests/gate`.
package enum ReleaseGate {
    /// Whether `Tests/gate` runs the tests, which then include the slow ones.
    package static let isRunning: Bool = getenv("HOLDFAST_GATE") != nil

    /// Whether limits on time and memory apply.
    ///
    /// They hold only for the packaged programs on an idle machine, and not with `--debug`.
    package static let enforcesLimits: Bool =
        getenv("HOLDFAST_GATE").map { String(cString: $0) != "debug" } ?? false
}
