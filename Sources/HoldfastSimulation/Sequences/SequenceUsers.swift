import HoldfastCore
import HoldfastPaxos
import HoldfastSequences

/// What users and programs of a world of sequences asked and were told.
///
/// They outlive their agents.
struct SequenceUsers: Sendable {
    struct Question: Sendable {
        var host: Int
        var name: SequenceName
        var request: SequenceRequest
        var asked: VirtualTime
    }

    /// What programs on one host know of one sequence.
    struct Program: Sendable {
        /// Numbers that they were told, also in place of others.
        var numbers: Set<UInt64> = []
        var replaced: [UInt64: UInt64] = [:]
        var mine: UInt64?
    }

    let names: [SequenceName]
    var open: [UInt64: Question] = [:]
    var lastQuestion: UInt64 = 0
    var programs: [[SequenceName: Program]]
    /// Numbers whose owner has lost its disk.
    private(set) var forgotten: [SequenceName: Set<UInt64>] = [:]
    private(set) var hasForgotten: Set<Int> = []

    init(hostCount: Int, sequenceCount: Int) {
        self.names = (0..<sequenceCount).compactMap { try? SequenceName("s\($0)") }
        self.programs = Array(repeating: [:], count: hostCount)
    }

    /// Questions to a process that died are never answered.
    mutating func died(_ host: Int) { self.open = self.open.filter { $0.value.host != host } }

    /// With its disk a host forgets what it owned, and its programs begin anew.
    mutating func forget(_ host: Int, _ disk: SimulatedSequenceDisk) {
        self.hasForgotten.insert(host)
        self.programs[host] = [:]
        for (name, numbers) in disk.owned { self.forgotten[name, default: []].formUnion(numbers) }
    }
}

extension SequenceWorld {
    private static let reader = SequenceReader("program")

    /// The longest that a host that is alone may take to answer.
    private static let loneLimit: Duration = .milliseconds(1200)

    mutating func use(_ host: Int) {
        guard !self.isOver else { return }
        self.queue.add(.use(host), at: self.now + self.random.upTo(self.settings.thinking * 2))
        self.checkWaiting(of: host)
        let name = self.random.pick(self.users.names)
        let number = UInt64(1 + self.random.below(20))
        let count = 1 + self.random.below(self.settings.mostNumbers)
        let kind = self.random.below(20)
        guard self.hosts[host].core != nil else { return }
        switch kind {
        case 0: self.ask(host, name, .mine(name))
        case 1: self.ask(host, name, .info(nil))
        case 2: self.ask(host, name, .map(name, number))
        default: self.ask(host, name, .next(name, count: count))
        }
    }

    mutating func ask(_ host: Int, _ name: SequenceName, _ request: SequenceRequest) {
        guard self.hosts[host].core != nil else { return }
        self.users.lastQuestion += 1
        self.users.open[self.users.lastQuestion] = SequenceUsers.Question(
            host: host, name: name, request: request, asked: self.now)
        self.step(host, .requested(self.users.lastQuestion, request))
    }

    mutating func readRenumberings(_ host: Int, _ name: SequenceName) {
        self.queue.add(.read(host, name), at: self.now)
    }

    /// Programs ask for what they may have missed.
    mutating func readAll(on host: Int) {
        for name in self.users.names { self.readRenumberings(host, name) }
    }

    mutating func read(_ host: Int, _ name: SequenceName) {
        self.ask(host, name, .renumberings(name, reader: Self.reader, after: nil))
    }

    // MARK: Answers

    mutating func answered(
        _ id: UInt64, _ result: Result<SequenceAnswer, SequenceFailure>, by host: Int
    ) {
        guard let question = self.users.open.removeValue(forKey: id), question.host == host else {
            return self.fail(.defect, "question \(id) was answered twice, or never asked")
        }
        self.note(host, "user", SequenceText.of(question.request, result))
        guard case .success(let answer) = result else { return self.count(\.refusals) }
        self.count(\.answers)
        switch answer {
        case .numbers(let ranges):
            self.measureLoneAnswer(to: question, by: host)
            for range in ranges { self.told(range, of: question.name, to: host) }
        case .number(let number):
            if case .mine = question.request { self.toldMine(number, question.name, to: host) }
        case .renumberings(let list): self.heard(list, of: question.name, by: host)
        case .summaries, .acknowledged: break
        }
    }

