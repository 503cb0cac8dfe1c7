import TestSupport
import Testing

@testable import ClusterHarness

@Suite("The command and a later agent", .timeLimit(.minutes(5)))
struct LaterAgentTests {
    @Test("Commands tolerate new fields and values, and never drop a field of a job silently")
    func commands() throws {
        try Cluster.runFormed(.init(size: 1)) { cluster in
            try TestFile.write(
                """
                version: 1
                jobs:
                  web: {command: [sleep, "600"]}
                  report: {command: ["false"], schedule: {cron: "30 4 * * *"}}
                queues:
                  tasks: {command: ["true"]}
                """, to: cluster.scratch.path + "/jobs.yaml")
            try cluster.expectCommand(
                "holdfast apply jobs.yaml && holdfast kv put a 1 && holdfast seq next n "
                    + "&& holdfast queue add tasks -- x && holdfast run-now report")
            let later = TestPrograms.laterAgent
            let reads = """
                hosts ps 'show web' 'show report' 'revisions web' 'history report' timers \
                'kv get a' 'kv list' 'seq list' 'queue list tasks'
                """
            // `show` exits with 3, because it must not take an unknown state for `running`.
            try cluster.expectCommand(
                "for words in \(reads); do \(later) values holdfast $words; "
                    + "[[ $?$words = @(0*|3show*) ]] || exit 1; done",
                prints: "web", "unknown")
            try cluster.expectCommand(
                "\(later) values holdfast kv put a 2", status: 1, prints: "was not changed")
            for words in ["whereis web", "apply jobs.yaml", "diff jobs.yaml", "lock name -- true"] {
                try cluster.expectCommand("\(later) fields holdfast \(words)")
            }
            try cluster.expectCommand(
                "\(later) fields holdfast get web", status: 69, prints: "upgrade it")
            try cluster.expectCommand(
                "\(later) fields holdfast get web -o json", prints: "added_later")
        }
    }
}
