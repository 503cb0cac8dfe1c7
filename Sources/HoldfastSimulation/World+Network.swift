import HoldfastCore
package import HoldfastNode
import HoldfastPaxos

/// The network, which loses, repeats and delays messages.
extension World {
    /// Sends a message to every host of a name, because nobody can tell a host from its clone.
    ///
    /// A host that took the place of another has an address of its own.
    mutating func send(_ envelope: Envelope, from: Int, to name: HostName) {
        var receivers = self.indices(of: name)
        let addressed = receivers.filter {
            self.hosts[$0].disk.durable.acceptor == envelope.receiver
        }
        if !addressed.isEmpty { receivers = addressed }
        if receivers.isEmpty {
            self.checker.fail(.defect, "\(self.names[from]) writes to a stranger, \(name)")
        }
        for to in receivers { self.send(envelope, from, to, name) }
    }

    private mutating func send(
        _ envelope: Envelope, _ from: Int, _ to: Int, _ name: HostName
    ) {
        self.figures.messages += 1
        if self.figures.messages - self.messagesBefore > Self.stormLimit * self.hosts.count {
            self.checker.fail(.defect, "messages beget messages without end")
        }
        let speaker = Checker.Speaker(
            name: self.hosts[from].name, agentLife: self.hosts[from].agentLife,
            durable: self.hosts[from].disk.durable,
            sessionsTakenIn: self.hosts[from].sessionsTakenIn)
        self.checker.said(envelope.message, by: from, to: to, speaker)
        self.checkSilence(envelope.message, of: from)
        self.notePoll(envelope)
        if case .nack(_, .some) = envelope.message { self.figures.conflicts += 1 }
        switch self.intercept?(envelope, from, to) ?? .pass {
        case .drop:
            self.note(from, "net", "to \(name), dropped: \(envelope.message.summary)")
            return
        case .hold(let span):
            self.note(from, "net", "to \(name), held \(span): \(envelope.message.summary)")
            self.queue.add(.delivered(envelope, from: from, to: to), at: self.now + span)
            return
        case .pass: break
        }
        self.note(from, "net", "to \(name): \(envelope.message.summary)")
        guard !self.isQuiet else {
            self.post(envelope, from, to, delay: .milliseconds(2))
            return
        }
        if self.random.chance(self.plan.loss) {
            self.figures.lost += 1
            self.note(from, "net", "  lost")
            return
        }
        if self.random.chance(self.plan.corruption) { return self.corrupt(envelope, from, to) }
        self.post(envelope, from, to, delay: self.plan.delay)
        if self.random.chance(self.plan.repetition) {
            for _ in 0...self.random.below(3) {
                self.figures.repeated += 1
                self.post(envelope, from, to, delay: self.plan.longDelay / 10)
            }
        }
    }

    private mutating func post(
        _ envelope: Envelope, _ from: Int, _ to: Int, delay most: Duration
    ) {
        var delay = self.random.between(most / 10, most)
        if !self.isQuiet, self.random.chance(self.plan.lateness) {
            self.figures.late += 1
            delay = self.random.upTo(self.plan.longDelay)
        }
        self.queue.add(.delivered(envelope, from: from, to: to), at: self.now + delay)
    }

    mutating func deliver(_ envelope: Envelope, _ from: Int, _ to: Int) {
        guard self.cutUntil[from * self.names.count + to] <= self.now else {
            return self.meetsCut(envelope, from, to)
        }
        self.transcript.mix(UInt64(from * 16 + to))
        // Some messages pass through bytes: one that can't be read back as it was is a defect.
        if self.figures.events % 16 == 0 {
            guard let copy = try? Envelope(bytes: envelope.bytes),
                copy == envelope
            else {
                self.checker.fail(.defect, "not the same as bytes: \(envelope.message.summary)")
                return
            }
        }
        self.noteTold(envelope, from, to)
        self.tell(to, .received(envelope, from: self.names[from]))
    }

    /// Cuts one direction between two hosts, for a while.
    package mutating func cut(_ from: Int, _ to: Int, for span: Duration) {
        let link = from * self.names.count + to
        self.cutUntil[link] = max(self.cutUntil[link], self.now + span)
    }

    /// Cuts a host off from all others, for a while.
    package mutating func isolate(_ host: Int, for span: Duration) {
        self.note(host, "net", "is cut off for \(span)")
        for other in self.names.indices where other != host {
            self.cut(host, other, for: span)
            self.cut(other, host, for: span)
        }
    }

    package mutating func healNetwork() {
        for link in self.cutUntil.indices { self.cutUntil[link] = .zero }
        self.buffers = self.buffers.map { _ in false }
    }

    /// Delivers a message a second time, for a scenario.
    package mutating func replay(_ envelope: Envelope, from: Int, to: Int) {
        self.queue.add(.delivered(envelope, from: from, to: to), at: self.now)
    }
}

