import HoldfastAPI
import HoldfastAPISupport
import HoldfastCore
import HoldfastJSON
import Testing

@Suite("Sequence commands")
struct IDSequenceLoopCommandTests {
    @Test("seq next prints one number per line, or ranges with --json")
    func nextPrintsNumbers() throws {
        try CommandTests.withServer { server in
            func next(_ options: String...) throws -> CommandOutput {
                try CommandOutput.runCLI(
                    ["seq", "next", "orders"] + options, socket: server.socket)
            }
            #expect(try next().output == "1\n")
            #expect(try next("-n", "3").output == "2\n3\n4\n")
            let document = try JSON.decode(
                AllocatedNumbersDocument.self, from: try next("--json", "--count=2").output.utf8)
            #expect(document == AllocatedNumbersDocument(sequence: "orders", numbers: [5...6]))
            for count in ["0", "4097", "x"] { #expect(try next("-n", count).status == 64) }
            server.loseQuorum(for: .nextNumbers)
            let agreed = try next("--agreed")
            #expect(agreed.status == 69 && agreed.errorOutput.contains("no quorum"))
            #expect(
                server.requests(to: .nextNumbers).map { $0[.agreed] } == [
                    nil, nil, nil, true,
                ])
        }
    }

    @Test("seq mine returns the same number every time")
    func mineIsStable() throws {
        try CommandTests.withServer { server in
            for _ in 0..<2 {
                let mine = try CommandOutput.runCLI(
                    ["seq", "mine", "workers"], socket: server.socket)
                #expect(mine.output == "1\n" && mine.status == 0)
            }
            let json = try CommandOutput.runCLI(
                ["--json", "seq", "mine", "workers"], socket: server.socket)
            let document = try JSON.decode(SequenceNumberDocument.self, from: json.output.utf8)
            #expect(document == SequenceNumberDocument(sequence: "workers", host: "h1", number: 1))
        }
    }

    @Test("seq list and seq map show the issued numbers and their renumberings")
    func infoAndMap() throws {
        try CommandTests.withServer { server in
            func seq(_ arguments: String...) throws -> CommandOutput {
                try CommandOutput.runCLI(["seq"] + arguments, socket: server.socket)
            }
            #expect(try seq("list").errorOutput.contains("no sequences"))
            #expect(try seq("list", "orders").status == 65)
            _ = try seq("next", "orders", "-n", "7")
            #expect(try seq("map", "orders", "6").output == "6\n")
            #expect(try seq("map", "orders", "9").status == 65)
            server.stub(
                .mapNumber, SequenceNumberDocument(sequence: "orders", host: "h1", number: 12))
            #expect(try seq("map", "orders", "7").output == "12\n")
            let list = IDSequenceList(sequences: [
                IDSequenceDocument(
                    sequence: "orders", kind: .free, issued: 7, last: 7,
                    owners: [.init(host: "h1", issued: 7, renumbered: 1)], hosts: ["h1"],
                    latest: [TestServer.renumbering(1, 7, 12)])
            ])
            for endpoint in [AnyEndpoint.listSequences, .getSequence] {
                server.stub(endpoint, list)
            }
            #expect(
                try seq("list").output == """
                    SEQUENCE  KIND  ISSUED  RENUMBERED  OWNERS
                    orders    free       7           1  h1

                    """)
            #expect(
                try seq("list", "orders").output == """
                    orders: 7 numbers issued, 1 renumbered, highest 7
                    in sync on h1
                    OWNER  ISSUED  RENUMBERED
                    h1          7           1
                    OLD  NEW  OWNER  AT
                      7   12  h1     \(TestServer.time)

                    """)
        }
    }

    /// Runs `seq watch`, and ends its stream once `reader` has acknowledged renumbering `index`.
    private static func watch(
        _ arguments: [String], until index: UInt64, by reader: String = "",
        _ stream: ScriptedStream<RenumberingDocument>, _ server: TestServer
    ) throws -> CommandOutput {
        let process = try TestProcess(
            [CommandOutput.programDirectory + "/holdfast", "seq", "watch", "orders"] + arguments,
            environment: ["PATH=/usr/bin:/bin", "HOLDFAST_SOCKET=\(server.socket)"])
        try? TestServer.poll(for: "the acknowledgment") {
            server.acknowledgedIndex(of: reader) == index
        }
        try stream.end()
        return process.waitForExit()
    }

    private static let changes = [
        TestServer.renumbering(1, 7, 12), TestServer.renumbering(2, 8, 13),
    ]

    @Test("seq watch prints and acknowledges each renumbering, separately for each reader")
    func watchPrintsRenumberings() throws {
        try CommandTests.withServer { server in
            let stream = server.scriptRenumberings(Self.changes)
            let watched = try Self.watch([], until: 2, stream, server)
            #expect(watched.output == "7  12  \(TestServer.time)\n8  13  \(TestServer.time)\n")
            #expect(watched.status == 69 && server.acknowledgedIndex() == 2)
            let other = try Self.watch(
                ["--reader", "audit", "--json"], until: 2, by: "audit", stream, server)
            #expect(other.output.split(separator: "\n").count == 2)
            #expect(server.acknowledgedIndex(of: "audit") == 2)
        }
    }

    @Test("seq watch retries a hook that fails, and exits if the hook cannot be started")
    func watchWithCommand() throws {
        try CommandTests.withServer { server in
            let stream = server.scriptRenumberings([Self.changes[0]])
            let script = """
                echo $HOLDFAST_SEQUENCE $HOLDFAST_OLD $HOLDFAST_NEW "$@"
                test -e \(server.directory)/again || ! > \(server.directory)/again
                """
            let watched = try Self.watch(
                ["--", "/bin/sh", "-c", script, "sh", "x"], until: 1, stream, server)
            #expect(watched.output == "orders 7 12 x 7 12\norders 7 12 x 7 12\n")
            #expect(watched.errorOutput.contains("exited with status 1; retrying in 1s"))
            _ = server.scriptRenumberings(Self.changes)
            let absent = try CommandOutput.runCLI(
                ["seq", "watch", "orders", "--", "/nonexistent"], socket: server.socket)
            #expect(absent.status == 127)
            #expect(server.acknowledgedIndex() == 1)
        }
    }
}
