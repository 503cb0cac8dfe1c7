import Glibc
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("holdfast each as a pipe", .timeLimit(.minutes(5)))
    struct EachStreamingTests {
        @Test("each streams its input and output")
        func streams() throws {
            try Cluster.runFormed(.init(size: 1)) { cluster in
                try cluster.expectCommand(
                    "yes | holdfast each -j 2 -- echo | head -3 | wc -l", prints: "3")
                try cluster.expectCommand(
                    "(echo a; until [ -e a -o $SECONDS -gt 60 ]; do sleep 0.1; done; ls a | tr a b) | holdfast each -- touch; ls b"
                )
                try cluster.expectCommand(
                    "seq 3 | holdfast each -j 3 -- sh -c 'echo e{} >&2; yes {} | head -c 30M' 2>err | cmp - <(for n in 1 2 3; do yes $n | head -c 30M; done) && printf 'e%s\\n' 1 2 3 | cmp - err"
                )
                try cluster.expectCommand(
                    "printf 'x y\\0z' | holdfast each -0 --tag -- printf {#} | cmp - <(printf 'x y\\t1\\nz\\t2\\n')"
                )
                try cluster.expectCommand(
                    """
                    echo 1 | holdfast each -- sh -c 'echo $$ > pid; exec sleep 1000' &
                    until [ -s pid -o $SECONDS -gt 60 ]; do sleep 0.1; done; kill -KILL $!
                    """)
                try cluster.retryUntilSuccess("test -s pid && ! test -e /proc/$(cat pid)")
                try cluster.retryUntilSuccess("holdfast ps | grep '^.each/.* finished '")
            }
        }

        @Test("each retries, halts, times out and resumes")
        func handlesFailures() throws {
            try Cluster.runFormed(.init(size: 1)) { cluster in
                try cluster.expectCommand(
                    "seq 2 | holdfast each --retries 1 -- sh -c 'echo {}; ! mkdir d{}' | cmp - <(seq 2)"
                )
                try cluster.expectCommand(
                    "seq 1000 | holdfast each -j 2 --halt now -- sh -c '[ {} = 1 ] && sleep 1000'",
                    status: 1, prints: "line 2", "halting")
                try cluster.expectCommand(
                    "echo 1000 | holdfast each --time-limit 2s -- sh -c 'trap \"\" TERM; sleep {}'",
                    status: 1, prints: "timed out after 2s")
                let resume =
                    "seq 3 | holdfast each --joblog log --resume -- sh -c 'echo {} >> ran; [ {} != 2 -o -e go ]'"
                try cluster.expectCommand(resume, status: 1)
                try cluster.expectCommand(
                    "touch go; \(resume) && printf '%s\\n' 1 2 3 2 | cmp - ran")
                // A command that exits with 0 when it is stopped has not finished its line.
                try cluster.expectCommand(
                    """
                    seq 2 | holdfast each -j 2 --halt now --joblog halted -- sh -c '
                      if [ {} = 1 ]; then until [ -e trapped ]; do sleep 0.1; done; exit 3; fi
                      trap "exit 0" TERM; touch trapped; sleep 1000 & wait'
                    echo logged $(tail -n +2 halted | cut -f 1,5) only
                    """, prints: "logged 1 3 only")
                try cluster.expectCommand(
                    "echo 1 | holdfast each -- echo > /dev/full", status: 255, prints: "no space")
            }
        }

        @Test(
            "After each was killed, no line runs beside its old copy", arguments: ["--resume", ""])
        func resumesAfterKill(option: String) throws {
            try Cluster.runFormed { cluster in
                // The first copy of each line takes two seconds to stop.
                let script =
                    "exec 9>>lock{}; flock -n 9 || exit 9; mkdir began{} || exit 0; "
                    + #"trap "sleep 2; exit" TERM; sleep 1000 & wait"#
                let each = "holdfast each --joblog log \(option) -- sh -c '\(script)'"
                try cluster.expectCommand(
                    """
                    seq 3 >list; \(each) <list &
                    for _ in $(seq 300); do ls -d began{1,2,3} 2>/dev/null && break; sleep 0.1; done
                    kill -KILL $!
                    """, prints: "began3")
                try cluster.expectCommand("\(each) <list", at: cluster.hosts[1])
                try cluster.retryUntilSuccess("holdfast ps >jobs && ! grep each/ jobs")
            }
        }

        @Test("--max-running limits the commands on all hosts together")
        func limitsTotal() throws {
            try Cluster.runFormed { cluster in
                // Each command holds one of two directories, so a third command would fail.
                let script =
                    "for d in a b; do mkdir $d && { echo $d; sleep 1; exec rmdir $d; }; done; exit 1"
                try cluster.expectCommand(
                    "set -o pipefail; seq 8 | holdfast each -j 2 --max-running 2 -- sh -c '\(script)' | sort -u | xargs",
                    prints: "a b")
                // The retry of the first line starts while the second waits with its output.
                try cluster.expectCommand(
                    "set -o pipefail; seq 3 | holdfast each --max-running 2 --retries 1 -- sh -c '[ {} = 1 ] && mkdir first && sleep 3 && exit 1; head -c 20M /dev/zero' | wc -c",
                    prints: "62914560")
                try cluster.expectCommand(
                    "holdfast each --max-running 0 -- true", status: 64, prints: "between 1 and")
            }
        }

        @Test("The timeout of each holds if the agent of another host hangs")
        func survivesFrozenHost() throws {
            // The lease outlasts the test, so only the timeout can end a line.
            try Cluster.runFormed(.init(leaseSeconds: 60)) { cluster in
                try cluster.expectCommand(
                    "(seq 6 | holdfast each --time-limit 5s --retries 1 -- sh -c '[ $HOLDFAST_HOST != h3 ] || { touch hit; sleep 1000; }; echo {}' > results; echo status $?) &> told &"
                )
                try cluster.retryUntilSuccess("test -e hit")
                cluster.hosts[2].agent?.signal(SIGSTOP)
                defer { cluster.hosts[2].agent?.signal(SIGCONT) }
                // The line that h3 does not start runs elsewhere.
                try cluster.expectCommand(
                    "seq 3 | holdfast each --time-limit 5s -- echo | cmp - <(seq 3)")
                try cluster.retryUntilSuccess("grep status told")
                try cluster.expectCommand(
                    "[ $(wc -l < results) = 5 ] && cat told", prints: "may still run on h3",
                    "status 1")
            }
        }
    }
}
