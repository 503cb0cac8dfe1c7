import Glibc
import HoldfastAPISupport
import Testing

/// Checks how `holdfast dev` supervises its processes, with shell scripts in place of the agent and
/// the guard.
@Suite("holdfast dev", .serialized)
struct DevCommandTests {
    /// A temporary installation with the `runCLI` executable, stub agent and guard scripts, and a
    /// cluster directory.
    final class Fixture {
        let root: String
        var clusterDirectory: String { self.root + "/cluster" }
        private var started: [TestProcess] = []

        init(
            agent: String = Fixture.wellBehavedScript,
            guardProcess: String = Fixture.wellBehavedScript
        ) throws {
            var template = Array("/tmp/holdfast-dev-test-XXXXXX".utf8CString)
            guard let path = mkdtemp(&template) else { throw TestFailure("mkdtemp \(errno)") }
            self.root = String(cString: path)
            // Not a symbolic link: `runCLI` looks for the other executables in its own directory.
            for name in ["/holdfast", "/holdfast-cli"] {
                try Self.copy(CommandOutput.programDirectory + name, to: self.root + name)
            }
            try Self.writeScript(agent, to: self.root + "/holdfastd")
            try Self.writeScript(guardProcess, to: self.root + "/holdfast-guard")
            try Self.writeScript(Self.wellBehavedScript, to: self.root + "/holdfast-run")
        }

        deinit {
            for process in self.started where process.isRunning { process.signal(SIGKILL) }
            for line in ((try? self.remainingProcesses()) ?? "").split(separator: "\n") {
                if let pid = pid_t(line.prefix { $0.isNumber }) { Glibc.kill(pid, SIGKILL) }
            }
            _ = try? TestProcess(["/bin/rm", "-rf", self.root]).waitForExit()
        }

        /// A stub script that exits on SIGTERM.
        ///
        /// It prints its arguments once its signal handler is installed.
        ///
        /// The script ends its `sleep` with SIGKILL, because a child that has just started could
        /// miss a catchable signal and keep running.
        static let wellBehavedScript = """
            #!/bin/sh
            trap 'echo told to end; kill -9 $!; exit 0' TERM
            sleep 600 &
            echo "begun: $*"
            wait $!
            """

        func start(
            _ options: [String] = [], keepsDirectory: Bool = true, runtimeDirectory: String? = nil
        ) throws -> TestProcess {
            let directoryOption = keepsDirectory ? ["--directory", self.clusterDirectory] : []
            let process = try TestProcess(
                [self.root + "/holdfast", "dev"] + directoryOption + options,
                environment: [
                    "PATH=/usr/bin:/bin", "XDG_RUNTIME_DIR=\(runtimeDirectory ?? self.root)",
                    "TMPDIR=\(self.root)",
                ])
            self.started.append(process)
            return process
        }

        func read(_ path: String) -> String {
            let file = open(self.root + "/" + path, O_RDONLY)
            guard file >= 0 else { return "" }
            defer { close(file) }
            var buffer = [UInt8](repeating: 0, count: 65_536)
            let count = Glibc.read(file, &buffer, buffer.count)
            return String(decoding: buffer.prefix(max(0, count)), as: UTF8.self)
        }

        /// Returns the processes whose command line still contains the fixture's directory, one per
        /// line.
        func remainingProcesses() throws -> String {
            let output = try TestProcess(["/usr/bin/pgrep", "-af", self.root + "/"]).waitForExit()
                .output
            return output.split(separator: "\n").filter { !$0.contains("pgrep") }
                .joined(separator: "\n")
        }

        /// Writes an executable script by way of a child process.
        ///
        /// A file that is open for writing cannot be executed. If this process opened the file, a
        /// child that another test spawns meanwhile would inherit the descriptor.
        private static func writeScript(_ text: String, to path: String) throws {
            let command = ["/bin/sh", "-c", "cat > \"$0\" && chmod 755 \"$0\"", path]
            let written = try TestProcess(command, input: text + "\n").waitForExit()
            guard written.status == 0 else { throw TestFailure("\(path): \(written.errorOutput)") }
        }

