import Foundation
import HoldfastAPI
import HoldfastCore
import HoldfastGuardCore
import HoldfastRunCore
import HoldfastSpec
import Testing

@testable import HoldfastRecords

/// Compares launches with those of 1.0.0-rc4, for the jobs that it has stored and for those of rc3.
@Suite("C42: The jobs of earlier releases")
struct RecordedLaunchTests {
    private struct Recording {
        /// Whether rc4 has stored the job.
        var isStrict: Bool
        var file: String
        var stored: EncodedJobSpec
        var launch: Set<String>
    }

    private let recordings: [Recording]

    init() throws {
        let path = URL(
            filePath: "../../../Golden/releases/1.0.0-rc4/launches.txt",
            relativeTo: URL(filePath: #filePath))
        let lines = try String(contentsOf: path, encoding: .utf8).split(separator: "\n")
        self.recordings = try lines.filter { !$0.hasPrefix("#") }.map { line in
            let columns = line.split(separator: "\t").map(String.init)
            let bytes = try columns[2].matches(of: /../).map {
                try #require(UInt8($0.output, radix: 16))
            }
            return Recording(
                isStrict: columns[0] == "strict", file: columns[1],
                stored: try EncodedJobSpec(bytes: bytes),
                launch: Set(columns[3].split(separator: " ").map(String.init)))
        }
        try #require(self.recordings.count == 196)
    }

    /// Returns what the guard and the runner are told about a job, a task of a queue or a key of a template.
    private static func launch(of stored: JobSpec) throws -> Set<String> {
        var spec = stored
        if stored.queue != nil {
            spec = QueuedTask(command: ["/bin/true"], added: WallTime(milliseconds: 0)).job(
                in: stored)
            spec.task = TaskAttempt(
                id: try Key("t"), assignment: .init(slot: 0, turn: 1, entryToken: 1), tokenFloor: 0,
                timeout: nil, isCanceled: false)
        }
        var record = KeyRecord()
        record.job = JobDefinition(spec: spec, generation: 1, isWanted: true, isTransient: false)
        spec = record.specForKeys ?? spec
        if spec.port != nil { spec.environment.append(.init(name: "PORT", value: "8000")) }
        let launch = try LaunchSpecBuilderTests().prepare(spec, users: .any).get()
        let plan = launch.plan.isEmpty ? nil : try RunnerPlan(bytes: launch.plan)
        let facts = [
            "filter": launch.daemonAccess != .allowed, "waits": launch.waitsForOrphans,
            "foreground": launch.mustStayInForeground, "runner": plan != nil,
            "service": plan?.isService == true, "daemon": plan?.isDaemon == true,
            "state_directory": plan?.needsNetworkState == true,
            "env_file": plan?.refusesUnclearVariables == true,
            "volumes": launch.arguments.contains("--check-volumes"),
        ]
        let limit = launch.freezeLimit.map(DurationFormat.format) ?? "never"
        return Set(facts.filter(\.value).keys).union(["freeze=" + limit])
    }

    @Test("Each job launches as before, except that a one-time job is never taken for a service")
    func launches() throws {
        for recording in self.recordings {
            let spec = recording.stored.spec
            var expected = recording.launch
            // A container reports its start, as a service does.
            if spec.kind == .oneTime, spec.container == nil {
                if expected.contains("daemon") { expected.remove("runner") }
                expected.subtract(["daemon", "foreground", "service"])
            }
            #expect(
                try Self.launch(of: spec) == expected, "\(recording.isStrict) \(recording.file)")
        }
    }

    @Test("The file of a job that rc4 has stored is unchanged, and is stored as rc4 would store it")
    func unchangedFiles() throws {
        for recording in self.recordings where recording.isStrict {
            let spec = try JobsFile.parse(text: recording.file, file: "f").jobs[0].spec.admitted
            #expect(spec == recording.stored.spec, "\(recording.file)")
            // That release also notes whether a file names these defaults.
            let namesDefault =
                spec.restartsByItself
                ? recording.file.contains("freeze_limit: 30s")
                : recording.file.contains("freeze_limit: never")
            guard !namesDefault,
                !(spec.kind == .oneTime && recording.file.contains("leftovers: wait"))
            else { continue }
            #expect(EncodedJobSpec(spec).bytes == recording.stored.bytes, "\(recording.file)")
        }
    }

    @Test("A job that rc3 has stored keeps its bytes when its record is written again")
    func rewritten() {
        for recording in self.recordings
        where !recording.isStrict && !recording.file.contains("outside_work") {
            #expect(
                EncodedJobSpec(recording.stored.spec).bytes == recording.stored.bytes,
                "\(recording.file)")
        }
    }

    @Test("What 'get' prints is the stored job")
    func printed() throws {
        for recording in self.recordings {
            let spec = recording.stored.spec
            let key = try Key(spec.maxInstances == nil ? "a" : "a@")
            let text = JobsFile.serialize([(key, try JobDocument(spec).spec(of: key))])
            #expect(try JobsFile.parse(text: text, file: "f").jobs[0].spec == spec, "\(text)")
        }
    }
}
