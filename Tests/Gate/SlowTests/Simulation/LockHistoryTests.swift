import HoldfastCore
import HoldfastGuardCore
import HoldfastNode
import HoldfastSimulation
import Testing

/// What those who want locks were told, at the end of every world: whether it would be noticed.
@Suite struct LockHistoryTests {
    private let key: Key
    private let host: HostName
    private let first = Nonce(high: 0, low: 1)
    private let second = Nonce(high: 0, low: 2)

    init() throws {
        self.key = try Key("lock-0")
        self.host = try HostName("h0")
    }

    private func request(_ nonce: Nonce, waits: Bool = true) -> LockRequest {
        var request = LockRequest(
            key: self.key, processID: Int32(nonce.low), started: 1, hold: .processAlone,
            waits: waits)
        request.nonce = nonce
        return request
    }

    private func judge(_ act: (inout LockHistory) -> Void) -> Bool {
        var history = LockHistory()
        act(&history)
        return history.finished().complaints(by: LockHistory.Model()).isEmpty
    }

    /// One holds from the first second on, and another is told that it does at the eighth.
    private func isRight(meanwhile act: (inout LockHistory) -> Void) -> Bool {
        self.judge { history in
            history.asked(self.request(self.first), on: self.host, at: .seconds(0))
            history.held(self.first, 5, at: .seconds(1))
            history.asked(self.request(self.second), on: self.host, at: .seconds(2))
            history.joined(self.second, at: .seconds(3))
            act(&history)
            history.held(self.second, 7, at: .seconds(8))
        }
    }

    @Test("C4: two hold one lock only if the first has ended, or may have, before")
    func twoHolders() {
        #expect(!self.isRight(meanwhile: { _ in }))
        #expect(self.isRight(meanwhile: { $0.left(self.first, at: .seconds(8)) }))
        #expect(!self.isRight(meanwhile: { $0.left(self.first, at: .seconds(9)) }))
    }

    @Test("C1: what a session had is free once that is chosen closed, and no sooner")
    func closed() throws {
        let other = try HostName("h1")
        #expect(self.isRight(meanwhile: { $0.closed(self.host, at: .seconds(8)) }))
        #expect(!self.isRight(meanwhile: { $0.closed(self.host, at: .seconds(9)) }))
        #expect(!self.isRight(meanwhile: { $0.closed(other, at: .seconds(4)) }))
    }

    @Test("C1: a place that is taken under a session that is over may be lost")
    func closedBefore() {
        func isRight(isOpen: Bool) -> Bool {
            self.judge { history in
                history.closed(self.host, at: .seconds(0))
                if isOpen { history.opened(self.host) }
                history.asked(self.request(self.first), on: self.host, at: .seconds(1))
                history.joined(self.first, at: .seconds(2))
                history.opened(self.host)
                history.asked(self.request(self.second), on: self.host, at: .seconds(3))
                history.held(self.second, 5, at: .seconds(4))
                history.left(self.second, at: .seconds(5))
                history.held(self.first, 7, at: .seconds(6))
            }
        }
        #expect(isRight(isOpen: false))
        #expect(!isRight(isOpen: true))
    }

    @Test("P9: of an agent that ended, what it had not told anybody is free, or told by the next")
    func orphaned() {
        func isRight(isTold: Bool) -> Bool {
            self.judge { history in
                history.asked(self.request(self.first), on: self.host, at: .seconds(0))
                history.joined(self.first, at: .seconds(1))
                history.orphaned(self.first, at: .seconds(2))
                if isTold { history.held(self.first, 5, at: .seconds(4)) }
                history.asked(self.request(self.second), on: self.host, at: .seconds(6))
                history.held(self.second, 7, at: .seconds(8))
            }
        }
        #expect(isRight(isTold: false))
        #expect(!isRight(isTold: true))
    }

    @Test("C8: what was released is free: nobody is told that it is busy")
    func released() {
        func isRight(isReleased: Bool) -> Bool {
            self.judge { history in
                history.asked(self.request(self.first), on: self.host, at: .seconds(0))
                history.held(self.first, 5, at: .seconds(1))
                history.left(self.first, at: .seconds(2))
                if isReleased { history.released(self.first, at: .seconds(3)) }
                history.asked(
                    self.request(self.second, waits: false), on: self.host, at: .seconds(4))
                history.wasBusy(self.second, at: .seconds(5))
            }
        }
        #expect(isRight(isReleased: false))
        #expect(!isRight(isReleased: true))
    }
}
