import HoldfastLinux
import HoldfastRunCore
import Testing

@testable import HoldfastDaemon

@Suite struct RunnerPlanSocketTests {
    @Test("A socket in the agent's private /tmp fails the launch instead of being ready")
    func privateTemporaryDirectory() throws {
        let mounts = MountTable(
            """
            20 1 8:1 / / rw - ext4 /dev/sda1 rw
            21 20 8:1 /tmp/systemd-private-1a-agent.service-b2/tmp /tmp rw - ext4 /dev/sda1 rw
            """)
        #expect(throws: LaunchPreparationError.self) {
            try RunnerPlan.checkReachable("/tmp/app.sock", in: mounts)
        }
        try RunnerPlan.checkReachable("/run/app/app.sock", in: mounts)
    }
}
