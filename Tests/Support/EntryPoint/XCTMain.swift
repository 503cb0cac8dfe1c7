import Testing

/// The entry point of the test program that the scripts build.
///
/// Without it, SwiftPM would search an index of every module for XCTest cases, of which there are
/// none. Indexing makes the build a tenth slower.
@main
enum TestProgram {
    static func main() async {
        await Testing.__swiftPMEntryPoint() as Never
    }
}
