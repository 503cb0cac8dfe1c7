import Glibc
import Synchronization

/// A software Ethernet switch that connects the network namespaces of test hosts and injects
/// faults.
///
/// It forwards, drops or delays each frame according to the `LinkConditions` from its sender to its
/// receiver.
///
/// The switch runs on a thread of the test process. Without faults, a frame arrives in about 0.1
/// ms.
final class NetworkSwitch: Sendable {
    private struct State {
        var links: [[LinkConditions]]
        var random: TestRandom
        var isStopped = false
        var frameCount = 0
        var droppedCount = 0
        /// The time at which each narrow link has transmitted its queue, by sender and receiver.
        var busyUntilSeconds: [[Int]: Double] = [:]
    }

    private struct DelayedFrame {
        var dueSeconds: Double
        var receiver: Int
        var frame: ArraySlice<UInt8>
    }

    let names: [String]
    let namespaces: [NetworkNamespace]
    private let state: Mutex<State>

    /// Creates a network namespace for each host name, with all links healthy.
    init(_ names: [String], seed: UInt64) throws {
        self.names = names
        self.namespaces = try (1...names.count).map { try NetworkNamespace(UInt8($0)) }
        let links = [[LinkConditions]](
            repeating: [LinkConditions](repeating: .healthy, count: names.count), count: names.count
        )
        self.state = Mutex(State(links: links, random: TestRandom(seed: seed)))
    }

    /// Starts forwarding frames until `stop` is called.
    func start() {
        _ = ThreadGroup(1) { _ in self.forwardFrames() }
    }

    func stop() {
        self.state.withLock { $0.isStopped = true }
    }

    /// The number of frames that the switch has handled, and the number of those that it dropped.
    var counts: (carried: Int, lost: Int) {
        self.state.withLock { ($0.frameCount, $0.droppedCount) }
    }

    // MARK: - Links

    /// Replaces the conditions of the link from `sender` to `receiver`.
    func set(from sender: String, to receiver: String, _ conditions: LinkConditions) {
        self.change(from: sender, to: receiver) { $0 = conditions }
    }

    /// Modifies the conditions of the link from `sender` to `receiver`, keeping its other faults.
    func change(from sender: String, to receiver: String, _ change: (inout LinkConditions) -> Void)
    {
        guard let from = self.names.firstIndex(of: sender),
            let to = self.names.firstIndex(of: receiver)
        else { return }
        self.state.withLock { change(&$0.links[from][to]) }
    }

    /// Sets the conditions of all links atomically, by calling `choose` for each direction of each
    /// pair.
    func set(_ choose: (_ sender: String, _ receiver: String) -> LinkConditions) {
        self.state.withLock { state in
            for (from, sender) in self.names.enumerated() {
                for (to, receiver) in self.names.enumerated() {
                    state.links[from][to] = choose(sender, receiver)
                }
            }
        }
    }

    func heal() { self.set { _, _ in .healthy } }

    /// Drops all traffic to and from the hosts in `names`, and heals all other links.
    func isolate(_ names: [String]) {
        self.set { names.contains($0) || names.contains($1) ? .cut : .healthy }
    }

    /// Cuts the link between two hosts in both directions.
    func cut(_ first: String, _ second: String) {
        self.set(from: first, to: second, .cut)
        self.set(from: second, to: first, .cut)
    }

    // MARK: - Forwarding

    private func forwardFrames() {
        var delayed: [DelayedFrame] = []
        var buffer = [UInt8](repeating: 0, count: 2048)
        while !self.state.withLock({ $0.isStopped }) {
            let now = MonotonicClock.now()
            for frame in delayed where frame.dueSeconds <= now { self.deliver(frame) }
            delayed.removeAll { $0.dueSeconds <= now }
            let next = delayed.map(\.dueSeconds).min().map { Int32(($0 - now) * 1000) + 1 } ?? 100
            var pollDescriptors = self.namespaces.map {
                pollfd(fd: $0.tapDescriptor, events: Int16(POLLIN), revents: 0)
            }
            guard poll(&pollDescriptors, nfds_t(pollDescriptors.count), min(next, 100)) > 0 else {
                continue
            }
            for sender in pollDescriptors.indices
            where pollDescriptors[sender].revents & Int16(POLLIN) != 0 {
                while true {
                    let count = read(self.namespaces[sender].tapDescriptor, &buffer, buffer.count)
                    guard count > 0 else { break }
                    delayed += self.forward(buffer[..<count], from: sender)
                }
            }
        }
    }

