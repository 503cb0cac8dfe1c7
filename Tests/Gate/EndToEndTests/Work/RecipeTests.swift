import Foundation
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("Recipes")
    struct RecipeTests {
        @Test("Each prints what its page says", .timeLimit(.minutes(5)))
        func all() throws {
            try Cluster.runFormed(.init(jobsAreOperators: true, hasPorts: true)) { cluster in
                for name in ["leader", "presence", "publish", "counter", "shards", "configuration"]
                {
                    let page = TestFile.read("\(Programs.examples)/\(name)/README.md")
                    let lines = page.split(separator: "\n").filter { $0.hasPrefix("    ") }.map {
                        $0.dropFirst(4) + "\n"
                    }
                    try cluster.type("\(Programs.examples)/\(name)/run > printed")
                    #expect(
                        !lines.isEmpty
                            && TestFile.read(cluster.scratch.path + "/printed") == lines.joined(),
                        "\(name)")
                }
            }
        }
    }
}
