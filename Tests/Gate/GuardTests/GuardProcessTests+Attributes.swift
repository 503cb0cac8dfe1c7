import Glibc
import GuardTestSupport
import HoldfastCore
import HoldfastGuardCore
import Testing

/// What the kernel is told about a child before it executes its command.
extension GuardProcessTests {
    @Test("a child has the umask of its order, or 0022 whatever the guard has")
    func umask() throws {
        try self.withGuard { _, agent in
            try agent.begin()
            for (key, attributes, mask) in [
                ("a", [ProcessAttribute.umask.number: Int32(0o27)], "0027\n"), ("b", [:], "0022\n"),
            ] {
                var order = Orders.shell(key, "umask")
                order.attributes = attributes
                try agent.send(.launch(order))
                #expect(try agent.output(of: order.name, until: "\n") == mask)
            }
        }
    }

    @Test(
        "below 0, 'nice' is for who has the right: root has it, another user's launch fails",
        .enabled(if: GuardHarness.isRoot, "only root may launch as other users"))
    func nice() throws {
        try self.withGuard(nil, ["--users", "any"]) { _, agent in
            try agent.begin()
            for (key, user, value) in [("a", 0, -5), ("b", 65_534, 7)] as [(String, UInt32, Int32)]
            {
                var order = Orders.shell(key, "nice", user: user)
                order.attributes = [ProcessAttribute.nice.number: value]
                try agent.send(.launch(order))
                #expect(try agent.output(of: order.name, until: "\n") == "\(value)\n")
            }
            var order = Orders.shell("c", "nice", user: 65534)
            order.attributes = [ProcessAttribute.nice.number: -1]
            try agent.send(.launch(order))
            try agent.wait { report in
                report == .launchFailed(order.name, step: .attribute(2), errorNumber: EACCES)
            }
        }
    }

    @Test(
        "'nice' also applies to the child's autogroup, so that it counts between jobs",
        .enabled(
            if: GuardHarness.isRoot && access("/proc/self/autogroup", F_OK) == 0,
            "requires root and a kernel with autogroups"))
    func autogroup() throws {
        try self.withGuard(nil, ["--users", "any"]) { _, agent in
            try agent.begin()
            var order = Orders.shell("d", "sleep 0.2; cat /proc/self/autogroup", user: 65_534)
            order.attributes = [ProcessAttribute.nice.number: 9]
            try agent.send(.launch(order))
            #expect(try agent.output(of: order.name, until: "\n").hasSuffix(" nice 9\n"))
        }
    }
}
