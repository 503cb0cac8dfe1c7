import HoldfastCore
import Testing

@testable import HoldfastGuardCore

@Suite("The keeper of floating addresses (G30)")
final class AddressKeeperTests {
    private let addresses = ["192.0.2.10/24", "2001:db8::a/64"].compactMap(IPPrefix.init)
    private var keeper = AddressKeeper()
    private var network = AddressKeeper.Network()
    private var now = ClockReading(boot: 0, monotonic: 0, raw: 0)
    private var announcementCount = 0

    init() {
        self.network.own = ["192.0.2.1/24", "2001:db8::1/64"].compactMap(IPPrefix.init).map {
            .init($0, interface: 2)
        }
        self.network.upLinks = [2]
    }

    /// Runs rounds under a fresh lease, and returns the last state.
    private func run(rounds: Int, addDuration: Duration = .zero) throws -> AddressReport.State? {
        var state: AddressReport.State?
        for _ in 0..<rounds {
            self.now = self.now.advanced(by: .milliseconds(self.keeper.intervalMilliseconds))
            let order = AddressOrder(
                entries: [.init(slot: 0, token: 1, addresses: self.addresses)],
                lease: .init(
                    deadline: self.now.advanced(by: .seconds(4)),
                    end: self.now.advanced(by: .seconds(6))))
            let report = self.keeper.apply(order, to: self.network, at: self.now) {
                action, address in
                switch action {
                case .add:
                    self.now = self.now.advanced(by: addDuration)
                    if !self.network.floating.contains(address) {
                        self.network.floating.append(address)
                    }
                case .remove: self.network.floating.removeAll { $0 == address }
                case .announce: self.announcementCount += 1
                case .probe, .checkGateways: break
                }
                return (self.now, nil)
            }
            state = try AddressReport(bytes: report.bytes).states.first
        }
        return state
    }

    @Test("A conflict on the probed link keeps all addresses away, and one on another link none")
    func conflict() throws {
        self.network.answers = [2: [self.addresses[1].bytes]]
        #expect(
            try self.run(rounds: 8)
                == .refused("cannot have 2001:db8::a/64: another machine answers for that address"))
        #expect(self.announcementCount == 0)
        self.network.answers = [3: [self.addresses[1].bytes]]
        #expect(try self.run(rounds: 5) == .held)
        #expect(self.network.floating.map(\.prefix.length) == [32, 64])
    }

    @Test("An address stays without a carrier, and is announced when that returns")
    func carrier() throws {
        #expect(try self.run(rounds: 10) == .held)
        (self.network.upLinks, self.announcementCount) = ([], 0)
        #expect(
            try self.run(rounds: 1) == .unavailable("cannot have 192.0.2.10/24: the link is down"))
        self.network.upLinks = [2]
        #expect(try self.run(rounds: 1) == .held)
        #expect(self.announcementCount == 2)
    }

    @Test("An address that another program has rewritten gets its mark and its lifetime back")
    func rewritten() throws {
        #expect(try self.run(rounds: 5) == .held)
        self.network.taken = exchange(&self.network.floating, with: [])
        // The first renewal is late, and has no effect.
        _ = try self.run(rounds: 1, addDuration: .seconds(9))
        self.network.floating = []
        #expect(try self.run(rounds: 1) == .held)
        #expect(self.network.floating == self.network.taken)
    }

    @Test("An address never remains as the only one of its subnet")
    func source() throws {
        #expect(try self.run(rounds: 5) == .held)
        self.network.own.removeFirst()
        #expect(try self.run(rounds: 1) != .held)
        #expect(self.network.floating.map(\.prefix) == [self.addresses[1]])
    }

    @Test("An address whose call took too long is removed again")
    func slowCall() throws {
        #expect(try self.run(rounds: 4, addDuration: .seconds(2)) == .pending)
        #expect(self.network.floating.isEmpty && self.announcementCount == 0)
    }
}
