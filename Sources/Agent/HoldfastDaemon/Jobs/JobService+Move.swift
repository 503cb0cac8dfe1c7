import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastServer

/// Moves a job to another host at a user's request (C9).
extension JobService {
    /// Moves a job to `host`, or to the best other host if `host` is `nil`.
    ///
    /// The wait ends when the next run is ready, or when a run has failed since the move.
    func move(
        _ key: Key, to host: HostName?, wait: Duration?, auditor: Auditor = .disabled,
        _ completion: @escaping ReplyHandler<KeyDocument>
    ) -> Cancellation {
        let completion = CancellableReply(completion)
        self.context.read(key, "cannot move '\(key)'", { completion(.failure($0)) }) { record in
            // A non-voter may not have cached the job's dependencies.
            self.context.requireCompleteCache("cannot move '\(key)'", { completion(.failure($0)) })
            {
                do throws(APIFailure) {
                    let destination = try self.destination(of: key, record, named: host)
                    self.move(key, to: destination, wait, auditor, completion)
                } catch {
                    completion(.failure(error))
                }
            }
        }
        return completion.cancel
    }

    private func move(
        _ key: Key, to host: HostName, _ wait: Duration?, _ auditor: Auditor,
        _ completion: CancellableReply<KeyDocument>
    ) {
        self.node.request(.change(key, .move(to: host))) { response in
            auditor.record("move to \(host)", of: key, response)
            var token = Token.max
            switch response {
            case .changed(let later):
                token = later.current.map { $0.move?.token ?? $0.token } ?? .max
            case .refused(.already, let record?): token = record.token
            case .refused(.notWanted, let record?):
                let failure = Self.immovableError(key, record)
                if let failure { return completion(.failure(failure)) }
            default: break
            }
            self.completeChange(
                key, response, "move", wait: wait,
                until: { [token] in
                    self.waiters.describe(key, $0).hasSettled(afterMoveOf: token, to: host.text)
                }, completion)
        }
    }

    /// Returns the host to which a job moves.
    ///
    /// - Throws: `APIFailure` if the job cannot move, or could not start on that host.
    private func destination(
        of key: Key, _ record: KeyRecord?, named host: HostName?
    ) throws(APIFailure) -> HostName {
        if let lock = record?.lock { throw .isLock("cannot move '\(key)'", key, lock) }
        guard var record, record.job != nil else { throw self.context.unknownKey(key) }
        if let failure = Self.immovableError(key, record) { throw failure }
        let cache = self.node.cache
        let now = NodeDriver.now()
        let current = record.holder?.session.host
        // The job is about to have no run, so its last host matters.
        record.holder = nil
        record.destination = nil
        if host == nil || host != current, let spec = record.job?.spec,
            let obstacle = cache.restartObstacles(of: key, spec).first
        {
            throw APIFailure("cannot move '\(key)'", obstacle)
        }
        let available = cache.candidates(at: now).filter {
            $0.host == self.node.host || !cache.isUnreachable($0.host, at: now)
        }
        let order = record.placementOrder(available, for: key)
        guard let host else {
            let origin = current ?? record.lastOutcome?.session.host
            if let best = order.first(where: { $0 != origin }) { return best }
            throw Self.moveError(
                key, why: "no other available host matches the job",
                next: "check 'holdfast hosts', and 'hosts.require' "
                    + (record.job?.spec.placement.addresses.isEmpty != false
                        ? "" : "and 'address' ")
                    + "in the job's definition")
        }
        if order.contains(host) { return host }
        let (why, next): (String, String) =
            if !cache.hosts.contains(host) {
                ("'\(host)' is not a member of this cluster", "run 'holdfast hosts' to list them")
            } else if cache.isWitness(host) {
                ("\(host) is a witness, which never runs jobs", "choose another host")
            } else if cache.hostRecords[host]?.isDrained(at: cache.clusterTime(at: now)) == true {
                (
                    "\(host) is drained",
                    "choose another host, or run 'holdfast undrain \(shell: host)'"
                )
            } else if !available.contains(where: { $0.host == host }) {
                ("\(host) is down or unreachable", "check 'holdfast hosts'")
            } else {
                (
                    (record.job?.spec.placement.addresses).flatMap {
                        AddressOffer(available.first { $0.host == host }?.labels ?? []).refusal(
                            of: $0)
                    }.map { "on \(host), \($0)" }
                        ?? "\(host) does not have the labels in the job's 'hosts.require'",
                    order.isEmpty
                        ? "check 'holdfast hosts'"
                        : "choose one of: \(order.prefix(10).map(\.text).joined(separator: ", "))"
                )
            }
        throw Self.moveError(key, to: host, why: why, next: next)
    }

    /// Returns the error for a job that would not run again after a move.
    private static func immovableError(_ key: Key, _ record: KeyRecord) -> APIFailure? {
        guard let job = record.job else { return .unknownKey(key) }
        let start = "run 'holdfast start \(shell: key)' first"
        let place = "set 'hosts.prefer' or 'hosts.require' to choose its host"
        switch job.kind {
        case .clusterAlerts:
            return Self.moveError(key, why: "it has no process of its own", next: place)
        case .template, .templateKey:
            return Self.moveError(
                key, why: "a template places each key when it starts", next: place)
        case .queue, .task:
            return Self.moveError(key, why: "a queue places each of its tasks", next: place)
        case .scheduled:
            return Self.moveError(
                key, why: "it is a scheduled job, whose host is chosen at each tick", next: place)
        case .service, .oneTime, .untilSuccess, .attached, .hook: break
        }
        if job.spec.restart.condition == .never {
            return Self.moveError(
                key, why: "it runs at most once ('restart: never'), so it would not start again",
                next: "set 'restart: on-host-loss' if it may, or \(place)")
        }
        if record.countsAsLoad, !record.isMovable {
            return Self.moveError(
                key, why: "it is a migration, which must not be interrupted", next: place)
        }
        if !job.isWanted { return Self.moveError(key, why: "it is stopped", next: start) }
        guard record.idleReason == .finished else { return nil }
        return Self.moveError(key, why: "it has finished", next: start)
    }

    private static func moveError(
        _ key: Key, to host: HostName? = nil, why: String, next: String
    ) -> APIFailure {
        APIFailure(
            status: 409, summary: "cannot move '\(key)'" + (host.map { " to \($0)" } ?? ""),
            why: why, next: next + "; nothing was changed", exit: .badData)
    }
}
