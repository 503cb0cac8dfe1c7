import Foundation
import Testing

/// Checks that nobody outside the project can change what goes into a release.
@Suite("Pinned inputs of a release")
struct ReleasePinTests {
    @Test("Every action and image of a workflow is pinned by its hash")
    func workflows() throws {
        for name in try SourceFile.names(in: ".github/workflows") {
            let text = try SourceFile.text(of: ".github/workflows/\(name)")
            for input in text.matches(of: /(?:uses|image|container): +(\S+)/).map(\.1) {
                #expect(
                    input.hasPrefix("./") || input.contains(/@([0-9a-f]{40}|sha256:[0-9a-f]{64})$/),
                    "\(name) uses \(input)")
            }
        }
    }

    @Test("Every dependency has a tested version")
    func dependencies() throws {
        let tested = try SourceFile.text(of: "units/dependencies.txt").matches(of: /(\S+) \S+\n/)
        let resolved = try SourceFile.text(of: "Package.resolved").matches(
            of: /"identity" : "(.*)"/)
        #expect(tested.map(\.1) == resolved.map(\.1))
    }
}
