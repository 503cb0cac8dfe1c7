import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("Ticks in deployments and maintenance windows", .timeLimit(.minutes(4)))
    struct ReleaseTickTests {
        /// Returns a command that applies one job with `fields` as the whole set.
        private static func release(_ name: String, _ fields: String, _ options: String = "")
            -> String
        {
            "printf '%s\\n' 'version: 1' 'set: shop' 'jobs:' '  \(name): {\(fields)}' > shop.yaml && "
                + "holdfast apply shop.yaml --prune --yes \(options)"
        }

        @Test("C47: A rename runs every tick once, under one of the names")
        func rename() throws {
            try Cluster.runFormed(.init(size: 4, voterCount: 3)) { cluster in
                let job =
                    "shell: date -d $HOLDFAST_TICK +%s >> \(cluster.scratch.path)/ticks, schedule: {every: 2s, overlap: queue}"
                for (index, name) in ["a", "b", "a", "b"].enumerated() {
                    try cluster.expectCommand(
                        Self.release(name, job) + " && sleep 2.3", at: cluster.hosts[index])
                }
                try cluster.expectCommand(
                    "holdfast pause b && test $(wc -l < ticks) -ge 4 && "
                        + "seq $(head -n 1 ticks) 2 $(tail -n 1 ticks) | diff - ticks")
            }
        }

        @Test(
            "C40, C47: A release in a window names the tick that it gives up, and its job joins the window"
        )
        func window() throws {
            try Cluster.runFormed(.init(size: 4, voterCount: 3)) { cluster in
                let job = "shell: date >> \(cluster.scratch.path)/runs, schedule: {every: 2s}"
                let other = cluster.hosts[3]
                try cluster.expectCommand("holdfast pause '*'", at: other)
                try cluster.expectCommand(Self.release("a", job) + " && sleep 2.5")
                try cluster.expectCommand(
                    Self.release("b", job), status: 65, prints: "resume '*'", "--skip-ticks")
                try cluster.expectCommand(
                    Self.release("b", job, "--skip-ticks"), prints: "a does not run its")
                try cluster.expectCommand("holdfast events | grep 'has given up its'")
                try cluster.expectCommand(
                    "holdfast queue add q --create -- touch \(cluster.scratch.path)/runs", at: other
                )
                try cluster.expectCommand("sleep 4.5; test ! -e runs")
                try cluster.expectCommand(
                    "holdfast start '*'", at: other, prints: "'b' will not run its")
                try cluster.retryUntilSuccess(
                    "test -s runs && ! holdfast status | grep maintenance")
            }
        }

        @Test(
            "C40: A window without its entry is reported, and refuses new jobs until it is opened again"
        )
        func incompleteWindow() throws {
            try Cluster.runFormed(.init(size: 1)) { cluster in
                try cluster.apply("  old: {shell: id, schedule: '@yearly'}")
                try cluster.expectCommand(
                    "curl -sf --unix-socket $HOLDFAST_SOCKET -X POST 'http://h/v1/keys/old/pause?window=1'"
                )
                try cluster.expectCommand("holdfast status; true", prints: "incomplete")
                let release = Self.release("new", "shell: id, schedule: {every: 1h}")
                try cluster.expectCommand(release, status: 65, prints: "incomplete")
                try cluster.expectCommand(
                    "holdfast pause '*' && \(release) && holdfast timers | grep '^new .*paused'")
            }
        }

        @Test(
            "C37: A rollback restores a deleted job with its pause, its stop and its last success")
        func rollback() throws {
            try Cluster.runFormed(.init(size: 1)) { cluster in
                try cluster.apply(
                    """
                      certs: {shell: id, schedule: '@yearly'}
                      web: {command: [sleep, '600']}
                    """)
                try cluster.expectCommand(
                    "holdfast run-now certs --wait && holdfast pause certs && holdfast stop web && "
                        + "holdfast delete certs web && holdfast undo certs && holdfast undo web")
                try cluster.expectCommand(
                    "holdfast timers | grep paused && holdfast ps web | grep stopped")
                try cluster.apply(
                    "  site: {command: [sleep, '601'], type: service, depends_on: certs}")
            }
        }
    }
}
