import Glibc
import HoldfastAPI
import HoldfastAPISupport
import HoldfastCore
import HoldfastSpec
import TestSupport
import Testing

@testable import HoldfastServer

@Suite("Paths of losses and backups")
struct RecoveryRouteTests {
    private func read(_ method: String, _ target: String) throws(APIFailure) -> APICall {
        try APICall.read(method: method, target: target, limits: APILimits())
    }

    @Test("each path is what it says")
    func paths() throws {
        let lost = try ["h2", "h3"].map(HostName.init)
        let rows: [(String, String, RecoveryCall)] = [
            ("GET", "/v1/cluster/recover?lost=h2,h3,h2", .describeLoss(lost)),
            (
                "POST", "/v1/cluster/recover?lost=h2,h3&name=prod",
                .recover(lost: lost, cluster: "prod")
            ),
            ("GET", "/v1/cluster/backup", .backup),
            ("POST", "/v1/cluster/restore?offset=0", .restore(offset: 0)),
            ("POST", "/v1/cluster/restore?name=prod", .found("prod")),
        ]
        for (method, target, call) in rows {
            let read = try self.read(method, target)
            #expect(read == .recovery(call), "\(method) \(target)")
            #expect(read.changesThings == (method == "POST"), "\(method) \(target)")
        }
    }

    @Test(
        "what is no path, or no name, is refused with its status",
        arguments: [
            ("POST", "/v1/cluster/backup", 405), ("GET", "/v1/cluster/restore?offset=0", 405),
            ("GET", "/v1/cluster/recover", 400), ("GET", "/v1/cluster/recover?lost=", 400),
            ("GET", "/v1/cluster/recover?lost=h2,,h3", 400),
            ("POST", "/v1/cluster/recover?lost=h2", 400), ("POST", "/v1/cluster/restore", 400),
            ("POST", "/v1/cluster/restore?offset=-1", 400),
            ("POST", "/v1/cluster/restore?name=A", 400),
        ])
    func refused(method: String, target: String, status: Int) {
        let failure = #expect(throws: APIFailure.self) { try self.read(method, target) }
        #expect(failure?.status == status)
    }

    @Test(
        "who does not administer the cluster gets no backup, whatever he may see",
        .enabled(if: Privileges.isRoot, "requires root to act as another user"),
        arguments: [HostConfiguration.Access.Others.state, .everything])
    func secret(others: HostConfiguration.Access.Others) throws {
        let server = try TestServer(access: APIAccess(ownUserID: 0, others: others))
        defer { server.stop() }
        chmod(server.directory, 0o755)
        let bytes = try SampleBackup(count: 1).bytes
        try server.with { $0.backend.backupBytes = bytes }
        let answers = try OtherUser.ask(server.socket, ["GET /v1/cluster/backup"])
        #expect(answers.first?.hasPrefix("HTTP/1.1 403") == true, "\(answers)")
    }
}
