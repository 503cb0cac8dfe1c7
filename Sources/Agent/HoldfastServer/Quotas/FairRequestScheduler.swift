internal import HoldfastCore
internal import NIOCore

/// A fair scheduler that divides the time of the server's event loop between users.
///
/// In each loop iteration, a user's work runs for at most one time slice, and the rest waits for
/// the next iteration. A user with a thousand busy connections therefore delays other users no more
/// than a user with one. While a user has work waiting, any overrun is deducted from the following
/// slices. Work items never nest.
final class FairRequestScheduler {
    private final class Account {
        var spent = TimeAmount.zero
        /// The user's queued work.
        ///
        /// Each connection has at most one item for its input and one for its response.
        var waiting = CircularBuffer<() -> Void>()
    }

    private static let timeSlice = TimeAmount.milliseconds(2)
    /// The minimum time charged for a work item, because it may cause work that is not measured
    /// here.
    private static let minimumCost = TimeAmount.microseconds(50)
    /// The time that a user without waiting work may spend before the slices are replenished.
    ///
    /// Replenishing in every loop iteration would cost more than many requests do. This much can
    /// therefore be carried over from earlier iterations, and shorten a slice.
    private static let carryLimit = TimeAmount.microseconds(500)
    /// The number of accounts above which the unused ones are removed.
    private static let accountLimit = 16

    private let loop: any EventLoop
    private var accounts: [UInt32: Account] = [:]
    private var isRunning = false
    private var isTurnEnding = false
    private var isNextTurnDue = false

    init(loop: any EventLoop) {
        self.loop = loop
    }

    /// Queues work for a user.
    ///
    /// The work never runs before this call returns.
    func enqueue(for user: UInt32, _ work: @escaping () -> Void) {
        self.account(of: user).waiting.append(work)
        self.scheduleEndOfTurn()
    }

    /// Queues work for a user, and runs it immediately if the user's time slice is not used up.
    func run(for user: UInt32, _ work: @escaping () -> Void) {
        let account = self.account(of: user)
        account.waiting.append(work)
        self.run(account)
        self.scheduleEndOfTurn(ifNeededBy: account)
    }

    /// Runs `work` immediately and charges its time to a user.
    ///
    /// Use it for responses that the handler completes after the request's own work item has
    /// finished.
    func charge(_ user: UInt32, for work: () -> Void) {
        guard !exchange(&self.isRunning, with: true) else { return work() }
        let start = self.loop.now
        work()
        self.isRunning = false
        let account = self.account(of: user)
        account.spent += self.loop.now - start
        self.scheduleEndOfTurn(ifNeededBy: account)
    }

    private func account(of user: UInt32) -> Account {
        if let account = self.accounts[user] { return account }
        let account = Account()
        self.accounts[user] = account
        return account
    }

    private func run(_ account: Account) {
        guard !exchange(&self.isRunning, with: true) else { return }
        while account.spent < Self.timeSlice, let work = account.waiting.popFirst() {
            let start = self.loop.now
            work()
            account.spent += max(self.loop.now - start, Self.minimumCost)
        }
        self.isRunning = false
    }

    private func scheduleEndOfTurn(ifNeededBy account: Account) {
        guard
            account.spent >= Self.carryLimit || !account.waiting.isEmpty
                || self.accounts.count > Self.accountLimit
        else { return }
        self.scheduleEndOfTurn()
    }

    /// Replenishes the time slices after the event loop has handled the socket events of the
    /// current iteration.
    private func scheduleEndOfTurn() {
        guard !exchange(&self.isTurnEnding, with: true) else { return }
        self.loop.assumeIsolated().execute {
            self.isTurnEnding = false
            for (user, account) in self.accounts {
                account.spent = max(.zero, account.spent - Self.timeSlice)
                if account.waiting.isEmpty { self.accounts[user] = nil }
            }
            guard !self.accounts.isEmpty, !exchange(&self.isNextTurnDue, with: true) else { return }
            self.loop.assumeIsolated().scheduleTask(in: TimeAmount(Duration.nextLoopIteration)) {
                self.isNextTurnDue = false
                for account in Array(self.accounts.values) { self.run(account) }
                self.scheduleEndOfTurn()
            }
        }
    }
}
