import Glibc
import HoldfastCore
import HoldfastRecords
import TestSupport
import Testing

@testable import HoldfastImport

@Suite("The rights of an imported job")
struct ImportRightsTests {
    @Test(
        "A unit of a user gets nothing that the user lacks, with a warning",
        arguments: [
            "User=root", "User=0", "User=daemon", "User=alice\nGroup=root", "DynamicUser=yes",
            "User=alice\nExecStartPre=+/bin/id", "User=alice\nAmbientCapabilities=CAP_SETUID",
            "User=alice\nRuntimeDirectory=nscd", "User=alice\nLogsDirectory=apt",
            "User=alice\nEnvironmentFile=/etc/shadow", "User=alice\nEnvironmentFile=-/etc/missing",
            "User=alice\nNice=-5", "User=alice\nLimitNOFILE=infinity", "",
        ], [false, true])
    func unit(setting: String, usesOption: Bool) throws {
        let fixture = try ImportFixture(
            .systemd, ["a.service": "[Service]\nExecStart=/bin/a\n\(setting)"],
            owner: usesOption ? "root" : "alice"
        ) { $0.user = usesOption ? "alice" : nil }
        let job = try fixture.job("a")
        #expect(job.user == "alice" && job.group == nil && job.attributes.isEmpty)
        #expect(!job.plan.preStart.contains { $0.runsAsRoot } && job.plan.capabilities == nil)
        #expect(job.plan.directories == [] && job.plan.environmentFiles == [])
        #expect(job.plan.ulimits == [])
        #expect(fixture.result.warningCount > 0 || usesOption && setting.isEmpty)
    }

    @Test("An included file has the rights of the file that includes it")
    func include() throws {
        let program = "[program:report]\ncommand=/opt/report\nuser=root\nenvironment=A=secret"
        let limited = try ImportFixture(
            .supervisord, ["file": "[include]\nfiles=other"], others: ["other": program],
            owner: "alice")
        #expect(try limited.job("report").user == "alice")
        let refused = try ImportFixture(
            .supervisord, ["file": "[include]\nfiles=private"], others: ["private": program],
            owner: "alice")
        #expect(refused.text.contains("permission denied") && !refused.text.contains("secret"))
        let unit = "[Service]\nEnvironmentFile=$DIR/private\nExecStart=${A} ${A}"
        let expanded = try ImportFixture(
            .systemd, ["a.service": unit], others: ["private": "A=/secret"], owner: "alice")
        #expect(!expanded.text.contains("secret"))
    }

    @Test(
        "A link anywhere in a path makes its owner an author",
        .enabled(if: Privileges.canChangeUser))
    func links() throws {
        var template = Array("/tmp/hf-import-XXXXXX".utf8CString)
        let directory = String(cString: try #require(mkdtemp(&template)))
        defer { _ = (unlink(directory + "/link"), rmdir(directory)) }
        try #require(symlink("../../etc", directory + "/link") == 0)
        let path = directory + "/link/passwd"
        #expect(try ImportedFile(reading: path, isNamed: true).owners == [])
        try #require(lchown(directory + "/link", 64007, 0) == 0)
        #expect(try ImportedFile(reading: path, isNamed: true).owners == ["64007"])
    }

    @Test("The other formats are limited too, unless --user root is given")
    func otherFormats() throws {
        let inputs: [(JobImporter.Format, String)] = [
            (.crontab, "0 4 * * * root /opt/report"),
            (.supervisord, "[program:report]\ncommand=/opt/report\nuser=root"),
        ]
        for (format, text) in inputs {
            let limited = try ImportFixture(format, ["file": text], owner: "alice")
            #expect(try limited.job("report").user == "alice" && limited.result.warningCount > 0)
            let trusted = try ImportFixture(format, ["file": text], owner: "alice") {
                ($0.user, $0.isSystemCrontab) = ("root", format == .crontab)
            }
            #expect(try trusted.job("report").user == "root")
        }
    }
}
