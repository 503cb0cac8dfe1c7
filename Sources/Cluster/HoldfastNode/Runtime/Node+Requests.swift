package import HoldfastCore
import HoldfastGuardCore
import HoldfastPaxos
package import HoldfastRecords
import HoldfastSessions

/// Handles user requests, and routes the outcome of every change and read to its origin.
extension Node {
    mutating func handleRequest(_ request: NodeRequest, _ id: RequestID) {
        switch request {
        case .createCluster where self.externalStore.creation != nil,
            .join where self.externalStore.creation != nil,
            .restore where self.externalStore.creation != nil:
            return self.refuse(id, .busy)
        case .createCluster(let name): return self.createCluster(name, id)
        case .join(let grant): return self.join(grant, id)
        case .restore(let rows, let options): return self.restore(rows, options, id)
        default: break
        }
        guard let configuration = self.configuration else {
            if request.isMembershipRequest { return self.refuse(id, .notInCluster) }
            self.outbox.add(.respond(id, .noQuorum))
            return
        }
        switch request {
        case .read(let key):
            // mutant p10ReadsBypassCache:
            //   if let known = self.learner.keys[key] {
            //       return self.outbox.add(.respond(id, .chosen(known.record))) }
            if !self.isVoter { self.subscription.recordRead(key, self.outbox) }
            self.read(.key(key), for: .readRequest(id, key), within: self.requestTimeout)
        case .change(let key, .declare(let spec)) where spec.kind == .scheduled:
            self.declareScheduled(.declare(spec), key, id)
        case .change(let key, .deploy(let step, needsClusterTime: true)):
            self.declareScheduled(.deploy(step), key, id)
        case .change(let key, .schedule(.resume)):
            self.declareScheduled(.schedule(.resume), key, id)
        case .change(let key, let change): self.submit(change, of: key, for: id)
        case .readEntry(let entry, let timeout):
            // mutant p10ReadsBypassCache:
            //   if let known = self.learner.entries[entry] {
            //       return self.outbox.add(.respond(id, .entry(known.record, nil))) }
            self.read(
                entry.register, for: .entryRequest(id, entry),
                within: timeout ?? self.requestTimeout)
        case .syncAll: self.syncAll(id)
        case .listKeys:
            self.keyScans.start(for: id, within: self.requestTimeout, configuration, &self.outbox)
        case .listUnlearned(let prefix):
            self.keyScans.start(
                for: id, prefix: prefix, within: self.requestTimeout, configuration, &self.outbox)
        case .createCluster, .join, .restore: break
        case .recover(let lost, let above, let hold):
            self.recover(without: lost, above: above, ending: hold, id)
        case .backup(let backup, let last):
            self.backups.replyDelay = self.replyDelay
            self.backups.requestPage(
                backup, for: id, after: last, within: self.requestTimeout, configuration,
                &self.outbox)
        case .syncClock:
            self.submitWhenTimeKnown(ClusterClock.DeferredRequest(id: id, action: .time))
        case .admit(let admission): self.admit(admission, id)
        case .remove(let host): self.remove(host, id)
        case .departure(let request): self.handle(request, id)
        case .drain(let host, let drain): self.drain(host, drain, id)
        case .rekey(let key): self.rekey(key, id)
        case .setVoters where configuration.engine != .builtin,
            .setReplacementDelay where configuration.engine != .builtin:
            self.refuse(id, .voterIsAutomatic(configuration.engine))
        case .setVoters(let count, let hosts): self.setVoters(count, hosts, id)
        case .setReplacementDelay(let delay): self.setReplacementDelay(delay, id)
        case .rebalance(let isDryRun): self.startRebalance(id, isDryRun: isDryRun)
        case .changeEntry(let entry, let change, let timeout):
            let nonce = self.outbox.randomness.nextIdentifier()
            let entryChange: EntryRecordChange =
                switch change {
                case .put(let put): .put(put, request: nonce)
                case .delete(let deletion): .delete(deletion, request: nonce)
                }
            self.submit(
                .entry(entryChange), to: entry.register, for: .entryRequest(id, entry),
                within: timeout ?? self.requestTimeout)
        }
    }

