import FoundationEssentials
import HoldfastSpec
import Testing

@Suite("Example jobs files")
struct ExampleTests {
    @Test("The quickstart example is valid")
    func quickstart() throws {
        let path = URL(filePath: #filePath).deletingLastPathComponent()
            .appending(path: "../../../examples/quickstart/jobs.yaml").standardizedFileURL
        let file = try JobsFile.parse(bytes: Array(Data(contentsOf: path)), file: "jobs.yaml")
        #expect(
            file.jobs.map(\.key.text) == [
                "billing-worker", "thumbnailer", "reports@berlin", "reports@lisbon",
            ])
        #expect(
            file.warnings.isEmpty && file.hazards(beside: .init(machine: "h1", zone: "")).isEmpty)
        #expect(file.jobs[0].spec.restart.delay == .milliseconds(200))
        #expect(file.jobs[1].spec.start == .onDemand)
        #expect(file.jobs[3].spec.command[2].contains("report of lisbon by"))
        #expect(file.jobs[3].spec.environment.map(\.value) == ["lisbon", "pt"])
    }

    @Test("The cron-worker example is valid and produces no warnings")
    func cronWorker() throws {
        let path = URL(filePath: #filePath).deletingLastPathComponent()
            .appending(path: "../../../examples/cron-worker/jobs.yaml").standardizedFileURL
        let file = try JobsFile.parse(bytes: Array(Data(contentsOf: path)), file: "jobs.yaml")
        #expect(file.jobs.map(\.key.text) == ["heartbeat", "nightly-invoice", "cleanup"])
        #expect(
            file.warnings.isEmpty && file.hazards(beside: .init(machine: "h1", zone: "")).isEmpty)
        #expect(file.jobs.allSatisfy { $0.spec.schedule != nil })
        #expect(file.jobs[1].spec.schedule?.onLost == .hold)
    }
}
