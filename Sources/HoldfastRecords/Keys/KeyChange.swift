package import HoldfastCore

/// A change of the record of a key: the f of P1, as a value that can be sent and repeated.
package enum KeyChange: Hashable, Sendable {
    /// Declares a job, or a new version of it; the same spec again changes nothing.
    case declare(JobSpec, request: Nonce)
    /// Declares a job for `holdfast run` and starts it; refused while the key runs already.
    case run(JobSpec, request: Nonce)
    /// Deletes the job; the host that runs its process, if any, stops it.
    case remove(request: Nonce)
    /// Starts the job. Ticks that came while it was stopped, up to `at` by the cluster's clock,
    /// never run.
    case start(request: Nonce, at: WallTime)
    case stop(request: Nonce)
    /// Has the host stop the present run and starts another without delay; without a run like
    /// `start`.
    case restart(request: Nonce, at: WallTime)
    /// Takes the key, if its job is to run and nobody has the key or its holder's session is closed
    /// (C1).
    case claim(session: SessionID, nonce: Nonce, at: WallTime)
    /// The holder has launched the process.
    case started(nonce: Nonce, processID: Int32, at: WallTime)
    /// Frees the key: nothing of the holding runs any more, and its token is revoked (C8).
    case vacate(nonce: Nonce, Vacancy)
    /// Records the end of a holding whose session is closed, where no other run is to follow.
    case reap(at: WallTime)
    case lock(LockChange)
    case schedule(ScheduleChange)
    /// Has the holder under this token give the key up for another host (C9).
    case move(to: HostName, Token)

    /// What the holder knows when it vacates.
    package struct Vacancy: Hashable, Sendable {
        package var how: Ending.How
        package var cause: Ending.Cause
        package var at: WallTime
        package var ran: Duration
        /// As `leftOverCount` of `Ending`.
        package var leftOverCount: UInt32

        package init(
            how: Ending.How, cause: Ending.Cause, at: WallTime, ran: Duration,
            leftOverCount: UInt32 = 0
        ) {
            self.leftOverCount = leftOverCount
            self.how = how
            self.cause = cause
            self.at = at
            self.ran = ran
        }
    }

    package enum Result: Hashable, Sendable {
        case write(KeyRecord)
        /// Nothing to write: the record says already what was asked for, or refuses it.
        case keep(Refusal)
        /// The record has a token as high as the ballot: ask again with a higher one (P12).
        case needsCounter(above: UInt64)
    }

    package enum Refusal: UInt8, Hashable, Sendable, CaseIterable {
        /// The record is already as asked.
        case already = 1
        case unknownKey = 2
        /// Another session has the key and is not known to be closed, or the session that asks is
        /// closed.
        case held = 3
        /// The job is not to run, or not now.
        case notWanted = 4
        /// `run`: it runs already.
        case running = 5
        /// The job has no schedule.
        case notScheduled = 6
        /// A lock was asked for, or a `run`, but the key has a job.
        case declared = 20
        /// A job was to be declared, but somebody has the key as a lock or waits for it.
        case locked = 21
        /// Those who have the lock or wait for it asked for another number of permits.
        case otherPermits = 22
        case queueFull = 23
        /// The new record would exceed a limit of its readers (P1).
        case tooLarge = 24

        /// Whether the record is as the change would make it.
        package var isAsAsked: Bool {
            switch self {
            case .already, .held, .notWanted, .running: true
            // A key that isn't there may have been removed by the change or before it.
            case .unknownKey, .notScheduled, .declared, .locked, .otherPermits, .queueFull,
                .tooLarge:
                false
            }
        }
    }

    /// Applies the change to the record that a ballot found.
    ///
    /// - Parameters:
    ///   - record: What is there; `nil` for nothing.
    ///   - counter: The counter of the ballot that would write the result.
    ///   - isClosed: Whether the session is chosen closed, for certain (C1).
    /// - Returns: The record to propose, or why there is none.
    package func apply(
        to record: KeyRecord?, counter: UInt64, isClosed: (SessionID) -> Bool
    ) -> Result {
        var next = record ?? KeyRecord()
        // mutant c11SlotRefusesUsers: false
        if next.task != nil, self.wouldUpsetSlot { return .keep(.declared) }
        switch self {
        case .declare(let spec, let request):
            guard next.forgetLock(isClosed) else { return .keep(.locked) }
            return Self.declare(spec, request, isTransient: false, counter: counter, &next)
        case .run(let spec, let request):
            guard next.forgetLock(isClosed) else { return .keep(.locked) }
            if let task = spec.task { return next.taking(task, spec, request, counter: counter) }
            // A queue takes the place of nothing, and nothing takes its place.
            if let job = next.job, spec.queue ?? job.spec.queue != nil { return .keep(.declared) }
            if next.isRunWanted, next.holder != nil { return .keep(.running) }
            if next.isRunWanted, next.delay == .zero, next.job?.isTransient == true,
                next.job?.spec == spec
            {
                return .keep(.already)
            }
            // A job of a file is not replaced by a command line: its schedule would be lost.
            if let job = next.job, !job.isTransient {
                return .keep(next.isRunWanted ? .already : .declared)
            }
            return Self.declare(spec, request, isTransient: true, counter: counter, &next)
        case .remove(let request):
            guard next.job != nil else { return .keep(.unknownKey) }
            next.endSchedule()
            next.job = nil
            Self.forgetFailures(&next)
            next.lastRequest = request
            return .write(next)
        case .start(let request, let now):
            guard var job = next.job else { return .keep(.unknownKey) }
            guard
                !next.isRunWanted && !(next.isScheduled && job.isWanted)
                    || (next.holder == nil && next.delay > .zero)
            else {
                return .keep(.already)
            }
            if !job.isWanted { next.schedule?.beginAgain(at: now) }
            job.isWanted = true
            return Self.write(job, request, &next)
        case .stop(let request):
            guard var job = next.job else { return .keep(.unknownKey) }
            guard job.isWanted else { return .keep(.already) }
            let isKeyHeld = next.holder != nil
            next.schedule?.abandon(isKeyHeld: isKeyHeld, keep: job.spec.schedule?.keep)
            job.isWanted = false
            return Self.write(job, request, &next)
        case .restart(let request, let now):
            guard var job = next.job else { return .keep(.unknownKey) }
            if !job.isWanted { next.schedule?.beginAgain(at: now) }
            job.isWanted = true
            job.generation += 1
            return Self.write(job, request, &next)
        case .claim(let session, let nonce, let now):
            return Self.claim(session, nonce, now, &next, counter, isClosed)
        case .started(let nonce, let processID, let now):
            // mutant p9ReleaseByNonce: true
            guard next.holder?.nonce == nonce, next.holder?.phase == .starting else {
                return .keep(.already)
            }
            next.holder?.phase = .running(processID: processID)
            next.holder?.since = now
            next.noteTickStarted(at: now)
            return .write(next)
        case .vacate(let nonce, let vacancy):
            // P9: only the holding that the change names ends.
            guard let holder = next.holder,
                // mutant p9ReleaseByNonce: true
                holder.nonce == nonce
            else { return .keep(.already) }
            next.end(holder, vacancy)
            return .write(next)
        case .reap(let now):
            guard let holder = next.holder else { return .keep(.already) }
            guard isClosed(holder.session) else { return .keep(.held) }
            next.lose(holder, at: now)
            return .write(next)
        case .lock(let change):
            return change.apply(to: next, counter: counter, isClosed: isClosed)
        case .schedule(let change):
            return change.apply(to: next, counter: counter, isClosed: isClosed)
        case .move(let host, let token):
            guard let holder = next.holder, next.token == token, holder.session.host != host,
                next.destination != host
            else { return .keep(.already) }
            guard next.mayMove else { return .keep(.notWanted) }
            next.destination = host
            return .write(next)
        }
    }

    /// C11: whether it would run the task of a slot again, or have the slot forget its turn.
    private var wouldUpsetSlot: Bool {
        switch self {
        case .declare, .remove, .start, .restart, .schedule: true
        case .run(let spec, _): spec.task == nil
        case .stop, .claim, .started, .vacate, .reap, .lock, .move: false
        }
    }

    /// Whether a record shows that this very change was applied before (P9).
    package func isApplied(in record: KeyRecord?) -> Bool {
        guard let record else { return false }
        switch self {
        case .declare(_, let request), .run(_, let request), .remove(let request),
            .start(let request, _), .stop(let request), .restart(let request, _):
            return record.lastRequest == request
        case .claim(_, let nonce, _):
            return record.holder?.nonce == nonce
        case .started(let nonce, let processID, _):
            return record.holder?.nonce == nonce
                && record.holder?.phase == .running(processID: processID)
        case .lock(.acquire(let place, _, _)):
            return record.lock?.has(place.nonce, of: place.session) ?? false
        case .move(let host, let token):
            return record.destination == host && record.token == token
        case .vacate, .reap, .lock:
            return false
        case .schedule(let change):
            return change.isApplied(in: record)
        }
    }

    /// Whether the change does no harm if applied twice, so that a retry need not answer `unknown`
    /// (P9).
    ///
    /// A claim or a lock gets a higher token each time; the others name the nonce of one holding.
    package var mayRepeat: Bool {
        switch self {
        case .claim, .started, .vacate, .reap, .lock, .move: true
        case .schedule(let change): change.request == nil
        case .declare, .run, .remove, .start, .stop, .restart: false
        }
    }

    private static func declare(
        _ spec: JobSpec, _ request: Nonce, isTransient: Bool, counter: UInt64,
        _ next: inout KeyRecord
    ) -> Result {
        // A job with a schedule is declared by a `ScheduleChange`, which has the time.
        guard spec.schedule == nil else { return .keep(.notWanted) }
        if let job = next.job, job.spec == spec, job.isTransient == isTransient, !isTransient {
            return .keep(.already)
        }
        next.endSchedule()
        next.forgetDeleted()
        let isSame = next.job?.spec.runsAlike(spec) == true
        let isWanted =
            isTransient
            || (next.job?.isTransient == false ? next.job?.isWanted : nil)
                ?? (spec.start == .automatic)
        // A holding may outlive its declaration: the count goes on from it, so that it is seen to
        // be old.
        let generation = next.job?.generation ?? next.holder?.generation ?? 0
        next.job = Declaration(
            spec: spec, generation: generation + (isSame ? 0 : 1), isWanted: isWanted,
            isTransient: isTransient,
            ownRunsAbove: next.ownRunsAbove(for: spec.user, counter: counter))
        Self.forgetFailures(&next)
        next.lastRequest = request
        return .write(next)
    }

    private static func write(
        _ job: Declaration, _ request: Nonce, _ next: inout KeyRecord
    ) -> Result {
        next.job = job
        Self.forgetFailures(&next)
        next.lastRequest = request
        return .write(next)
    }

    private static func forgetFailures(_ next: inout KeyRecord) {
        next.restarts = 0
        next.losses = 0
        next.delay = .zero
        next.recentEnds = []
        next.rest = .none
        next.destination = nil
    }

    private static func claim(
        _ session: SessionID, _ nonce: Nonce, _ now: WallTime, _ next: inout KeyRecord,
        _ counter: UInt64, _ isClosed: (SessionID) -> Bool
    ) -> Result {
        guard let job = next.job, next.isRunWanted else { return .keep(.notWanted) }
        // C1: a holder gives way only if its session is known to be closed.
        // mutant c1HolderIsClosed: false
        if let holder = next.holder, !isClosed(holder.session) { return .keep(.held) }
        // Nobody would launch the claim of a closed session.
        if isClosed(session) { return .keep(.held) }
        if let holder = next.holder {
            next.lose(holder, at: now)
            guard next.isRunWanted, next.mayBegin(at: now) else { return .write(next) }
            // C12: the backoff of a service starts when this record is chosen.
            if !next.isScheduled, next.delay > .zero { return .write(next) }
        }
        guard next.mayBegin(at: now) else { return .keep(.notWanted) }
        if next.dropOldTick(at: now), !next.isRunWanted { return .write(next) }
        // P12: strictly greater than every token before it.
        // mutant p12TokenRises: true
        guard counter > next.token else { return .needsCounter(above: next.token) }
        // mutant c11AboveLastRun: false
        if let floor = next.task?.floor, counter <= floor { return .needsCounter(above: floor) }
        next.token = counter
        next.holder = Holder(
            session: session, nonce: nonce, phase: .starting, generation: job.generation,
            since: now)
        next.destination = nil
        if next.isScheduled { next.schedule?.run?.token = counter }
        return .write(next)
    }
}

extension KeyRecord {
    /// Removes the last ending when a deleted key is declared anew: the new job has never run.
    ///
    /// The deletion itself leaves the ending there, for those who are yet to hear of it.
    mutating func forgetDeleted() {
        if self.job == nil, self.holder == nil { self.last = nil }
    }

    /// What `ownRunsAbove` is to be in a new declaration of a job that runs as `user`.
    func ownRunsAbove(for user: String?, counter: UInt64) -> Token {
        // What runs as the agent's user is shown only to those who see everything.
        guard let user else { return 0 }
        if self.job?.spec.user == user { return self.job?.ownRunsAbove ?? 0 }
        // X1: a key that was deleted long ago may have had runs that no record tells of.
        return self.token == 0 ? counter : self.token
    }

    /// Removes a lock that only closed sessions have or wait for.
    ///
    /// - Returns: `false` if another session has the lock or waits for it.
    mutating func forgetLock(_ isClosed: (SessionID) -> Bool) -> Bool {
        guard self.lock?.isTaken(isClosed) != true else { return false }
        self.lock = nil
        return true
    }
}
