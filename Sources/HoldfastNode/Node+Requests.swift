package import HoldfastCore
import HoldfastGuardCore
import HoldfastPaxos
package import HoldfastRecords
import HoldfastSessions

/// What users ask, and where the outcomes of all changes and reads go.
extension Node {
    mutating func take(_ request: NodeRequest, _ id: RequestID) {
        switch request {
        case .found(let name): return self.found(name, id)
        case .enter(let welcome): return self.enter(welcome, id)
        case .restore(let rows, let options): return self.restore(rows, options, id)
        default: break
        }
        guard let configuration = self.configuration else {
            if request.isAboutMembers { return self.refuse(id, .inNoCluster) }
            self.outbox.add(.respond(id, .noQuorum))
            return
        }
        switch request {
        case .read(let key):
            // mutant p10CacheIsNoRead:
            //   if let known = self.learner.keys[key] {
            //       return self.outbox.add(.respond(id, .chosen(known.record))) }
            if !self.hasVote { self.subscription.note(key, self.outbox) }
            self.read(.key(key), for: .request(id), within: self.timeout)
        case .change(let key, .declare(let spec)) where spec.schedule != nil:
            self.declareScheduled(spec, key, id)
        case .change(let key, let change): self.submit(change, of: key, for: id)
        case .readEntry(let entry, let limit):
            // mutant p10CacheIsNoRead:
            //   if let known = self.learner.entries[entry] {
            //       return self.outbox.add(.respond(id, .entry(known.record, nil))) }
            self.read(entry.register, for: .entryRequest(id), within: limit ?? self.timeout)
        case .learnAll: self.learnAll(id)
        case .listKeys:
            self.keyListings.begin(for: id, within: self.timeout, configuration, &self.outbox)
        case .found, .enter, .restore: break
        case .recover(let lost, let above): self.recover(without: lost, above: above, id)
        case .backup(let backup, let last):
            self.backups.begin(
                backup, for: id, after: last, within: self.timeout, configuration, &self.outbox)
        case .time: self.takeUp(ClusterClock.TimedRequest(id: id, subject: .time))
        case .admit(let admission): self.admit(admission, id)
        case .remove(let host): self.remove(host, id)
        case .drain(let host, let drain): self.drain(host, drain, id)
        case .rekey(let key): self.rekey(key, id)
        case .seats(let seats, let hosts): self.setSeats(seats, hosts, id)
        case .replacementDelay(let delay): self.setReplacementDelay(delay, id)
        case .balance(let isTrial): self.balance(id, isTrial: isTrial)
        case .changeEntry(let entry, let change, let limit):
            let nonce = self.outbox.randomness.nextIdentifier()
            let entryChange: EntryRecordChange =
                switch change {
                case .put(let put): .put(put, request: nonce)
                case .delete(let deletion): .delete(deletion, request: nonce)
                }
            self.submit(
                .entry(entryChange), to: entry.register, for: .entryRequest(id),
                within: limit ?? self.timeout)
        }
    }

    mutating func submit(_ change: RequestedChange, of key: Key, for id: RequestID) {
        let nonce = self.outbox.randomness.nextIdentifier()
        self.submit(
            .key(change.keyChange(nonce, at: self.wall)), to: .key(key), for: .request(id),
            within: self.timeout)
    }

    /// How long a request may take.
    ///
    /// A host without a quorum waits only as long as its next heartbeats take to find one, so that
    /// users are told soon.
    var timeout: Duration {
        guard !self.quorumHistory.isThere else { return self.settings.requestTimeout }
        return min(self.settings.requestTimeout, self.settings.lease.heartbeat.scaled(by: 2))
    }

