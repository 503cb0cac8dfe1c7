import Glibc
import HoldfastAPI
import HoldfastAPISupport
import HoldfastCore
import HoldfastServer
import HoldfastSpec
import TestSupport
import Testing

@Suite("Recovery and backup routes")
struct RecoveryRouteTests {
    @Test("Each request is routed to its endpoint with its arguments")
    func parsesRoutes() throws {
        let lost = try ["h2", "h3"].map(HostName.init)
        let preview = try route("GET /v1/cluster/recover?lost=h2,h3,h2", to: .previewRecovery)
        #expect(preview[.lostHosts] == lost && preview[.highestToken] == nil)
        let recover = try route("POST /v1/cluster/recover?lost=h2,h3&name=prod", to: .recover)
        #expect(recover[.lostHosts] == lost && recover[.confirmedClusterName] == "prod")
        try route("GET /v1/cluster/backup", to: .backup)
        #expect(try route("POST /v1/cluster/restore?offset=0", to: .uploadBackup)[.offset] == 0)
        let restore = try route("POST /v1/cluster/restore?name=prod", to: .restore)
        #expect(restore[.newClusterName] == "prod")
    }

    @Test("An invalid method, path or parameter is rejected with the matching status")
    func rejectsInvalidRequest() throws {
        try expectRejections([
            ("POST", "/v1/cluster/backup", 405), ("GET", "/v1/cluster/restore?offset=0", 405),
            ("GET", "/v1/cluster/recover?lost=h2,,h3", 400),
            ("POST", "/v1/cluster/recover?lost=h2", 400), ("POST", "/v1/cluster/restore", 400),
            ("POST", "/v1/cluster/restore?offset=-1", 400),
            ("POST", "/v1/cluster/restore?name=A", 400),
        ])
    }

    @Test(
        "Only an administrator can download a backup, whatever other users may read",
        .enabled(if: Privileges.canChangeUser, "requires root to act as another user"),
        arguments: [HostConfiguration.AccessControl.Visibility.state, .everything])
    func backupRequiresAdministrator(others: HostConfiguration.AccessControl.Visibility) throws {
        let server = try TestServer(access: APIAuthorizationPolicy(agentUserID: 0, others: others))
        defer { server.stop() }
        chmod(server.directory, 0o755)

        let responses = try UnprivilegedClient.sendRequests(
            server.socket, ["GET /v1/cluster/backup"])
        #expect(responses.first?.hasPrefix("HTTP/1.1 403") == true, "\(responses)")
    }
}
