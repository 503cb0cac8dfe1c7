package import Testing

/// An upper limit on elapsed time.
///
/// Only the gate enforces it, because it runs on an idle machine.
///
/// Create the value before the operation that is measured.
package struct TimeLimit {
    package init() {}

    /// Records an issue if the gate is running and `seconds` is not below `limit`.
    package func expect(
        _ seconds: Double, below limit: Double, _ what: String,
        sourceLocation: SourceLocation = #_sourceLocation
    ) {
        guard Gate.isRunning else { return }
        #expect(seconds < limit, "\(what) took too long", sourceLocation: sourceLocation)
    }

    /// Records an issue if the gate is running and `elapsed` is not below `limit`.
    package func expect(
        _ elapsed: Duration, below limit: Duration, _ what: String,
        sourceLocation: SourceLocation = #_sourceLocation
    ) {
        self.expect(
            elapsed / .seconds(1), below: limit / .seconds(1), what, sourceLocation: sourceLocation)
    }
}
