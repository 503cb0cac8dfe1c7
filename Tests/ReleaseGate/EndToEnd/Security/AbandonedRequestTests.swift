import Foundation
import HoldfastAPI
import Testing

@testable import ClusterHarness

extension EndToEndTests {
    @Suite("Requests whose clients hang up")
    struct AbandonedRequestTests {
        /// Abandons each request on standard input 1,000 times, and waits until the quota admits it again.
        private static let client = #"""
            import socket, sys, time
            def send(line, pause):
                with socket.socket(socket.AF_UNIX) as client:
                    client.settimeout(pause)
                    try:
                        client.connect(sys.argv[1])
                        client.sendall(b'%s HTTP/1.1\r\ncontent-length: 2\r\n\r\n{}' % line if line[0] == 80
                            else b'%s HTTP/1.1\r\n\r\n' % line)
                        return client.recv(4096)
                    except OSError: return b''
            for line in sys.stdin.buffer.read().splitlines():
                for number in range(1000): send(line, 0.002 if number % 2 else 0.0001)
                end = time.time() + 120
                while b'API quota exceeded' in send(line, 0.5):
                    if time.time() > end: sys.exit('the quota of %s was not released' % line)
                    time.sleep(0.2)
            """#

        private static var requests: [String] {
            AnyEndpoint.all.filter { [.read, .holdLocks].contains($0.permission) }.flatMap {
                endpoint in
                let names = endpoint.parameters.map(\.name)
                let selector = endpoint.selector.map { "\($0.name)=true&" } ?? ""
                return ["db", "none"].map { key in
                    let path = endpoint.path.replacing(/\{\w+\}/, with: key)
                    let query = [("key", key), ("wait", "1m")].filter {
                        names.contains($0.0) && !endpoint.path.contains("{\($0.0)}")
                    }
                    return "\(endpoint.method.rawValue) \(path)?\(selector)"
                        + query.map { "\($0)=\($1)" }.joined(separator: "&")
                }.reduce(into: [String]()) { if !$0.contains($1) { $0.append($1) } }
            } + ["GET /ui/events?key=none&before=1"]
        }

        @Test(
            "D6: A user without a role neither grows the agent nor causes a problem",
            .timeLimit(.minutes(15)))
        func everyEndpoint() throws {
            try Cluster.runFormed(Cluster.Options(size: 2)) { cluster in
                let host = cluster.hosts[0]
                let (command, _) = cluster.recorder("db")
                try cluster.apply(
                    "  db: {command: \(command), hosts: {prefer: {host: \(host.name)}}}\n")
                let run = try cluster.waitUntilRunning("db")
                try cluster.expectCommand(
                    "cd \(host.directory)/logs && yes \"$(tail -n 1 events)\" | head -n 5000 >events.1"
                )
                func residentKilobytes() throws -> Int {
                    let pid = try #require(host.agent?.processID)
                    let text = try cluster.expectCommand(
                        "awk '/VmRSS/ { printf $2 }' /proc/\(pid)/status")
                    return try #require(Int(text))
                }
                let before = try residentKilobytes()
                let directory = cluster.scratch.path
                try Self.client.write(
                    toFile: directory + "/client", atomically: false, encoding: .utf8)
                for request in Self.requests {
                    try cluster.expectCommand(
                        "echo '\(request)' | setpriv --reuid nobody --regid nogroup --clear-groups "
                            + "python3 client \(host.socket)")
                    #expect(try residentKilobytes() < before + 40_000, "\(request)")
                    let problems = try cluster.hosts.flatMap { try $0.api.send(.status).problems }
                    #expect(problems.isEmpty, "\(request)")
                }
                let growth = try residentKilobytes() - before
                print("figure: growth after \(Self.requests.count) floods: \(growth) kB")
                #expect(try cluster.waitUntilRunning("db").token == run.token)
            }
        }
    }
}