    /// Users on a host learn numbers.
    private mutating func told(
        _ range: ClosedRange<UInt64>, of name: SequenceName, to host: Int
    ) {
        self.count(\.numbers, range.count)
        for number in range
        where self.users.programs[host][name, default: .init()].numbers.insert(number).inserted
            == false
        {
            self.fail(.givenOnce, "\(number) of \(name) was given twice on one host")
        }
        guard let view = self.hosts[host].core?.openView else { return }
        let others = self.hosts.indices.filter { other in
            view.hosts.contains(self.hosts[other].name)
                && !self.users.hasForgotten.contains(other)
        }
        for number in range { self.checkTold(number, of: name, to: host, others) }
        // N9. Hosts that are down in turns have never seen each other, though no link is cut.
        guard self.settings.partsNobody, !self.wasCut, !self.deathsOverlap else { return }
        for other in self.hosts.indices where other != host {
            guard let number = range.first(where: { self.uses($0, of: name, other) }) else {
                continue
            }
            self.fail(
                .givenOnce,
                "\(number) of \(name) is already \(self.hosts[other].name)'s, and nothing has "
                    + "happened but one restart")
        }
    }

    /// Whether programs of a host were told a number, and it knows of no other owner.
    private func uses(_ number: UInt64, of name: SequenceName, _ host: Int) -> Bool {
        self.users.programs[host][name]?.numbers.contains(number) == true
            && self.hosts[host].disk.lost[name]?.contains(number) != true
    }

    private mutating func checkTold(
        _ number: UInt64, of name: SequenceName, to host: Int, _ others: [Int]
    ) {
        let view = self.hosts[host].core?.openView?.ballot
        var ballots: Set<Ballot> = []
        for other in others {
            let disk = self.hosts[other].disk
            guard let ballot = disk.ballot(of: number, in: name) else {
                return self.fail(
                    .keptBeforeAnswered,
                    "\(number) of \(name) was told, and \(self.hosts[other].name) in the same view "
                        + "has not written it down")
            }
            // Settled numbers have none any more; and who has left the view hears of other ones.
            if ballot.counter > 0, self.hosts[other].core?.openView?.ballot == view {
                ballots.insert(ballot)
            }
            if other != host, self.uses(number, of: name, other) {
                self.fail(
                    .givenOnce,
                    "\(number) of \(name) is already \(self.hosts[other].name)'s in the same view")
            }
        }
        if ballots.count > 1 {
            self.fail(
                .givenOnce,
                "\(number) of \(name) was given twice, as a host of the view has known")
        }
    }

    private mutating func toldMine(_ number: UInt64, _ name: SequenceName, to host: Int) {
        var program = self.users.programs[host][name, default: .init()]
        if let mine = program.mine, mine != number {
            let now = self.now(mine, of: name, on: host)
            if now != number {
                self.fail(
                    .oneOwner,
                    "\(self.hosts[host].name)'s own number of \(name) was \(mine), which is "
                        + "\(now ?? 0) now, and it was told \(number)")
            }
        }
        program.mine = number
        self.users.programs[host][name] = program
        if !program.numbers.contains(number) { self.told(number...number, of: name, to: host) }
    }

    /// What a host says that has become of a number.
    private func now(_ number: UInt64, of name: SequenceName, on host: Int) -> UInt64? {
        guard var core = self.hosts[host].core else { return nil }
        for effect in core.receive(.requested(0, .map(name, number)), at: self.clock()) {
            if case .answer(0, .success(.number(let now))) = effect { return now }
        }
        return nil
    }

    private mutating func heard(
        _ list: [Renumbering], of name: SequenceName, by host: Int
    ) {
        for renumbering in list {
            let before = self.users.programs[host][name, default: .init()]
                .replaced.updateValue(renumbering.new, forKey: renumbering.old)
            if let before, before != renumbering.new {
                self.fail(
                    .oneOwner,
                    "\(renumbering.old) of \(name) became \(before), and then \(renumbering.new)")
            }
            guard before == nil else { continue }
            self.count(\.renumberings)
            // It may be known already as the host's own, or be about to be replaced, too.
            let isLost = self.hosts[host].disk.lost[name]?.contains(renumbering.new) == true
            if isLost {
                self.users.programs[host][name]?.numbers.insert(renumbering.new)
            } else if self.users.programs[host][name]?.numbers.contains(renumbering.new) != true {
                self.told(renumbering.new...renumbering.new, of: name, to: host)
            }
        }
        // Programs forget to acknowledge, or die before they do.
        guard let last = list.last, self.isOver || self.random.chance(0.7) else { return }
        let position = last.position
        self.queue.add(.acknowledge(host, name, position), at: self.now)
    }