    /// Forwards a frame to every other host that it is addressed to.
    ///
    /// Returns the delayed copies, which the caller must deliver later.
    private func forward(_ frame: ArraySlice<UInt8>, from sender: Int) -> [DelayedFrame] {
        var delayed: [DelayedFrame] = []
        for receiver in self.namespaces.indices where receiver != sender {
            guard Self.shouldReceive(receiver, frame) else { continue }
            if self.state.withLock({ $0.links[sender][receiver].resetsConnections }),
                let reset = TCPReset.response(to: Array(frame))
            {
                self.deliver(DelayedFrame(dueSeconds: 0, receiver: sender, frame: reset[...]))
                continue
            }
            guard let delay = self.delay(frame, from: sender, to: receiver) else { continue }
            let copy = DelayedFrame(
                dueSeconds: MonotonicClock.now() + delay, receiver: receiver, frame: frame)
            if delay > 0 { delayed.append(copy) } else { self.deliver(copy) }
        }
        return delayed
    }

    /// Returns the delay of a frame in seconds, or `nil` if the frame is dropped.
    private func delay(_ frame: ArraySlice<UInt8>, from sender: Int, to receiver: Int) -> Double? {
        self.state.withLock { state in
            state.frameCount += 1
            let conditions = state.links[sender][receiver]
            // A one-way partition lets ARP through, so that the direction that works can still
            // resolve addresses.
            let isCut =
                conditions.isCut && (Self.isIPv4(frame) || state.links[receiver][sender].isCut)
            let isLost =
                Self.isIPv4(frame) && conditions.loss > 0
                && Double.random(in: 0..<1, using: &state.random) < conditions.loss
            guard !isCut, !isLost else {
                state.droppedCount += 1
                return nil
            }
            let delay =
                conditions.delay.upperBound > 0
                ? Double.random(in: conditions.delay, using: &state.random) : 0
            guard let megabits = conditions.megabits else { return delay }
            let now = MonotonicClock.now()
            let queued = max(0, state.busyUntilSeconds[[sender, receiver], default: 0] - now)
            guard queued < 0.1 else {
                state.droppedCount += 1
                return nil
            }
            let wait = queued + Double(frame.count) / (megabits * 125_000)
            state.busyUntilSeconds[[sender, receiver]] = now + wait
            return wait + delay
        }
    }

    /// Writes a frame to its receiver's TAP device.
    ///
    /// An interface that is down drops the frame, as real hardware does.
    private func deliver(_ delayed: DelayedFrame) {
        _ = delayed.frame.withUnsafeBytes {
            write(self.namespaces[delayed.receiver].tapDescriptor, $0.baseAddress, $0.count)
        }
    }

    /// Returns whether `receiver` should get `frame`.
    ///
    /// IPv4 packets go to their destination, ARP frames go to all hosts, and all other frames are
    /// dropped.
    private static func shouldReceive(_ receiver: Int, _ frame: ArraySlice<UInt8>) -> Bool {
        guard frame.count >= 34 else { return false }
        if Self.isIPv4(frame) { return frame[frame.startIndex + 33] == UInt8(receiver + 1) }
        return Self.etherType(frame) == 0x0806
    }

    private static func isIPv4(_ frame: ArraySlice<UInt8>) -> Bool {
        Self.etherType(frame) == 0x0800
    }

    private static func etherType(_ frame: ArraySlice<UInt8>) -> UInt16 {
        guard frame.count >= 14 else { return 0 }
        return UInt16(frame[frame.startIndex + 12]) << 8 | UInt16(frame[frame.startIndex + 13])
    }
}
