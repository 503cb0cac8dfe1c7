import Testing

@testable import ClusterHarness

extension EndToEndTests {
    /// Work whose command exits at once, and leaves its result to a detached process, as `mail` does with Exim.
    @Suite("Leftover processes", .timeLimit(.minutes(3)))
    struct LeftoverTests {
        private static func script(writing path: String) -> String {
            "setsid -f sh -c \"sleep 6; echo sent >>\(path)\""
        }

        @Test("Every kind of work waits for its leftovers, and tells the waiting command")
        func everyKind() throws {
            try Cluster.runFormed(.init(size: 1)) { cluster in
                let directory = cluster.scratch.path
                func script(_ name: String) -> String {
                    Self.script(writing: "\(directory)/\(name)")
                }
                try cluster.apply(
                    "  tick: {shell: '\(script("tick"))', schedule: {cron: '@yearly'}, "
                        + "on_failure: '\(script("alert"))'}\n")
                try TestFile.write(
                    "{version: 1, jobs: {once: {shell: '\(script("once"))', restart: never}, "
                        + "next: {shell: id, restart: never, depends_on: [once]}}}",
                    to: directory + "/once.yaml")
                let field = "set 'leftovers: stop'"
                for (name, command, advice) in [
                    ("tick", "run-now tick --wait", field),
                    ("alert", "alert test tick", "they are stopped after 5m"),
                    ("once", "apply \(directory)/once.yaml", field),
                    ("attached", "run a --attach -- sh -c '\(script("attached"))'", "--leftovers"),
                    ("each", "each --directory / -- sh -c '\(script("each"))' <<<1", "--leftovers"),
                    (
                        "task",
                        "queue add q --create -- sh -c '\(script("task"))' && holdfast queue wait q",
                        "in the queue's definition"
                    ),
                ] {
                    try cluster.expectCommand(
                        "holdfast " + command, prints: "what it left behind: sh (pid", advice)
                    #expect(TestFile.read("\(directory)/\(name)") == "sent\n", "\(name)")
                }
            }
        }

        @Test("An attached run passes on the output of its leftovers, and has its command's status")
        func attachedRun() throws {
            try Cluster.runFormed(.init(size: 1)) { cluster in
                let late = "(sleep 0.5; echo late; exit 7) &"
                try cluster.expectCommand(
                    "holdfast run a --attach -- sh -c '\(late)'", prints: "late")
                try cluster.expectCommand(
                    "holdfast run b --attach -- sh -c '\(late) exit 3'", status: 3, prints: "late")
                try cluster.expectCommand(
                    "holdfast run c --attach --leftovers stop -- sh -c 'sleep 1000 &'")
                // An interrupted wait is no success.
                let stopped = try cluster.shell(
                    "(sleep 2; holdfast stop d) & holdfast run d --attach -- sh -c 'sleep 1000 &'")
                #expect(stopped.status != 0, "\(stopped.output)")
            }
        }
    }
}
