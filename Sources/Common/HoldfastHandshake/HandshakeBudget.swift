package import NIOCore
import NIOPosix
import Synchronization

/// The share of an event loop's processor time for connections that have not authenticated.
///
/// Once it is spent, their input waits, and the source that has used least goes first. A loop has one budget
/// for each kind of connection.
package final class HandshakeBudget {
    enum Kind: Int, CaseIterable {
        case expected
        case stranger
        /// A stranger whose handshake is large enough to make one step long.
        case large

        /// The budget is one part in this many.
        var parts: Int64 { [5, 10, 40][self.rawValue] }
    }

    /// The time after which past use counts half.
    private static let halfLife = TimeAmount.seconds(5)

    private static let budgets = ThreadSpecificVariable<NIOLoopBoundBox<[HandshakeBudget]>>()
    private static let flood = Mutex<String?>(nil)

    private let loop: any EventLoop
    private let parts: Int64
    /// How far the work may run ahead of its share, which permits a burst of 20 ms.
    private var lead: TimeAmount { .milliseconds(20 * self.parts) }
    /// The use that counts as a flood.
    private var floodNanoseconds: Int64 { Self.halfLife.nanoseconds / self.parts }
    /// The time at which all work is paid off (generic cell rate algorithm).
    private var paidUntil = NIODeadline.distantPast
    private var waiting: [HandshakeGate] = []
    private var isScheduled = false
    /// The number of steps whose cost is not fully known yet.
    var unpaidCount = 0
    /// The recent nanoseconds of each source's connections that have not authenticated, and their sum.
    private var usage: [String: Int64] = [:]
    private var total: Int64 = 0
    private var lastDecay = NIODeadline.now()
    private var nextReport = NIODeadline.distantPast

    private init(_ kind: Kind, _ loop: any EventLoop) {
        (self.parts, self.loop) = (kind.parts, loop)
    }

    static func of(_ kind: Kind, on loop: any EventLoop) -> HandshakeBudget {
        let all =
            Self.budgets.currentValue
            ?? .init(Kind.allCases.map { HandshakeBudget($0, loop) }, eventLoop: loop)
        Self.budgets.currentValue = all
        return all.value[kind.rawValue]
    }

    /// Returns the main source of a flood on any loop since the last call, or `nil` if there was none.
    package static func takeFloodSource() -> String? { Self.flood.withLock { $0.take() } }

    /// Whether the current thread's loop has been flooded in the last seconds.
    package static var isFlooded: Bool {
        Self.budgets.currentValue?.value.contains {
            $0.nextReport != .distantPast && .now() < $0.nextReport + Self.halfLife
        } == true
    }

    /// Counts a connection that made room for a newer one, so that a flood without any handshake is reported too.
    ///
    /// Accepting is not paced, because a full backlog would also keep members out.
    package static func recordEviction(of channel: any Channel) {
        Self.of(.stranger, on: channel.eventLoop)
            .record(500_000, of: Self.source(channel.remoteAddress, "waiting connections"))
    }

    static func source(_ address: SocketAddress?, _ origin: String) -> String {
        let text = address?.ipAddress ?? "an unknown address"
        return "\(text.dropFirst(text.hasPrefix("::ffff:") ? 7 : 0)) (\(origin))"
    }

    private var hasCredit: Bool { self.unpaidCount == 0 && self.paidUntil <= .now() + self.lead }

    /// Lets a connection take a step, now or when it is its turn.
    func enqueue(_ gate: HandshakeGate) {
        if self.waiting.isEmpty, self.hasCredit { return gate.step() }
        self.waiting.append(gate)
        self.schedule()
    }

    func remove(_ gate: HandshakeGate) { self.waiting.removeAll { $0 === gate } }

    private func schedule() {
        guard !self.isScheduled, !self.waiting.isEmpty else { return }
        self.isScheduled = true
        // The pause lets the loop read its other sockets between two steps.
        let delay = max(self.paidUntil - NIODeadline.now() - self.lead, .microseconds(50))
        self.loop.assumeIsolated().scheduleTask(in: delay) {
            self.isScheduled = false
            let next = self.waiting.min { self.usage[$0.source] ?? 0 < self.usage[$1.source] ?? 0 }
            if let next, self.hasCredit {
                self.remove(next)
                next.step()
            }
            self.schedule()
        }
    }

    /// Pays for work that has been done.
    func charge(_ nanoseconds: Int64, to source: String) {
        self.paidUntil = max(self.paidUntil, .now()) + .nanoseconds(nanoseconds * self.parts)
        self.record(nanoseconds, of: source)
    }

    /// Adds to the use of a source, which determines its turn and whether it is reported.
    func record(_ nanoseconds: Int64, of source: String) {
        let now = NIODeadline.now()
        let halvings = (now - self.lastDecay).nanoseconds / Self.halfLife.nanoseconds
        if halvings > 0 || self.usage.count > 1024 {
            let heaviest = self.usage.sorted { $0.value > $1.value }.prefix(256)
            self.usage = Dictionary(uniqueKeysWithValues: heaviest.map { ($0, $1 >> halvings) })
            self.total >>= halvings
            if halvings > 0 { self.lastDecay = now }
        }
        self.usage[source] = max(0, self.usage[source, default: 0] + nanoseconds)
        self.total = max(0, self.total + nanoseconds)
        guard self.total > self.floodNanoseconds, now > self.nextReport else { return }
        self.nextReport = now + .seconds(1)
        let heaviest = self.usage.max { $0.value < $1.value }?.key
        Self.flood.withLock { $0 = heaviest }
    }
}
