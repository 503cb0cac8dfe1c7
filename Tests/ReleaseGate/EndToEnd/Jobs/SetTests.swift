import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("Sets and repeated deployments (C35, C36, C41)", .timeLimit(.minutes(4)))
    struct SetTests {
        private static func apply(_ jobs: String, _ options: String = "") -> String {
            "echo '{version: 1, jobs: {\(jobs)}}' | holdfast apply - --set shop --prune --yes "
                + "--min-healthy-time 1s \(options)"
        }

        /// Returns a service that notes an overlap with another, and takes a second to stop.
        private static func worker(_ cluster: Cluster, _ fields: String = "") throws -> String {
            let path = cluster.scratch.path
            try TestFile.write(
                """
                exec 9>>\(path)/lock; flock -n 9 || echo twice >> \(path)/overlaps
                trap 'sleep 1; exit' TERM
                while :; do sleep 0.1; done

                """, to: path + "/worker")
            return "{command: [sh, \(path)/worker], hosts: {require: {host: h1}}\(fields)}"
        }

        @Test("A renamed job never runs beside its old self, also in a revert and from a non-voter")
        func renames() throws {
            try Cluster.runFormed(.init(size: 4, voterCount: 3)) { cluster in
                let (worker, other) = (try Self.worker(cluster), cluster.hosts[3])
                try cluster.expectCommand(Self.apply("a: \(worker)"))
                try cluster.expectCommand(Self.apply("b: \(worker)", "--no-wait"), at: other)
                try cluster.expectCommand(
                    Self.apply("c: \(worker)"), status: 1, prints: "open deployment")
                try cluster.retryUntilSuccess(Self.apply("c: \(worker)"), at: other)
                try cluster.expectCommand(
                    Self.apply("d: \(worker), bad: {shell: sleep 0.5; exit 1}", "--auto-revert"),
                    status: 1)
                try cluster.expectCommand(
                    Self.apply("e: \(worker)", "--no-wait") + " && holdfast undo e")
                try cluster.expectCommand(
                    "holdfast whereis c --timeout 20s && test $(holdfast ps | wc -l) = 2 && ! test -e overlaps"
                )
            }
        }

        @Test(
            "A failed migration keeps the dropped job, and a retry repeats it",
            arguments: ["", ", depends_on: NAME"])
        func retry(dependency: String) throws {
            try Cluster.runFormed(.init(size: 1)) { cluster in
                let path = cluster.scratch.path
                func release(_ number: Int, _ settings: String = "") throws -> String {
                    let needs = dependency.replacing("NAME", with: "m\(number)")
                    return Self.apply(
                        """
                        m\(number): {shell: "test ! -e \(path)/down && echo \(number) >> \(path)/log", restart: never\(settings)},
                        web: {command: [sleep, "90\(number)"]\(needs)}, w\(number): \(try Self.worker(cluster))
                        """)
                }
                try cluster.expectCommand(try release(1))
                try cluster.expectCommand("touch down; " + release(2), status: 1)
                try cluster.expectCommand("holdfast whereis w1 && rm down && " + release(2))
                try cluster.expectCommand(try release(2, ", logs: {count: 9}"))
                try cluster.expectCommand("xargs < log; ! holdfast whereis w1", prints: "1 2\n")
            }
        }

        @Test("A dropped job finishes its tick, and a missing program replaces nothing")
        func tick() throws {
            try Cluster.runFormed(.init(size: 1)) { cluster in
                let log = cluster.scratch.path + "/log"
                try cluster.expectCommand(
                    Self.apply(
                        #"old: {shell: "sleep 3; echo old >> \#(log)", schedule: "@yearly"}"#)
                        + " && holdfast run-now old")
                try cluster.expectCommand(
                    Self.apply("new: {command: [/no/such/program]}"), status: 65,
                    prints: "no host can launch")
                try cluster.expectCommand(
                    Self.apply(#"new: {shell: "echo new >> \#(log); sleep 900"}"#))
                try cluster.expectCommand("xargs < log", prints: "old new")
            }
        }

        @Test("A retry makes no change that a failure has held back, and 'restart' reports a crash")
        func heldBack() throws {
            try Cluster.runFormed(.init(size: 1)) { cluster in
                func release(_ number: Int, _ api: String) -> String {
                    Self.apply(
                        #"api: {shell: "\#(api)"}, web@: {instances: 3, command: [sleep, "90\#(number)"]}"#
                    )
                }
                try cluster.expectCommand(release(1, "sleep 900"))
                for _ in 1...2 {
                    try cluster.expectCommand(release(2, "sleep 0.3; exit 1"), status: 1)
                    try cluster.expectCommand("holdfast get web@3", prints: "901")
                }
                try cluster.expectCommand(
                    "HOLDFAST_MIN_HEALTHY_TIME=1s holdfast restart api", status: 1)
                try cluster.expectCommand(
                    "holdfast stop api && " + release(2, "sleep 0.3; exit 1")
                        + " && holdfast get web@3", prints: "902")
            }
        }
    }
}