    mutating func submit(_ change: RequestedJobChange, of key: Key, for id: RequestID) {
        let nonce = self.outbox.randomness.nextIdentifier()
        var keyChange = change.keyChange(nonce, at: self.wall)
        if case .move(let host) = change, key.template != nil {
            keyChange = .requestMove(to: host, request: nonce, needsTurn: true)
        }
        if case .schedule(.resume(_, let now, _)) = keyChange {
            keyChange = .schedule(
                .resume(
                    request: nonce, at: now, isTimeConfirmed: self.clock.isConfirmed(at: self.now)))
        }
        // C40: the agent that creates a queue for its first task has just read the window.
        if case .run(let spec) = change, spec.kind == .queue {
            let window = WindowEntry(in: self.learner.entries[WindowEntry.id]?.record)
            if window.isOpen(at: self.wall) { keyChange = .joiningWindow(keyChange, window) }
        }
        self.submit(
            .key(keyChange), to: .key(key), for: .changeRequest(id, key),
            within: self.requestTimeout)
    }

    /// The timeout for a user request.
    ///
    /// A host without a quorum waits only for the next two heartbeats, so that requests fail
    /// quickly.
    var requestTimeout: Duration {
        guard !self.quorumHistory.isAvailable else {
            return self.settings.requestTimeout + self.replyDelay + self.travelTime
        }
        return min(
            self.settings.requestTimeout, self.settings.lease.heartbeatInterval.scaled(by: 2))
    }

    /// Routes the outcome of a change or read to the component or client that requested it.
    mutating func deliverOutcome(_ origin: ProposalOrigin, _ outcome: RegisterChangeOutcome) {
        switch origin {
        case .readRequest(let id, let key):
            self.outbox.add(.respond(id, self.response(to: outcome, of: key)))
        case .changeRequest(let id, let key):
            var response = self.response(to: outcome, of: key)
            if case .chosen(let record) = response { response = .changed(LaterRecord(record)) }
            if case .unreadable = response, case .chosen = outcome { response = .unknown }
            self.outbox.add(.respond(id, response))
        case .claim(let key, let nonce): self.didClaim(key, nonce, outcome)
        case .readTemplate(let key, let nonce): self.didReadTemplate(of: key, nonce, outcome)
        case .free(let key, let token): self.didFree(key, token, outcome)
        case .readSession, .openSession, .writeBackSession, .releaseSession:
            self.handleSessionOutcome(origin, outcome)
        case .reap(let key), .started(let key):
            // A successful change triggers a reconciliation when its record is learned. Any other
            // outcome needs a retry.
            guard case .chosen = outcome else {
                return self.outbox.setTimer(.reconcile(key), after: .milliseconds(300))
            }
            // The run's status may have changed again while this change was queued.
            if let status = self.runs[key]?.reportedStatus,
                self.learner.keys[key]?.record.holder?.shows(status) != true
            {
                self.outbox.setTimer(.reconcile(key), within: .zero)
            }
        case .lock(let key, let nonce, let kind):
            self.didChangeLock(key, nonce, kind, outcome)
        case .move(let key):
            if self.runs[key] != nil {
                self.outbox.setTimer(.reconcile(key), within: Runs.retryDelay)
            }
        case .closeSession, .background, .startDependency: break
        case .readHold(let cluster): self.didReadHold(of: cluster, outcome)
        case .readDependency(let key): self.didReadDependency(of: key, outcome)
        case .refresh(let register, let cached):
            switch outcome {
            case .chosen(let accepted): self.didRead(register, accepted, cached: cached)
            case .refused(.identity, nil): self.didRead(register, nil, cached: cached)
            case .refused, .unknown, .notProposed: break
            }
        case .forwarded(let host, let attempt): self.respondToForward(outcome, host, attempt)
        case .entryRequest(let id, let entry):
            self.outbox.add(.respond(id, Self.entryResponse(to: outcome, of: entry.register)))
        case .deleteEntry(let entry, let token): self.didProposeDeletion(entry, token, outcome)
        case .readHolding(let bound): self.didReadHolding(bound, outcome)
        case .hostRequest(let id): self.didChangeHost(id, outcome)
        case .nextConfiguration: self.didProposeConfiguration(outcome)
        }
    }

