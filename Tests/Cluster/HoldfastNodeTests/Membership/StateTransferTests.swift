import HoldfastCore
import HoldfastPaxos
import Testing

@testable import HoldfastNode

/// Tests how a new voter handles late, duplicate and final pages during state transfer (M5).
@Suite("State transfer")
struct StateTransferTests {
    private let a = name("a")
    private let b = name("b")
    private let c = name("c")

    private static func row(_ key: String) -> RegisterRow {
        let ballot = Ballot(counter: 1, incarnation: 1)
        return RegisterRow(
            register: RegisterID(bucket: "test", key: key),
            accepted: Accepted(ballot: ballot, value: [1]))
    }

    /// Drives a `StateTransfer` by issuing its page requests and supplying the responses.
    private struct TransferDriver {
        var transfer: StateTransfer
        var lastRequestNumber: UInt64 = 0

        /// Issues the next page request to `host`, if there is one.
        ///
        /// Returns the request's number, and the commit number after which it asks for rows.
        mutating func requestPage(_ host: HostName) -> (attempt: UInt64, since: UInt64)? {
            self.lastRequestNumber += 1
            let request = self.transfer.nextRequest(to: host, number: self.lastRequestNumber)
            guard case .transferRequest(let attempt, _, let since, _) = request else { return nil }
            return (attempt, since)
        }

        /// Issues a page request to `host` and responds to it with `page`.
        mutating func exchange(
            _ page: StateTransferPage, of host: HostName, isActivated: Bool = false
        ) -> StateTransfer.PageAction? {
            guard let (attempt, _) = self.requestPage(host) else { return nil }
            return self.respond(attempt, page, of: host, isActivated: isActivated)
        }

        mutating func respond(
            _ attempt: UInt64, _ page: StateTransferPage, of host: HostName,
            isActivated: Bool = false
        ) -> StateTransfer.PageAction? {
            guard self.transfer.awaits(attempt, of: host) else { return nil }
            let disk = DurableAcceptorState(acceptor: Identifier128(high: 0, low: 1))
            return self.transfer.handlePage(
                page, from: host, incarnation: 1, hasActivated: isActivated,
                acceptor: Acceptor(restoring: disk))
        }
    }

    private static var joiner: TransferDriver {
        TransferDriver(transfer: StateTransfer(version: 1, isSource: false))
    }

    private var voters: [ClusterConfiguration.Voter] {
        [self.a, self.b, self.c].map {
            ClusterConfiguration.Voter(host: $0, acceptor: AcceptorID(high: 0, low: 1))
        }
    }

    @Test("A duplicate of the last page does not complete a second pass")
    func duplicateLastPageIsIgnored() {
        var joiner = Self.joiner
        let first = Self.row("1")
        let second = Self.row("2")
        _ = joiner.exchange(
            StateTransferPage(rows: [first], last: first.register, newestWrite: 100, ceiling: 1),
            of: self.a)
        let request = joiner.requestPage(self.a)
        let retry = joiner.requestPage(self.a)
        #expect(request?.attempt == retry?.attempt)
        let attempt = request?.attempt ?? 0
        let page = StateTransferPage(rows: [second], newestWrite: 101, ceiling: 1)
        #expect(joiner.respond(attempt, page, of: self.a) == .store([second]))
        let later = StateTransferPage(rows: [second], newestWrite: 150, ceiling: 1)
        #expect(joiner.respond(attempt, later, of: self.a) == nil)
        // The next pass requests all rows that were written after the first page was served.
        #expect(joiner.requestPage(self.a)?.since == 100)
    }

    @Test("A page that is in flight is not requested again immediately")
    func inFlightPageIsNotRequestedAgain() {
        var joiner = Self.joiner
        #expect(!joiner.transfer.isWaiting(for: self.a))
        _ = joiner.requestPage(self.a)
        #expect(joiner.transfer.isWaiting(for: self.a))
        for _ in 0..<10 { joiner.transfer.recordRound() }
        #expect(!joiner.transfer.isWaiting(for: self.a), "the page may be lost")
        _ = joiner.requestPage(self.a)
        joiner.transfer.startFinalPass(voterCount: 3)
        #expect(!joiner.transfer.isWaiting(for: self.a), "all writes wait for the last page")
    }

    @Test("The transfer restarts with the other voters if an activated source stops responding")
    func restartsWhenActivatedSourceIsSilent() {
        var joiner = Self.joiner
        joiner.transfer.startFinalPass(voterCount: 3)
        for _ in 0..<2 { joiner.transfer.recordRound() }
        let lost = Self.row("1")
        let sealed = StateTransferPage(rows: [lost], newestWrite: 1, ceiling: 1)
        #expect(joiner.exchange(sealed, of: self.c) == .store([lost]))
        let first = StateTransferPage(rows: [lost], last: lost.register, newestWrite: 9, ceiling: 9)
        #expect(joiner.exchange(first, of: self.a, isActivated: true) == .reset([lost]))
        let late = joiner.requestPage(self.a)?.attempt ?? 0
        for _ in 0..<6 { joiner.transfer.recordRound() }

        let last = StateTransferPage(newestWrite: 9, ceiling: 9)
        #expect(joiner.respond(late, last, of: self.a, isActivated: true) == nil)
        #expect(
            joiner.exchange(StateTransferPage(newestWrite: 1, ceiling: 1), of: self.b) == .store([])
        )
        // The rows from c were discarded.
        #expect(joiner.transfer.transferredState(from: self.voters) == nil)
        #expect(joiner.exchange(sealed, of: self.c) == .store([lost]))
        #expect(joiner.transfer.transferredState(from: self.voters) != nil)
    }

    @Test("A fully copied source can activate and then serve as the only source")
    func completedSourceCanActivate() {
        var joiner = Self.joiner
        joiner.transfer.startFinalPass(voterCount: 3)
        let row = Self.row("1")
        _ = joiner.exchange(StateTransferPage(rows: [row], newestWrite: 1, ceiling: 1), of: self.b)
        #expect(joiner.requestPage(self.b) == nil)
        for _ in 0..<6 { joiner.transfer.recordRound() }
        // An incremental page contains only new rows, and does not list dropped rows.
        let incrementalPage = StateTransferPage(newestWrite: 2, ceiling: 1)
        #expect(joiner.exchange(incrementalPage, of: self.b, isActivated: true) == .reset([]))
        #expect(joiner.transfer.transferredState(from: self.voters) == nil)
        let all = StateTransferPage(rows: [row], newestWrite: 2, ceiling: 1)
        #expect(joiner.exchange(all, of: self.b, isActivated: true) == .store([row]))
        #expect(joiner.transfer.transferredState(from: self.voters) != nil)
    }
}
