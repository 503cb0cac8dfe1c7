import HoldfastCore
import HoldfastSpec
import TestSupport
import Testing

/// Checks errors that affect a whole file, such as invalid YAML and exceeded limits.
@Suite("Errors in a jobs file")
struct JobsFileErrorTests {
    @Test("The NFC and NFD forms of a key are different keys with separate templates")
    func normalizationFormsDiffer() throws {
        let text = """
            version: 1
            jobs:
              "caf\u{E9}": {command: [a]}
              "cafe\u{301}": {command: [b]}
              "caf\u{E9}@": {command: [c]}
              "cafe\u{301}@": {command: [d]}
              "caf\u{E9}@1":
              "cafe\u{301}@1":
            """
        let jobs = try JobsFile.parse(text: text, file: "f").jobs
        #expect(jobs.map(\.spec.command) == [["a"], ["b"], ["c"], ["d"]])
        #expect(parseErrors(text + "\n  \"caf\u{E9}\": {command: [a]}").count == 1)
    }

    @Test("A leading byte order mark is ignored")
    func byteOrderMark() {
        let mark: [UInt8] = [0xEF, 0xBB, 0xBF]
        #expect(parseErrors(bytes: mark + Array("version: 1\njobs: {}".utf8)) == [])
        #expect(
            parseErrors(bytes: mark + Array("version: 1\njobs: {}\njob: {}".utf8))
                == ["f:3:1: unknown field 'job' in a jobs file (did you mean 'jobs'?)"])
    }

    @Test(
        "Errors in the top-level structure are reported with their position",
        arguments: [
            ("", ["f:1:1: the file is empty; begin it with 'version: 1'"]),
            ("# only a comment\n", ["f:1:1: the file is empty; begin it with 'version: 1'"]),
            ("[a]", ["f:1:1: a jobs file must be a mapping that begins with 'version: 1'"]),
            ("jobs: {}", ["f:1:1: 'version' is missing; begin the file with 'version: 1'"]),
            (
                "version: 2\njobs: {a: {comand: x}}",
                ["f:1:10: unsupported version '2'; this release supports version 1"]
            ),
            ("version: 1", ["f:1:1: 'jobs' is missing, so the file defines nothing"]),
            (
                "version: 1\njobs:\n",
                ["f:2:6: 'jobs' is empty; to define no jobs, write 'jobs: {}'"]
            ),
            (
                "version: 1\njobs: [a]",
                ["f:2:7: 'jobs' must be a mapping such as {NAME: value}, not a list"]
            ),
            (
                "version: 1\njobs: {}\njob: {}",
                ["f:3:1: unknown field 'job' in a jobs file (did you mean 'jobs'?)"]
            ),
            (
                "version: 1\njobs: {a: [b]}",
                ["f:2:11: a job must be a mapping, not a list"]
            ),
            (
                "version: 1\njobs: {}\n---\nversion: 1\n",
                ["f:3:1: a second YAML document begins here; only one is allowed"]
            ),
            (
                "version: 1\njobs: {}\nversion: 1",
                ["f:3:1: 'version' is given twice"]
            ),
        ])
    func structureErrors(text: String, expected: [String]) {
        #expect(parseErrors(text) == expected)
    }

    @Test(
        "YAML syntax errors are reported with their position",
        arguments: [
            (
                "version: 1\njobs:\n\ta: b",
                ["f:3:1: invalid YAML: indent with spaces, not tabs"]
            ),
            (
                "version: 1\njobs: [a",
                [
                    "f:3:1: invalid YAML: did not find expected ',' or ']', while "
                        + "parsing a flow sequence that begins at line 2"
                ]
            ),
            ("version: 1\njobs: *b", ["f:2:7: the anchor '&b' is not defined before this alias"]),
            ("a: &x [*x]", ["f:1:8: the anchor '&x' is not defined before this alias"]),
            (
                "version: !!int 1",
                ["f:1:10: YAML tags such as 'tag:yaml.org,2002:int' are not supported"]
            ),
            ("a: \u{1}", ["f:1:4: invalid YAML: control characters are not allowed"]),
            ("é: 1\nö: \u{7F}", ["f:2:4: invalid YAML: control characters are not allowed"]),
        ])
    func syntaxErrors(text: String, expected: [String]) {
        #expect(parseErrors(text) == expected)
    }

    @Test("Invalid UTF-8 is reported with its position")
    func invalidUTF8() {
        let latin1 = Array("version: 1\n# é".utf8) + [0xE9, 0x0A]
        #expect(parseErrors(bytes: latin1) == ["f:2:4: invalid UTF-8; save the text as UTF-8"])
        #expect(
            parseErrors(bytes: [0xFF, 0xFE, 0x61, 0x00]) == [
                "f:1:1: the text is UTF-16; save it as UTF-8"
            ])
        #expect(
            parseErrors(bytes: [0x61, 0xC3]) == ["f:1:2: invalid UTF-8; save the text as UTF-8"])
    }

    @Test(
        "A key with an invalid length or control characters is rejected",
        arguments: [
            (String(repeating: "k", count: 255), nil),
            (String(repeating: "k", count: 256), "a key must be 1 to 255 bytes long, not 256"),
            ("\"\"", "a key must be 1 to 255 bytes long, not 0"),
            ("\"a\\tb\"", "a key cannot contain control characters"),
            ("\"a\\u2028b\"", "a key cannot contain control characters"),
        ] as [(String, String?)])
    func keyValidation(key: String, reason: String?) {
        let lines = parseErrors("version: 1\njobs:\n  \(key): {command: [a]}")
        #expect(lines.count == (reason == nil ? 0 : 1))
        #expect(lines.allSatisfy { $0.hasPrefix("f:2:3: ") || $0.hasPrefix("f:3:3: ") })
        #expect(lines.allSatisfy { $0.hasSuffix(reason ?? "") })
    }

    @Test("A file above the size limit is rejected before parsing", .gateOnly)
    func sizeLimit() {
        let space = String(repeating: " ", count: Limits.specFileBytes)
        #expect(parseErrors(space + "x") == ["f:1:1: the file is larger than 32 MiB"])
    }

    @Test("The nesting limit applies to every collection syntax")
    func nestingLimit() {
        let message = "lists and mappings are nested more than 32 levels deep"
        for opening in ["[", "{a: ", "- ", "? "] {
            let lines = parseErrors(String(repeating: opening, count: 100_000))
            #expect(lines.count == 1)
            #expect(lines[0].hasSuffix(message), "\(opening)")
        }
        let within = String(repeating: "[", count: 31) + "x" + String(repeating: "]", count: 31)
        #expect(parseErrors("version: 1\njobs: \(within)").map { !$0.hasSuffix(message) } == [true])
    }

    @Test("Nested aliases count toward the limits with their expanded size")
    func billionLaughs() {
        var text = "a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n"
        for level in 1...9 {
            let row = Array(repeating: "*a\(level - 1)", count: 10).joined(separator: ", ")
            text += "a\(level): &a\(level) [\(row)]\n"
        }
        let lines = parseErrors(text)
        #expect(lines.count == 1)
        #expect(lines[0].hasSuffix("the aliases in this file expand to more than 4 MiB"))
        let deep = (1...40).map { "- &b\($0) [*b\($0 - 1)]\n" }.joined()
        #expect(
            parseErrors("- &b0 x\n" + deep).allSatisfy {
                $0.hasSuffix("lists and mappings are nested more than 32 levels deep")
            })
    }

    @Test("The total size of expanded templates is limited", .gateOnly)
    func templateExpansionLimit() {
        let line = String(repeating: "x", count: 90_000)
        var text = "version: 1\njobs:\n  w@: {command: [a, \(line)]}\n"
        for number in 1...1_000 { text += "  w@\(number):\n" }
        #expect(
            parseErrors(text) == [
                "f:749:3: with templates and defaults expanded, the commands in this "
                    + "file exceed 64 MiB"
            ])
    }

    @Test("A job that exceeds its limits is rejected")
    func jobLimits() {
        let words = Array(repeating: "w", count: 1_025).joined(separator: ",")
        #expect(
            parseErrors(jobsFile("command: [\(words)]")) == [
                "f:4:14: 'command' has more than 1024 words"
            ])
        let line = String(repeating: "x", count: Limits.commandBytes)
        #expect(
            parseErrors(jobsFile("shell: \(line)")) == [
                "f:4:12: the commands and 'env' have 98316 bytes together; the limit is 90112"
            ])
    }

    @Test("A file may contain 100,000 jobs but no more", .gateOnly)
    func jobCountLimit() throws {
        func file(_ count: Int) -> String {
            "version: 1\njobs:\n" + (1...count).map { "  j\($0): {command: [a]}\n" }.joined()
        }
        #expect(try JobsFile.parse(text: file(100_000), file: "f").jobs.count == 100_000)
        #expect(
            parseErrors(file(100_001)) == [
                "f:3:3: more than 100000 jobs in one file; split the file"
            ])
    }

    @Test("Errors beyond the limit are counted but not shown")
    func errorLimit() {
        let text =
            "version: 1\njobs:\n" + (1...1_000).map { "  j\($0): {x: 1}\n" }.joined()
        let lines = parseErrors(text)
        #expect(lines.count == Limits.diagnosticCount + 1)
        #expect(lines.last == "f:202:10: 800 more errors are not shown")
    }
}
