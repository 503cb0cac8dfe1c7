import HoldfastAPI
import HoldfastAPISupport
import HoldfastAddresses
import HoldfastCore
import HoldfastJSON
import HoldfastServer
import Testing

@Suite("Membership commands")
struct MembershipCommandTests {
    private static let document = MembershipDocument(
        cluster: "dev", hosts: ["h1", "h2"], voters: ["h1"], desiredVoterCount: 3, summary: "done")

    @Test("Each command sends the matching request and prints the response's summary")
    func sendsRequests() throws {
        typealias Case = ([String], Endpoint<Void, MembershipDocument>, (Arguments) -> Bool)
        let invitation = Invitation(
            number: 7, secret: Identifier128(high: 1, low: 2),
            addresses: [try PeerAddress("127.0.0.1:7411")])
        func join(_ request: Arguments) -> [String?] {
            [
                request[.invitation]?.text, request[.memberAddress]?.description,
                request[.replacedHost]?.text,
            ]
        }
        let cases: [Case] = [
            (["join"], .join, { join($0) == [invitation.text, nil, nil] }),
            (
                ["join", "--via", "[::1]:1", "--in-place-of", "h3"], .join,
                { join($0) == [invitation.text, "[::1]:1", "h3"] }
            ),
            (["reach", "127.0.0.1:7411"], .join, { join($0) == [nil, "127.0.0.1:7411", nil] }),
            (["rekey"], .rotateKey, { _ in true }),
            (["voters"], .listVoters, { _ in true }),
            (["voters", "5"], .setVoterCount, { $0[.voterCount] == 5 }),
            (
                ["voters", "--replace-after", "10m"], .setVoterReplacement,
                { $0[.replacementDelay] == .seconds(600) && !$0[.neverReplace] }
            ),
            (
                ["voters", "--replace-after", "off"], .setVoterReplacement,
                { $0[.replacementDelay] == nil && $0[.neverReplace] }
            ),
            (
                ["drain", "h2", "--for", "30m"], .drainHost,
                { $0[.host].text == "h2" && $0[.drainDuration] == .seconds(1800) }
            ),
            (["drain", "h2"], .drainHost, { $0[.drainDuration] == nil }),
            (["undrain", "h2"], .undrainHost, { $0[.host].text == "h2" }),
            (["remove", "h3"], .removeHost, { $0[.host].text == "h3" }),
        ]
        try CommandTests.withServer { server in
            // A drain also lists the hosts and the jobs.
            var changes: [Arguments] {
                server.requests.filter { request in cases.contains { $0.1 === request.endpoint } }
            }
            for (arguments, endpoint, isExpected) in cases {
                server.stub(endpoint, Self.document)
                let command = try CommandOutput.runCLI(
                    arguments, socket: server.socket, input: invitation.text + "\n")
                #expect(command.output == "done\n" && command.status == 0, "\(arguments)")
                let request = try #require(changes.last)
                #expect(request.endpoint === endpoint && isExpected(request), "\(arguments)")
            }
            #expect(changes.count == cases.count)
            let json = try CommandOutput.runCLI(["voters", "--json"], socket: server.socket)
            #expect(
                try JSON.decode(MembershipDocument.self, from: json.output.utf8) == Self.document)
        }
    }

    @Test("balance lists the moves, and drain waits until the host is empty")
    func balanceAndDrain() throws {
        try CommandTests.withServer { server in
            server.stub(
                .previewBalance,
                RebalancePlanDocument(moves: [.init(key: "web", from: "h1", to: "h2")]))
            server.stub(.drainHost, Self.document)
            let balance = try CommandOutput.runCLI(["balance", "--dry-run"], socket: server.socket)
            #expect(balance.output == "JOB  FROM  TO\nweb  h1    h2\n")
            let empty = try CommandOutput.runCLI(
                ["drain", "h2", "--timeout", "10s"], socket: server.socket)
            #expect(empty.output == "done\nh2 is empty\n" && empty.status == 0)
            try server.run("web")
            let occupied = try CommandOutput.runCLI(
                ["drain", "h1", "--timeout", "1s"], socket: server.socket)
            #expect(occupied.status == 75)
            #expect(
                occupied.errorOutput.hasPrefix("error: h1 still has 1 job or lock: web\nhint: "))
            #expect(server.requests(to: .balance).isEmpty)
        }
    }

    @Test("init fails with status 78 on a host that already belongs to a cluster")
    func initOnClusterMember() throws {
        try CommandTests.withServer { server in
            let rejected = try CommandOutput.runCLI(["init", "prod"], socket: server.socket)
            #expect(rejected.status == 78 && rejected.output == "")
            #expect(
                rejected.errorOutput.contains(/^error: .*dev.*\nhint: nothing was changed/),
                "\(rejected.errorOutput)")
        }
        let server = try TestServer(isInCluster: false)
        defer { server.stop() }
        #expect(try CommandOutput.runCLI(["init", "prod"], socket: server.socket).status == 0)
    }

    @Test(
        "Invalid arguments are rejected before the agent is contacted",
        arguments: [
            ["voters", "--replace-after", "0s"], ["voters", "--replace-after", "soon"],
            ["voters", "2"], ["voters", "9"], ["drain", "h2", "--for", "0s"], ["init"],
            ["join", "127.0.0.1:1"], ["invite", "--uses", "0"],
            ["invite", "--new", "--uses", "2"], ["init", "prod", "--uses", "2"], ["reach"],
            ["remove"],
        ])
    func invalidArguments(arguments: [String]) throws {
        #expect(try CommandOutput.runCLI(arguments, socket: "/tmp/no-such.sock").status == 64)
    }
}
