import Foundation

/// The locations of the programs that tests start.
package enum ProgramDirectory {
    /// The directory of the test binary, which also holds test programs such as `holdfast-recorder`.
    package static let build =
        URL(filePath: "/proc/self/exe").resolvingSymlinksInPath().deletingLastPathComponent().path

    /// The directory of the shipped programs, such as `holdfast` and `holdfastd`.
    ///
    /// The gate sets `HOLDFAST_PROGRAMS` to test the shipped programs.
    package static let underTest =
        ProcessInfo.processInfo.environment["HOLDFAST_PROGRAMS"].map { URL(filePath: $0).path }
        ?? build
}