        private static func copy(_ source: String, to target: String) throws {
            // A hard link is cheap, and `/proc/self/exe` reports the link's own path.
            if link(source, target) == 0 { return }
            guard try TestProcess(["/bin/cp", source, target]).waitForExit().status == 0 else {
                throw TestFailure("cp \(source)")
            }
        }
    }

    @Test("dev starts a guard and an agent for each host, and stops the guards first")
    func lifecycle() throws {
        let fixture = try Fixture()
        let dev = try fixture.start(["--hosts", "2"])
        try dev.waitForOutput("h2   agent started")
        try dev.waitForOutput(
            "pkill -KILL -f -- '--config \(fixture.clusterDirectory)/h2/holdfast.yaml'")
        try dev.waitForOutput("Ctrl-C stops everything")
        let file = fixture.clusterDirectory + "/h1/holdfast.yaml"
        try dev.waitUntil("guard's log") {
            fixture.read("cluster/h1/logs/guard.log").contains("begun: --config \(file)")
        }
        try dev.waitUntil("agent's log") { fixture.read("cluster/h2/logs/holdfastd.log") != "" }
        #expect(fixture.read("cluster/h1/logs/guard.log").contains("--exit-with-parent"))
        #expect(fixture.read("holdfast-dev/dev.\(dev.pid)") == fixture.clusterDirectory + "\n")

        dev.signal(SIGINT)
        let result = dev.waitForExit()
        #expect(result.status == 0 && result.errorOutput == "", "\(result.errorOutput)")
        let lines = result.output.split(separator: "\n").map(String.init)
        let guardExitLine = lines.lastIndex { $0.contains("guard exited 0") }
        let agentExitLine = lines.firstIndex { $0.contains("agent exited 0") }
        #expect(try #require(guardExitLine) < #require(agentExitLine), "\(result.output)")
        #expect(lines.last?.hasSuffix("all hosts stopped") == true)
        #expect(fixture.read("cluster/h2/logs/holdfastd.log").contains("told to end"))
        #expect(fixture.read("holdfast-dev/dev.\(dev.pid)") == "")
        #expect(try fixture.remainingProcesses() == "")
    }

