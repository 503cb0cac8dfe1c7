import HoldfastCore
package import HoldfastNode
import HoldfastPaxos

/// The simulated network, which loses, duplicates and delays messages.
extension Simulation {
    /// Sends a message to every host with the given name, because peers cannot distinguish a host
    /// from its clone.
    ///
    /// A host that has replaced another has its own address.
    mutating func send(_ envelope: Envelope, from: Int, to name: HostName) {
        guard self.connections == nil else {
            guard let to = self.connect(from, to: name) else { return }
            self.recordFrame(from: from, to: to)
            return self.send(envelope, from, to, name)
        }
        var receivers = self.indices(of: name)
        let addressed = receivers.filter {
            self.hosts[$0].disk.durable.acceptor == envelope.receiver
        }
        if !addressed.isEmpty { receivers = addressed }
        if receivers.isEmpty {
            self.checker.fail(.defect, "\(self.names[from]) sends to unknown host \(name)")
        }
        for to in receivers { self.send(envelope, from, to, name) }
    }

    private mutating func send(
        _ envelope: Envelope, _ from: Int, _ to: Int, _ name: HostName
    ) {
        self.statistics.messages += 1
        if self.statistics.messages - self.messagesBeforeTick > Self.messageLimitPerTick
            * self.hosts.count
        {
            self.checker.fail(.defect, "the hosts are in an endless message loop")
        }
        let sender = InvariantChecker.SenderState(
            name: self.hosts[from].name, agentIncarnation: self.hosts[from].agentIncarnation,
            durable: self.hasExternalStore ? self.store.committed : self.hosts[from].disk.durable,
            // An acknowledgment that waited for a commit is checked against its heartbeat's arrival.
            acceptedSessions: self.hasExternalStore ? [:] : self.hosts[from].effectiveSessions)
        for message in envelope.messages {
            self.checker.checkMessage(message, by: from, to: to, sender)
            self.checkSilence(message, of: from)
            if self.observesState,
                let (register, ballot) = self.checker.promise(in: message, to: to)
            {
                self.hosts[from].voterObserver.didSendPromise(ballot, for: register)
            }
            if self.hasExternalStore { self.checkRenewal(message, by: from, to: name) }
            if case .nack(_, .some) = message { self.statistics.conflicts += 1 }
        }
        self.recordReplicaPoll(envelope)
        let envelope = self.applyIntercept(envelope, from, to, name)
        guard !envelope.messages.isEmpty else { return }
        for message in envelope.messages { self.log(from, "net", "to \(name): \(message.summary)") }
        guard !self.haveFaultsEnded else {
            self.scheduleDelivery(envelope, from, to, delay: .milliseconds(2))
            return
        }
        if self.random.chance(self.plan.loss) {
            self.statistics.lostMessages += 1
            self.log(from, "net", "  lost")
            return
        }
        if self.random.chance(self.plan.corruption) { return self.corrupt(envelope, from, to) }
        self.scheduleDelivery(envelope, from, to, delay: self.plan.delay)
        if self.random.chance(self.plan.duplication) {
            for _ in 0...self.random.below(3) {
                self.statistics.duplicatedMessages += 1
                self.scheduleDelivery(envelope, from, to, delay: self.plan.longDelay / 10)
            }
        }
    }

    /// Passes each message to the `intercept` hook, and returns the envelope with those that pass.
    private mutating func applyIntercept(
        _ envelope: Envelope, _ from: Int, _ to: Int, _ name: HostName
    ) -> Envelope {
        guard let intercept = self.intercept else { return envelope }
        var passed = envelope
        passed.messages = []
        for message in envelope.messages {
            var single = envelope
            single.messages = [message]
            switch intercept(single, from, to) {
            case .drop: self.log(from, "net", "to \(name), dropped: \(message.summary)")
            case .hold(let duration):
                self.log(from, "net", "to \(name), held \(duration): \(message.summary)")
                self.queue.add(.delivered(single, from: from, to: to), at: self.now + duration)
            case .pass: passed.messages.append(message)
            }
        }
        return passed
    }

