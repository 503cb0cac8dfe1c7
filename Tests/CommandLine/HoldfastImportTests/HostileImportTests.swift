import HoldfastCore
import HoldfastRecords
import HoldfastSpec
import Testing

@testable import HoldfastImport

@Suite("Import of hostile input")
struct HostileImportTests {
    private static let samples: [JobImporter.Format: String] = [
        .crontab: "MAILTO=a\nA='b'\n*/5 1 * * mon root a \\% b%c\n@reboot root d\n",
        .systemd: """
        [Service]
        Environment="A=b c"
        ExecStart=/a $A ${A} "%i\\x41"
        ExecStop=-kill $MAINPID
        LimitCORE=1K:2K
        TimeoutSec=1h
        """,
        .supervisord: "[program:a]\ncommand=a '%(ENV_B)s' %(process_num)02d\nnumprocs=2\n",
        .procfile: "release: a\nweb: b $PORT\n",
    ]

    private func convert(_ format: JobImporter.Format, _ bytes: [UInt8], path: String? = nil)
        -> JobImporter.Conversion
    {
        JobImporter(format, host: .empty).convert([JobImporter.Input(path: path, bytes: bytes)])
    }

    @Test("Damaged files give valid jobs files", arguments: JobImporter.Format.allCases)
    func mutations(format: JobImporter.Format) throws {
        var random = SeededRandom(seed: 1)
        let pieces =
            "\"'\\%$#:;=@-[]{}\n\r\t \u{1B}\u{85}\u{301}\u{2028}\u{FFFF}".unicodeScalars.map {
                Array(String($0).utf8)
            } + [[0xFF], [], Array("99999999999999999999".utf8)]
        for _ in 0..<30 {
            var bytes = Array(try #require(Self.samples[format]).utf8)
            for _ in 0..<3 {
                let index = Int.random(in: bytes.indices, using: &random)
                bytes[index...index] = pieces[Int.random(in: pieces.indices, using: &random)][...]
            }
            let text = self.convert(format, bytes).text
            #expect(throws: Never.self, "\(text)") { try JobsFile.parse(text: text, file: "") }
            #expect(!text.has(anyOf: "\r\u{1B}\u{85}\u{2028}"))
        }
    }

    @Test("Neither a file name nor a line can add a job or control the terminal")
    func injection() throws {
        let attack = "\u{1B}[2J\u{2028}  evil: {shell: a}\u{85}\r  evil2: {shell: a}"
        let unit = "[Service]\nExecStart=/a \"\\n  evil3: {shell: a}\"\nUnknown=" + attack
        let text = self.convert(.systemd, Array(unit.utf8), path: "\n\(attack)/a.service").text
        let jobs = try JobsFile.parse(text: text, file: "").jobs
        #expect(jobs.map(\.spec.command) == [["/a", "\n  evil3: {shell: a}"]])
        #expect(!text.has(anyOf: "\r\u{1B}\u{85}\u{2028}"))
    }

    @Test("Binary, oversized, empty and misencoded files give a warning and no jobs")
    func unusableFiles() throws {
        let large = [UInt8](repeating: 0x23, count: JobImporter.fileBytes + 1)
        for bytes in [
            [0x7F, 0x45, 0x4C, 0x46, 0], large, [], Array("worker: rm caf".utf8) + [0xE9],
        ] {
            let result = self.convert(.procfile, bytes)
            #expect(result.warningCount == 1)
            #expect(try JobsFile.parse(text: result.text, file: "").jobs.isEmpty)
        }
    }

    @Test("A variable that many jobs repeat cannot make the output too large")
    func amplification() {
        let crontab =
            "A=" + String(repeating: "x", count: 1_000_000) + "\n"
            + String(repeating: "@daily /a\n", count: 4000)
        let result = self.convert(.crontab, Array(crontab.utf8))
        #expect(result.text.utf8.count < 3_000_000)
        #expect(result.text.contains("all later ones were not imported"))
    }

    @Test("Names are made valid and unique")
    func names() throws {
        let programs = ["a-b", "a b", "x@1", ".tasks/b", "", "c d"].map {
            "[program:\($0)]\ncommand=a\n"
        }
        let fixture = try ImportFixture(.supervisord, ["-": programs.joined()])
        #expect(fixture.keys == ["a-b", "a-b-2", "x@1", "tasks/b", "job", "c-d"])
    }

    @Test(
        "A secret gets a note that points to env_file and does not repeat it",
        arguments: [
            ("Environment=DB_PASSWORD=hunter2", true), ("Environment=URL=pg://a:hunter2@db/", true),
            ("ExecStartPre=/a --api-key hunter2", true), ("Environment=KEY_FILE=hunter2", false),
            ("Environment=URL=http://hunter2:80/a@b", false),
        ])
    func secrets(line: String, isSecret: Bool) throws {
        let text = try ImportFixture(service: "ExecStart=/a\n" + line).text
        #expect(text.contains("'env_file'") == isSecret)
        #expect(text.ranges(of: "hunter2").count == 1)
    }
}
