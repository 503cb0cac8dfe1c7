import Foundation
import Testing

@testable import HoldfastImport

@Suite("The import activates only what the original program runs")
struct UnusedInputTests {
    private static let entry = "30 2 * * * root /opt/work\n"
    private static let service = "[Service]\nExecStart=/opt/work\n"
    private static let installable = Self.service + "[Install]\nWantedBy=multi-user.target\n"
    private static let timer = "[Timer]\nOnCalendar=daily\n[Install]\nWantedBy=timers.target\n"
    private static let (etc, lib) = ("etc/systemd/system/", "usr/lib/systemd/system/")

    /// Imports the files `given` of a machine, on which a text `-> TARGET` is a symbolic link.
    private func convert(
        _ format: JobImporter.Format, _ given: [String], of files: [String: String],
        mode: UInt32 = 0o644
    ) throws -> (jobs: [String], text: String, warnings: Int) {
        let (manager, root) = (FileManager.default, "/tmp/hf-import-" + UUID().uuidString)
        defer { try? manager.removeItem(atPath: root) }
        for (name, text) in files {
            let path = root + "/" + name
            try manager.createDirectory(
                atPath: path.directoryName, withIntermediateDirectories: true)
            if let target = text.after("-> ") {
                try manager.createSymbolicLink(atPath: path, withDestinationPath: target)
            } else {
                try Data(text.utf8).write(to: URL(fileURLWithPath: path))
            }
        }
        var host = ImportHostFacts.current
        (host.root, host.localeFiles, host.cronEnvironmentFile) = (root, [], nil)
        (host.timeZone, host.permissions) = ("UTC", { _ in (0, 0, mode) })
        var importer = JobImporter(format, host: host)
        if format != .crontab { importer.user = "root" }
        let result = importer.convert(
            given.map { .init(path: root + "/" + $0, bytes: Array(files[$0, default: ""].utf8)) })
        let jobs = result.text.parts(separatedBy: "\n").compactMap { $0.after("  ")?.before(":") }
            .filter { $0.utf8.first?.isLetter == true }
        let text = result.text.words.filter { $0 != "#" }.joined(separator: " ")
        return (jobs, text, result.warningCount)
    }

    @Test(
        "Each cron has its own rule for names",
        arguments: [
            ("debian", ["job", "Job_1"]), ("lsb", ["job", "example.com-job"]),
            ("cronie", ["job", "Job_1", "example.com-job", "job.dpkg-old", "job.disabled"]),
        ])
    func cronNames(kind: String, used: [String]) throws {
        let machine = [
            "lsb": ["etc/default/cron": "EXTRA_OPTS='-l'\n"], "cronie": ["usr/sbin/crond": ""],
        ]
        for name in "job Job_1 example.com-job job.dpkg-old job.disabled job~ .job job.rpmsave"
            .words
        {
            let path = "etc/cron.d/" + name
            let files = machine[kind, default: [:]].merging([path: Self.entry]) { $1 }
            let result = try self.convert(.crontab, [path], of: files)
            #expect(result.jobs == (used.contains(name) ? ["work"] : []), "\(name)")
            #expect((result.warnings == 0) == used.contains(name), "\(name)")
        }
    }