    private mutating func scheduleDelivery(
        _ envelope: Envelope, _ from: Int, _ to: Int, delay maximum: Duration
    ) {
        if case .removed = envelope.messages[0], self.hosts[to].disk.durable.configuration != nil {
            self.hosts[to].notifiedDirectory = self.hosts[to].disk.durable.acceptor
        }
        // A link without faults keeps the order of its messages, as TCP does.
        let isOrdered = !self.haveFaultsEnded && self.plan.distance > .zero && self.plan.loss == 0
        var delay = isOrdered ? .zero : self.random.between(maximum / 10, maximum)
        if !self.haveFaultsEnded, self.plan.distance > .zero {
            guard let transit = self.transmit(envelope, from, to) else { return }
            delay += transit
        }
        if !self.haveFaultsEnded, self.random.chance(self.plan.longDelays) {
            self.statistics.delayedMessages += 1
            delay = self.random.duration(upTo: self.plan.longDelay)
        }
        self.queue.add(.delivered(envelope, from: from, to: to), at: self.now + delay)
    }

    mutating func deliver(_ envelope: Envelope, _ from: Int, _ to: Int) {
        // A connection is bound to the key of one data directory, so its successor gets no late notice.
        if case .removed = envelope.messages[0],
            self.hosts[to].notifiedDirectory != self.hosts[to].disk.durable.acceptor
        {
            return
        }
        guard self.cutUntil[from * self.names.count + to] <= self.now else {
            return self.dropOrBuffer(envelope, from, to)
        }
        self.trace.mix(UInt64(from * 16 + to))
        // Every 16th event also checks that the message survives encoding and decoding.
        if self.statistics.events % 16 == 0 {
            guard let copy = try? Envelope(bytes: envelope.bytes),
                copy == envelope
            else {
                self.checker.fail(.defect, "encoding changed: \(envelope.messages.map(\.summary))")
                return
            }
        }
        self.recordAnnouncedCommit(envelope, from, to)
        self.deliverToAgent(to, .received(envelope, from: self.names[from]))
    }

    /// Cuts the link from one host to another for `duration`, in that direction only.
    package mutating func cut(_ from: Int, _ to: Int, for duration: Duration) {
        let link = from * self.names.count + to
        self.cutUntil[link] = max(self.cutUntil[link], self.now + duration)
    }

    /// Partitions a host from all others for `duration`.
    package mutating func isolate(_ host: Int, for duration: Duration) {
        self.log(host, "net", "is isolated for \(duration)")
        for other in self.names.indices where other != host {
            self.cut(host, other, for: duration)
            self.cut(other, host, for: duration)
        }
    }

    package mutating func healNetwork() {
        for link in self.cutUntil.indices { self.cutUntil[link] = .zero }
        self.isBuffering = self.isBuffering.map { _ in false }
        (self.store.downUntil, self.store.cutUntil) = (.zero, [:])
    }

    /// Delivers a message again immediately, for a scenario.
    package mutating func replay(_ envelope: Envelope, from: Int, to: Int) {
        self.queue.add(.delivered(envelope, from: from, to: to), at: self.now)
    }
}

extension Envelope {
    /// The only message of an envelope, such as one that is passed to `Simulation.intercept`.
    package var message: PeerMessage {
        precondition(self.messages.count == 1, "the envelope has several messages")
        return self.messages[0]
    }
}

