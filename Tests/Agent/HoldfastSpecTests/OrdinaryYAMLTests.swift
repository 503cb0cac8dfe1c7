import HoldfastCore
import HoldfastRecords
import HoldfastSpec
import TestSupport
import Testing

@Suite("YAML and JSON as people and programs write them")
struct OrdinaryYAMLTests {
    private static func specs(_ text: String) throws -> [JobSpec] {
        try JobsFile.parse(text: text, file: "f").jobs.map(\.spec)
    }

    @Test(
        "Each form means the same as the plain one, however it is saved",
        arguments: [
            "version: 1\njobs:\n  a: {shell: id, nice: 1, literal: True}\n---",
            "---\n# nothing\n---\nversion: 1\njobs:\n  a: {shell: id, nice: 1, literal: TRUE}\n...",
            "x-a: &a {nice: 1, shell: b}\nx-b: &b {nice: 2, literal: true}\nversion: 1\n"
                + "jobs:\n  a:\n    <<: [*a, *b]\n    shell: id",
            "x-all: &all {version: 1, jobs: {a: {shell: id, <<: {nice: 1}, literal: true}}}\n<<: *all",
            "{\n\t\"version\": 1,\n\t\"jobs\": {\"a\":{\"shell\":\"id\",\"nice\":1,\"literal\":true}}\n}",
        ])
    func sameMeaning(text: String) throws {
        let plain = try Self.specs("{version: 1, jobs: {a: {shell: id, nice: 1, literal: true}}}")
        for bytes in SavedFile.variants(of: text) {
            #expect(try JobsFile.parse(bytes: bytes, file: "f").jobs.map(\.spec) == plain)
        }
    }

    @Test("A string of JSON keeps its characters, escaped or not", arguments: 0..<20)
    func jsonStrings(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        let pieces = [
            "🚀", "\\", "ud83d", "\"", "\u{85}", "\u{7F}", "\u{2028}", " ", "é", "/", "#", "\n",
        ]
        let value = (0..<30).compactMap { _ in pieces.randomElement(using: &random) }.joined()
        let escaped = value.unicodeScalars.map { scalar -> String in
            if scalar == "\\" { return "\\\\" }
            guard scalar == "\"" || scalar == "\n" || Bool.random(using: &random) else {
                return "\(scalar)"
            }
            return scalar.utf16.map { "\\u" + String(0x10000 + Int($0), radix: 16).dropFirst() }
                .joined()
        }.joined()
        let specs = try Self.specs(
            #"{"version": 1, "jobs": {"a": {"command": ["echo", "\#(escaped)"]}}}"#)
        #expect(specs.map { Array($0.command[1].utf8) } == [Array(value.utf8)])
    }
}
