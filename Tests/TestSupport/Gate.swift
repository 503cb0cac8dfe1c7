import Glibc

/// The release gate, `Tests/gate`.
package enum Gate {
    /// Whether the tests are running as part of the gate, which sets `HOLDFAST_GATE`.
    package static let isRunning: Bool = getenv("HOLDFAST_GATE") != nil
}
