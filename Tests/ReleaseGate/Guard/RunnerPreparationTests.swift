import Foundation
import GuardTestSupport
import HoldfastCore
import HoldfastGuardCore
import HoldfastRunCore
import TestSupport
import Testing

@Suite("The runner prepares a job", .serialized, .enabled(if: Privileges.canChangeUser))
struct RunnerPreparationTests: GuardSuite {
    /// Gives the guard an empty /run and /var/lib of its own.
    private static let isolated = [
        "/usr/bin/unshare", "--mount", "/bin/sh", "-ec",
        "for d in /run /var/lib; do mount -t tmpfs -o mode=755 tmpfs $d; done; exec \"$@\"", "sh",
    ]

    @Test("The job has exactly its capabilities, limits and descriptors", arguments: [0, 65534])
    func identity(user: UInt32) throws {
        try self.withRunner { bench in
            let script = "cat /proc/$$/status; ulimit -Sn; ulimit -Hn; ls -m /proc/$$/fd; echo end"
            for isKept in [false, true] {
                let name = try bench.launch("k\(isKept)", script) { plan, spec in
                    (spec.userID, spec.directory, plan.hasReloadCommand) = (user, "/", isKept)
                    plan.job.capabilities = ["net_bind_service"]
                    plan.job.protections = [.privileges]
                    plan.job.ulimits = [.init(.nofile, soft: 100, hard: 200)]
                }
                let output = try bench.agent.output(of: name, until: "\nend")
                for set in ["Prm", "Eff", "Bnd", "Amb"] {
                    #expect(output.contains("Cap\(set):\t0000000000000400"))
                }
                #expect(output.contains("Uid:\t\(user)\t\(user)\t\(user)\t\(user)"))
                #expect(output.contains("NoNewPrivs:\t1") && output.contains("100\n200\n0, 1, 2\n"))
                #expect(try bench.outcome(name) == "natural: exited(code: 0)")
            }
        }
    }

    @Test("G16: A plan gets none of root's rights where root is not allowed")
    func hostilePlan() throws {
        try self.withRunner { bench in
            let secret = bench.harness.directory + "/secret"
            try bench.write("A=1", to: secret, mode: 0o600)
            let cases: [(String, (inout RunPlan) -> Void)] = [
                ("run as root", { $0.preStart = [.init(command: ["true"], runsAsRoot: true)] }),
                ("run as root", { $0.capabilities = ["chown"] }),
                ("Permission denied", { $0.environmentFiles = [.init(path: secret)] }),
            ]
            for (index, each) in cases.enumerated() {
                let name = try bench.launch("k\(index)", "true") { plan, spec in
                    each.1(&plan.job)
                    spec.allowsRoot = false
                }
                let outcome = try bench.outcome(name)
                #expect(outcome.hasPrefix("setupFailed") && outcome.contains(each.0), "\(outcome)")
            }
        }
    }

