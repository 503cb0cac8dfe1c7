import HoldfastAPI
import Testing

extension EndToEndTests {
    @Suite("Failures that once were quiet", .timeLimit(.minutes(4)))
    struct QuietFailureTests {
        private static func apply(_ job: String) -> String {
            "echo \"{version: 1, jobs: {\(job)}}\" | holdfast apply -"
        }

        @Test(
            "A rollout names the interpreter, fails again when repeated, and takes a short run for a good one"
        )
        func rollouts() throws {
            try Cluster.runFormed(.init(size: 1)) { cluster in
                try cluster.type(
                    "printf '#!/no/ruby\\n' > a; printf '#!/bin/sh\\r\\n' > b; chmod +x a b")
                let broken = Self.apply(
                    "a: {command: [$PWD/a], restart: never}, b: {command: [$PWD/b], restart: never}"
                )
                try cluster.type(
                    broken, status: 1, says: "needs the interpreter '/no/ruby'", "carriage return")
                try cluster.type(broken, status: 1, says: "still doesn't run")
                try cluster.type(Self.apply("short: {shell: 'true'}"))
                let many =
                    "(echo 'version: 1\njobs:'; seq -f '  j%.0f: {shell: id, schedule: {cron: H 2 * * *, zone: Europe/Berlin}}' 300) | holdfast check -"
                #expect(
                    try cluster.type(many, says: "299 more like it").split(separator: "\n").count
                        <= 3)
                #expect(try cluster.type(many + " --all-notes").split(separator: "\n").count > 300)
            }
        }

        @Test("A job that is overdue, a directory that is missing, a log that was taken away")
        func absences() throws {
            try Cluster.runFormed(.init(size: 1)) { cluster in
                try cluster.apply(
                    """
                      yearly: {shell: id, schedule: {cron: 0 3 1 1 *, zone: Asia/Kathmandu}, expect: 1s}
                      homeless: {shell: id, directory: /nope, on_failure: cat > \(cluster.scratch.path)/mail}
                      web: {shell: 'echo hello; sleep 1000'}
                    """)
                try cluster.until(
                    "grep 'cannot enter its directory' mail && holdfast logs web | grep hello")
                try cluster.type(
                    "holdfast ps --failed yearly", status: 1, says: "not run well for more than 1s")
                try cluster.type("holdfast resume yearly", says: "03:00")
                try cluster.type(
                    "mv h1/logs/web.log old; holdfast logs web", says: "moved or deleted")
            }
        }

        @Test(
            "Right after the death of a host its process is not named, and its log is followed to the next"
        )
        func dead() throws {
            try Cluster.runFormed { cluster in
                try cluster.apply(
                    "  web: {shell: 'echo on $HOLDFAST_HOST; sleep 1000', hosts: {prefer: {host: h3}}}"
                )
                _ = try cluster.waitUntilRunning("web", preferring: "h3")
                cluster.hosts[2].kill()
                let log = try ChildProcess(
                    [Programs.command, "logs", "-f", "web", "--socket", cluster.hosts[0].socket],
                    output: cluster.scratch.path + "/log")
                defer { log.kill() }
                #expect(
                    try !cluster.shell("holdfast whereis web 2>/dev/null").output.contains("h3"))
                try cluster.until("grep '^on h[12]' log")
                try cluster.type("holdfast drain h2", says: "Don't switch it off while h3")
            }
        }
    }
}
