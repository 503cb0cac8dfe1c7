import HoldfastAPI
import TestSupport
import Testing

@testable import ClusterHarness

/// Tests that files, lists and names mean what their authors meant, or are refused with the cause.
@Suite("Users' input", .serialized, .timeLimit(.minutes(5)))
struct UserInputTests {
    private static let options = Cluster.Options(size: 1, leaseSeconds: 20)

    private static func apply(_ jobs: String) -> String {
        "holdfast apply --min-healthy-time 0s - <<END\n{version: 1, jobs: {\(jobs)}}\nEND"
    }

    @Test("No job starts without its variables, and a list has no blank items")
    func filesAndLists() throws {
        try Cluster.runFormed(Self.options) { cluster in
            let run = "holdfast run a --attach --directory / --env-file $PWD/env -- printenv B"
            try cluster.expectCommand(
                #"printf '\357\273\277export A=1 # one\r\nB="<${A}>"' >env; "# + run
                    + " | grep -x '<1>'")
            let job = "{version: 1, jobs: {b: {command: [env], env_file: $PWD/env}}}"
            for (text, cause) in [
                (#"A=1\nB: 2"#, "unclear on line 2"), (#"\377\376B\0=\0"#, "UTF-16"),
            ] {
                try cluster.expectCommand("printf '\(text)' >env; ! " + run, prints: cause)
                try cluster.expectCommand(
                    "echo \"\(job)\" | holdfast check --local -", status: 1, prints: cause)
            }
            try cluster.expectCommand(
                """
                echo 'PATH=/opt/bin:$PATH' >env
                echo "{version: 1, jobs: {c: {command: [env], env_file: $PWD/env, schedule: {every: 300d}}}}" |
                    holdfast apply -
                """, status: 65, prints: "takes from itself")
            let failing = "echo '{version: 1, jobs: {d: {command: [\"false\"], restart: never}}}'"
            try cluster.expectCommand(
                "\(failing) | holdfast apply -; \(failing) | holdfast apply -", status: 1,
                prints: "'holdfast start d'")
            let each = " | holdfast each --directory / "
            try cluster.expectCommand(
                #"printf '\357\273\277a\r\n\r\n \nb c'"# + each + "-- printf '<%s>' {#}{}",
                prints: "<1a><4b c>")
            try cluster.expectCommand(
                #"printf 'a\0\0'"# + each + "-0 -- printf '<%s>'", prints: "<a><>")
            try cluster.expectCommand(
                #"printf 'a\rb\n'"# + each + "-- true", status: 1, prints: "carriage return")
            try cluster.expectCommand(
                #"printf '\377\376a\0'"# + each + "-- true", status: 255, prints: "UTF-16")
        }
    }

    @Test("Bash syntax under sh is refused everywhere, and a host's time zone counts")
    func errors() throws {
        try Cluster.run(Self.options) { cluster in
            cluster.hosts[0].agentEnvironment = ["TZ=IST-5:30"]
            try cluster.hosts[0].start()
            try cluster.hosts[0].waitUntilResponding()
            try cluster.expectCommand("holdfast init test")
            try cluster.retryUntilSuccess("holdfast hosts --json | grep timezone")
            for (start, status) in [
                ("holdfast run a --attach", Int32(65)),
                ("echo a | holdfast each --directory /", 255),
                ("holdfast queue add q --create", 65),
            ] {
                try cluster.expectCommand(
                    "\(start) -- sh -c 'false &>/dev/null'", status: status, prints: "'&>'")
                try cluster.expectCommand("\(start) -- echo '|' '$A'")
            }
            let job = "b: {command: [env], schedule: {cron: 30 0 * * *"
            try cluster.expectCommand(
                Self.apply(job + "}}"), status: 65, prints: ":1:", "the host h1")
            try cluster.expectCommand(Self.apply(job + ", timezone: UTC}}"))
            let list = "c: {command: [echo, '|'], start: on-demand"
            try cluster.expectCommand(Self.apply(list + "}"), status: 65, prints: "'literal: true'")
            try cluster.expectCommand(Self.apply(list + ", literal: true}"))
            try cluster.expectCommand("holdfast get b c | holdfast check - --cluster")
        }
    }

    @Test("The name of a job is no pattern in any command")
    func names() throws {
        try Cluster.runFormed(Self.options) { cluster in
            let names = ["report?", "reports", #"App\Mail"#]
            try cluster.expectCommand(
                Self.apply(
                    names.map { "'\($0)': {command: [echo, ran], restart: never}" }.joined(
                        separator: ", ")))
            for name in [names[0], names[2]] {
                try cluster.retryUntilSuccess("holdfast logs '\(name)' | grep -x ran")
                for command in ["ps", "get", "alert silence --for 1h", "alert unsilence", "delete"]
                {
                    try cluster.expectCommand(
                        "holdfast \(command) '\(name)' >said 2>&1 && ! grep reports said")
                }
            }
            try cluster.expectCommand("holdfast get reports")
        }
    }
}
