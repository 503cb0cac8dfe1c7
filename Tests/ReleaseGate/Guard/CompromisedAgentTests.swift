import Foundation
import GuardTestSupport
import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux
import TestSupport
import Testing

/// Tests in which the agent ignores the host configuration, so that the guard must enforce it.
@Suite(
    "A compromised agent", .serialized,
    .enabled(if: Privileges.canChangeUser, "only root may launch as other users"))
struct CompromisedAgentTests: GuardSuite {
    private static let arguments = ["--agent", "daemon"]
    /// The user and group ID of `bin`.
    private static let bin: UInt32 = 2

    private static func configure(_ harness: GuardHarness, _ text: String) throws {
        try Data(text.utf8).write(to: URL(filePath: harness.directory + "/host.yaml"))
    }

    /// Requests a launch of /bin/true as `bin`, after `change` has modified the request.
    ///
    /// Returns "launched", "refused" or the name of the step that failed.
    private static func outcome(
        _ agent: FakeAgent, _ change: (inout LaunchSpec) -> Void = { _ in }
    ) throws -> String {
        var spec = LaunchSpecs.shell("k\(UInt64.random(in: 0...UInt64.max))", "", user: Self.bin)
        spec.executable = "/bin/true"
        change(&spec)
        try agent.send(.launch(spec))
        return try agent.find { report in
            switch report {
            case .launched(spec.name, _): "launched"
            case .refused(spec.name, .userNotAllowed): "refused"
            case .launchFailed(spec.name, let step, _): step.description
            default: nil
            }
        }
    }

