import Glibc
import HoldfastAPI
import HoldfastAPISupport
import HoldfastAddresses
import HoldfastCore
import HoldfastServer
import Testing

@Suite("Membership routes")
struct MembershipRouteTests {
    @Test("Each request is routed to its endpoint with its arguments")
    func parsesRoutes() throws {
        let (host, address) = (try HostName("h2"), try PeerAddress("127.0.0.1:7411"))
        let invitation = Invitation(number: 7, secret: Identifier128(high: 1, low: 2))
        let prefix = "POST /v1/cluster"
        #expect(
            try route("\(prefix)/init?name=prod", to: .createCluster)[.newClusterName] == "prod")
        #expect(
            try route("\(prefix)/join?address=\(address)", to: .join)[.memberAddress] == address)
        let join = try route("\(prefix)/join?invitation=\(invitation.text)&replace=h2", to: .join)
        #expect(join[.invitation] == invitation && join[.replacedHost] == host)
        #expect(try route("\(prefix)/invite", to: .invite)[.uses] == nil)
        let invite = try route(
            "\(prefix)/invite?uses=5&for=60&host=h2&accept=\(invitation.text)", to: .invite)
        #expect(invite[.uses] == 5 && invite[.validity] == .seconds(60))
        #expect(invite[.invitedHost] == host && invite[.pregeneratedInvitation] == invitation)
        try route("\(prefix)/rekey", to: .rotateKey)
        #expect(try route("\(prefix)/leave", to: .leave)[.destroy] == nil)
        #expect(try route("\(prefix)/leave?destroy=prod", to: .leave)[.destroy] == "prod")
        try route("GET /v1/cluster/voters", to: .listVoters)
        #expect(try route("\(prefix)/voters?count=5", to: .setVoterCount)[.voterCount] == 5)
        #expect(try route("POST /v1/hosts/h2/remove", to: .removeHost)[.host] == host)
        #expect(try route("POST /v1/hosts/h2/drain", to: .drainHost)[.drainDuration] == nil)
        let drain = try route("POST /v1/hosts/h2/drain?for=1800", to: .drainHost)
        #expect(drain[.drainDuration] == .seconds(1800))
        #expect(try route("POST /v1/hosts/h2/undrain", to: .undrainHost)[.host] == host)
        try route("GET /v1/cluster/balance", to: .previewBalance)
        try route("\(prefix)/balance", to: .balance)
    }

    @Test("An invalid method, path or parameter is rejected with the matching status")
    func rejectsInvalidRequest() throws {
        try expectRejections([
            ("GET", "/v1/cluster/init?name=a", 405), ("GET", "/v1/hosts/h2/drain", 405),
            ("DELETE", "/v1/cluster/voters", 405), ("POST", "/v1/cluster/begin", 404),
            ("GET", "/v1/hosts/h2", 404), ("POST", "/v1/cluster/init", 400),
            ("POST", "/v1/cluster/init?name=A", 400), ("POST", "/v1/cluster/join", 400),
            ("POST", "/v1/cluster/join?address=h1", 400),
            ("POST", "/v1/cluster/join?invitation=hf1-aaaa", 400),
            ("POST", "/v1/cluster/invite?uses=0", 400),
            ("POST", "/v1/cluster/invite?host=H", 400),
            ("POST", "/v1/cluster/join?address=h1:1&replace=H", 400),
            ("POST", "/v1/cluster/voters", 400), ("POST", "/v1/cluster/voters?count=2", 400),
            ("POST", "/v1/hosts/H2/remove", 400), ("POST", "/v1/hosts/h2/drain?for=0", 400),
        ])
    }

    @Test("An operator can change jobs and drain hosts but cannot change the membership")
    func operatorPermissions() throws {
        let server = try TestServer(
            access: APIAuthorizationPolicy(agentUserID: getuid(), operatorGroupID: 8))
        defer { server.stop() }
        try server.apply(["web"])
        let path = try server.serve(as: APIClientIdentity(userID: 7, groupID: 8))
        for target in ["/v1/keys/web/stop", "/v1/hosts/h1/undrain"] {
            #expect(try server.send("POST \(target)", on: path).status == 200, "\(target)")
        }
        for target in ["/v1/hosts/h2/remove", "/v1/cluster/invite", "/v1/cluster/voters?count=5"] {
            let failure = try server.failure(of: "POST \(target)", on: path)
            #expect(failure?.why == "user 7 can change jobs but cannot administer the cluster")
        }
    }
}
