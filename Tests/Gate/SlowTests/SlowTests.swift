import Testing

/// Runs the tests that only compute, and are too slow without optimisation.
///
/// They form an executable instead of a test target so that they can link the release modules,
/// which are built without `-enable-testing`. It accepts the options of a Swift Testing bundle, such
/// as `--filter`, and expects `holdfast-simulate` in its own directory.
@main
enum SlowTests {
    static func main() async {
        await Testing.__swiftPMEntryPoint() as Never
    }
}
