import HoldfastCore
import HoldfastGuardCore
import Testing

@Suite("The lifetime of a floating address (G30)")
struct AddressLeaseTests {
    private static func time(_ milliseconds: Int) -> ClockReading {
        ClockReading(boot: 0, monotonic: 0, raw: 0).advanced(by: .milliseconds(milliseconds))
    }

    @Test("It ends before the lease, even if the kernel is late", arguments: [4000, 6000, 600_000])
    func endsInTime(term: Int) {
        let lease = AddressLease(deadline: Self.time(term * 7 / 10), end: Self.time(term))
        for age in stride(from: 0, through: term, by: term / 400) {
            guard let seconds = lease.lifetime(at: Self.time(age)) else {
                #expect(age > term / 3, "an address outlasts one lost heartbeat")
                continue
            }
            let removal: Int = age + Int(seconds) * 1000 + 1300
            #expect(age < term * 7 / 10)
            #expect(removal < term)
            #expect(lease.covers(seconds: seconds, from: Self.time(age + 190)))
            #expect(!lease.covers(seconds: seconds, from: Self.time(term - 2300)))
        }
    }

    @Test("The guard launches a run only with an address that its policy allows")
    func policy() throws {
        let range = try #require(IPPrefix("192.0.2.8/29"))
        var policy = LaunchPolicy(
            groups: [], allowsOtherGroups: true, programRules: ExecRestrictions())
        var spec = LaunchSpec(
            name: RunID(key: "web", token: 1), epoch: 1, executable: "/bin/true",
            arguments: ["true"],
            environment: [], directory: "/", userID: 1, groupID: 1, supplementaryGroups: [],
            stopSignal: 15,
            stopGrace: .zero, onDeadline: .freeze, freezeLimit: nil)
        spec.addresses = ["192.0.2.15/24"].compactMap(IPPrefix.init)
        #expect(policy.apply(to: spec) == nil)
        policy.addressRanges = [range]
        policy = try LaunchPolicy(decoding: policy.encoded())
        #expect(policy.apply(to: spec) == spec)
        for text in ["192.0.2.16/24", "192.0.2.7/24", "c000:209::1/64"] {
            spec.addresses = ["192.0.2.15/24", text].compactMap(IPPrefix.init)
            #expect(policy.apply(to: spec) == nil, "\(text)")
        }
    }
}