extension PeerMessage {
    /// One line for a transcript.
    package var summary: String {
        switch self {
        case .prepare(let attempt, let register, let ballot):
            "prepare \(attempt) \(register) \(ballot)"
        case .promise(let attempt, let accepted, let isCopy):
            "promise \(attempt), \(isCopy ? "copied" : "accepted") "
                + "\(accepted.map { "\($0.ballot)" } ?? "nothing")"
        case .accept(let attempt, let register, let proposal, let next):
            "accept \(attempt) \(register) \(proposal.ballot)\(next ? " and promise the next" : "")"
        case .accepted(let attempt): "accepted \(attempt)"
        case .nack(let attempt, let promised):
            "nack \(attempt), promised \(promised.map { "\($0)" } ?? "to nobody")"
        case .read(let attempt, let register): "read \(attempt) \(register)"
        case .report(let attempt, let accepted, let isCopy):
            "report \(attempt), \(accepted.map { "\($0.ballot)" } ?? "nothing")"
                + (isCopy ? ", copied" : "")
        case .chosen(let register, let accepted): "chosen \(register) \(accepted.ballot)"
        case .digest: "digest"
        case .inventory(_, let known, let isAnswer):
            "inventory of \(known.count)\(isAnswer ? ", an answer" : "")"
        case .heartbeat(let beat):
            "heartbeat \(beat.epoch) \(beat.agentNumber).\(beat.sequence)"
        case .heartbeatAcknowledged(let agent, let sequence, _): "heard \(agent).\(sequence)"
        case .heartbeatRefused(let epoch): "refused heartbeat \(epoch)"
        case .probe(let sequence): "probe \(sequence)"
        case .probeAnswered(let sequence): "probe answered \(sequence)"
        case .wouldClose(let attempt, let session): "would close \(attempt) \(session)"
        case .wouldCloseAnswer(let attempt, let isYes):
            "would \(isYes ? "" : "not ")close \(attempt)"
        case .forward(let attempt, let key, _, let above, let through):
            "forward \(attempt) \(key) in \(above)...\(through)"
        case .forwarded(let attempt, _): "forwarded \(attempt)"
        case .forwardEntry(let attempt, let entry, _, let above, let through):
            "forward \(attempt) \(entry) in \(above)...\(through)"
        case .wouldExpire(let attempt, let entry, let token):
            "would expire \(attempt) \(entry) #\(token)"
        case .wouldExpireAnswer(let attempt, let isYes):
            "would \(isYes ? "" : "not ")expire \(attempt)"
        case .whichKeys(let attempt, let last):
            "which keys \(attempt) after \(last?.text ?? "none")"
        case .keys(let attempt, let keys, let isEnd):
            "\(keys.count) keys \(attempt)\(isEnd ? ", the last" : "")"
        case .forgetful: "forgetful"
        case .offered(let key, let accepted, _): "offered \(key) \(accepted.ballot)"
        case .whatIsKnown(let attempt, let ofAll, _):
            "what is known \(attempt)\(ofAll ? " of all" : "")"
        case .known(let attempt, let rows, let next):
            "\(rows.count) known \(attempt)\(next == nil ? ", the last" : "")"
        case .whichBallots(let attempt, let last):
            "which ballots \(attempt) after \(last?.description ?? "none")"
        case .ballots(let attempt, let ballots, let isEnd):
            "\(ballots.count) ballots \(attempt)\(isEnd ? ", the last" : "")"
        case .breakLock(let key, let token): "break lock \(key) #\(token)"
        case .configuration(let configuration): "configuration \(configuration.version)"
        case .copyAhead(let attempt): "copy ahead \(attempt)"
        case .isAhead(let attempt, let isAhead): "\(isAhead ? "" : "not ")ahead \(attempt)"
        case .fetch(let attempt, _, let since, let last):
            "fetch \(attempt) since \(since) after \(last?.description ?? "none")"
        case .rows(let attempt, _, let serving, let page):
            "\(page.rows.count) rows \(attempt) of version \(serving)"
                + (page.last == nil ? ", the last" : "")
        case .wentOn(let version, let base): "went on to \(version) above \(base)"
        case .removed: "removed"
        case .forget(let registers): "forget \(registers.count) registers"
        case .replica(.update(let update)):
            "replica update \(update.attempt): \(update.rows.count) rows"
                + (update.scan.map { ", \($0.rows.count) scanned" } ?? "")
        case .replica(.collected(let attempt, _, let page)):
            "\(page.rows.count) rows collected \(attempt)"
        case .replica(let message): "replica: \(message)"
        case .relay: "relay"
        case .snapshot(let message): "snapshot: \(message)"
        case .recall(let attempt): "recall \(attempt)"
        case .recalled(let attempt): "recalled \(attempt)"
        case .clock(let wall, _, _): "clock \(wall.milliseconds)"
        }
    }
}