    @Test("An installed crontab that cron rejects is commented out, and a copy of it is not")
    func rejectedCrontabs() throws {
        for (name, text, mode, reason) in [
            ("etc/cron.d/a", String(Self.entry.dropLast()), UInt32(0o644), "no newline"),
            ("etc/cron.d/a", Self.entry + "oops\n", 0o644, "as in line 2"),
            ("etc/cron.d/a", Self.entry, 0o664, "others than root can change"),
            ("var/spool/cron/crontabs/root.bak", "30 2 * * * /opt/work\n", 0o600, "after a user"),
        ] {
            let result = try self.convert(.crontab, [name], of: [name: text], mode: mode)
            #expect(result.jobs == [] && result.text.contains(reason), "\(result.text)")
            let copy = "copy/" + name
            #expect(
                try self.convert(.crontab, [copy], of: [copy: text], mode: mode).jobs == ["work"])
        }
    }

    @Test(
        "An old copy does not double a job, and the original keeps its name",
        arguments: [
            (JobImporter.Format.crontab, "cron.d/work", ".dpkg-old", Self.entry),
            (.crontab, "jobs", ".bak", Self.entry), (.systemd, "work.service", "~", Self.service),
            (.systemd, "work.service", ".dpkg-dist", Self.service),
            (.supervisord, "conf.d/work.conf", ".bak", "[program:work]\ncommand=/opt/work\n"),
            (.supervisord, "supervisord.d/a.ini", ".off", "[program:work]\ncommand=/opt/work\n"),
            (.procfile, "app/Procfile", ".dev", "work: /opt/work\n"),
        ])
    func copies(format: JobImporter.Format, name: String, suffix: String, text: String) throws {
        let result = try self.convert(
            format, [name + suffix, name], of: [name: text, name + suffix: text])
        #expect(result.jobs == ["work"], "\(result.text)")
        #expect(result.warnings > 0 && result.text.contains("The original does not run"))
    }

    @Test("A unit that is masked, replaced or disabled is commented out")
    func unusedUnits() throws {
        let (unit, timer) = (Self.lib + "a.service", Self.lib + "a.timer")
        let wants = Self.etc + "multi-user.target.wants/"
        let machine = [wants + "other.service": "-> ../other.service"]
        let cases: [(files: [String: String], reason: String?)] = [
            ([unit: Self.service], nil),
            ([unit: Self.installable, wants + "a.service": "-> /usr/lib/a.service"], nil),
            ([unit: Self.installable, "run/systemd/units/invocation:a.service": "-> 1f"], nil),
            ([unit: Self.installable], "neither enabled nor running"),
            ([unit: Self.service, Self.etc + "a.service": "-> /dev/null"], "masked"),
            ([unit: Self.service, Self.etc + "a.service": Self.service], "instead"),
            (
                [unit: Self.service, timer: Self.timer, wants + "a.timer": "-> /usr/lib/a.timer"],
                nil
            ),
            ([unit: Self.service, timer: Self.timer], "a.timer is not enabled"),
            (
                [unit: Self.service, timer: Self.timer, Self.etc + "a.timer": "-> /dev/null"],
                "masked"
            ),
        ]
        for (files, reason) in cases {
            let result = try self.convert(.systemd, [unit], of: files.merging(machine) { $1 })
            #expect(result.jobs == (reason == nil ? ["a"] : []), "\(result.text)")
            #expect(reason.map(result.text.contains) ?? (result.warnings == 0), "\(result.text)")
        }
    }

    @Test("A disabled service is in use if a unit in use starts it, imported or not")
    func startedByOthers() throws {
        let wants = Self.etc + "multi-user.target.wants/"
        let install = "[Install]\nWantedBy=multi-user.target\n"
        let starters = [
            "a.socket": "[Socket]\nListenStream=1\n", "a.path": "[Path]\nPathExists=/x\n",
            "b.path": "[Path]\nUnit=a.service\n", "b.target": "[Unit]\nWants=a.service\n",
            "b.service": "[Unit]\nRequires=x.service a.service\n" + Self.service,
        ]
        for (name, text) in starters {
            for link in [name, "other.service"] {
                let files = [
                    Self.lib + "a.service": Self.installable, Self.etc + name: text + install,
                    wants + link: "-> ../" + link,
                ]
                let result = try self.convert(.systemd, [Self.lib + "a.service"], of: files)
                #expect(result.jobs == (link == name ? ["a"] : []), "\(result.text)")
            }
        }
    }

    @Test("supervisord does not read a directory that its configuration does not include")
    func otherDirectory() throws {
        for (pattern, jobs) in [("other/*.conf", []), ("/etc/supervisor/conf.d/*.conf", ["b"])] {
            let files = [
                "supervisord.conf": "[include]\nfiles = \(pattern)\n",
                "conf.d/b.conf": "[program:b]\ncommand=/opt/b\n",
            ]
            #expect(try self.convert(.supervisord, ["conf.d/b.conf"], of: files).jobs == jobs)
        }
    }

    @Test("Of two units with one name, and of two drop-ins, only the one in use counts")
    func replacedFiles() throws {
        let files = [
            Self.lib + "a.service": Self.service,
            Self.etc + "a.service": "[Service]\nExecStart=/opt/local\n",
            Self.etc + "a.service.d/x.conf.bak": "[Service]\nNice=7\n",
        ]
        let result = try self.convert(.systemd, files.keys.sorted(), of: files)
        #expect(result.jobs == ["a"] && result.text.contains("a: command: [/opt/local]"))
        #expect(result.text.contains("left out, because systemd reads only the drop-ins"))
    }

    @Test("supervisord reads only the included files, and merges the sections of one program")
    func supervisord() throws {
        let files = [
            "supervisord.conf": "[include]\nfiles = conf.d/*.ini\n",
            "conf.d/a.ini": "[program:a]\ncommand=/opt/old\numask=077\n",
            "conf.d/b.ini": "[program:a]\ncommand=/opt/new\n",
            "conf.d/c.conf": "[program:c]\ncommand=/opt/c\n",
        ]
        let given = files.keys.filter { $0.hasPrefix("conf.d") }.sorted()
        let result = try self.convert(.supervisord, given, of: files)
        #expect(result.jobs == ["a"] && result.text.contains("[/opt/new]"), "\(result.text)")
        #expect(result.text.contains("077") && !result.text.contains("[/opt/old]"))
    }
}
