import HoldfastAPI
import HoldfastCommand
import TestSupport
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("Lock owners", .enabled(if: Privileges.canChangeUser), .timeLimit(.minutes(3)))
    struct LockOwnerTests {
        private static let nobody = TestAccount.nobody.commandPrefix.joined(separator: " ")
        private static let other = TestAccount.jobs.commandPrefix.joined(separator: " ")
        private static let curl = "curl -s -m 20 --unix-socket $HOLDFAST_SOCKET"

        @Test("C13: Another user cannot release, take or leave a lock, even with its ID")
        func idGrantsNothing() throws {
            try Cluster.runFormed(.init(size: 1)) { cluster in
                let id = String(repeating: "ab", count: 16)
                func hold(_ scope: String) throws {
                    try cluster.expectCommand(
                        """
                        \(Self.nobody) sh -c 'exec curl -sN -m 100 --unix-socket $HOLDFAST_SOCKET \
                        -d "{\\"pid\\": $$, \\"scope\\": \\"\(scope)\\", \\"nonce\\": \\"\(id)\\"}" \
                        http://x/v1/locks/k' >\(scope).out 2>&1 &
                        """)
                    try cluster.retryUntilSuccess("grep -q held \(scope).out")
                }
                func call(_ user: String, _ method: String, _ verb: String = "") -> String {
                    "\(user) \(Self.curl) -w %{http_code} -X \(method) "
                        + "'http://x/v1/locks/k\(verb)?id=\(id)'"
                }
                try hold("connection")
                for (method, verb) in [("DELETE", ""), ("PUT", ""), ("POST", "/leave")] {
                    try cluster.expectCommand(
                        call(Self.other, method, verb), prints: "403", "belongs to user nobody")
                }
                try cluster.expectCommand(call(Self.nobody, "DELETE"), prints: "200", "released")
                try hold("process")
                try cluster.expectCommand(call(Self.nobody, "PUT"), prints: "200")
                // Suspend the holder, which would otherwise exit when the agent restart closes its
                // connection.
                try cluster.expectCommand(
                    "kill -STOP $(holdfast whereis k 2>/dev/null | cut -d' ' -f2)")
                try cluster.hosts[0].restartAgent()
                try cluster.retryUntilSuccess(call(Self.nobody, "PUT") + " | grep -q 200$")
                try cluster.expectCommand(call(Self.other, "PUT"), prints: "403")
                try cluster.expectCommand(call(Self.other, "POST", "/leave"), prints: "403")
                try cluster.expectCommand(call("", "POST", "/leave"), prints: "200", "held")
                try cluster.expectCommand("holdfast lock k --break")
            }
        }

        @Test("Every host names the holder's user, and the advice to break the lock works")
        func breakLockAdvice() throws {
            try Cluster.runFormed(.init(size: 2)) { cluster in
                let (first, second) = (cluster.hosts[0], cluster.hosts[1])
                let lock = "\(Self.nobody) holdfast lock 'a b' -- sleep 100"
                try cluster.expectCommand("\(lock) >holder.out 2>&1 &", at: second)
                try cluster.retryUntilSuccess("holdfast whereis 'a b'", at: first)
                for host in cluster.hosts {
                    try cluster.expectCommand("\(lock) >>waiters.out 2>&1 &", at: host)
                }
                try MonotonicClock.wait(20, until: "two waiters") {
                    try cluster.whereis("a b", at: first).lock?.waiters.count == 2
                }
                let advice = #"holdfast lock "a b" --break"#
                for (command, status) in [
                    ("whereis 'a b'", Int32(0)), ("events", 0),
                    ("lock 'a b' --timeout 0 -- true", 75),
                    ("lock 'a b' --timeout 1s -- true", 75), ("lock 'a b' -n 2 -- true", 65),
                ] {
                    try cluster.expectCommand(
                        "holdfast \(command)", at: first, status: status, prints: "user nobody",
                        advice)
                }
                try cluster.expectCommand("holdfast ps", at: first, prints: "user nobody")
                let run = "holdfast run 'a b' -- sleep 100"
                try cluster.expectCommand(
                    run, at: first, status: 65, prints: "user nobody", advice + " --all")
                try cluster.expectCommand("\(Self.nobody) \(advice) --all", at: first, status: 77)
                try cluster.expectCommand(advice + " --all", at: first, prints: "as user nobody")
                try cluster.expectCommand(run, at: first)
                try cluster.retryUntilSuccess(
                    "[ $(grep -c 'an operator canceled' waiters.out) = 2 ]")
            }
        }

        @Test("access.locks restricts the lock names of unprivileged users only")
        func allowedLockNames() throws {
            try Cluster.run(.init(size: 1)) { cluster in
                let host = cluster.hosts[0]
                let access = "access: {locks: [reports, users/*]}"
                try TestFile.write(
                    cluster.configuration(of: host, appending: access), to: host.configurationPath)
                try cluster.start()
                let lock = "\(Self.nobody) holdfast lock"
                for name in ["reports", "users/a"] {
                    try cluster.expectCommand("\(lock) \(name) -- true")
                }
                for name in ["deploy", "reports2", "users"] {
                    try cluster.expectCommand(
                        "\(lock) \(name) -- true", status: 77, prints: "locks: [\(name)]")
                }
                for name in ["alerts/a", "users/a/renumbered"] {
                    try cluster.expectCommand(
                        "\(lock) \(name) -- true", status: 77, prints: "reserved")
                }
                try cluster.expectCommand("holdfast lock deploy -- true")
            }
        }

        @Test("The API responds while reads of a lock holder's command line hang")
        func hangingRead() throws {
            try Cluster.runFormed(.init(size: 1)) { cluster in
                // Opening a FIFO without a writer blocks, just as reading the command line of a
                // stuck process does.
                try cluster.expectCommand(
                    """
                    \(Self.nobody) sleep 100 >/dev/null 2>&1 &
                    holder=$!
                    until [ "$(cat /proc/$holder/comm)" = sleep ]; do sleep 0.05; done
                    holdfast lock hung --pid $holder && mkfifo -m 666 fifo || exit
                    mount --bind fifo /proc/$holder/cmdline || exit
                    trap 'umount -l /proc/$holder/cmdline; : <>fifo; kill $holder' EXIT
                    timeout 20 holdfast whereis hung && timeout 20 holdfast lock other -- true
                    """, prints: "of user nobody")
            }
        }

        @Test("A lock holder's long command line is truncated and does not delay the API")
        func longCommandLine() throws {
            try Cluster.runFormed(.init(size: 1)) { cluster in
                try cluster.expectCommand(
                    """
                    word=$(head -c 120000 /dev/zero | tr '\\0' x)
                    \(Self.nobody) sh -c 'sleep 100; :' $(for i in $(seq 15); do echo $word; done) \
                    >/dev/null 2>&1 &
                    for i in $(seq 10); do holdfast lock l$i --pid $!; done
                    """)
                func processorTicks() throws -> Int {
                    let agent = try #require(cluster.hosts[0].agent?.processID)
                    let text = try cluster.expectCommand(
                        "awk '{printf $14 + $15}' /proc/\(agent)/stat")
                    return try #require(Int(text))
                }
                let before = try processorTicks()
                let keys = try cluster.hosts[0].api.send(.listKeys).keys
                #expect(try processorTicks() - before < 50)
                let commands = keys.compactMap { $0.lock?.holders.first?.command }
                #expect(!commands.isEmpty && commands.allSatisfy { $0.hasSuffix("xxx…") })
                try cluster.expectCommand("holdfast lock l1 --break")
            }
        }
    }
}