    @Test("G16: The agent cannot choose the user, the groups, the environment or the program")
    func agentCannotBypassPolicy() throws {
        try self.withGuard(nil, Self.arguments) { harness, agent in
            try Self.configure(
                harness, "users: [bin]\nallow: {directories: [/usr/bin], shell: false}\n")
            try agent.startSession()
            #expect(try Self.outcome(agent) == "launched")
            #expect(try Self.outcome(agent) { $0.userID = 0 } == "refused")
            #expect(try Self.outcome(agent) { $0.userID = 3 } == "refused")
            #expect(try Self.outcome(agent) { $0.groupID = 0 } == "refused")
            #expect(try Self.outcome(agent) { $0.supplementaryGroups = [2, 6] } == "refused")
            #expect(try Self.outcome(agent) { $0.environment = ["LD_AUDIT=/x"] } == "refused")
            #expect(
                try Self.outcome(agent) { $0.executable = "/bin/sh" }
                    == LaunchStep.shellRule.description)
            #expect(
                try Self.outcome(agent) {
                    $0.executable = "/usr/sbin/nologin"
                    $0.programRules.directories = ["/"]
                } == LaunchStep.programRule.description)
        }
    }

    @Test("G16: The guard reads the configuration again after a new connection or a reexec")
    func reconnectAndReexecReloadPolicy() throws {
        try self.withGuard(nil, Self.arguments) { harness, first in
            try first.startSession()
            #expect(try Self.outcome(first) { $0.userID = 0 } == "launched")
            #expect(try Self.outcome(first) == "launched")
            try Self.configure(harness, "users: any\nallow: {root: false}\n")
            let second = try harness.connect()
            defer { second.close() }
            try second.startSession()
            #expect(try Self.outcome(second) { $0.userID = 0 } == "refused")
            try harness.reexec()
            let third = try harness.connect()
            defer { third.close() }
            try third.startSession()
            #expect(try Self.outcome(third) { $0.userID = 0 } == "refused")
            #expect(try Self.outcome(third) == "launched")
        }
    }

    @Test("G16: Nothing is launched while another user can change the configuration")
    func untrustedConfigurationBlocksLaunches() throws {
        try self.withGuard(nil, Self.arguments) { harness, agent in
            let (directory, file) = (harness.directory, harness.directory + "/host.yaml")
            try agent.startSession()
            let copy = file + ".guard-last-good"
            try #require(waitUntil { access(copy, F_OK) == 0 })
            for path in [file, directory] {
                for damage in [{ chown(path, 1, 0) }, { chmod(path, 0o775) }] {
                    try #require(damage() == 0)
                    #expect(try Self.outcome(agent) == "refused")
                    let advice = "chown -h root \(path) && chmod go-w \(path)"
                    #expect(harness.log.contains(advice))
                    try Process.run(URL(filePath: "/bin/sh"), arguments: ["-c", advice])
                        .waitUntilExit()
                }
            }
            try #require(unlink(copy) == 0 && rename(file, file + ".real") == 0)
            #expect(try Self.outcome(agent) == "refused")
            try #require(symlink("host.yaml.real", file) == 0 && lchown(file, 1, 1) == 0)
            #expect(try Self.outcome(agent) == "refused")
            try #require(lchown(file, 0, 0) == 0)
            try Self.configure(harness, "users: any\nallow: {rot: false}\n")
            #expect(try Self.outcome(agent) == "refused")
            try Self.configure(harness, "users: any\n")
            #expect(try Self.outcome(agent) == "launched")
        }
    }

    @Test("G16: An invalid file keeps the last policy, unless its copy is missing or untrusted")
    func invalidConfigurationKeepsLastPolicy() throws {
        try self.withGuard(nil, Self.arguments) { harness, _ in
            func outcome(after text: String, user: UInt32 = Self.bin) throws -> String {
                try Self.configure(harness, text)
                let agent = try harness.connect()
                defer { agent.close() }
                try agent.startSession()
                return try Self.outcome(agent) {
                    ($0.userID, $0.groupID, $0.supplementaryGroups) = (user, user, [])
                }
            }
            let typo = "users: any\nallow: {rot: false}\n"
            #expect(try outcome(after: "users: any\n") == "launched")
            #expect(try outcome(after: typo, user: 3) == "launched")
            #expect(harness.log.contains("enforces the last good configuration"))
            // A copy that the agent's user owns is ignored.
            let copy = harness.directory + "/host.yaml.guard-last-good"
            try #require(chown(copy, 1, 1) == 0)
            #expect(try outcome(after: typo) == "launched")
            #expect(harness.log.contains("keeping the last one"))
            #expect(try outcome(after: typo, user: 4) == "refused")
            #expect(harness.log.contains("no earlier policy"))
            #expect(try outcome(after: "users: [sys]\n") == "refused")
            #expect(try outcome(after: typo) == "refused")
            #expect(try outcome(after: "users: any\n") == "launched")
            try #require(chmod(harness.directory, 0o775) == 0)
            #expect(try outcome(after: typo, user: 3) == "refused")
            try #require(chmod(harness.directory, 0o755) == 0 && unlink(copy) == 0)
            #expect(try outcome(after: typo) == "refused")
        }
    }

    @Test(
        "G16: The default user is looked up on connection, and a hung lookup delays no other user")
    func hungLookupDelaysNoOtherUser() throws {
        try self.withGuard(nil, Self.arguments) { harness, _ in
            try Self.configure(harness, "users: any\nuser: bin\n")
            let sentinel = try harness.sentinel()
            var lookups: [Int32] {
                let others = Processes.named("hf-receiver") + [sentinel]
                return Processes.children(of: harness.processID).filter { !others.contains($0) }
            }
            let first = try harness.connect()
            defer { first.close() }
            _ = try first.hello()
            try first.startSession()
            try #require(waitUntil { lookups.isEmpty })
            // Opening a FIFO without a writer blocks, as a directory service can.
            let file = harness.directory + "/host.yaml"
            try #require(unlink(file) == 0 && mkfifo(file, 0o644) == 0)
            try first.send(.launch(LaunchSpecs.shell("hung", "", user: 3)))
            try #require(waitUntil { lookups.count == 1 })
            let hung = try #require(lookups.first)
            #expect(try Self.outcome(first) == "launched")
            #expect(Processes.exists(hung))

            let second = try harness.connect()
            defer { second.close() }
            try second.startSession()
            #expect(Processes.isGone(hung))
            try second.send(.launch(LaunchSpecs.shell("hung-again", "", user: 3)))
            #expect(try Self.outcome(second) == "launched")
            #expect(harness.log.contains("the lookup timed out"))
        }
    }

    @Test(
        "G13: A registry entry counts only if it points to a cgroup of its own name",
        .enabled(if: GuardHarness.canWriteCgroups))
    func forgedRegistryEntriesAreIgnored() throws {
        let directory = try GuardHarness.makeDirectory()
        defer { try? FileManager.default.removeItem(atPath: directory) }
        let groups = LockCgroups(socketPath: directory + "/guard.sock")
        try groups.createRegistry(agent: 1)
        // The links belong to root, like a link that the agent has renamed or swapped during a
        // check.
        func withEntry(_ name: String, to target: String, _ body: () -> Void) throws {
            let link = "\(directory)/guard.sock.locks/\(name)"
            try #require(symlink(target, link) == 0)
            body()
            unlink(link)
        }
        let name = "holdfast-lock.test\(getpid())"
        let fake = "\(directory)/\(name)"
        try #require(mkdir(fake, 0o755) == 0)
        let files = [
            "\(fake)/cgroup.events": "populated 1\n", "\(fake)/cgroup.procs": "123\n",
            "\(fake)/cgroup.kill": "kept", "\(directory)/cgroup.procs": "kept",
        ]
        for (path, text) in files { try Data(text.utf8).write(to: URL(filePath: path)) }
        for target in [fake, fake + "/"] {
            try withEntry(name, to: target) { groups.kill(of: nil) }
            try withEntry(name + ".released", to: target) { groups.release(name) }
        }
        for (path, text) in files {
            #expect(try String(contentsOfFile: path, encoding: .utf8) == text)
        }

        let real = try #require(CgroupPath.directory()) + "/" + name
        try #require(mkdir(real, 0o755) == 0)
        defer { rmdir(real) }
        try withEntry(name + ".released", to: real + "/") { groups.release(name) }
        try withEntry(name + "0.released", to: real) { groups.release(name + "0") }
        #expect(Cgroup.isCgroup(real))
        try withEntry(name + ".released", to: real) { groups.release(name) }
        #expect(!Cgroup.isCgroup(real))
    }

    @Test("G16: --users also limits the groups")
    func userListLimitsGroups() throws {
        try self.withGuard(nil, Self.arguments + ["--users", "2"]) { _, agent in
            try agent.startSession()
            #expect(try Self.outcome(agent) == "launched")
            #expect(try Self.outcome(agent) { $0.groupID = 0 } == "refused")
        }
    }

    @Test("A stop does not overtake a launch that waits for its policy")
    func stopWaitsForPendingLaunch() throws {
        try self.withGuard(nil, Self.arguments) { _, agent in
            try agent.startSession()
            let spec = LaunchSpecs.shell("a", "sleep 60")
            try agent.send(.launch(spec))
            try agent.send(.stop(spec.name, immediately: true))
            // A launch that is still queued never starts.
            try agent.wait { report in
                guard case .exited(spec.name, let exit) = report else {
                    return report == .refused(spec.name, .fenced)
                }
                return exit.cause == .stopped
            }
        }
    }

    /// Returns a connected socket pair.
    ///
    /// If `name` is not `nil`, the second socket is bound to an abstract address that starts with
    /// `name`.
    private static func connection(from name: String?) throws -> [OwnedDescriptor] {
        var ends: [Int32] = [-1, -1]
        let type = Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue)
        try #require(socketpair(AF_UNIX, type, 0, &ends) == 0)
        if let name {
            let bytes = Array("\0\(name)/\(UInt64.random(in: 0...UInt64.max))".utf8)
            var address = sockaddr_un()
            address.sun_family = sa_family_t(AF_UNIX)
            withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: bytes) }
            let result = withUnsafePointer(to: &address) {
                $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                    bind(ends[1], $0, socklen_t(2 + bytes.count))
                }
            }
            try #require(result == 0)
        }
        return ends.map { OwnedDescriptor($0) }
    }

    @Test("G18: The agent can attach a process only at a client's request")
    func attachmentRequiresClientConsent() throws {
        try self.withGuard(nil, Self.arguments) { _, agent in
            try agent.startSession()
            // A job has its own process session and is not a child of the test.
            let job = LaunchSpecs.shell("victim", "exec sleep 60")
            try agent.send(.launch(job))
            let victim = try agent.processID(of: job.name)
            func isEntered(_ processID: Int32, _ ends: [OwnedDescriptor]) throws -> Bool {
                let nonce = Nonce(high: 1, low: .random(in: 0...UInt64.max))
                let spec = ProcessAttachmentSpec(
                    attachment: nonce, key: "lock", processID: processID,
                    startTicks: try #require(ProcStat.of(processID)).startTicks, mode: .processOnly,
                    onDeadline: .kill)
                try agent.connection.send(.attachment(.attach(spec)), client: ends.first)
                defer { withExtendedLifetime(ends) {} }
                let isEntered: Bool = try agent.find { report in
                    switch report {
                    case .attachment(.attached(nonce, _)): true
                    case .attachment(.refused(nonce, .notPermitted)): false
                    default: nil
                    }
                }
                try agent.send(.attachment(.detach(nonce, kills: false)))
                return isEntered
            }
            #expect(try !isEntered(victim, []))
            #expect(try !isEntered(victim, Self.connection(from: nil)))
            // Later tests would otherwise start their guards inside the cgroup of this lock.
            let home = CgroupPath.directory()
            defer {
                try? "\(getpid())".write(
                    toFile: "\(home ?? "/nonexistent")/cgroup.procs", atomically: false,
                    encoding: .utf8)
            }
            #expect(try isEntered(getpid(), Self.connection(from: nil)))
            // These peers are a service that the agent has connected to, and a client that requests
            // no lock.
            #expect(try !isEntered(getpid(), Self.connection(from: "service")))
            #expect(try !isEntered(getpid(), Self.connection(from: "holdfast-client/0")))
            let consent = try Self.connection(from: "holdfast-client/\(victim)")
            #expect(try isEntered(victim, consent))
            #expect(try !isEntered(getpid(), consent))
            shutdown(try #require(consent[1].rawValue), Int32(SHUT_RDWR))
            #expect(try !isEntered(victim, consent))
        }
    }
}
