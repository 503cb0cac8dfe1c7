import Glibc
import HoldfastAPISupport
import HoldfastCore
import HoldfastDaemon
import HoldfastGuardCore
import HoldfastRecords
import HoldfastSpec
import NIOCore
import NIOPosix
import Testing

@Suite("Launch spec builder")
struct LaunchSpecBuilderTests {
    func prepare(
        _ spec: JobSpec, users: HostConfiguration.AllowedUsers = .agentUser,
        allow: HostConfiguration.JobRestrictions = .init(),
        access: HostConfiguration.AccessControl = .init()
    ) throws -> Result<LaunchSpec, LaunchPreparationError> {
        let policy = SingleHostCluster.policy {
            $0.users = users
            $0.allow = allow
            $0.access = access
        }
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let threads = NIOThreadPool(numberOfThreads: 1)
        threads.start()
        let loop = group.next()
        let promise = loop.makePromise(of: Result<LaunchSpec, LaunchPreparationError>.self)
        loop.execute {
            let builder = LaunchSpecBuilder(
                host: SingleHostCluster.host, policy: policy, threads: threads, loop: loop)
            builder.prepare(RunID(key: "k", token: 1), epoch: 1, spec) {
                promise.succeed($0)
            }
        }
        let result = try promise.futureResult.wait()
        try group.syncShutdownGracefully()
        try threads.syncShutdownGracefully()
        return result
    }

    private func succeeded(_ result: Result<LaunchSpec, LaunchPreparationError>) -> Bool {
        if case .success = result { true } else { false }
    }

