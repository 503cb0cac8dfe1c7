package import HoldfastCore
package import HoldfastPaxos

/// One host that gives short numbers together with those that it sees.
///
/// It finds out whom it sees and forms views; what a view is, `SequenceMember` knows.
package struct SequenceHost: Sendable {
    /// Numbers that one request may ask for.
    package static let countLimit = 4096
    /// Renumberings in one answer.
    package static let renumberingLimit = 1000
    package static let sequenceLimit = 4096
    /// Readers of one sequence whose places a host remembers.
    package static let readerLimit = 256
    /// The longest that a request waits for its numbers.
    package static let timeout: Duration = .seconds(10)

    /// The time between two hellos.
    static let interval: Duration = .milliseconds(120)
    /// Beats without any progress after which a view that is being formed is given up.
    private static let formingTimeout = 32
    /// Numbers after which a view is formed anew, so that their owners can forget them (N8).
    private static let viewLimit: UInt64 = 1 << 20

    private let host: HostName
    private var member: SequenceMember
    private var sight: Sight
    private var nextBeat: Int64
    /// Whether the others were a cluster before this host.
    private var hasJoined = false
    /// Whom it follows, as it has told the others.
    private var leader: HostName?
    private var lastHello: UInt64 = 0
    /// Whether the others were told something out of turn since the last beat.
    private var hasSpoken = false
    /// For how many beats it has led and seen hosts that follow another one.
    private var strangeBeats: UInt64 = 0
    /// Who would be in the view, as of the last beat.
    private var lastFollowers: [HostName] = []
    private var disk = DiskHealth()

    /// Begins with what its store holds; `randomness` is seeded anew at each start.
    package init(host: HostName, memory: SequenceMemory, randomness: Randomness, now: Now) {
        var randomness = randomness
        let life = randomness.next()
        self.host = host
        self.member = SequenceMember(
            host: host, memory: memory, life: life, newDisk: randomness.next())
        self.sight = Sight(host: host, life: life, firstBeat: randomness.next() >> 2)
        self.nextBeat = now.moment.monotonic
    }

    /// Takes one event and says what to do about it.
    ///
    /// - Parameters:
    ///   - event: What happened.
    ///   - now: Not before the one of the event before it.
    /// - Returns: What to do, in this order.
    package mutating func receive(_ event: SequenceEvent, at now: Now) -> [SequenceEffect] {
        self.member.wallTime = now.wall
        var effects: [SequenceEffect] = []
        switch event {
        case .members(let members, let hasJoined):
            self.hasJoined = hasJoined
            let sorted = Set(members).sorted()
            guard sorted != self.sight.members else { break }
            self.sight.members = sorted
            self.nextBeat = now.moment.monotonic
        case .received(let bytes, let host):
            guard host != self.host, self.sight.members.contains(host),
                let message = try? SequenceMessage(bytes: bytes)
            else { return [] }
            self.receive(message, from: host, &effects)
            if self.strangeBeats > 0, !self.sight.hasStrangers {
                self.strangeBeats = 0
                self.considerView(at: now)
            }
        case .wrote(let number):
            self.member.wrote(through: number)
            self.disk.wrote(through: number, at: self.sight.beat)
        case .writeFailed(let number):
            guard self.member.writeFailed(through: number) else { break }
            self.disk.failed(at: self.sight.beat)
            self.leader = nil
        case .requested(let id, let request): self.take(id, request, at: now)
        case .woke: break
        }
        if !self.sight.members.isEmpty, now.moment.monotonic >= self.nextBeat {
            self.beat(at: now, &effects)
        }
        return effects + self.member.takeEffects()
    }

    /// How long until `.woke` is due; `nil`: not before another event.
    package func nextWakeUp(after now: Now) -> Duration? {
        guard !self.sight.members.isEmpty else { return nil }
        return .nanoseconds(max(0, self.nextBeat - now.moment.monotonic))
    }

    /// The hosts that agree on numbers with this one now, and under which ballot; `nil`: that is
    /// being found out.
    package var openView: (ballot: Ballot, hosts: [HostName])? {
        self.member.openView
    }

    // MARK: Whom it sees

    private mutating func receive(
        _ message: SequenceMessage, from host: HostName, _ effects: inout [SequenceEffect]
    ) {
        switch message {
        case .hello(let hello):
            self.sight.hear(hello, from: host)
            self.choose(&effects)
            if let opened = hello.opened { self.member.receive(.opened(opened), from: host) }
        case .prepare(let view, _):
            // N11: of a view that is said to be whole and lacks somebody, it is no part.
            if view.isWhole, !Set(view.hosts).isSuperset(of: self.sight.members) { return }
            // Whoever it doesn't follow would only end the view that it is in.
            if self.leader == host { self.member.receive(message, from: host) }
        case .promised, .install, .installed, .opened, .ask, .grant, .owns, .given, .kept, .done:
            if !self.disk.hasFailed { self.member.receive(message, from: host) }
        }
    }

    /// Decides whom to follow, and tells the others at once if that has changed.
    private mutating func choose(_ effects: inout [SequenceEffect]) {
        let leader = self.isAble ? self.sight.leader : nil
        guard leader != self.leader else { return }
        self.leader = leader
        guard !self.hasSpoken else { return }
        self.hasSpoken = true
        self.greet(&effects)
    }

    /// Whether it can promise anything in time (N10).
    ///
    /// With a slow disk it may be alone: nobody waits for it.
    private var isAble: Bool {
        // mutant n10DiskAnswers: true
        !self.disk.hasFailed && (self.disk.isWell || self.sight.visible.isEmpty)
    }

    private mutating func greet(_ effects: inout [SequenceEffect]) {
        let leading = self.member.leading
        self.lastHello += 1
        let hello = Hello(
            life: self.sight.life, number: self.lastHello, beat: self.sight.beat,
            members: self.sight.membersHash, echoes: self.sight.echoes,
            leader: self.leader, promised: self.member.ledger.promised,
            opened: leading?.isOpen == true ? leading?.view.ballot : nil)
        let bytes = SequenceMessage.hello(hello).bytes
        for host in self.sight.members where host != self.host {
            effects.append(.send(bytes, to: host))
        }
    }

    private mutating func beat(at now: Now, _ effects: inout [SequenceEffect]) {
        // However late it is: those that were missed are not made up for.
        self.nextBeat = now.moment.monotonic + Self.interval.wholeNanoseconds
        self.sight.nextBeat()
        self.hasSpoken = false
        if self.disk.watch(self.member.pendingWrite, at: self.sight.beat) {
            self.disk.tries(self.member.tryDisk(), at: self.sight.beat)
        }
        self.choose(&effects)
        let isAwaiting = self.leader == self.host && self.sight.hasStrangers
        self.strangeBeats = isAwaiting ? self.strangeBeats + 1 : 0
        if !self.hasSpoken { self.greet(&effects) }
        self.considerView(at: now)
        self.member.repeatAsLeader()
        self.member.repeatAsOwner()
        self.member.failRequests(
            since: now.moment.monotonic - Self.timeout.wholeNanoseconds)
    }

    /// Forms a view if it leads and the hosts that follow it are not those of its view.
    private mutating func considerView(at now: Now) {
        guard self.leader == self.host else { return }
        let followers = self.sight.followers
        defer { self.lastFollowers = followers }
        let isWhole = self.sight.isWhole(followers)
        // N11: whole views may have settled numbers without this host.
        let isKnown =
            !self.hasJoined || isWhole || self.member.ledger.promised != nil
            || followers.contains { self.sight.peers[$0]?.promised != nil }
        guard isKnown else { return }
        if let leading = self.member.leading, !self.isBroken(leading) {
            let isOld = leading.given > Self.viewLimit || isWhole && !leading.view.isWhole
            guard followers != leading.view.hosts || isOld else { return }
            // Others may be about to come, too.
            let grows = Set(followers).isSuperset(of: leading.view.hosts)
            guard !grows || isWhole || followers == self.lastFollowers else { return }
        }
        // N9: alone it would be given what they are given, though they see each other. If they stay
        // with another one, that is since they don't see the same hosts.
        // mutant n9WaitsForOthers: false
        let waits = self.sight.hasStrangers && self.strangeBeats <= Sight.timeout
        guard !waits else { return }
        // By the clock, so that a host whose disk was lost has no lower ballots than before.
        let time = UInt64(max(0, min(now.wall.milliseconds, 1 << 50)))
        self.member.form(
            followers, isWhole: isWhole, counter: max(time, self.sight.highestCounter + 1))
    }

    /// Whether a host has left the view, by a restart or for another one.
    private func isBroken(_ leading: Leading) -> Bool {
        guard self.member.view?.ballot == leading.view.ballot else { return true }
        // A host that died after its promise was written and before it was sent never says it.
        let isStuck = !leading.isOpen && leading.age > Self.formingTimeout
        if isStuck, leading.view.hosts.count > 1 { return true }
        return leading.view.hosts.contains { host in
            guard let peer = self.sight.peers[host] else { return false }
            if let life = leading.lives[host], life != peer.life { return true }
            return peer.promised ?? NumberMap.settled > leading.view.ballot
        }
    }

    // MARK: Requests

    private mutating func take(_ id: UInt64, _ request: SequenceRequest, at now: Now) {
        if let failure = self.refusal(of: request) {
            return self.member.answer(id, .failure(failure))
        }
        let time = now.moment.monotonic
        switch request {
        case .next(let name, let count):
            self.member.request(id, next: name, count: count, at: time)
        case .mine(let name): self.member.requestMine(id, name, at: time)
        case .acknowledge(let name, let reader, let position):
            self.member.acknowledge(id, name, reader, through: position)
        case .info(let name): self.member.answer(id, self.member.summaries(of: name))
        case .map(let name, let number):
            self.member.answer(id, self.member.successor(of: number, in: name))
        case .renumberings(let name, let reader, let position):
            self.member.answer(id, self.member.renumberings(name, reader, after: position))
        }
    }

    /// Why nothing can be given now, or ever.
    private func refusal(of request: SequenceRequest) -> SequenceFailure? {
        let name: SequenceName
        switch request {
        case .next(let wanted, let count):
            guard (1...Self.countLimit).contains(count) else { return .badCount }
            name = wanted
        case .mine(let wanted):
            if self.member.ledger.sequences[wanted]?.mine?.isKnown == true { return nil }
            name = wanted
        case .acknowledge: return self.disk.hasFailed ? .notWritten : nil
        case .info, .map, .renumberings: return nil
        }
        guard !self.sight.members.isEmpty else { return .noMembers }
        guard !self.disk.hasFailed else { return .notWritten }
        let sequences = self.member.ledger.sequences
        return sequences[name] == nil && sequences.count >= Self.sequenceLimit ? .tooMany : nil
    }
}
