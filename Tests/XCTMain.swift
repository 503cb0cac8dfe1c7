import Testing

/// The entry point of the test program.
///
/// Without it, SwiftPM would search an index of every module for XCTest cases, of which there are
/// none. Indexing makes the build a tenth slower.
@main
enum TestProgram {
    static func main() async {
        // `swift test` starts the program once for each testing library.
        guard CommandLine.arguments.contains("swift-testing") else { return }
        await Testing.__swiftPMEntryPoint() as Never
    }
}