extension PeerMessage {
    /// A one-line description of the message for the simulation trace.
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
            "nack \(attempt), promised \(promised.map { "\($0)" } ?? "nothing")"
        case .read(let attempt, let register): "read \(attempt) \(register)"
        case .readResponse(let attempt, let accepted, let isCopy):
            "report \(attempt), \(accepted.map { "\($0.ballot)" } ?? "nothing")"
                + (isCopy ? ", copied" : "")
        case .chosen(let register, let accepted): "chosen \(register) \(accepted.ballot)"
        case .chosenBallot(let register, let ballot): "chosen \(register) \(ballot), without value"
        case .acceptChosen(let attempt, let register, let accepted):
            "accept chosen \(attempt) \(register) \(accepted.ballot)"
        case .relayAnnouncement(let register, let ballot, let host):
            "tell \(host) of \(register) \(ballot)"
        case .linkInquiry(let host): "is \(host) in reach"
        case .linkReport(let host): "\(host) is in reach"
        case .digest: "digest"
        case .inventory(_, let known, let isResponse):
            "inventory of \(known.count)\(isResponse ? ", a response" : "")"
        case .heartbeat(let heartbeat):
            "heartbeat \(heartbeat.epoch) \(heartbeat.agentNumber).\(heartbeat.sequence)"
        case .heartbeatAcknowledged(let agent, let sequence, _):
            "heartbeat ack \(agent).\(sequence)"
        case .heartbeatRefused(let epoch): "refused heartbeat \(epoch)"
        case .probe(let sequence): "probe \(sequence)"
        case .probeResponse(let sequence): "probe answered \(sequence)"
        case .preClose(let attempt, let session): "would close \(attempt) \(session)"
        case .preCloseResponse(let attempt, let isGranted):
            "would \(isGranted ? "" : "not ")close \(attempt)"
        case .forward(let attempt, let key, _, let limits):
            "forward \(attempt) \(key) in \(limits.above)...\(limits.through)"
        case .forwardEntry(let attempt, let entry, _, let limits):
            "forward \(attempt) \(entry) in \(limits.above)...\(limits.through)"
        case .forwardRead(let attempt, let register, let limits):
            "forward read \(attempt) \(register) in \(limits.above)...\(limits.through)"
        case .forwardInquiry(let attempt, _): "is \(attempt) queued"
        case .forwardResponse(let attempt, let outcome):
            "forwarded \(attempt): \("\(outcome)".prefix { $0 != "(" })"
        case .preExpire(let attempt, let entry, let token):
            "would expire \(attempt) \(entry) #\(token)"
        case .preExpireResponse(let attempt, let isGranted):
            "would \(isGranted ? "" : "not ")expire \(attempt)"
        case .listKeys(let attempt, let last):
            "list keys \(attempt) after \(last?.text ?? "none")"
        case .listKeysResponse(let attempt, let keys, let isEnd):
            "\(keys.count) keys \(attempt)\(isEnd ? ", the last" : "")"
        case .amnesic: "amnesic"
        case .offer(let key, let accepted, _, _): "offered \(key) \(accepted.ballot)"
        case .syncRequest(let attempt, let ofAll, _):
            "sync request \(attempt)\(ofAll ? " of all" : "")"
        case .syncResponse(let attempt, let rows, let next):
            "\(rows.count) synced \(attempt)\(next == nil ? ", the last" : "")"
        case .listBallots(let attempt, let last):
            "list ballots \(attempt) after \(last?.description ?? "none")"
        case .listBallotsResponse(let attempt, let ballots, let isEnd):
            "\(ballots.count) ballots \(attempt)\(isEnd ? ", the last" : "")"
        case .breakLock(let key, let token): "break lock \(key) #\(token)"
        case .configuration(let configuration): "configuration \(configuration.version)"
        case .prefetch(let attempt): "prefetch \(attempt)"
        case .prefetchStatus(let attempt, let isCaughtUp):
            "\(isCaughtUp ? "" : "not ")caught up \(attempt)"
        case .transferRequest(let attempt, _, let since, let last):
            "fetch \(attempt) since \(since) after \(last?.description ?? "none")"
        case .transferPage(let attempt, _, let serving, let page):
            "\(page.rows.count) rows \(attempt) of version \(serving)"
                + (page.last == nil ? ", the last" : "")
        case .activated(let version, let base): "activated \(version) above \(base)"
        case .removed: "removed"
        case .evict(let registers): "forget \(registers.count) registers"
        case .replica(.update(let update)):
            "replica update \(update.attempt): \(update.rows.count) rows"
                + (update.scan.map { ", \($0.rows.count) scanned" } ?? "")
        case .replica(.rowsResponse(let attempt, _, let page)):
            "\(page.rows.count) rows collected \(attempt)"
        case .replica(let message): "replica: \(message)"
        case .relay: "relay"
        case .snapshot(let message): "snapshot: \(message)"
        case .watermarkRequest(let attempt): "watermark request \(attempt)"
        case .watermarkResponse(let attempt): "watermark response \(attempt)"
        case .storeInquiry(let attempt): "store inquiry \(attempt)"
        case .storeInquiryResponse(let attempt): "store inquiry response \(attempt)"
        case .standbyPromiseRequest(let attempt): "promise request \(attempt)"
        case .standbyPromise(let attempt, _, _): "standby promise \(attempt)"
        case .clock(let wall, _, _, _): "clock \(wall.milliseconds)"
        }
    }
}
