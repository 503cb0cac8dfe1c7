import Foundation
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("Example recipes")
    struct RecipeTests {
        @Test("Each example prints the output that its README shows", .timeLimit(.minutes(5)))
        func outputMatchesReadme() throws {
            try Cluster.runFormed(.init(jobsAreOperators: true, hasPorts: true)) { cluster in
                for name in [
                    "leader", "presence", "publish", "counter", "customers", "configuration",
                ] {
                    let readme = TestFile.read("\(TestPrograms.examples)/\(name)/README.md")
                    let lines = readme.split(separator: "\n").filter { $0.hasPrefix("    ") }.map {
                        $0.dropFirst(4) + "\n"
                    }
                    try cluster.expectCommand(
                        "PYTHONPATH=\(TestPrograms.repository)/Sources/Clients/python \(TestPrograms.examples)/\(name)/run > printed"
                    )
                    #expect(
                        !lines.isEmpty
                            && TestFile.read(cluster.scratch.path + "/printed") == lines.joined(),
                        "\(name)")
                }
            }
        }
    }
}