    @Test("Root reads only its own paths, and its hooks get only its own files")
    func environmentFiles() throws {
        try self.withRunner { bench in
            let (secret, own) = (bench.harness.directory + "/secret", bench.work + "/own")
            try bench.write("SECRET=hunter22", to: secret, mode: 0o600)
            try bench.write("OWN=1\nPYTHONPATH=/x", to: own)
            let show = "echo \"<$(id -u) $SECRET $OWN $LATE>\" > /dev/stderr"
            let name = try bench.launch("good", show + "; echo end") { plan, _ in
                plan.job.environmentFiles = [
                    .init(path: secret), .init(path: own),
                    .init(path: bench.work + "/late", isOptional: true),
                ]
                plan.job.preStart = [
                    .init(command: ["sh", "-c", show + "; echo LATE=2 > late"]),
                    .init(command: ["sh", "-c", show], runsAsRoot: true),
                ]
            }
            #expect(
                try bench.agent.output(of: name, until: "end")
                    == "<65534 hunter22 1 >\n<0 hunter22  >\n<65534 hunter22 1 2>\nend\n")

            try #require(symlink(secret, bench.work + "/link") == 0)
            try #require(mkfifo(bench.work + "/fifo", 0o644) == 0)
            let problems = [
                "link": "Permission denied", "fifo": "not a regular file", "none": "does not exist",
                "own": "on line 2 that 'allow.env'",
            ]
            for (file, problem) in problems {
                let name = try bench.launch(file, "true") { plan, spec in
                    plan.job.environmentFiles = [.init(path: bench.work + "/" + file)]
                    spec.programRules.variables = ["OWN"]
                }
                #expect(try bench.outcome(name).contains(problem))
            }

            let leaky = try bench.launch("leaky", "true") { plan, _ in
                plan.job.environmentFiles = [.init(path: secret)]
                plan.job.preStart = [
                    .init(command: ["sh", "-c", "seq 9; echo bad $SECRET; exit 3"])
                ]
            }
            let exit = try bench.agent.waitForExit(of: leaky)
            #expect(exit.cause == .preStartFailed && exit.status == .exited(code: 3))
            #expect(exit.details.lastLine == "bad ***")
        }
    }

    @Test("Directories belong to the job, and give it nothing else")
    func directories() throws {
        try self.withRunner(through: Self.isolated) { bench in
            let root = "/proc/\(bench.harness.processID)/root"
            let kept = bench.harness.directory + "/host.yaml"
            let script = """
                echo "$RUNTIME_DIRECTORY $PWD <$(ls $RUNTIME_DIRECTORY)> <$(ls)>"; touch state
                cd $RUNTIME_DIRECTORY; mkdir -p d/e; ln -s \(bench.harness.directory) d/link
                chmod 500 d; echo end
                """
            func run(_ key: String, _ directory: String, allowsRoot: Bool) throws -> RunID {
                let name = try bench.launch(key, script) { plan, spec in
                    plan.job.directories = [.init(.runtime, directory), .init(.state, directory)]
                    (plan.startsInStateDirectory, spec.allowsRoot) = (true, allowsRoot)
                }
                _ = try bench.outcome(name)
                return name
            }
            _ = try run("first", "app/x", allowsRoot: true)
            for allowsRoot in [true, false] {
                let name = try run("again\(allowsRoot)", "app/x", allowsRoot: allowsRoot)
                #expect(
                    try bench.agent.output(of: name, until: "\n")
                        == "/run/app/x /var/lib/app/x <> <state>\nend\n")
            }
            #expect(access(kept, F_OK) == 0)
            let confined = try run("confined", "sudo", allowsRoot: false)
            _ = try bench.agent.output(of: confined, until: "\n/run/holdfast-run/sudo /var/")
            #expect(access(root + "/run/sudo", F_OK) != 0)
            for (directory, problem) in [
                "app": "does not belong", "holdfast": "another name", "tmpfiles.d": "another name",
                "systemd/system": "another name",
                "app/x/d/link/y": "symbolic link",
            ] {
                let name = try run("k-" + directory.filter(\.isLetter), directory, allowsRoot: true)
                #expect(try bench.outcome(name).contains(problem))
            }
        }
    }

    @Test("protect hides and locks the usual directories, but not the job's own")
    func protections() throws {
        try self.withRunner(through: Self.isolated) { bench in
            let script = """
                echo "<$(ls /tmp)$(ls /root)>"; test -w /etc || test -w /usr || echo locked
                touch /tmp/a /run/app/a && echo end
                """
            let name = try bench.launch("k", script) { plan, spec in
                (spec.userID, spec.directory, plan.job[.runtime]) = (0, "/", ["app"])
                plan.job.protections = [.tmp, .system, .home]
            }
            #expect(try bench.agent.output(of: name, until: "end") == "<>\nlocked\nend\n")
        }
    }

    @Test("The private temporary directories are on the host's disk, and end with the run")
    func privateTemporaryFiles() throws {
        try self.withRunner { bench in
            let file = UUID().uuidString
            func copies() throws -> Int {
                try ["/tmp/", "/var/tmp/"].flatMap { parent in
                    try FileManager.default.contentsOfDirectory(atPath: parent).map { parent + $0 }
                }.count { FileManager.default.fileExists(atPath: "\($0)/tmp/\(file)") }
            }
            let script = """
                grep -q ' /tmp rw,nosuid,nodev' /proc/self/mountinfo || exit
                mkdir -m 0 /tmp/\(file) /var/tmp/\(file) && echo made
                while [ -e /tmp/\(file) ]; do sleep 0.05; done
                """
            let names = try ["a", "b"].map { key in
                let name = try bench.launch(key, script) { plan, spec in
                    (spec.userID, spec.directory, plan.job.protections) = (65534, "/", [.tmp])
                }
                #expect(try bench.agent.output(of: name, until: "made") == "made\n")
                return name
            }
            #expect(try copies() == 4)
            for (name, remaining) in zip(names, [2, 0]) {
                try bench.agent.send(.stop(name, immediately: true))
                _ = try bench.outcome(name)
                for _ in 0..<500 where try copies() > remaining { usleep(20_000) }
                #expect(try copies() == remaining)
            }
        }
    }

    @Test("G17: The program rules apply to the command, hooks and probes")
    func programRules() throws {
        try self.withRunner { bench in
            let shell = ["sh", "-c", "true"]
            let cases: [(String, (inout RunnerPlan, inout LaunchSpec) -> Void)] = [
                ("setupFailed", { $1.executable = "sh" }),
                ("preStartFailed", { plan, _ in plan.job.preStart = [.init(command: shell)] }),
                (
                    "notReady",
                    { plan, _ in
                        plan.job.health = HealthCheck(probe: .command(shell))
                        (plan.job.ready, plan.readyTimeout) = (
                            .init(timeout: .seconds(2)), .seconds(2)
                        )
                    }
                ),
            ]
            for (cause, configure) in cases {
                let name = try bench.launch(cause, "") { plan, spec in
                    (spec.executable, spec.arguments) = ("sleep", ["sleep", "60"])
                    spec.programRules.shells = ["/bin/sh"]
                    configure(&plan, &spec)
                }
                let wait = cause == "notReady" ? "timed out after 2s: " : ""
                #expect(
                    try bench.outcome(name).hasPrefix("\(cause): \(wait)cannot execute a shell"))
                #expect(try bench.agent.waitForExit(of: name).details.lastLine != nil)
            }
        }
    }

    @Test("A program on a hanging file system fails", .enabled(if: HungFileSystem.isAvailable))
    func hangingProgram() throws {
        try self.withRunner { bench in
            let hung = try HungFileSystem(in: bench.harness.directory)
            defer { hung.unmount() }
            let name = try bench.launch("k", "") { plan, spec in
                (spec.userID, spec.groupID, spec.executable) = (0, 0, hung.path + "/program")
                plan.readyTimeout = .seconds(1)
            }
            #expect(try bench.outcome(name).hasPrefix("setupFailed: timed out"))
            #expect(throws: FakeAgent.MissingReport.self) {
                try bench.agent.wait(within: .zero) {
                    if case .status(_, let status) = $0 { status.isReady } else { false }
                }
            }
        }
    }

    @Test("A guard without root or cgroups uses the user's directories, and explains its limits")
    func unprivilegedGuard() throws {
        let directory = try GuardHarness.makeDirectory()
        for program in ["/holdfast-guard", "/holdfast-run"] {
            let source = (GuardHarness.executable as NSString).deletingLastPathComponent + program
            try GuardHarness.install(source, at: directory + program)
        }
        let harness = try GuardHarness(
            user: RunnerTestBench.user, directory: directory,
            executable: directory + "/holdfast-guard")
        defer { harness.tearDown() }
        let bench = try RunnerTestBench(harness, try harness.connect())
        defer { bench.agent.close() }
        let name = try bench.launch("k", "echo $PWD $HOLDFAST_GUARD_RUN") { plan, _ in
            (plan.job[.state], plan.userStateDirectory) = (["app"], bench.work + "/a/b")
            (plan.startsInStateDirectory, plan.hasReloadCommand) = (true, true)
        }
        _ = try bench.agent.output(of: name, until: "\(bench.work)/a/b/app \(harness.name)/")
        let sandboxed = try bench.launch("tmp", "true") { plan, _ in plan.job.protections = [.tmp] }
        #expect(try bench.outcome(sandboxed).contains("needs a guard that runs as root"))
        let limited = try bench.launch("pids", "true") { plan, _ in plan.job.limits.pids = 9 }
        #expect(try bench.outcome(limited).contains("'limits.pids' needs a cgroup"))
    }
}
