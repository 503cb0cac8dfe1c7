import Glibc
import HoldfastAPI
import HoldfastAPISupport
import HoldfastServer
import HoldfastSpec
import Testing

/// Checks every endpoint with every kind of client.
///
/// The table of requests is written by hand and does not derive from the endpoints, so that a wrong
/// permission needs two mistakes.
@Suite("Permissions of the endpoints")
struct PermissionTests {
    /// Requests that show the state of the cluster.
    private static let state = [
        "GET /healthz", "GET /readyz", "GET /v1/openapi.json", "GET /v1/status", "GET /v1/hosts",
        "GET /v1/events", "GET /v1/events?since=1", "GET /v1/events?follow", "GET /v1/keys",
        "GET /v1/keys/k", "GET /v1/keys/k/runs", "GET /v1/deployments/1",
        "GET /v1/deployments/1/jobs", "GET /v1/keys/k/logs", "GET /v1/keys/k/logs?parts",
        "GET /v1/keys/k/logs?frames",
        "GET /v1/timers", "GET /v1/audit", "GET /v1/keys/k/next", "GET /v1/keys/k/why?at=02:30",
        "GET /v1/keys/k/history",
        "GET /v1/sequences", "GET /v1/sequences/s", "GET /v1/sequences/s/map?number=1",
        "GET /v1/queues", "GET /v1/cluster/voters", "GET /v1/cluster/balance",
        "GET /v1/cluster/recover?lost=h2", "GET /v1/alerts", "GET /v1/keys/k/silence",
        "GET /v1/queues/q", #"PUT /v1/jobs?dry_run=1 {"jobs":[]}"#,
    ]

    /// Requests that hold a lock for a local process.
    private static let locks = [
        #"POST /v1/locks/l {"pid":1,"scope":"connection"}"#, "PUT /v1/locks/l?id=1",
        "DELETE /v1/locks/l?id=1", "POST /v1/locks/l/leave?id=1",
    ]

    /// Requests that show values, commands or environments.
    private static let secrets = [
        "GET /v1/keys/k/revisions", "GET /v1/kv/b/k", "GET /v1/kv/b/k?brief=0", "GET /v1/kv?watch",
        "GET /v1/kv/b?watch", "GET /v1/kv/b/k?watch", "GET /v1/queues/q/tasks",
        "GET /v1/queues/q/tasks/t", "GET /v1/kv", "GET /v1/kv/b", "GET /v1/kv/b/k?brief",
    ]

    /// Requests that change jobs, values or placement.
    private static let changes = [
        #"PUT /v1/jobs {"jobs":[]}"#, #"POST /v1/keys/k/run {"command":["/bin/true"]}"#,
        #"POST /v1/undo {"keys":["k"]}"#, #"POST /v1/restart {"keys":["other"]}"#,
        "POST /v1/keys/k/start", "POST /v1/keys/k/restart", "POST /v1/keys/k/stop",
        "POST /v1/keys/k/move",
        "POST /v1/keys/k/reload", "POST /v1/keys/k/signal?signal=HUP", "POST /v1/keys/k/attach",
        "POST /v1/keys/k/freeze?duration=1", "POST /v1/keys/k/thaw",
        #"POST /v1/prerequisites {"jobs":[]}"#,
        #"POST /v1/keys/k/run-now?arguments=1 {"arguments":["a"]}"#,
        "POST /v1/keys/k/run-now", "POST /v1/keys/k/pause", "POST /v1/keys/k/resume",
        "POST /v1/keys/k/acknowledge", "DELETE /v1/keys/k", #"POST /v1/delete {"keys":["k"]}"#,
        "POST /v1/window", "DELETE /v1/window",
        "PUT /v1/keys/k/silence?for=1", "DELETE /v1/keys/k/silence", "POST /v1/keys/k/test-alert",
        "POST /v1/locks/l/clear", "POST /v1/locks/l/break?token=1",
        #"PUT /v1/kv/b/k {"text":"a"}"#, "DELETE /v1/kv/b/k", "POST /v1/sequences/s/next",
        "POST /v1/sequences/s/mine", "POST /v1/sequences/s/resume?after=1",
        "GET /v1/sequences/s/changes", "POST /v1/sequences/s/acknowledge?through=1",
        #"POST /v1/queues/q/tasks {"command":["/bin/true"]}"#, "POST /v1/queues/q/tasks/t/retry",
        "POST /v1/queues/q/pause", "POST /v1/queues/q/resume", "PUT /v1/sequences/s",
        "DELETE /v1/sequences/s",
        "DELETE /v1/queues/q/tasks/t", "POST /v1/hosts/h2/drain", "POST /v1/hosts/h2/undrain",
        "POST /v1/cluster/balance",
    ]

