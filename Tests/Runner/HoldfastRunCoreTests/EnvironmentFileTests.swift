import HoldfastCore
import HoldfastRunCore
import TestSupport
import Testing

@Suite("Environment files")
struct EnvironmentFileTests {
    static let file = #"""
        # comment
        ; comment
          A = plain  text\#u{20}\#t
        B='one\n ${A} # kept
        two'
        C="a\"b\${A}\d ${A}"  # or b
        D=-x \
        -y=\$1
        export E=1 # seconds
        export A E
        F=$A ${E}${LATER} ${E:-2} a#b
        G= # nothing
        H=#fff
        I='it'"'"'s'
        node.role=it's
        LATER=
        """#

    private static func parse(_ text: String) throws -> EnvironmentFileContents {
        try EnvironmentFileContents(Array(text.utf8))
    }

    @Test("A file has 'export', comments and references to earlier lines")
    func syntax() throws {
        let contents = try Self.parse(Self.file)
        #expect(
            contents.variables.map(\.entry) == [
                "A=plain  text", "B=one\\n ${A} # kept\ntwo", "C=a\"b${A}\\d plain  text",
                "D=-x -y=$1", "E=1", "F=$A 1${LATER} ${E:-2} a#b", "G=", "H=#fff", "I=it's",
                "node.role=it's", "LATER=",
            ])
        #expect(contents.unclearLines.isEmpty)
        #expect(contents.variables.filter(\.differsInSystemd).map(\.name) == ["C", "E", "F", "G"])
    }

    @Test(
        "A line that programs read in different ways is unclear",
        arguments: [
            ("nothing", nil), ("export B", nil), ("B: 1", nil), ("set B=1", nil), ("B+=1", nil),
            ("HOLDFAST_TOKEN=1", nil), ("\u{A0}B=1", nil), ("B=1\u{A0}# a", "1\u{A0}# a"),
            (#"B=C:\dir"#, "C:dir"),
            (#"B="a\nb""#, #"a\nb"#), (#"B="{"a":1}""#, #"{a":1}""#), ("B='a' 'b'", "ab"),
            ("B=C:\\\nC=1", "C:C=1"), ("PATH=/opt/bin:${PATH}", "/opt/bin:${PATH}"),
            (#"PATH="$PATH:/opt/bin""#, "$PATH:/opt/bin"), ("PORT=${PORT:-80}", "${PORT:-80}"),
        ] as [(String, String?)])
    func unclear(line: String, value: String?) throws {
        let contents = try Self.parse("A=1\n\(line)\n")
        #expect(contents.unclearLines.map(\.line) == [2])
        #expect(contents.variables.dropFirst().first?.value == value)
    }

    @Test("A variable may extend its earlier value, or quote its own name")
    func ownName() throws {
        let contents = try Self.parse("A=1\nA=${A}2\nB='$B'\nC=$CD\\$C")
        #expect(contents.variables.map(\.entry) == ["A=1", "A=12", "B=$B", "C=$CD$C"])
        #expect(contents.unclearLines.isEmpty)
    }

    @Test("What is no text is named, except in a comment")
    func encodings() throws {
        let wide = "A=1\r\n".utf8.flatMap { byte -> [UInt8] in [byte, 0] }
        for bytes in [[0xFF, 0xFE] + wide, wide] {
            let contents = try EnvironmentFileContents(bytes)
            #expect(contents.variables.isEmpty)
            #expect(contents.unclearLines.first?.reason.contains("UTF-16") == true)
        }
        let latin1 = try EnvironmentFileContents([0x23, 0xE9, 0x0A] + "A=1".utf8)
        #expect(latin1.variables.map(\.entry) == ["A=1"] && latin1.unclearLines.isEmpty)
        for byte: UInt8 in [0, 0xE9] {
            #expect(throws: RunStepFailure("has a value on line 2 that is not UTF-8 text")) {
                try EnvironmentFileContents("A=1\r\nSECRET=a".utf8 + [byte])
            }
        }
    }

    @Test("An open quote, and references that grow without end, are refused")
    func limits() {
        #expect(throws: RunStepFailure("has a quote on line 2 that is never closed")) {
            try Self.parse("A='1'\nB=\"open\\\"\nC=2")
        }
        #expect(throws: RunStepFailure("has references that insert more than 256 KiB")) {
            try Self.parse("A=x\n" + String(repeating: "A=${A}${A}\n", count: 64))
        }
    }

    @Test("Any value can be written literally, however the file is saved", arguments: 0..<20)
    func literalValues(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        let pieces = [
            "${V0}", "$", " #", "\\", "\"", "'", "`", "\n", " ", "n", "é", "=", "export ",
        ]
        let values = (0..<30).map { _ in
            (0..<Int.random(in: 0...6, using: &random)).map { _ in
                pieces.randomElement(using: &random) ?? ""
            }.joined()
        }
        let text = values.enumerated().map { index, value in
            let escaped = value.map { "\\\"$".contains($0) ? "\\\($0)" : "\($0)" }.joined()
            let isSingle = !value.contains("'") && Bool.random(using: &random)
            return (Bool.random(using: &random) ? "export " : "") + "V\(index)="
                + (isSingle ? "'\(value)'" : "\"\(escaped)\"")
                + (Bool.random(using: &random) ? "  # it's ${V0}" : "")
        }.joined(separator: "\n")
        for bytes in SavedFile.variants(of: text) {
            let contents = try EnvironmentFileContents(bytes)
            #expect(contents.variables.map(\.value) == values && contents.unclearLines.isEmpty)
        }
    }
}
