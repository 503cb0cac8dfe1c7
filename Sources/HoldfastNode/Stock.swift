import HoldfastCore
import HoldfastPaxos

/// What this host doesn't know for certain of the records that there are, and how it finds out.
struct Stock: Sendable {
    /// A page that no majority has answered is asked for again after this.
    private static let retry = Duration.milliseconds(300)
    /// After so many rounds without an answer, the other hosts are taken for a version that can't
    /// answer.
    private static let rounds = 10
    /// The least time between two comparisons, where there are too many registers for the digests.
    private static let interval = Duration.seconds(60)
    /// While so many wait to be read, no more are looked for.
    private static let unlearnedLimit = 4096
    /// A record that is missing here is given this long to come by itself.
    private static let missingDelay = Duration.seconds(1)

    private let host: HostName
    /// Registers whose accepted record isn't known to be chosen, by when to read them.
    private var unlearned = TimerQueue<RegisterID>()
    /// Registers whose chosen record is newer than the accepted one, by when to repair them (P11).
    private var missing = TimerQueue<RegisterID>()
    private var taking: Stocktaking?
    /// When the last stocktaking began, on the monotonic clock.
    private var lastTaken: Int64 = 0

    init(host: HostName) { self.host = host }

    // MARK: Stocktaking (P8)

    var isTaking: Bool { self.taking != nil }

    /// Whether a stocktaking was begun, and none is under way.
    var wasTaken: Bool { self.taking == nil && self.lastTaken > 0 }

    /// Whether the last stocktaking is long enough ago for another.
    func isOld(at now: Moment) -> Bool {
        self.taking == nil && now.monotonic - self.lastTaken > Self.interval.wholeNanoseconds
    }

    mutating func begin(
        pause: Duration, _ configuration: ClusterConfiguration?, _ outbox: inout Outbox
    ) {
        self.lastTaken = outbox.now.moment.monotonic
        self.taking = Stocktaking(attempt: outbox.nextNumber(), last: nil, pause: pause)
        self.ask(configuration, &outbox)
    }

    mutating func abandon() { self.taking = nil }

    private mutating func ask(_ configuration: ClusterConfiguration?, _ outbox: inout Outbox) {
        self.taking?.rounds += 1
        guard let taking = self.taking else { return }
        outbox.setTimer(.stocktaking, after: Self.retry)
        for voter in configuration?.voters ?? []
        where taking.pages[voter.host] == nil && (!taking.isAlone || voter.host == self.host) {
            outbox.send(.whichBallots(attempt: taking.attempt, after: taking.last), to: voter.host)
        }
    }

    /// Takes what a voter has accepted.
    ///
    /// - Returns: Whether enough have answered for `turnPage`.
    mutating func take(
        _ page: Stocktaking.Page, for attempt: UInt64, of host: HostName, majority: Int
    ) -> Bool {
        guard self.taking?.attempt == attempt, page.isEnd || !page.ballots.isEmpty else {
            return false
        }
        self.taking?.pages[host] = page
        return self.hasEnoughPages(majority)
    }

    /// Asks once more where no majority has answered yet.
    ///
    /// - Parameters:
    ///   - configuration: Who votes.
    ///   - mayBeAlone: Whether the own disk may tell what there is, should the others never answer.
    ///   - outbox: Takes the questions.
    /// - Returns: Whether enough have answered for `turnPage`.
    mutating func askAgain(
        _ configuration: ClusterConfiguration, mayBeAlone: Bool, _ outbox: inout Outbox
    ) -> Bool {
        guard let rounds = self.taking?.rounds else { return false }
        if rounds >= Self.rounds, mayBeAlone { self.taking?.isAlone = true }
        if self.hasEnoughPages(configuration.majority) { return true }
        self.ask(configuration, &outbox)
        return false
    }

    private func hasEnoughPages(_ majority: Int) -> Bool {
        guard let taking = self.taking else { return false }
        return taking.isAlone ? taking.pages[self.host] != nil : taking.pages.count >= majority
    }

    /// Ends the present page, unless too much waits to be read.
    ///
    /// - Returns: The ballots of its registers, and the pause before the next page, if there is one.
    mutating func turnPage(
        _ outbox: inout Outbox
    ) -> (registers: OrderedMap<RegisterID, [HeldBallot]>, pause: Duration?)? {
        guard var taking = self.taking else { return nil }
        guard self.unlearned.count < Self.unlearnedLimit else {
            outbox.setTimer(.stocktaking, after: Self.retry)
            return nil
        }
        let (registers, reach) = taking.tally()
        taking.attempt = outbox.nextNumber()
        taking.last = reach
        taking.pages = [:]
        taking.rounds = 0
        self.taking = reach == nil ? nil : taking
        return (registers, self.taking?.pause)
    }

    // MARK: What is to be read

    mutating func read(_ register: RegisterID, due: Int64) {
        self.unlearned.set(register, due: due)
    }

    func isToBeRead(_ register: RegisterID) -> Bool { self.unlearned.due(register) != nil }

    mutating func cancelRead(of register: RegisterID) { self.unlearned.cancel(register) }

    /// The next register whose read is due; it is due once more at `again`, unless it is learned.
    mutating func nextRead(at now: Moment, again: Int64) -> RegisterID? {
        guard let register = self.unlearned.pop(at: now.monotonic) else { return nil }
        self.unlearned.set(register, due: again)
        return register
    }

    // MARK: What is to be repaired (P11)

    var hasMissing: Bool { self.missing.count > 0 }

    /// Notes that the own disk lacks the chosen record of a register.
    ///
    /// The record may be on its way; and where changes never end, the next one brings a newer record.
    mutating func noteMissing(_ register: RegisterID, _ outbox: inout Outbox) {
        self.missing.set(register, due: outbox.deadline(after: Self.missingDelay))
        if !outbox.timers.isSet(.repair) { outbox.setTimer(.repair, after: Self.missingDelay) }
    }

    mutating func nextMissing(at now: Moment) -> RegisterID? { self.missing.pop(at: now.monotonic) }

    /// Neither reads nor repairs a register that was swept.
    mutating func forget(_ register: RegisterID) {
        self.unlearned.cancel(register)
        self.missing.cancel(register)
    }
}