    @Test("An oversized launch is rejected before it can make the guard close the connection")
    func largestCommand() throws {
        let capacity = Limits.commandBytes - "/bin/true".utf8.count - 1
        let full = JobSpec(
            command: ["/bin/true", String(repeating: "x", count: capacity - 1)])
        guard case .failure(let failure) = try self.prepare(full) else {
            Issue.record("it was prepared")
            return
        }
        #expect(failure.reason.contains("too long"))
        let many = (0..<Limits.environmentCount).map {
            EnvironmentVariable(name: "V\($0)", value: "")
        }
        #expect(
            !self.succeeded(
                try self.prepare(JobSpec(command: ["/bin/true"], environment: many))))
    }

    @Test("The host configuration determines the users as which a job may run")
    func allowedUsers() throws {
        let ownJob = JobSpec(command: ["/bin/true"])
        var other = ownJob
        other.user = "\(getuid() + 4242)"
        #expect(self.succeeded(try self.prepare(ownJob)))
        #expect(!self.succeeded(try self.prepare(other)))
        #expect(self.succeeded(try self.prepare(other, users: .any)))
        #expect(
            self.succeeded(try self.prepare(other, users: .only(["\(getuid() + 4242)"]))))
        // A numeric user ID consists only of digits, so "+0" is not another way to name root.
        other.user = "+0"
        #expect(!self.succeeded(try self.prepare(other, users: .any)))
        // The agent's own user is rejected because it is not in the list.
        #expect(!self.succeeded(try self.prepare(ownJob, users: .only(["\(getuid() + 4242)"]))))
    }

    @Test("G17: A launch spec carries the program rules and only permitted variables")
    func jobRestrictions() throws {
        var allow = HostConfiguration.JobRestrictions(directories: ["/opt/app"], shell: false)
        allow.variables = ["WORLD_SIZE", "H*"]
        let rules = try self.prepare(JobSpec(command: ["/bin/true"]), allow: allow).get()
            .programRules
        #expect(rules.directories == ["/opt/app"] && rules.shells.contains("/bin/sh"))
        let cases = [
            ("LD_PRELOAD", "x", false), ("BASH_ENV", "$(id)", false), ("GCONV_PATH", "/tmp", false),
            ("PATH", "/tmp:/bin", false), ("PATH", "/bin:", false),
            ("PATH", "/opt/app/../../tmp", false), ("PATH", "/opt/application", false),
            ("PATH", "/opt/app/bin:/usr/bin/", true), ("WORLD_SIZE", "2", true),
            ("WORLD_SIZE_2", "2", false), ("HTTP_PROXY", "x", true), ("HOME", "/tmp", false),
            ("LUA_INIT", "x", false), ("XDG_CONFIG_HOME", "/tmp", false), ("SHELL", "/x", false),
            ("LANG", "../x", false), ("LANG", "C.UTF-8", true),
        ]
        for (name, value, isAllowed) in cases {
            let job = JobSpec(
                command: ["/bin/true"], environment: [.init(name: name, value: value)])
            #expect(self.succeeded(try self.prepare(job, allow: allow)) == isAllowed, "\(name)")
            #expect(self.succeeded(try self.prepare(job)))
        }
    }

    @Test("G16: If root is forbidden, no user or group makes a job an administrator")
    func administrators() throws {
        func isAllowed(_ user: String, group: String? = nil, administrators: String) throws -> Bool
        {
            self.succeeded(
                try self.prepare(
                    JobSpec(command: ["/bin/true"], user: user, group: group), users: .any,
                    allow: .init(root: false), access: .init(group: administrators)))
        }
        #expect(try isAllowed("bin", administrators: "sys"))
        #expect(try isAllowed("64242", administrators: "sys"))
        for root in ["root", "0", "00"] { #expect(try !isAllowed(root, administrators: "sys")) }
        #expect(try !isAllowed("bin", group: "0", administrators: "sys"))
        #expect(try !isAllowed("bin", group: "sys", administrators: "sys"))
        #expect(try !isAllowed("bin", administrators: "bin"))
        #expect(try !isAllowed("64242", administrators: "64242"))
        // 27 is the ID of the group `sudo`, and no user has that ID.
        #expect(try !isAllowed("27", administrators: "sys"))
    }

    @Test("G24: An operator's job has no rights of an administrator, whatever the host allows")
    func operators() throws {
        func launch(_ role: JobRole, _ change: (inout JobSpec) -> Void) throws -> Result<
            LaunchSpec, LaunchPreparationError
        > {
            var job = JobSpec(command: ["/bin/true"], user: "bin")
            job.role = role
            job.plan[.runtime] = ["nscd"]
            change(&job)
            return try self.prepare(job, users: .any, access: .init(group: "sys", operators: "ops"))
        }
        let changes: [(field: String, change: (inout JobSpec) -> Void)] = [
            ("'user'", { $0.user = "root" }), ("'user'", { $0.user = nil }),
            ("'user'", { $0.user = "sys" }), ("'group'", { $0.group = "disk" }),
            ("'pre_start'", { $0.plan.preStart = [.init(command: ["id"], runsAsRoot: true)] }),
            ("'capabilities'", { $0.plan.capabilities = ["setuid"] }),
        ]
        for (field, change) in changes {
            #expect(self.succeeded(try launch(.administrator, change)), "\(field)")
            let error = #expect(throws: LaunchPreparationError.self) {
                try launch(.operator, change).get()
            }
            let words = [field, "an operator", "an administrator"]
            #expect(words.allSatisfy { error?.reason.contains($0) == true }, "\(field)")
        }
        #expect(try launch(.administrator) { _ in }.get().allowsRoot)
        #expect(try !launch(.operator) { _ in }.get().allowsRoot)
    }

    @Test("G24: The account that an operator has chosen must be listed")
    func listedAccounts() throws {
        var job = JobSpec(command: ["/bin/true"], user: "bin")
        job.role = .operator
        var access = HostConfiguration.AccessControl()
        #expect(self.succeeded(try self.prepare(job, users: .any)))
        #expect(!self.succeeded(try self.prepare(job.admitted, users: .any)))
        access.operatorUsers = ["bin"]
        #expect(
            self.succeeded(try self.prepare(job.admitted, users: .any, access: access)))
    }

    @Test("A job cannot use a group that its user is not a member of")
    func groups() throws {
        let number = "\(getuid() + 4242)"
        var job = JobSpec(command: ["/bin/true"], user: number, group: number)
        #expect(self.succeeded(try self.prepare(job, users: .only([number]))))
        job.group = "0"
        #expect(!self.succeeded(try self.prepare(job, users: .only([number]))))
        #expect(self.succeeded(try self.prepare(job, users: .any)))
    }
}
