import Glibc

/// The release gate, `Tests/gate`.
package enum Gate {
    /// Whether the tests run as part of the gate, which enforces time limits.
    package static let isRunning: Bool = getenv("HOLDFAST_GATE") != nil
}