    @Test("dev restarts an exited process with backoff and shows its last log line")
    func restartsWithBackoff() throws {
        let fixture = try Fixture(
            agent: "#!/bin/sh\necho first; echo the disk is full >&2; exit 71")
        let dev = try fixture.start(["--hosts", "1"])
        try dev.waitForOutput("restarting in 400ms (the disk is full)")
        dev.signal(SIGTERM)
        let result = dev.waitForExit()
        for delay in ["100ms", "200ms", "400ms"] {
            #expect(
                result.output.contains(
                    "h1   agent exited 71, restarting in \(delay) (the disk is full)"))
        }
        #expect(result.output.contains("agent restarted"))
        #expect(try fixture.remainingProcesses() == "")
    }

    @Test("dev restarts a killed process")
    func restartsKilledProcess() throws {
        let fixture = try Fixture()
        let dev = try fixture.start(["--hosts", "1"])
        try dev.waitForOutput("agent started (pid ")
        let line = try #require(
            dev.outputSoFar.split(separator: "\n").first { $0.contains("agent started (pid ") })
        let pid = try #require(
            Int32(line.split(separator: " ").last?.prefix { $0.isNumber } ?? ""))
        // Kill the whole process group, or the script's `sleep` would outlive the test by minutes.
        Glibc.kill(-pid, SIGKILL)
        try dev.waitForOutput("agent killed by signal 9, restarting in 100ms")
        try dev.waitForOutput("agent restarted")
        dev.signal(SIGINT)
        #expect(dev.waitForExit().status == 0)
    }

    @Test("A second signal kills a process that ignores SIGTERM")
    func secondSignalKills() throws {
        let fixture = try Fixture(
            guardProcess: "#!/bin/sh\ntrap '' TERM\necho begun\nexec tail -n 0 -f \"$0\"")
        let dev = try fixture.start(["--hosts", "1"])
        try dev.waitUntil("the guard") { fixture.read("cluster/h1/logs/guard.log") == "begun\n" }
        dev.signal(SIGINT)
        try dev.waitForOutput("shutting down: stopping jobs first")
        usleep(200_000)
        dev.signal(SIGINT)
        let result = dev.waitForExit()
        #expect(result.status == 0 && result.output.contains("guard killed by signal 9"))
        #expect(try fixture.remainingProcesses() == "")
    }

    @Test("dev keeps running and shuts down cleanly after its output pipe is closed")
    func survivesClosedOutput() throws {
        let fixture = try Fixture()
        let script = """
            mkfifo said
            head -n 1 < said &
            exec ./holdfast dev --directory \(fixture.clusterDirectory) --hosts 1 > said
            """
        let dev = try TestProcess(
            ["/bin/sh", "-c", script],
            environment: ["PATH=/usr/bin:/bin", "XDG_RUNTIME_DIR=\(fixture.root)"],
            directory: fixture.root)
        try dev.waitUntil("the agent") { fixture.read("cluster/h1/logs/holdfastd.log") != "" }
        try dev.waitForOutput("1 host in ")
        dev.signal(SIGTERM)
        let result = dev.waitForExit()
        #expect(result.status == 0 && result.errorOutput == "", "\(result.errorOutput)")
        #expect(fixture.read("holdfast-dev/dev.\(dev.pid)") == "")
        #expect(try fixture.remainingProcesses() == "")
    }

    @Test("Only one dev cluster can use a directory at a time")
    func directoryLock() throws {
        let fixture = try Fixture()
        let first = try fixture.start(["--hosts", "1"])
        try first.waitForOutput("agent started")
        let second = try fixture.start(["--hosts", "1"]).waitForExit()
        #expect(second.status == 75)
        #expect(second.errorOutput.contains("another 'holdfast dev' is using this directory"))
        first.signal(SIGTERM)
        #expect(first.waitForExit().status == 0)
    }

    @Test("A second start reuses the existing hosts, ports and lease duration")
    func reusesConfiguration() throws {
        let fixture = try Fixture()
        // Below the ephemeral range, so that no connection takes a port between the two starts.
        let first = try fixture.start(["--hosts", "2", "--term", "2s", "--base-port", "23400"])
        try first.waitForOutput("h2   agent started")
        first.signal(SIGTERM)
        #expect(first.waitForExit().status == 0)
        let file = fixture.read("cluster/h2/holdfast.yaml")
        #expect(file.contains("term: 2s"), "\(file)")

        for (option, value) in [("--hosts", "3"), ("--term", "3s")] {
            let rejected = try fixture.start([option, value]).waitForExit()
            #expect(rejected.status == 64)
            #expect(
                rejected.errorOutput.contains("use another --directory"), "\(rejected.errorOutput)")
        }
        let second = try fixture.start()
        try second.waitForOutput("h2   agent started")
        second.signal(SIGTERM)
        #expect(second.waitForExit().status == 0)
        #expect(fixture.read("cluster/h2/holdfast.yaml") == file)
    }

    @Test("A port in use is skipped on the first start and reported on a later start")
    func portInUse() throws {
        let fixture = try Fixture()
        let listener = try PortOccupier(0)
        let port = listener.port
        let first = try fixture.start(["--hosts", "2", "--base-port", "\(port)"])
        try first.waitForOutput("h2   agent started")
        first.signal(SIGTERM)
        #expect(first.waitForExit().status == 0)
        #expect(!fixture.read("cluster/h1/holdfast.yaml").contains(":\(port)\n"))
        listener.release()

        let text = fixture.read("cluster/h1/holdfast.yaml")
        let assignedPort = try #require(
            UInt16(text.split(separator: "listen: 127.0.0.1:")[1].prefix(5)))
        // If this fails, another program already has the port, which is just as good for this test.
        let other = try? PortOccupier(assignedPort)
        let second = try fixture.start().waitForExit()
        #expect(second.status == 69)
        #expect(
            second.errorOutput.contains("port \(assignedPort) of h1 is in use by another program"))
        other?.release()
    }

    @Test("Without --directory, dev creates a temporary directory and removes it on exit")
    func temporaryDirectory() throws {
        let fixture = try Fixture()
        let dev = try fixture.start(["--hosts", "1"], keepsDirectory: false)
        try dev.waitForOutput("agent started")
        let path = String(fixture.read("holdfast-dev/dev.\(dev.pid)").dropLast())
        #expect(path.hasPrefix(fixture.root + "/holdfast-dev."))
        #expect(access(path + "/h1/holdfast.yaml", F_OK) == 0)
        dev.signal(SIGTERM)
        #expect(dev.waitForExit().status == 0)
        #expect(access(path, F_OK) != 0)
    }

    @Test("An unusable directory is rejected with a reason")
    func unusableDirectory() throws {
        let fixture = try Fixture()
        for (path, cause) in [
            ("/nonexistent/x", "no such file"), ("/dev/null", "not a directory"),
            (fixture.root + "/" + String(repeating: "x", count: 80), "107 bytes"),
        ] {
            let result = try fixture.start(["--directory", path], keepsDirectory: false)
                .waitForExit()
            #expect(
                result.status == 73 && result.errorOutput.contains(cause), "\(result.errorOutput)")
            #expect(access(path, F_OK) != 0 || path == "/dev/null")
        }
        let noPorts = try fixture.start(["--hosts", "15", "--base-port", "65535"]).waitForExit()
        #expect(noPorts.status == 69 && noPorts.errorOutput.contains("cannot find 15 free ports"))
        #expect(access(fixture.clusterDirectory, F_OK) != 0)
    }

    @Test("dev exits with the cause if its only host cannot start")
    func onlyHostFailsToStart() throws {
        let fixture = try Fixture(agent: "#!/bin/sh\necho 'holdfastd: no room left' >&2\nexit 74")
        let result = try fixture.start(["--hosts", "1"]).waitForExit()
        #expect(result.status == 69, "\(result.output)")
        #expect(
            result.errorOutput.hasPrefix(
                "error: cannot run the agent of h1: holdfastd: no room left\nhint: "))
        #expect(result.output.contains("agent exited 74, restarting in 100ms (holdfastd: no"))
        #expect(result.output.contains("all hosts stopped"))
        #expect(try fixture.remainingProcesses() == "")
    }

    @Test("dev exits if a new host cannot start, but keeps the other hosts of an old cluster")
    func oneHostFailsToStart() throws {
        let fixture = try Fixture(
            agent: "#!/bin/sh\ncase $* in */h2/*) echo 'no room left' >&2; exit 74;; esac\n"
                + Fixture.wellBehavedScript.dropFirst(10))
        let first = try fixture.start(["--hosts", "2"]).waitForExit()
        #expect(first.status == 69 && first.errorOutput.contains("the agent of h2: no room left"))
        let data = fixture.clusterDirectory + "/h1/data"
        mkdir(data, 0o700)
        close(creat(data + "/store.db", 0o600))
        let dev = try fixture.start(["--hosts", "2"])
        try dev.waitForOutput("keeps failing to start, so this host is down: no room left")
        #expect(dev.isRunning)
        dev.signal(SIGTERM)
        let result = dev.waitForExit()
        #expect(result.status == 0 && result.errorOutput == "", "\(result.errorOutput)")
        #expect(result.output.contains("h2   agent keeps failing to start, so this host is down"))
        #expect(!result.output.contains("h1   agent exited 74"))
    }

    @Test(
        "dev gives the cause of a guard's end, and not its last remark",
        arguments: [
            ("kill -SYS $$", "a seccomp filter killed it with SIGSYS\n"),
            ("echo 'no timers'; echo 'hint: allow them'; exit 71", "no timers\nhint: allow them"),
        ])
    func guardFailsToStart(script: String, cause: String) throws {
        let fixture = try Fixture(guardProcess: "#!/bin/sh\nulimit -c 0; echo remark; " + script)
        let result = try fixture.start(["--hosts", "1"]).waitForExit()
        #expect(result.status == 69 && result.errorOutput.contains("the guard of h1: " + cause))
    }

    @Test("dev reports when an agent cannot write its log")
    func unwritableLog() throws {
        let fixture = try Fixture(agent: "#!/bin/sh\necho 'no room left' >&2\nexit 74")
        let first = try fixture.start(["--hosts", "1"])
        try first.waitForOutput("restarting in")
        first.signal(SIGTERM)
        _ = first.waitForExit()
        let log = fixture.clusterDirectory + "/h1/logs/holdfastd.log"
        #expect(unlink(log) == 0 && symlink("/dev/full", log) == 0)
        let second = try fixture.start().waitForExit()
        #expect(second.status == 69, "\(second.output)")
        #expect(
            second.errorOutput.contains("holdfastd.log: no space left on device"),
            "\(second.errorOutput)")
    }

    @Test("With two dev clusters running, a command lists both and uses neither")
    func ambiguousClusters() throws {
        let fixture = try Fixture()
        let (one, other) = (try TestServer(), try TestServer())
        defer {
            one.stop()
            other.stop()
        }
        let script = """
            cd \(fixture.root) && mkdir -m 700 holdfast-dev
            for i in 1 2; do mkdir -p $i/h1; echo \(fixture.root)/$i > holdfast-dev/dev.$i; done
            ln -s \(one.socket) 1/h1/holdfast.sock
            """
        #expect(try TestProcess(["/bin/sh", "-c", script]).waitForExit().status == 0)
        let variables = ["XDG_RUNTIME_DIR": fixture.root]
        let alone = try CommandOutput.runCLI(["status", "--verbose"], environment: variables)
        #expect(alone.output.contains("socket       \(fixture.root)/1/h1/holdfast.sock"))
        #expect(symlink(other.socket, fixture.root + "/2/h1/holdfast.sock") == 0)
        let both = try CommandOutput.runCLI(["status"], environment: variables)
        #expect(both.status == 64 && both.output == "")
        #expect(
            both.errorOutput.contains("running 2 'holdfast dev' clusters: \(fixture.root)/1/h1/"))
        #expect(both.errorOutput.contains("\(fixture.root)/2/h1/holdfast.sock"))
    }

    @Test("An invalid host configuration is rejected with the location of the error")
    func invalidConfiguration() throws {
        let fixture = try Fixture()
        let first = try fixture.start(["--hosts", "1"])
        try first.waitForOutput("agent started")
        first.signal(SIGTERM)
        _ = first.waitForExit()
        let file = open(fixture.clusterDirectory + "/h1/holdfast.yaml", O_WRONLY | O_TRUNC)
        _ = write(file, "name: h1\nnonsense: 1\n", 21)
        close(file)
        let second = try fixture.start().waitForExit()
        #expect(second.status == 78 && second.errorOutput.contains("holdfast.yaml:2:1: "))
    }

    /// A TCP listener that occupies a loopback port, in the role of an unrelated program.
    final class PortOccupier {
        private let descriptor: CInt

        init(_ port: UInt16) throws {
            self.descriptor = socket(AF_INET, CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
            var address = sockaddr_in()
            address.sin_family = sa_family_t(AF_INET)
            address.sin_port = port.bigEndian
            address.sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
            let size = socklen_t(MemoryLayout<sockaddr_in>.size)
            let result = withUnsafePointer(to: &address) {
                $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                    bind(self.descriptor, $0, size)
                }
            }
            guard result == 0, listen(self.descriptor, 1) == 0 else {
                throw TestFailure("port \(port) is taken")
            }
        }

        var port: UInt16 {
            var address = sockaddr_in()
            var size = socklen_t(MemoryLayout<sockaddr_in>.size)
            withUnsafeMutablePointer(to: &address) {
                $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                    _ = getsockname(self.descriptor, $0, &size)
                }
            }
            return UInt16(bigEndian: address.sin_port)
        }

        func release() {
            close(self.descriptor)
        }
    }
}
