import HoldfastAPI
import HoldfastCommand
import Testing

@testable import ClusterHarness

extension SmokeTests {
    @Test("Every form of a log has the same bytes on every host")
    func logForms() throws {
        try Cluster.runFormed(.init(leaseSeconds: 10)) { cluster in
            try cluster.expectCommand(
                """
                set -e
                head -c 700000 /dev/urandom > bytes; chmod 644 bytes
                holdfast run noise --restart never -- cat $PWD/bytes
                """)
            for host in cluster.hosts {
                let url = "--unix-socket \(host.socket) 'http://h/v1/keys/noise/logs?lines=99999"
                try cluster.retryUntilSuccess(
                    """
                    set -e
                    holdfast logs noise -q -n 99999 --socket \(host.socket) | cmp - bytes
                    curl -fs \(url)' | cmp - bytes
                    curl -fs \(url)&parts' | cut -d '"' -f 4 | base64 -d | cmp - bytes
                    """)
            }
        }
    }

    @Test(
        "A wait for a key's next state ends with a change, also one from before the request",
        arguments: [3, 4])
    func nextState(size: Int) throws {
        try Cluster.runFormed(.init(size: size, leaseSeconds: 10)) { cluster in
            try cluster.expectCommand("holdfast run web -- sleep 999")
            // A fourth host does not vote.
            let client = cluster.hosts[size - 1].api
            let running = try client.send(EndpointRequest(.getKey, "web").with(.wait, .seconds(60)))
            let request = EndpointRequest(.getKey, "web").with(.seen, running.progressMark)
            #expect(try client.send(request.with(.wait, .milliseconds(200))).pid == running.pid)
            // An hour is longer than the test may take.
            let waiter = ThreadGroup(1) { _ in try? client.send(request.with(.wait, .seconds(3600)))
            }
            try cluster.expectCommand("holdfast stop web")
            #expect([.stopping, .stopped].contains(waiter.join()[0]?.phase))
            #expect(try client.send(request.with(.wait, .seconds(3600))).phase == .stopped)
        }
    }
}