    private mutating func respondToForward(
        _ outcome: RegisterChangeOutcome, _ host: HostName, _ attempt: UInt64
    ) {
        switch outcome {
        case .chosen(let accepted):
            self.outbox.send(.forwardResponse(attempt: attempt, .chosen(accepted)), to: host)
        case .refused(.key(let refusal), let accepted):
            self.outbox.send(
                .forwardResponse(attempt: attempt, .refused(refusal, accepted)), to: host)
        case .refused(.entry(let refusal), let accepted):
            self.outbox.send(
                .forwardResponse(attempt: attempt, .refusedEntry(refusal, accepted)), to: host)
        case .notProposed:
            self.outbox.send(.forwardResponse(attempt: attempt, .notProposed), to: host)
        case .refused, .unknown:
            // The originating host reclaims the change, and learns the outcome by proposing with a
            // higher counter (P7 °).
            self.outbox.send(.forwardResponse(attempt: attempt, .unknown), to: host)
        }
    }

    private func response(to outcome: RegisterChangeOutcome, of key: Key) -> NodeResponse {
        let (found, refusal): (Accepted?, KeyRecordChange.Refusal?)
        switch outcome {
        case .chosen(let accepted):
            found = accepted
            refusal = nil
        case .refused(.key(let reason), let accepted):
            found = accepted
            refusal = reason
        case .refused(.identity, nil): return .chosen(nil)
        case .refused(.unsupportedFormat, _): return .unreadable(.key(key))
        case .refused, .unknown: return .unknown
        case .notProposed: return .noQuorum
        }
        switch self.learner.keyRecord(found) {
        case .present(let record): return refusal.map { .refused($0, record) } ?? .chosen(record)
        case .absent: return refusal.map { .refused($0, nil) } ?? .chosen(nil)
        // mutant p20AnswerNamesRecord: .chosen(nil)
        case .unreadable: return .unreadable(.key(key))
        }
    }

    private static func entryResponse(to outcome: RegisterChangeOutcome, of register: RegisterID)
        -> NodeResponse
    {
        do {
            switch outcome {
            case .chosen(let accepted):
                return .entry(try EntryRecord(bytes: accepted.value, of: register), nil)
            case .refused(.entry(let refusal), let accepted):
                return .entry(
                    try accepted.map { try EntryRecord(bytes: $0.value, of: register) }, refusal)
            case .refused(.identity, nil): return .entry(nil, nil)
            case .refused(.unsupportedFormat, _): return .unreadable(register)
            case .refused, .unknown: return .unknown
            case .notProposed: return .noQuorum
            }
        } catch {
            return .unreadable(register)
        }
    }
}

extension RequestedJobChange {
    /// Converts the request into a change of the key's record.
    ///
    /// `now` is the cluster time.
    package func keyChange(_ nonce: Nonce, at now: WallTime) -> KeyRecordChange {
        switch self {
        case .declare(let spec):
            spec.kind == .scheduled
                ? .schedule(.declare(spec, request: nonce, at: now))
                : .declare(spec, request: nonce)
        case .deploy(let step, _): .deploy(step, at: now)
        case .run(let spec): .run(spec, request: nonce)
        case .remove: .remove(request: nonce)
        case .removeRevision(let number): .remove(request: nonce, revision: number)
        case .start: .start(request: nonce, at: now)
        case .stop: .stop(request: nonce)
        case .stopTemplateKey(let spec): .stopTemplateKey(spec, request: nonce)
        case .restart: .restart(request: nonce, at: now)
        case .automatic(let change): .automatic(change, request: nonce, at: now)
        case .move(let host): .requestMove(to: host, request: nonce)
        case .decideMove(let move): .move(move, move.token)
        case .pauseQueue(let pause): .pauseQueue(pause, request: nonce)
        case .window(let change): .window(change, request: nonce, at: now)
        case .schedule(.runNow(let time, let manual)):
            .schedule(.runNow(request: nonce, at: time ?? now, manual))
        case .schedule(.pause(let duration, let note)):
            .schedule(
                .pause(
                    until: duration.map {
                        WallTime(
                            milliseconds: now.milliseconds + $0.wholeNanoseconds / 1_000_000)
                    }, note: note, request: nonce, at: now))
        case .schedule(.stopRun(let holder, let status)):
            .started(
                nonce: holder, processID: status.processID, at: now, isReady: status.isReady,
                text: status.text, isStopping: true)
        case .schedule(.resume): .schedule(.resume(request: nonce, at: now))
        case .schedule(.acknowledge(let again)):
            .schedule(.acknowledge(again: again, request: nonce, at: now))
        }
    }
}
