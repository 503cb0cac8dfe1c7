import Foundation
import Testing

extension EndToEndTests {
    @Suite("Recipes")
    struct RecipeTests {
        static let examples = URL(filePath: #filePath).appending(path: "../../../../examples")
            .standardized.path

        @Test("Each prints what its page says", .timeLimit(.minutes(5)))
        func all() throws {
            try Cluster.runFormed(.init(hasPorts: true)) { cluster in
                for name in ["leader", "presence", "publish", "counter", "shards", "configuration"]
                {
                    let page = TestFile.read("\(Self.examples)/\(name)/README.md")
                    let lines = page.split(separator: "\n").filter { $0.hasPrefix("    ") }.map {
                        $0.dropFirst(4) + "\n"
                    }
                    try cluster.type("\(Self.examples)/\(name)/run > printed")
                    #expect(
                        !lines.isEmpty
                            && TestFile.read(cluster.scratch.path + "/printed") == lines.joined(),
                        "\(name)")
                }
            }
        }
    }
}
