import HoldfastCore
import HoldfastRunCore
import TestSupport
import Testing

@Suite("The runner's inputs")
struct RunnerInputTests {
    private static var plan: RunnerPlan {
        var job = RunPlan()
        job.ready = ReadinessCheck(probe: .http(path: "/", port: 1), after: .seconds(1))
        (job[.runtime], job.pidFile) = (["a/b"], "/p")
        var plan = RunnerPlan(job)
        (plan.listener, plan.proxyGroupIDs, plan.userName) = (.socket("/s"), [1, 2], "app")
        plan.extraPorts = [.init(number: 9090, hasProxyHeader: true)]
        return plan
    }

    @Test("A file replaces only the defaults, and a root hook gets only trusted files")
    func precedence() throws {
        var environment = RunEnvironment(["PATH=d", "HOME=d", "A=env"], defaultCount: 2)
        environment.files = [
            .init(try EnvironmentFileContents(Array("A=1\nB=1".utf8)), isTrusted: true),
            .init(try EnvironmentFileContents(Array("PATH=2\nB=2".utf8)), isTrusted: false),
        ]
        #expect(environment.entries().sorted() == ["A=env", "B=2", "HOME=d", "PATH=2"])
        let entries = environment.entries(isRootHook: true)
        #expect(
            entries.filter { !$0.hasPrefix("PATH=/usr/local/sbin:") }.sorted() == [
                "HOLDFAST_ENV_A=env", "HOLDFAST_ENV_B=1", "HOME=/root", "LANG=C.UTF-8",
                "LOGNAME=root",
                "SHELL=/bin/sh", "USER=root",
            ])
        let line = "echo ${A} $C $HOME B"
        #expect(
            RunEnvironment.command(["/bin/sh", "-c", line], expanding: entries).last
                == "A=$HOLDFAST_ENV_A; " + line)
    }

    @Test("Values are masked in a last line, even where the line is cut")
    func masking() throws {
        var environment = RunEnvironment([], defaultCount: 0)
        let contents = try EnvironmentFileContents(Array("A=hunter22\nB=1".utf8))
        environment.files = [.init(contents, isTrusted: false)]
        var line = LastLineBuffer()
        line.append(Array("first\n1 bad hun".utf8))
        line.append(Array("ter22\u{1B}!\r\n\n".utf8))
        #expect(environment.masked(line.bytes) == "1 bad *** !")
        line.append(Array(("x" + String(repeating: "hunter22", count: 200)).utf8))
        #expect(environment.masked(line.bytes, isCut: line.isCut) == "x***")
    }

    @Test("An HTTP probe passes on a final status from 200 to 399")
    func http() {
        func message(_ chunks: String...) -> String? {
            var probe = HTTPProbe(path: "/up?token=secret")
            for chunk in chunks { probe.receive(Array(chunk.utf8)) }
            return probe.failure?.message
        }
        #expect(message("HTTP/1.0 3", "02 Found\r\n") == nil)
        #expect(
            message("HTTP/1.1 103 Hints\r\nA: b\r\n\r\n", "HTTP/1.1 503\r\n")
                == "the HTTP probe returned status 503")
        #expect(message("-ERR 200\r\n") == "the HTTP probe got a response that is not HTTP")
        #expect(HTTPProbe(path: "/a\r\n").request(port: nil).starts(with: "GET /a%0D%0A ".utf8))
        for (namesLocalhost, field) in [
            (true, "Host: localhost:81"), (false, "Host: 127.0.0.1:81"),
        ] {
            let request = HTTPProbe(path: "/", namesLocalhost: namesLocalhost).request(port: 81)
            #expect(String(decoding: request, as: UTF8.self).contains(field))
        }
    }

    @Test(
        "A plan cannot name a directory outside its base",
        arguments: ["", "..", "/etc", "a/../..", "..\0x", "../\u{301}x", "a//b"])
    func hostileDirectory(name: String) throws {
        var plan = Self.plan
        #expect(try RunnerPlan(bytes: plan.bytes) == plan)
        plan.job[.state] = [name]
        #expect(throws: WireFormatError.badText) { try RunnerPlan(bytes: plan.bytes) }
    }

    @Test("The encoding of a plan is unchanged, and unknown fields are skipped")
    func goldenBytes() throws {
        var used = Self.plan
        used.usedStateDirectories = ["shop"]
        try GoldenBytes.check("runner-plan", version: 1, [Self.plan, used], \.bytes)
        let finding = RehearsalVerdict.Finding(.program, 1, RunStepFailure("no", obstacle: .denied))
        let verdict = RehearsalVerdict(token: 7, findings: [finding])
        try GoldenBytes.check(
            "rehearsal", version: 1,
            lines: [
                GoldenBytes.line(
                    "plan", RehearsalPlan(Self.plan, programs: [.init("/a", .helper)]).bytes),
                GoldenBytes.line("verdict", verdict.bytes),
            ])
        #expect(RehearsalVerdict.all(in: verdict.bytes + verdict.bytes.dropLast()) == [verdict])
        #expect(try RunnerPlan(bytes: Self.plan.bytes + LaterFields.ignorable) == Self.plan)
    }

    @Test("Damaged input is rejected or decoded, and never traps")
    func damagedInput() throws {
        var random = SeededRandom(seed: 1)
        let message = Array("MAINPID=7\nEXTEND_TIMEOUT_USEC=18446744073709551615\nSTATUS=x".utf8)
        #expect(SdNotifyMessage(message).mainProcessID == 7)
        for _ in 0..<500 {
            if let plan = try? RunnerPlan(bytes: Self.plan.bytes.mutated(using: &random)) {
                #expect(try RunnerPlan(bytes: plan.bytes) == plan)
            }
            _ = try? EnvironmentFileContents(
                Array(EnvironmentFileTests.file.utf8).mutated(using: &random))
            _ = SdNotifyMessage(message.mutated(using: &random))
        }
    }
}
