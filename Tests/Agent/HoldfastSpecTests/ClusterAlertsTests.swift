import HoldfastAPI
import HoldfastCore
import HoldfastRecords
import HoldfastSpec
import Testing

@Suite("The cluster_alerts section")
struct ClusterAlertsTests {
    private func parse(_ text: String) throws(InvalidConfigFileError) -> [JobsFile.Definition] {
        try JobsFile.parse(text: "version: 1\n" + text, file: "f").jobs
    }

    @Test("The section inherits only the defaults that apply to it, and survives a round trip")
    func roundTrip() throws {
        let jobs = try self.parse(
            """
            defaults: {on_failure: [/page], user: ops, restart: never, expect: 1h, shell: x}
            cluster_alerts: {after: 30s}
            """)
        let (key, spec) = try #require(jobs.first.map { ($0.key, $0.spec) })
        #expect(key == ClusterAlerts.key && !spec.kind.hasOwnProcess && spec.user == "ops")
        #expect(spec.alertHooks.onFailure == ["/page"] && spec.alertHooks.expectedEvery == nil)
        #expect(spec.alertHooks.clusterDelay == .seconds(30) && spec.isStorable)
        #expect(try JobDocument(spec).spec(of: key) == spec)
        let text = JobsFile.serialize([(key, spec)])
        #expect(try JobsFile.parse(text: text, file: "f").jobs.map(\.spec) == [spec])
    }

    @Test(
        "An invalid section, or a job that takes its place, is rejected",
        arguments: [
            ("cluster_alerts: {after: 1m}", "requires 'on_failure'"),
            ("cluster_alerts: {on_failure: x, shell: y}", "unknown field 'shell'"),
            ("jobs: {.cluster: {shell: x}}", "reserved"),
            ("jobs: {.cluster/host-down/h1: {shell: x}}", "reserved"),
            ("jobs: {a: {on_failure: x, cluster_alerts: {}}}", "top level"),
            ("jobs: {a: {shell: x, depends_on: .cluster}}", "is not a job"),
        ])
    func errors(text: String, message: String) {
        let error = #expect(throws: InvalidConfigFileError.self) { try self.parse(text) }
        #expect(error?.errors.contains { $0.message.contains(message) } == true)
    }
}