    /// Requests that change the membership, or export or replace all data.
    private static let administration = [
        "POST /v1/hosts/h2/remove", "POST /v1/cluster/init?name=c", "POST /v1/cluster/invite",
        "DELETE /v1/cluster/invite",
        "POST /v1/cluster/join?address=127.0.0.1:1", "POST /v1/cluster/rekey",
        "POST /v1/cluster/leave", "POST /v1/cluster/voters?count=1",
        "POST /v1/cluster/voter-replacement?off", "POST /v1/cluster/recover?lost=h2&name=c",
        "GET /v1/engine/check", "GET /v1/cluster/backup", "POST /v1/cluster/restore?offset=0",
        "POST /v1/cluster/restore?name=c",
    ]

    private static let all = state + locks + secrets + changes + administration

    /// Sends a row of the table and returns the status of the response.
    private static func status(
        of row: String, _ server: TestServer, on path: String? = nil
    ) throws -> Int {
        let words = row.split(separator: " ")
        return try server.send(
            "\(words[0]) \(words[1])", body: Array(words.dropFirst(2).joined().utf8), on: path
        ).status
    }

    @Test(
        "Each kind of client reaches exactly the endpoints that it is permitted to use",
        arguments: [HostConfiguration.AccessControl.Visibility.nothing, .state, .everything])
    func everyEndpointWithEveryRole(others: HostConfiguration.AccessControl.Visibility) throws {
        let server = try TestServer(
            access: APIAuthorizationPolicy(
                agentUserID: 5, adminGroupID: 9, operatorGroupID: 8, others: others))
        defer { server.stop() }
        let reached = APIFailure(status: 418, summary: "", why: "", next: "", exit: .software)
        for endpoint in AnyEndpoint.all { server.stub(endpoint, failure: reached) }
        let otherUsers: [String] =
            switch others {
            case .nothing: []
            case .state: Self.state + Self.locks
            case .everything: Self.state + Self.locks + Self.secrets
            }
        let remoteOperator = Self.state + Self.secrets + Self.changes
        func remote(_ role: RemoteClientRole?) -> APIClientIdentity {
            APIClientIdentity(name: "client", address: "::1", role: role)
        }
        func confined(_ user: UInt32, _ group: UInt32) -> APIClientIdentity {
            var peer = APIClientIdentity(userID: user, groupID: group)
            peer.confine()
            return peer
        }
        let clients: [(name: String, APIClientIdentity, permitted: [String])] = [
            ("root", APIClientIdentity(userID: 0, groupID: 0), Self.all),
            ("the agent's user", APIClientIdentity(userID: 5, groupID: 1), Self.all),
            ("a local administrator", APIClientIdentity(userID: 7, groupID: 9), Self.all),
            (
                "a local operator", APIClientIdentity(userID: 7, groupID: 8),
                remoteOperator + Self.locks
            ),
            ("another local user", APIClientIdentity(userID: 7, groupID: 1), otherUsers),
            ("root in a container", confined(0, 9), otherUsers),
            ("an operator in a container", confined(5, 8), otherUsers),
            ("a remote administrator", remote(.administer), remoteOperator + Self.administration),
            ("a remote operator", remote(.operate), remoteOperator),
            ("a remote viewer", remote(.view), Self.state),
            ("a certificate without a role", remote(nil), []),
        ]
        for (name, peer, permitted) in clients {
            let path = try server.serve(as: peer)
            for row in Self.all {
                let status = try Self.status(of: row, server, on: path)
                #expect(status == (permitted.contains(row) ? 418 : 403), "\(name): \(row)")
            }
        }
        for endpoint in AnyEndpoint.all where server.requests(to: endpoint).isEmpty {
            Issue.record(
                "the table has no request for \(endpoint.method.rawValue) \(endpoint.path)")
        }
    }

