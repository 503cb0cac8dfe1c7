import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("The pipes of holdfast run --attach", .timeLimit(.minutes(10)))
    struct AttachedPipeTests {
        private static let run = "holdfast run a --attach --require host=h2 --directory . --"

        /// Returns a script that waits up to 100 seconds for a condition, and fails otherwise.
        private static func wait(_ condition: String) -> String {
            "until \(condition); do [ $SECONDS -lt 100 ] || exit 9; sleep 0.1; done"
        }

        @Test("The three streams are separate, late input arrives, and a slow reader holds the job")
        func separateStreams() throws {
            try Cluster.runFormed { cluster in
                try cluster.expectCommand(
                    """
                    set -e
                    (sleep 2; echo late) | \(Self.run) sh -c 'cat /dev/stdin; echo warning >/dev/stderr' >out 2>err
                    [ "$(cat out)" = late ]; [ "$(cat err)" = warning ]
                    [ "$(yes | \(Self.run) head -n 1)" = y ]
                    \(Self.wait("holdfast logs a | grep -q warning"))
                    """)
                try cluster.expectCommand(
                    """
                    set -o pipefail
                    \(Self.run) sh -c 'head -c 20000000 /dev/zero; touch written' </dev/null |
                      (dd bs=1 count=1 status=none >/dev/null; sleep 3; test ! -e written && wc -c)
                    """, prints: "19999999")
                try cluster.expectCommand(
                    "set -o pipefail; \(Self.run) yes </dev/null 2>err | head -n 1", status: 141)
                try cluster.expectCommand("! grep . err")
                try cluster.expectCommand(
                    "set -o pipefail; \(Self.run) sh -c 'yes >&2' </dev/null 2>&1 | head -n 1",
                    status: 141)
                for verb in ["start", "restart"] {
                    try cluster.expectCommand(
                        "holdfast \(verb) a", status: 65, prints: "needs a client")
                }
            }
        }

        @Test("A transfer continues without loss after the agents at both ends restart")
        func agentRestarts() throws {
            try Cluster.runFormed { cluster in
                try cluster.expectCommand(
                    """
                    (set -o pipefail; seq 3000000 | \(Self.run) cat |
                      (dd bs=1 count=1 status=none; touch begun; \(Self.wait("test -e go")); cat) |
                      cmp - <(seq 3000000); echo status $?) &>large &
                    (set -o pipefail; holdfast run b --attach --require host=h2 --directory . -- sh -c 'seq 90000; touch exited' </dev/null |
                      (\(Self.wait("test -e go")); cat) | cmp - <(seq 90000); echo status $?) &>small &
                    """)
                try cluster.retryUntilSuccess("test -e begun -a -e exited")
                for host in cluster.hosts.prefix(2) {
                    host.killAgent()
                    try host.startAgent()
                    try cluster.waitUntilServing()
                }
                try cluster.expectCommand("touch go")
                try cluster.retryUntilSuccess("grep status large && grep status small")
                try cluster.expectCommand("cat large", prints: "status 0")
                try cluster.expectCommand("cat small", prints: "status 0")
                // The job that had already exited must not wait for its client any longer.
                try cluster.expectCommand("holdfast ps b", prints: "finished")
            }
        }

        @Test("A second client is read-only, and the death of the first ends the run")
        func ownership() throws {
            try Cluster.runFormed { cluster in
                // The reader outlives the main process, and must not see the end of the input.
                let script = "exec 4<&0; (trap \"\" TERM; cat <&4; touch ended) & wait"
                let command = "\(Self.run) sh -c '\(script)'"
                try cluster.expectCommand(
                    """
                    mkfifo input; exec 3<>input; echo one >&3
                    \(command) <input >first & owner=$!
                    \(Self.wait("grep -q one first"))
                    echo other >data; \(command) <data &>refused; echo "with input $?"
                    \(command) </dev/null &>second & observer=$!
                    \(Self.wait("grep -q one second")); echo two >&3; \(Self.wait("grep -q two second"))
                    kill -KILL $owner; SECONDS=0; wait $observer; echo status $?
                    cat second; test ! -e ended -a $SECONDS -lt 30 && ! grep -x other first
                    """, prints: "with input 75", "read-only", "client lost", "status 143")
                #expect(try cluster.whereis("a", at: cluster.hosts[0]).last?.cause == .clientLost)
            }
        }

        @Test(
            "Another user cannot read from a run's socket", .enabled(if: Privileges.canChangeUser))
        func otherUser() throws {
            try Cluster.runFormed(.init(size: 1)) { cluster in
                let intruder = """
                    import os, socket, struct, sys
                    os.setuid(54321)
                    peer = socket.socket(socket.AF_UNIX)
                    try:
                        peer.connect(sys.argv[1])
                        peer.send(struct.pack("<IBQQQ", 25, 1, 1, 1, 0))
                        print("received", len(peer.recv(100)))
                    except (ConnectionError, PermissionError):
                        print("received 0")
                    """
                try cluster.expectCommand(
                    """
                    holdfast run a --attach -- sh -c 'echo $PPID; sleep 100' </dev/null >runner &
                    \(Self.wait("test -s runner"))
                    name=$(ss -xlp | grep "pid=$(cat runner)," | grep -o '/run/[^ ]*')
                    python3 -c '\(intruder)' $name; kill $!
                    """, prints: "received 0")
            }
        }

        @Test(
            "A viewer cannot attach, and an operator cannot attach to a run of an administrator",
            .enabled(if: Privileges.canChangeUser))
        func roles() throws {
            try Cluster.run(.init(size: 2)) { cluster in
                try cluster.hosts[0].configure("access", "{operators: sys}")
                try cluster.start()
                let asUser = "setpriv --reuid 65533 --regid 65533"
                let (asOperator, asViewer) = ("\(asUser) --groups 3", "\(asUser) --clear-groups")
                let request =
                    "curl -s -m 5 -X POST -w 'status %{http_code}' "
                    + "--unix-socket \(cluster.hosts[0].socket) http://holdfast/v1/keys"
                for (key, user) in [("rooted", "root"), ("plain", TestAccount.jobs.name)] {
                    try cluster.expectCommand(
                        """
                        holdfast run \(key) --attach --require host=h2 --user \(user) -- sh -c 'id -un; sleep 100' </dev/null &>\(key) &
                        \(Self.wait("grep -qx \(user) \(key)"))
                        """)
                }
                for key in ["rooted", "plain"] {
                    try cluster.expectCommand(
                        "\(asOperator) \(request)/\(key)/attach",
                        prints: "an operator cannot attach", "status 403")
                }
                try cluster.expectCommand(
                    "\(asViewer) \(request)/plain/attach", prints: "status 403")
                // An accepted connection stays open until curl gives up.
                for command in ["\(request)/plain", "\(request)/rooted"] {
                    try cluster.expectCommand("\(command)/attach", status: 28, prints: "status 200")
                }
                try cluster.retryUntilSuccess(
                    "holdfast events --audit | grep 'plain attach by .*uid 0'")
                try cluster.expectCommand("holdfast stop rooted && holdfast stop plain")
            }
        }

        @Test("An archive of 2 GB from another host is correct, and no process grows with it")
        func largeArchive() throws {
            try Cluster.runFormed { cluster in
                let agents = try cluster.hosts.prefix(2).map {
                    "\(try #require($0.agent).processID)"
                }.joined(separator: " ")
                // The archive repeats one random file, so that it needs little disk space.
                let tar = "tar c --hard-dereference -T list"
                try cluster.expectCommand(
                    """
                    set -e -o pipefail
                    peak() { for pid; do awk '/^VmHWM/ { print $2 }' /proc/$pid/status; done | sort -n | tail -n 1; }
                    head -c 20000000 /dev/urandom >block; chmod 644 block; printf 'block\\n%.0s' $(seq 100) >list
                    before=$(peak \(agents))
                    \(Self.run) sh -c '\(tar); echo $PPID >runner; until test -e measured; do sleep 0.1; done' </dev/null > >(cksum >sum) &
                    until test -s runner; do kill -0 $!; sleep 0.2; done
                    echo "peaks in KiB: client $(peak $!), runner $(peak $(cat runner)), agents $(peak \(agents))"
                    [ $(peak $! $(cat runner)) -lt 100000 ] && [ $(peak \(agents)) -lt $((before + 50000)) ] || exit 1
                    touch measured; wait $!; SECONDS=0; \(Self.wait("test -s sum"))
                    \(tar) | cksum | cmp - sum
                    """)
            }
        }
    }
}
