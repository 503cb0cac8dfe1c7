import HoldfastCalendar
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastSpec
import NIOCore

/// Reads the record of every key from a quorum, `width` at a time, and checks its ticks.
///
/// Confined to the loop of the API, which serves other requests between two keys.
final class AuditRun {
    /// Reads that are under way at once.
    private static let width = 64
    /// How often a key is read: one slow answer among thousands should not end the audit.
    private static let attempts = 2

    /// A key that nobody could read.
    struct Missing: Error {
        var response: NodeResponse
    }

    private let keys: [Key]
    private let port: HostPort
    private let finish: (Result<TickAudit, Missing>) -> Void
    private var audit: TickAudit
    private var next = 0
    private var left: Int
    private var isOver = false

    init(
        _ keys: [Key], since: WallTime?, port: HostPort,
        finish: @escaping (Result<TickAudit, Missing>) -> Void
    ) {
        self.keys = keys
        self.port = port
        self.finish = finish
        self.audit = TickAudit(since: since)
        self.left = keys.count
    }

    func start() {
        guard !self.keys.isEmpty else { return self.finish(.success(self.audit)) }
        for _ in 0..<min(Self.width, self.keys.count) { self.readNext() }
    }

    /// Ends the audit without an answer, because nobody waits for it.
    func end() { self.isOver = true }

    private func readNext() {
        guard !self.isOver, self.next < self.keys.count else { return }
        let key = self.keys[self.next]
        self.next += 1
        self.read(key, attempt: 1)
    }

    private func read(_ key: Key, attempt: Int) {
        self.port.ask(.read(key)) { self.take($0, of: key, attempt) }
    }

    private func take(_ response: NodeResponse, of key: Key, _ attempt: Int) {
        guard !self.isOver else { return }
        guard case .chosen(let record) = response else {
            guard attempt >= Self.attempts else { return self.read(key, attempt: attempt + 1) }
            self.isOver = true
            return self.finish(.failure(Missing(response: response)))
        }
        if let record {
            let view = self.port.view
            self.audit.look(at: key, record, view.calendar(of: key, record))
            self.audit.checkBlock(of: key, record, at: view.clusterTime(at: HostDriver.now()))
        }
        self.left -= 1
        guard self.left > 0 else {
            self.isOver = true
            self.audit.sort()
            return self.finish(.success(self.audit))
        }
        // The next key is read in a later turn of the loop, so that other requests come in between.
        let bound = NIOLoopBound(self, eventLoop: self.port.loop)
        self.port.loop.scheduleTask(in: TimeAmount(Duration.nextTurn)) { bound.value.readNext() }
    }
}
