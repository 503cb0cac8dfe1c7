import HoldfastAPI
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("holdfast run --attach and holdfast each", .timeLimit(.minutes(5)))
    struct AttachedRunTests {
        @Test("run --attach relays the output and exit status, and reports the loss of a host")
        func relaysOutputAndStatus() throws {
            try Cluster.runFormed { cluster in
                try cluster.expectCommand(
                    "holdfast run a --attach --require host=h2 -- seq 200000 | cmp - <(seq 200000)")
                #expect(
                    try cluster.expectCommand(
                        "holdfast run a --attach -- sh -c 'printf half; exit 7'", status: 7)
                        == "half")
                try cluster.expectCommand(
                    "holdfast run a --attach -- /nope", status: 127, prints: "No such file")
                try cluster.expectCommand("holdfast run a --attach -- sh -c 'kill $$'", status: 143)
                try cluster.expectCommand(
                    "holdfast run a --attach -- sh -c 'while echo x; do sleep 0.1; done' | head -1; holdfast ps a",
                    prints: "stopped")
                for retries in 0...1 {
                    try cluster.expectCommand(
                        "(holdfast run r\(retries) --attach --retries \(retries) --require host=h3 --timeout 2m --directory . -- sh -c 'test -e go || { echo begun >&2; sleep 1000; }'; echo status $?) </dev/null &> r\(retries) &"
                    )
                    try cluster.retryUntilSuccess("grep begun r\(retries)")
                }
                // A second run would repeat the output, or miss the input, of the first.
                let retried = "--attach --retries 1 --require host=h3 -- sh -c"
                try cluster.expectCommand(
                    """
                    (holdfast run w \(retried) 'echo begun; sleep 1000'; echo status $?) </dev/null &> w &
                    (echo begun | holdfast run i \(retried) 'cat >&2; sleep 1000'; echo status $?) &> i &
                    """)
                try cluster.retryUntilSuccess("grep begun w && grep begun i")
                try cluster.expectCommand("touch go")
                try cluster.crash(cluster.hosts[2])
                try cluster.retryUntilSuccess("grep status r0 && grep status r1")
                try cluster.expectCommand(
                    "cat r0", prints: "may have partly completed", "status 74")
                try cluster.expectCommand("cat r1", prints: "; retrying", "status 0")
                try cluster.retryUntilSuccess("grep status w && grep status i")
                try cluster.expectCommand("cat w", prints: "has written to standard", "status 74")
                try cluster.expectCommand("cat i", prints: "has consumed standard", "status 74")
            }
        }

        @Test("A stalled reader neither gets another run's status nor blocks a stop")
        func slowReader() throws {
            try Cluster.runFormed(.init(size: 1)) { cluster in
                try cluster.expectCommand(
                    """
                    holdfast run a --attach --directory . -- sh -c 'seq 50000; until test -e go; do sleep 0.1; done; exit 7' >/dev/null &
                    until holdfast whereis a || [ $SECONDS -gt 60 ]; do sleep 0.1; done; sleep 1
                    kill -STOP $!; touch go
                    sleep 1; holdfast stop a
                    until holdfast run a --attach -- true || [ $SECONDS -gt 90 ]; do sleep 0.1; done
                    kill -CONT $!; wait $!
                    """, status: 7)
                try cluster.expectCommand(
                    """
                    mkfifo pipe; exec 3<>pipe
                    holdfast run b --attach --directory . -- sh -c 'seq 100000; touch written; sleep 1000' >pipe 3<&- &
                    until test -e written || [ $SECONDS -gt 60 ]; do sleep 0.1; done; sleep 1; kill $!
                    until holdfast ps b | grep stopped || [ $SECONDS -gt 90 ]; do sleep 0.1; done
                    wait $!
                    """, status: 143, prints: "stopped")
            }
        }

        @Test("each spreads lines over the hosts, limits concurrency, and prints results in order")
        func eachDistributesLines() throws {
            try Cluster.runFormed { cluster in
                let work =
                    "echo 1 >> load.$HOLDFAST_HOST; sleep 0.$(($0 % 5)); echo -1 >> load.$HOLDFAST_HOST; echo $0; [ $(($0 % 10)) != 0 ]"
                try cluster.expectCommand(
                    "seq 30 | holdfast each -j 2 -- sh -c '\(work)' {} > results", status: 3,
                    prints: "line 20, '20': exited 1")
                try cluster.expectCommand("seq 30 | cmp - results")
                for host in cluster.hosts {
                    try cluster.expectCommand("awk '(n += $1) > 2 { exit 1 }' load.\(host.name)")
                }
                try cluster.expectCommand("seq 102 | holdfast each -j 8 -- false", status: 101)
                try cluster.expectCommand("holdfast ps", prints: "no jobs")
                try cluster.expectCommand(
                    "printf 'a\\n\\377\\n' | holdfast each -- touch", status: 1, prints: "line 2",
                    "not valid UTF-8")
                try cluster.expectCommand("test -e a")

                try cluster.expectCommand(
                    "(seq 9 | holdfast each --retries 1 -- sh -c '[ $HOLDFAST_HOST != h3 ] || { touch hit; sleep 1000; }; echo $0' > results; echo status $?) &> told &"
                )
                try cluster.retryUntilSuccess("test -e hit")
                cluster.hosts[2].kill()
                try cluster.retryUntilSuccess("grep status told")
                try cluster.expectCommand(
                    "seq 9 | cmp - results && cat told", prints: "lost with its host h3; retrying",
                    "status 0")
            }
        }
    }
}
