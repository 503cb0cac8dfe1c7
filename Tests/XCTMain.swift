import Glibc
import Testing

/// The entry point of the test program.
///
/// Without it, SwiftPM would search an index of every module for XCTest cases, of which there are
/// none. Indexing makes the build a tenth slower.
@main
enum TestProgram {
    static func main() async {
        // `swift test` takes this for an XCTest program, and passes an argument only to list its tests.
        guard CommandLine.argc == 1 || CommandLine.arguments.contains("swift-testing") else {
            let hint = "error: 'swift test' cannot select tests; use 'Tests/run --filter REGEX'\n"
            write(STDERR_FILENO, hint, hint.utf8.count)
            exit(64)
        }
        await Testing.__swiftPMEntryPoint() as Never
    }
}
