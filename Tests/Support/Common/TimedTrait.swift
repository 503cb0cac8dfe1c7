package import Testing

/// Marks a test whose result depends on the speed of the machine.
///
/// `Tests/gate` runs these tests last, on an idle machine. `TimeLimit` fails in any other test.
package struct TimedTrait: TestTrait {}

extension Trait where Self == TimedTrait {
    /// A trait for a test that has a time limit.
    ///
    /// Write it in the `@Test` attribute itself, where `Tests/Scripts/list-tests` finds it.
    package static var timed: Self { Self() }
}
