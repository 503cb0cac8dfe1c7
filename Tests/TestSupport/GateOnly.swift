package import Testing

extension Trait where Self == ConditionTrait {
    /// Runs a test only in the gate.
    ///
    /// Use it for a slow test that cannot be scaled down, because it has to reach a fixed limit or
    /// wait for a real timer, and that needs the helpers of its own test target.
    package static var gateOnly: Self {
        .enabled(if: Gate.isRunning, "slow: runs in Tests/gate")
    }
}
