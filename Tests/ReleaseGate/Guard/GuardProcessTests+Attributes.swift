import Glibc
import GuardTestSupport
import HoldfastCore
import HoldfastGuardCore
import TestSupport
import Testing

/// Tests of the process attributes, such as the umask, that a child sets before its exec.
extension GuardProcessTests {
    @Test("A child has the requested umask, or 0022 regardless of the guard's umask")
    func umaskIsApplied() throws {
        try self.withGuard { _, agent in
            try agent.startSession()
            for (key, attributes, mask) in [
                ("a", [ProcessAttribute.umask.number: Int32(0o27)], "0027\n"), ("b", [:], "0022\n"),
            ] {
                var spec = LaunchSpecs.shell(key, "umask")
                spec.attributes = attributes
                try agent.send(.launch(spec))
                #expect(try agent.output(of: spec.name, until: "\n") == mask)
            }
        }
    }

    @Test(
        "A negative 'nice' value works for root and fails the launch for other users",
        .enabled(if: Privileges.canChangeUser, "only root may launch as other users"))
    func negativeNiceRequiresPrivilege() throws {
        try self.withGuard(nil, ["--users", "any"]) { _, agent in
            try agent.startSession()
            for (key, user, value) in [("a", 0, -5), ("b", 65_534, 7)] as [(String, UInt32, Int32)]
            {
                var spec = LaunchSpecs.shell(key, "nice", user: user)
                spec.attributes = [ProcessAttribute.nice.number: value]
                try agent.send(.launch(spec))
                #expect(try agent.output(of: spec.name, until: "\n") == "\(value)\n")
            }
            var spec = LaunchSpecs.shell("c", "nice", user: 65534)
            spec.attributes = [ProcessAttribute.nice.number: -1]
            try agent.send(.launch(spec))
            try agent.wait { report in
                report == .launchFailed(spec.name, step: .attribute(2), errorNumber: EACCES)
            }
        }
    }

    @Test(
        "The 'nice' value also applies to the child's autogroup, so it has effect between jobs",
        .enabled(
            if: Privileges.canChangeUser && access("/proc/self/autogroup", F_OK) == 0,
            "requires root and a kernel with autogroups"))
    func niceAppliesToAutogroup() throws {
        try self.withGuard(nil, ["--users", "any"]) { _, agent in
            try agent.startSession()
            var spec = LaunchSpecs.shell("d", "sleep 0.2; cat /proc/self/autogroup", user: 65_534)
            spec.attributes = [ProcessAttribute.nice.number: 9]
            try agent.send(.launch(spec))
            #expect(try agent.output(of: spec.name, until: "\n").hasSuffix(" nice 9\n"))
        }
    }
}
