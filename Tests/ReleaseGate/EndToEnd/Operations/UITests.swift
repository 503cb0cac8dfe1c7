import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("The buttons of 'holdfast ui'", .timeLimit(.minutes(4)))
    struct UITests {
        /// Returns a script that starts `holdfast ui`, logs in and runs `body`.
        ///
        /// The body can use `get PAGE`, and `press ACTION KEY [TASK]`, which prints the next page.
        static func script(_ body: String) -> String {
            """
            set -e; : > url; holdfast ui > url & trap "kill $!; wait" EXIT
            for _ in $(seq 300); do test -s url && break; sleep 0.1; done
            browse() { curl -sS --noproxy '*' -b cookies -c cookies "$@"; }
            base=$(browse -w '%{redirect_url}' "$(cat url)")
            get() { browse -f "$base$1"; }
            token=$(get hosts | grep -om1 'name="csrf" value="[^"]*' | cut -d '"' -f 4)
            press() {
                browse -fL -H "Origin: ${base%/*/}" "${base}action" \\
                    -d "csrf=$token&do=$1&key=$2&detail=$3&back=locks"
            }
            \(body)
            """
        }

        @Test("Each button changes the cluster, and a refusal is shown on the page")
        func buttons() throws {
            try Cluster.runFormed(.init(size: 1)) { cluster in
                try cluster.apply(
                    """
                      web: {command: [/bin/sleep, "600"]}
                      report: {shell: "true", schedule: {cron: "@yearly"}}
                      hung: {command: [/bin/sleep, "600"], schedule: {cron: "@yearly"}}
                      mail: {queue: {}}
                    """)
                try cluster.expectCommand("holdfast run-now hung")
                let hung = try cluster.wait("hung", for: .running).token ?? 0
                try cluster.expectCommand(
                    "holdfast queue add mail --key t -- false; "
                        + "holdfast queue wait mail t --timeout 60s", status: 1)
                let first = try cluster.wait("web", for: .running).token ?? 0
                for (action, check) in [
                    ("restart web", "holdfast history web | grep 'stopped'"),
                    ("stop web", "holdfast ps web | grep '^web  *stopped'"),
                    ("start web", "holdfast whereis web"),
                    ("run-now report", "holdfast ps report | grep 'exited 0'"),
                    ("stop-run hung \(hung)", "holdfast ps hung | grep '^hung  *scheduled'"),
                    ("pause report", "holdfast timers | grep paused"),
                    ("resume report", "! holdfast timers | grep paused"),
                    ("pause-queue mail", "holdfast ps mail | grep paused"),
                    ("retry mail t", "holdfast queue list mail | grep '^t  *pending'"),
                    ("resume-queue mail", "holdfast queue list mail | grep '^t  *failed'"),
                    ("drain h1", "holdfast hosts | grep -i drain"),
                    ("undrain h1", "! holdfast hosts | grep -i drain"),
                ] {
                    #expect(try cluster.shell(check).status != 0, "before \(action)")
                    try cluster.expectCommand(Self.script("press \(action)"))
                    try cluster.retryUntilSuccess(check)
                }
                #expect(try cluster.wait("web", for: .running).token ?? 0 > first)
                try cluster.expectCommand(
                    Self.script("press pause web"), prints: "is not a scheduled job")
            }
        }
    }
}