    @Test("A grant opens only the endpoints of its names, and only for its user or group")
    func grants() throws {
        let permitted: [GrantedAccess: (name: String, rows: [String])] = [
            .readBucket: ("b", Self.all.filter { $0.hasPrefix("GET /v1/kv/b") }),
            .writeBucket: ("b", [#"PUT /v1/kv/b/k {"text":"a"}"#, "DELETE /v1/kv/b/k"]),
            .queue: ("q", ["GET /v1/queues/q"] + Self.all.filter { $0.contains("/q/tasks") }),
            .lock: ("*", Self.locks + ["GET /v1/keys/k"]),
            .sequence: (
                "s",
                [
                    "GET /v1/sequences/s", "GET /v1/sequences/s/map?number=1",
                    "POST /v1/sequences/s/next", "POST /v1/sequences/s/mine",
                    "GET /v1/sequences/s/changes", "POST /v1/sequences/s/acknowledge?through=1",
                ]
            ),
        ]
        for (kind, (name, rows)) in permitted {
            var access = APIAuthorizationPolicy(agentUserID: 5, others: .nothing)
            access.grants = [
                7: [.init(account: "7", names: [kind: [name]])],
                8: [.init(account: "8", isGroup: true, names: [kind: [name]])],
                9: [.init(account: "9", names: [kind: ["other"]])],
            ]
            let server = try TestServer(access: access)
            defer { server.stop() }
            let reached = APIFailure(status: 418, summary: "", why: "", next: "", exit: .software)
            for endpoint in AnyEndpoint.all { server.stub(endpoint, failure: reached) }
            for (user, group, expected) in [
                (UInt32(7), UInt32(1), rows), (6, 8, rows), (8, 7, []), (9, 1, []),
            ] {
                let path = try server.serve(as: APIClientIdentity(userID: user, groupID: group))
                let open = try Self.all.filter { try Self.status(of: $0, server, on: path) != 403 }
                #expect(Set(open) == Set(expected), "\(kind), user \(user)")
            }
        }
    }

    @Test("The agent has a handler for every endpoint, and each handler responds")
    func everyEndpointHasHandler() throws {
        let server = try TestServer()
        defer { server.stop() }
        let unhandled = try server.withState {
            $0.server.router.routes.filter { $0.handler == nil }.map(\.endpoint.path)
        }
        try #require(unhandled == [])
        for row in Self.all {
            // HEAD ends a stream after its first response.
            let request = row.hasPrefix("GET") ? "HEAD" + row.dropFirst(3) : row
            let status = try Self.status(of: request, server)
            #expect(status != 500 && status != 504, "\(row)")
        }
    }

    @Test("The TLS port rejects a request from a browser", arguments: ["origin", "sec-fetch-site"])
    func browser(header: String) throws {
        let server = try TestServer()
        defer { server.stop() }
        let peer = APIClientIdentity(name: "client", address: "::1", role: .administer)
        let socket = try RawSocket(server.serve(as: peer))
        socket.transmit("GET /v1/status HTTP/1.0\r\n\(header): a\r\n\r\n")
        #expect(socket.receiveAll().hasPrefix("HTTP/1.1 403"))
    }
}
