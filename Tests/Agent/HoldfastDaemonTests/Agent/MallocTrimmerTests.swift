import Foundation
import HoldfastLinux
import Testing

@Suite("Malloc trimmer")
struct MallocTrimmerTests {
    private static var residentBytes: Int {
        let fields = (try? String(contentsOfFile: "/proc/self/statm", encoding: .utf8))?.split(
            separator: " ")
        let pages = (fields?[1]).flatMap { Int($0) }
        return (pages ?? 0) * 4096
    }

    @Test("Trimming releases many small freed blocks although a later block is still in use")
    func releasesMemory() {
        // Retry, because concurrent tests in this process also allocate and free memory.
        let didShrink = (0..<10).contains { _ in Self.releasedBytes() > 50 << 20 }
        #expect(didShrink)
    }

    /// Allocates and frees 100 MB, trims the heap, and returns the decrease in resident bytes.
    private static func releasedBytes() -> Int {
        var blocks = (0..<200_000).map { [UInt8](repeating: UInt8($0 & 255), count: 500) }
        let last = [UInt8](repeating: 1, count: 500)
        let full = withExtendedLifetime(blocks) { Self.residentBytes }
        blocks = []
        var trimmer = MallocTrimmer()
        trimmer.trimIfNeeded()
        return full - withExtendedLifetime(last) { Self.residentBytes }
    }
}
