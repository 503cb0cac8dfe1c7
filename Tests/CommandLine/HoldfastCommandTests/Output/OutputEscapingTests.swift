import HoldfastAPI
import HoldfastAPISupport
import HoldfastCommand
import HoldfastCore
import HoldfastJSON
import HoldfastJSONEncoder
import HoldfastRecords
import HoldfastSpec
import Testing

@Suite("Control characters in output")
struct OutputEscapingTests {
    private static let controlCharacters =
        "\u{1B}\u{7}\r\u{7F}\u{9B}\u{202E}\u{2066}\u{61C}\u{2028}\u{E0001}"

    private static func hasNoControlCharacters(_ text: String) -> Bool {
        !text.unicodeScalars.contains(where: Self.controlCharacters.unicodeScalars.contains)
    }

    @Test("JSON and YAML escape every control character and read back unchanged")
    func jsonAndYAMLEscaping() throws {
        for scalar in Self.controlCharacters.unicodeScalars {
            let strings = ["ä😀\(scalar)", "two\nlines \(scalar)"]
            let json = try JSON.encode(strings)
            #expect(Self.hasNoControlCharacters(String(decoding: json, as: UTF8.self)))
            #expect(try JSON.decode([String].self, from: json) == strings)
            let yaml = JobsFile.serialize([(try Key("k"), JobSpec(command: ["a"] + strings))])
            #expect(Self.hasNoControlCharacters(yaml))
            #expect(
                try JobsFile.parse(text: yaml, file: "f").jobs[0].spec.command == ["a"] + strings)
        }
    }

    @Test("Escaping gives the same output wherever the input is split into chunks")
    func chunkBoundaries() {
        let bytes = Array("ä😀\t\u{202E}\u{9B}\n".utf8) + [0x9B, 0xE2, 0x80]
        for split in 0...bytes.count {
            var escaper = OutputEscaper()
            let output =
                escaper.escape(Array(bytes[..<split])) + escaper.escape(Array(bytes[split...]))
                + escaper.finish()
            #expect(output == Array("ä😀\t\\u{202E}\\u{009B}\n\u{FFFD}\u{FFFD}".utf8))
        }
    }

    @Test("Only the CLI's own color codes reach the terminal")
    func allowsOnlyBuiltInColors() {
        let style = TerminalStyle(usesColor: true)
        let text = style.colorize("a\u{1B}[2J\u{1B}[8m", .failure)
        #expect(style.sanitize(text) == "\u{1B}[31ma\\u{1B}[2J\\u{1B}[8m\u{1B}[0m")
        #expect(Self.hasNoControlCharacters(TerminalStyle(usesColor: false).sanitize(text)))
    }

    @Test("show prints the output of a job as plain text, and logs passes it to a pipe unchanged")
    func jobOutput() throws {
        let server = try TestServer()
        defer { server.stop() }
        let job = JobDocument(JobSpec(command: ["/bin/echo", Self.controlCharacters]))
        try server.run("web", job)
        try CommandTests.writeLog("web", "title\(Self.controlCharacters)\n", on: server)
        let shown = try CommandOutput.runCLI(["show", "web"], socket: server.socket).output
        #expect(Self.hasNoControlCharacters(shown) && shown.contains("output\n\\u{7F}"), "\(shown)")
        let logs = try CommandOutput.runCLI(["logs", "web"], socket: server.socket).output
        #expect(!Self.hasNoControlCharacters(logs))
    }
}
