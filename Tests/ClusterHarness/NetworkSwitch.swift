import Glibc
import Synchronization

/// The cable between hosts that each have a network of their own: carries every frame, or loses
/// it, or delays it, by a route for each direction of each pair.
///
/// A thread of this process does it; a frame that nothing is done to arrives within some 0.1 ms.
final class NetworkSwitch: Sendable {
    private struct State {
        var routes: [[NetworkRoute]]
        var chance: Chance
        var isStopped = false
        var carried = 0
        var lost = 0
    }

    private struct Delayed {
        var due: Double
        var receiver: Int
        var frame: ArraySlice<UInt8>
    }

    let names: [String]
    let namespaces: [NetworkNamespace]
    private let state: Mutex<State>

    /// Makes a network for each name, all of them connected.
    init(_ names: [String], seed: UInt64) throws {
        self.names = names
        self.namespaces = try (1...names.count).map { try NetworkNamespace(UInt8($0)) }
        let routes = [[NetworkRoute]](
            repeating: [NetworkRoute](repeating: .good, count: names.count), count: names.count)
        self.state = Mutex(State(routes: routes, chance: Chance(seed: seed)))
    }

    /// Begins to carry frames, until `stop`.
    func start() {
        _ = Crowd(1) { _ in self.carry() }
    }

    func stop() {
        self.state.withLock { $0.isStopped = true }
    }

    /// Frames that came, and those of them that went nowhere.
    var counts: (carried: Int, lost: Int) { self.state.withLock { ($0.carried, $0.lost) } }

    // MARK: - Routes

    /// From now on, for one direction.
    func set(from sender: String, to receiver: String, _ route: NetworkRoute) {
        self.change(from: sender, to: receiver) { $0 = route }
    }

    /// The same, beside what was done to it before.
    func change(from sender: String, to receiver: String, _ change: (inout NetworkRoute) -> Void) {
        guard let from = self.names.firstIndex(of: sender),
            let to = self.names.firstIndex(of: receiver)
        else { return }
        self.state.withLock { change(&$0.routes[from][to]) }
    }

    /// All directions at once.
    func set(_ choose: (_ sender: String, _ receiver: String) -> NetworkRoute) {
        self.state.withLock { state in
            for (from, sender) in self.names.enumerated() {
                for (to, receiver) in self.names.enumerated() {
                    state.routes[from][to] = choose(sender, receiver)
                }
            }
        }
    }

    func heal() { self.set { _, _ in .good } }

    /// Nothing reaches these hosts, nothing comes from them.
    func isolate(_ names: [String]) {
        self.set { names.contains($0) || names.contains($1) ? .cut : .good }
    }

    /// Both directions of one pair.
    func cut(_ first: String, _ second: String) {
        self.set(from: first, to: second, .cut)
        self.set(from: second, to: first, .cut)
    }

    // MARK: - The thread

    private func carry() {
        var delayed: [Delayed] = []
        var buffer = [UInt8](repeating: 0, count: 2048)
        while !self.state.withLock({ $0.isStopped }) {
            let now = Instant.now()
            for frame in delayed where frame.due <= now { self.deliver(frame) }
            delayed.removeAll { $0.due <= now }
            let next = delayed.map(\.due).min().map { Int32(($0 - now) * 1000) + 1 } ?? 100
            var wanted = self.namespaces.map {
                pollfd(fd: $0.card, events: Int16(POLLIN), revents: 0)
            }
            guard poll(&wanted, nfds_t(wanted.count), min(next, 100)) > 0 else { continue }
            for sender in wanted.indices where wanted[sender].revents & Int16(POLLIN) != 0 {
                while true {
                    let count = read(self.namespaces[sender].card, &buffer, buffer.count)
                    guard count > 0 else { break }
                    delayed += self.route(buffer[..<count], from: sender)
                }
            }
        }
    }

    /// Sends a frame to all others for whom it may be.
    ///
    /// - Returns: What is to be sent later.
    private func route(_ frame: ArraySlice<UInt8>, from sender: Int) -> [Delayed] {
        var delayed: [Delayed] = []
        for receiver in self.namespaces.indices where receiver != sender {
            guard Self.isFor(receiver, frame) else { continue }
            if self.state.withLock({ $0.routes[sender][receiver].resets }),
                let reset = ConnectionReset.answer(to: Array(frame))
            {
                self.deliver(Delayed(due: 0, receiver: sender, frame: reset[...]))
                continue
            }
            guard let delay = self.delay(frame, from: sender, to: receiver) else { continue }
            let copy = Delayed(due: Instant.now() + delay, receiver: receiver, frame: frame)
            if delay > 0 { delayed.append(copy) } else { self.deliver(copy) }
        }
        return delayed
    }

    /// `nil` when the frame is lost.
    private func delay(_ frame: ArraySlice<UInt8>, from sender: Int, to receiver: Int) -> Double? {
        self.state.withLock { state in
            state.carried += 1
            let route = state.routes[sender][receiver]
            // A host that is reached has a known address: one way alone is never cut for ARP.
            let isCut =
                route.isCut && (Self.isPacket(frame) || state.routes[receiver][sender].isCut)
            let isLost =
                Self.isPacket(frame) && route.loss > 0
                && Double.random(in: 0..<1, using: &state.chance) < route.loss
            guard !isCut, !isLost else {
                state.lost += 1
                return nil
            }
            return route.delay.upperBound > 0
                ? Double.random(in: route.delay, using: &state.chance) : 0
        }
    }

    /// A card that is down takes nothing, as a real one.
    private func deliver(_ delayed: Delayed) {
        _ = delayed.frame.withUnsafeBytes {
            write(self.namespaces[delayed.receiver].card, $0.baseAddress, $0.count)
        }
    }

    /// Packets of IP version 4 go to their receiver, questions for addresses (ARP) to all, and
    /// nothing else goes anywhere.
    private static func isFor(_ receiver: Int, _ frame: ArraySlice<UInt8>) -> Bool {
        guard frame.count >= 34 else { return false }
        if Self.isPacket(frame) { return frame[frame.startIndex + 33] == UInt8(receiver + 1) }
        return Self.kind(frame) == 0x0806
    }

    private static func isPacket(_ frame: ArraySlice<UInt8>) -> Bool { Self.kind(frame) == 0x0800 }

    private static func kind(_ frame: ArraySlice<UInt8>) -> UInt16 {
        guard frame.count >= 14 else { return 0 }
        return UInt16(frame[frame.startIndex + 12]) << 8 | UInt16(frame[frame.startIndex + 13])
    }
}