    /// Hands an outcome to whoever asked.
    mutating func finish(_ purpose: Purpose, _ outcome: ChangeOutcome) {
        switch purpose {
        case .request(let id):
            self.outbox.add(.respond(id, Self.response(to: outcome)))
        case .claim(let key, let nonce): self.didClaim(key, nonce, outcome)
        case .vacate(let key, let token): self.didVacate(key, token, outcome)
        case .examineSession, .openSession, .healSession, .releaseSession:
            self.finishSession(purpose, outcome)
        case .reap(let key), .started(let key):
            // A change that won is learned with its record; after any other outcome the key is
            // looked at again.
            if case .won = outcome { return }
            self.outbox.setTimer(.reconcile(key), after: .milliseconds(300))
        case .lock(let key, let nonce, let step):
            self.didChangeLock(key, nonce, step, outcome)
        case .closeSession, .learn, .move: break
        case .refresh(let register, let cached):
            switch outcome {
            case .won(let accepted): self.didRead(register, accepted, cached: cached)
            case .refused(.identity, nil): self.didRead(register, nil, cached: cached)
            case .refused, .unknown, .notProposed: break
            }
        case .forOther(let host, let attempt): self.answerForward(outcome, host, attempt)
        case .entryRequest(let id):
            self.outbox.add(.respond(id, Self.entryResponse(to: outcome)))
        case .voidEntry(let entry, let token): self.didVoid(entry, token, outcome)
        case .examineHolding(let bound): self.didExamine(bound, outcome)
        case .hostRequest(let id): self.didChangeHost(id, outcome)
        case .succession: self.didPropose(outcome)
        }
    }

    private mutating func answerForward(
        _ outcome: ChangeOutcome, _ host: HostName, _ attempt: UInt64
    ) {
        switch outcome {
        case .won(let accepted):
            self.outbox.send(.forwarded(attempt: attempt, .won(accepted)), to: host)
        case .refused(.key(let refusal), let accepted):
            self.outbox.send(.forwarded(attempt: attempt, .refused(refusal, accepted)), to: host)
        case .refused(.entry(let refusal), let accepted):
            self.outbox.send(
                .forwarded(attempt: attempt, .refusedEntry(refusal, accepted)), to: host)
        case .notProposed: self.outbox.send(.forwarded(attempt: attempt, .notProposed), to: host)
        case .refused, .unknown:
            // Its owner takes it back, and finds out by proposing above us (P7 °).
            break
        }
    }

    private static func response(to outcome: ChangeOutcome) -> NodeResponse {
        switch outcome {
        case .won(let accepted):
            return .chosen(try? KeyRecord(bytes: accepted.value))
        case .refused(.key(let refusal), let accepted):
            return .refused(
                refusal, accepted.flatMap { try? KeyRecord(bytes: $0.value) })
        case .refused(.identity, nil): return .chosen(nil)
        case .refused: return .unknown
        case .unknown: return .unknown
        case .notProposed: return .noQuorum
        }
    }

    private static func entryResponse(to outcome: ChangeOutcome) -> NodeResponse {
        switch outcome {
        case .won(let accepted):
            // A record of a later version answers nothing here.
            guard let record = try? EntryRecord(bytes: accepted.value) else {
                return .unknown
            }
            return .entry(record, nil)
        case .refused(.entry(let refusal), let accepted):
            return .entry(
                accepted.flatMap { try? EntryRecord(bytes: $0.value) }, refusal)
        case .refused(.identity, nil): return .entry(nil, nil)
        case .refused, .unknown: return .unknown
        case .notProposed: return .noQuorum
        }
    }
}

extension RequestedChange {
    /// The change of the record; `now` is the cluster's time.
    package func keyChange(_ nonce: Nonce, at now: WallTime) -> KeyChange {
        switch self {
        case .declare(let spec):
            spec.schedule == nil
                ? .declare(spec, request: nonce)
                : .schedule(.declare(spec, request: nonce, at: now))
        case .run(let spec): .run(spec, request: nonce)
        case .remove: .remove(request: nonce)
        case .start: .start(request: nonce, at: now)
        case .stop: .stop(request: nonce)
        case .restart: .restart(request: nonce, at: now)
        case .schedule(.runNow): .schedule(.runNow(request: nonce, at: now))
        case .schedule(.pause(let span, let note)):
            .schedule(
                .pause(
                    until: span.map {
                        WallTime(
                            milliseconds: now.milliseconds + $0.wholeNanoseconds / 1_000_000)
                    }, note: note, request: nonce, at: now))
        case .schedule(.resume): .schedule(.resume(request: nonce, at: now))
        case .schedule(.acknowledge(let again)):
            .schedule(.acknowledge(again: again, request: nonce, at: now))
        }
    }
}
