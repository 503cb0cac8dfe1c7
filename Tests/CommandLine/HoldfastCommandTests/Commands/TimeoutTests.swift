import Foundation
import Glibc
import HoldfastAPISupport
import TestSupport
import Testing

@testable import HoldfastCommand

@Suite("Timeouts of commands", .serialized)
struct TimeoutTests {
    /// A command line for each `--timeout` and `--time-limit` option.
    static func commandLines() throws -> [[String]] {
        Self.commandLines(of: CommandHelpDump.load(), path: []) + [
            ["stop", "k", "l", "m", "--timeout", "2s"],
            ["lock", "k", "--break", "--timeout", "2s"],
            ["run-now", "k", "--wait", "--timeout", "2s"], ["run-now", "k", "--wait", "2s"],
            ["lock", "k", "--wait", "2s", "--", "true"],
            ["run", "attached", "--attach", "--require", "a=b", "--timeout", "2s", "--", "true"],
        ]
    }

    private static func commandLines(of command: CommandHelpDump, path: [String]) -> [[String]] {
        let nested = (command.subcommands ?? []).flatMap {
            Self.commandLines(of: $0, path: path + [$0.commandName])
        }
        let arguments =
            path == ["apply"] ? ["-"] : Array(repeating: "k", count: command.positionalCount)
        return nested
            + ["--timeout", "--time-limit"].filter { command.option($0) != nil }.map {
                path + arguments + [$0, "2s"] + (command.takesCommand ? ["--", "true"] : [])
            }
    }

    @Test("Every option that limits the duration of a command sets its deadline")
    func optionsSetDeadline() throws {
        let lines = try Self.commandLines()
        #expect(lines.count > 20)
        for line in lines {
            let command = try StrictCommandLineParser.parse(line)
            #expect((command as? any TimeLimitedCommand)?.timeLimit == .seconds(2), "\(line)")
        }
    }

    enum Fault: CaseIterable {
        case frozen
        /// The agent sends a response that never ends, one byte at a time.
        case trickling
        /// The agent answers each request only after most of the timeout.
        case slow
        /// The agent answers one request late, and then freezes again.
        case thawing
        /// `ssh` never establishes the tunnel.
        case hungSSH
        /// The TCP connection is accepted, but the TLS handshake gets no answer.
        case hungTLS
    }

    @Test("Every command ends soon after its timeout", .timed, .gateOnly, arguments: Fault.allCases)
    func timeoutHolds(fault: Fault) throws {
        let directory = "/tmp/holdfast-timeout-\(getpid())"
        try FileManager.default.createDirectory(
            atPath: directory, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: directory) }
        let setup = """
            printf '#!/bin/sh\\nexec sleep 60\\n' > ssh && chmod +x ssh &&
            openssl req -x509 -newkey ed25519 -nodes -subj /CN=t -keyout key.pem -out cert.pem &&
            cp cert.pem ca.pem
            """
        try #require(
            TestProcess(["/bin/sh", "-c", setup], directory: directory).waitForExit().status == 0)
        let (listener, port) = try Self.listenOnLoopback()
        defer { close(listener) }
        let server = try TestServer()
        defer { server.stop() }
        let lines = try Self.commandLines()
        for first in stride(from: 0, to: lines.count, by: 8) {
            try server.apply(["k"], #"{"command":["/bin/sleep","600"],"port":8080}"#)
            try server.apply(["l", "m"], #"{"command":["/bin/sleep","600"]}"#)
            let (timeLimit, start) = (TimeLimit(), ContinuousClock.now)
            let runs = try lines.dropFirst(first).prefix(8).map { line in
                let agent = try UnresponsiveServer()
                let address =
                    switch fault {
                    case .hungSSH: "HOLDFAST_ADDRESS=ssh://h1"
                    case .hungTLS: "HOLDFAST_ADDRESS=https://127.0.0.1:\(port)"
                    default: "HOLDFAST_SOCKET=\(agent.path)"
                    }
                if fault == .trickling { agent.trickle() }
                if fault == .slow || fault == .thawing {
                    agent.relay(fault == .slow ? 100 : 1, to: server.socket, after: 1.8)
                }
                // `cat` exits only when no child of the command holds its output open.
                let process = try TestProcess(
                    ["/bin/sh", "-c", #""$0" "$@" 2>&1 | cat"#]
                        + [CommandOutput.programDirectory + "/holdfast"] + line,
                    environment: [
                        address, "PATH=\(directory):/usr/bin:/bin",
                        "HOLDFAST_CERTIFICATES=\(directory)",
                    ], input: line[0] == "each" ? "1\n2\n3\n4\n" : CommandTests.jobs)
                return (line, agent, process)
            }
            // The timeout of a deployment is for each wait, so every answer in time starts it again.
            let deploys = { (line: [String]) in ["apply", "restart"].contains(line[0]) }
            let answers: Double = fault == .slow ? 8 : fault == .thawing ? 1 : 0
            for (line, agent, process) in runs.filter({ !deploys($0.0) })
                + runs.filter({ deploys($0.0) })
            {
                let result = process.waitForExit(within: 20)
                agent.stop()
                #expect(result.status == 0, "\(line) did not end")
                #expect(!result.output.contains("invalid command line"), "\(result.output)")
                // The timeout, the grace period, and time to start eight processes.
                let limit = 5.5 + (deploys(line) ? answers * 1.8 : 0)
                timeLimit.expect(.now - start, below: .seconds(limit), "\(line): \(result.output)")
            }
        }
    }

    private static func listenOnLoopback() throws -> (descriptor: CInt, port: UInt16) {
        let listener = socket(AF_INET, CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        var address = sockaddr_in()
        (address.sin_family, address.sin_addr.s_addr) = (
            sa_family_t(AF_INET), INADDR_LOOPBACK.bigEndian
        )
        var size = socklen_t(MemoryLayout<sockaddr_in>.size)
        let isListening = withUnsafeMutablePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                bind(listener, $0, size) == 0 && listen(listener, 128) == 0
                    && getsockname(listener, $0, &size) == 0
            }
        }
        try #require(isListening)
        return (listener, address.sin_port.bigEndian)
    }
}