    mutating func acknowledge(_ host: Int, _ name: SequenceName, _ position: UInt64) {
        self.ask(host, name, .acknowledge(name, reader: Self.reader, through: position))
        // A disk that takes nothing would be asked at once again.
        self.queue.add(.read(host, name), at: self.now + .milliseconds(10))
    }

    // MARK: Hosts that are alone

    private mutating func measureLoneAnswer(to question: SequenceUsers.Question, by host: Int) {
        guard let since = self.aloneSince[host] else { return }
        let wait = self.now - max(since, question.asked)
        self.worstLoneAnswer(wait)
        if wait > Self.loneLimit {
            self.fail(.partitionAnswers, "\(self.hosts[host].name) is alone and took \(wait)")
        }
    }

    /// The longest that any host may take once nothing has changed any more.
    ///
    /// Where many messages are lost or late, any number of tries may fail in a row: a request is then
    /// refused in time.
    private var limit: Duration {
        self.settings.loss + self.settings.lateness < 0.05
            ? .seconds(5) : SequenceHost.timeout + .seconds(1)
    }

    private mutating func checkWaiting(of host: Int) {
        let isWell = self.hosts.allSatisfy { self.now >= $0.disk.troubledUntil }
        for question in self.users.open.values where question.host == host && isWell {
            let wait = self.now - max(self.disturbed, question.asked)
            guard wait > self.limit else { continue }
            let name = self.hosts[host].name
            self.fail(.partitionAnswers, "\(name) answers nothing, and nobody knows why")
        }
        guard let since = self.aloneSince[host] else { return }
        for question in self.users.open.values.filter({ $0.host == host })
        where self.now - max(since, question.asked) > Self.loneLimit {
            self.fail(.partitionAnswers, "\(self.hosts[host].name) is alone and answers nothing")
        }
    }

    // MARK: The end

    /// What is still to be done, long after the last fault.
    var disorder: (rule: Violation.Rule, text: String)? {
        for (index, host) in self.hosts.enumerated() {
            guard let view = host.core?.openView, view.hosts.count == self.hosts.count else {
                return (.partitionAnswers, "\(host.name) is in no view of all hosts")
            }
            if let question = self.users.open.values.first(where: { $0.host == index }) {
                return (.partitionAnswers, "\(host.name) doesn't answer \(question.request)")
            }
            if !host.disk.losing.isEmpty {
                return (.oneOwner, "\(host.name) doesn't replace its duplicates")
            }
            for name in self.users.names {
                guard let program = self.users.programs[index][name],
                    let number = host.disk.lost[name]?.intersection(program.numbers)
                        .filter({ program.replaced[$0] == nil }).min()
                else { continue }
                return (
                    .ownerIsTold,
                    "\(host.name) was never told that \(number) of \(name) isn't its own"
                )
            }
            if host.disk.shared != self.hosts[0].disk.shared {
                return (.mapsAreEqual, "\(host.name) and \(self.hosts[0].name) differ")
            }
        }
        return nil
    }

    /// Judges who has which number in the end.
    mutating func judgeEnd() {
        let wasAway = self.wasCut || self.figures.restarts > 0
        if self.settings.partsNobody, !wasAway, self.figures.renumberings > 0 {
            self.fail(
                .givenOnce, "hosts that always saw each other were given one number")
        }
        for name in self.users.names {
            var owners: [UInt64: Int] = [:]
            for host in self.hosts {
                for number in host.disk.owned[name] ?? [] {
                    let isLost = host.disk.lost[name]?.contains(number) == true
                    owners[number, default: 0] += isLost ? 0 : 1
                }
            }
            for (number, count) in owners.sorted(by: { $0.key < $1.key }) where count != 1 {
                if count == 0, self.users.forgotten[name]?.contains(number) == true { continue }
                self.fail(.oneOwner, "\(number) of \(name) has \(count) owners in the end")
            }
            for (index, host) in self.hosts.enumerated() {
                guard let program = self.users.programs[index][name] else { continue }
                for number in program.numbers.sorted()
                where program.replaced[number] != nil
                    && host.disk.lost[name]?.contains(number) != true
                {
                    self.fail(.oneOwner, "\(number) of \(name) was replaced without need")
                }
            }
        }
    }
}
