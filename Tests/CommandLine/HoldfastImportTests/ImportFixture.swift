import Foundation
import HoldfastCore
import HoldfastRecords
import HoldfastSpec
import SystemPackage
import Testing

@testable import HoldfastImport

/// The result of an import from real files, parsed as `holdfast check` parses it.
struct ImportFixture {
    let result: JobImporter.Conversion
    let jobs: [JobsFile.Definition]
    /// The directory that held the files during the import.
    let directory: String

    var text: String { self.result.text }
    var keys: [String] { self.jobs.map(\.key.text) }

    /// Writes `files` and `others` to a new directory, and imports `files`.
    ///
    /// `$DIR` in a file stands for that directory, and the name `-` for standard input.
    init(
        _ format: JobImporter.Format, _ files: KeyValuePairs<String, String>,
        others: [String: String] = [:], owner: String = "root",
        configure: (inout JobImporter) -> Void = { _ in }
    ) throws {

        let root = "/tmp/hf-import-" + UUID().uuidString
        defer { try? FileManager.default.removeItem(atPath: root) }
        var inputs: [JobImporter.Input] = []
        for (name, text) in Array(files) + Array(others) {
            let (path, bytes) = (root + "/" + name, Array(text.replacing("$DIR", with: root).utf8))
            try FileManager.default.createDirectory(
                atPath: path.directoryName, withIntermediateDirectories: true)
            try Data(bytes).write(to: URL(fileURLWithPath: path))
            guard others[name] == nil else { continue }
            var file = ImportedFile(bytes: bytes)
            if name != "-", owner != "root" { file.owners = [owner] }
            inputs.append(JobImporter.Input(path: name == "-" ? nil : path, file: file))
        }
        var host = ImportHostFacts.current
        (host.userName, host.timeZone) = ("alice", "Europe/Berlin")
        (host.localeFiles, host.cronEnvironmentFile) = ([root + "/locale"], root + "/environment")
        // The other files count as root's, for any user who runs the test.
        host.read = { path throws(Errno) in
            if path.hasSuffix("private") { chmod(path, 0o600) }
            var file = try ImportedFile(reading: path, isNamed: false)
            file.owners = []
            for index in file.steps.indices {
                (file.steps[index].user, file.steps[index].group) = (0, 0)
            }
            return file
        }
        host.account = { ["alice": (1000, [1000]), "root": (0, [0])][$0] }
        host.home = { ["alice": "/usr", "root": "/", "nobody": "/nonexistent"][$0] }
        host.shell = { _ in nil }
        host.hostName = "db1.example.org"
        var importer = JobImporter(format, host: host)
        configure(&importer)
        self.directory = root
        self.result = importer.convert(inputs)
        self.jobs = try JobsFile.parse(text: self.result.text, file: "imported.yaml").jobs
    }

    /// Imports one service with the given `[Service]` section.
    init(service: String, others: [String: String] = [:]) throws {
        try self.init(.systemd, ["a.service": "[Service]\n" + service], others: others)
    }

    func job(_ key: String) throws -> JobSpec {
        try #require(self.jobs.first { $0.key.text == key }?.spec, "\(self.text)")
    }

    /// Expects that the import defines the same jobs as `yaml`, with this number of warnings.
    func expectJobs(
        _ yaml: String, warnings: Int = 0, sourceLocation: SourceLocation = #_sourceLocation
    ) throws {
        let body = yaml.replacing("$DIR", with: self.directory).replacing("\n", with: "\n  ")
        let expected = try JobsFile.parse(text: "version: 1\njobs:\n  " + body, file: "").jobs
        let isEqual = self.jobs.map(\.spec) == expected.map(\.spec)
        #expect(self.keys == expected.map(\.key.text), sourceLocation: sourceLocation)
        #expect(isEqual, "\(self.text)", sourceLocation: sourceLocation)
        #expect(
            self.result.warningCount == warnings, "\(self.text)", sourceLocation: sourceLocation)
    }

    /// Runs a job's command with the job's variables and `variables`, and returns its output.
    func output(of key: String, variables: [String: String] = [:]) throws -> String {
        let spec = try self.job(key)
        let (process, pipe) = (Process(), Pipe())
        process.executableURL = URL(fileURLWithPath: "/usr/bin/env")
        process.currentDirectoryURL = URL(fileURLWithPath: "/")
        process.arguments =
            ["-i", "PATH=/usr/bin:/bin"] + variables.map { "\($0)=\($1)" }
            + spec.environment.map { "\($0.name)=\($0.value)" } + spec.command
        process.standardOutput = pipe
        try process.run()
        defer { process.waitUntilExit() }
        return String(decoding: pipe.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self)
    }
}
