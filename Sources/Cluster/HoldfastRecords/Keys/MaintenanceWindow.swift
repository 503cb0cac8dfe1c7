package import HoldfastCore

/// A job's copy of the `WindowEntry`, which `pause '*'` and `stop '*'` open (C40).
///
/// It is kept beside the job's own pause and stop, so that closing the window leaves those as they
/// were. It is in each record, so that the ballot that decides a tick sees it.
package struct MaintenanceWindow: Hashable, Sendable {
    /// The state that a job had when the window stopped it.
    package enum Stop: UInt8, Hashable, Sendable, CaseIterable {
        case started = 1
        /// The job starts on demand, and had not been started.
        case idle = 2
    }

    /// The second pause of a schedule or a queue, which may have ended.
    package var pause: SchedulePause?
    package var stop: Stop?
}

/// Opens or closes the maintenance window of one job.
package enum WindowChange: Hashable, Sendable {
    case pause(SchedulePause)
    case resume
    case stop
    case start

    func apply(to record: KeyRecord, _ request: Nonce, at now: WallTime) -> KeyRecordChange.Result {
        let result = self.changeCopy(in: record, request, at: now)
        guard case .keep = result, record.awaitsWindow else { return result }
        // The deployment must read the window again.
        var next = record
        next.lastRequest = request
        return .write(next)
    }

    private func changeCopy(in record: KeyRecord, _ request: Nonce, at now: WallTime)
        -> KeyRecordChange.Result
    {
        guard let job = record.job else { return .keep(.unknownKey) }
        var next = record
        switch self {
        case .pause(let pause):
            guard record.canBePaused else { return .keep(.notScheduled) }
            next.changeWindow(at: now) { $0.pause = pause }
        case .resume:
            guard record.window?.pause != nil else { return .keep(.already) }
            // mutant c40OwnPauseStays:
            //   next = record.after(.schedule(.resume(request: request, at: now)))
            next.changeWindow(at: now) { $0.pause = nil }
        case .stop:
            // The stop of its template ends the process of a key.
            guard !job.isStoppedByUser, !record.isTemplateKey else { return .keep(.already) }
            next = record.after(.stop(request: request))
            // An attached job cannot be started again.
            guard job.kind != .attached else { break }
            next.schedule = record.schedule
            next.changeWindow(at: now) { $0.stop = job.isWanted ? .started : .idle }
        case .start:
            guard let stop = record.window?.stop else { return .keep(.already) }
            if record.isStoppedByWindow, stop == .idle, job.spec.start == .onDemand {
                next.job?.isWanted = false
            } else if record.isStoppedByWindow {
                next = record.after(.start(request: request, at: now))
            }
            next.changeWindow(at: now) { $0.stop = nil }
        }
        // A job that has finished, has failed or is held stays so.
        next.idleReason = record.idleReason
        next.lastRequest = request
        return .write(next)
    }
}

extension KeyRecord {
    /// Whether the key is a scheduled job or a queue.
    package var canBePaused: Bool { self.kind?.canBePaused == true }

    package var isStoppedByWindow: Bool {
        self.window?.stop != nil && self.job?.isStoppedByUser == true
    }

    /// The tick whose run the window's stop has ended, or is still ending.
    package var tickCutShortByWindow: WallTime? {
        guard self.isStoppedByWindow, let state = self.schedule else { return nil }
        if self.holder != nil, let run = state.run { return run.isManual ? nil : run.tick }
        for outcome in state.outcomesWithoutBackfills.reversed() {
            guard case .ended(let run) = outcome.kind else { continue }
            // The two times come from different hosts.
            let start = (state.windowPeriod?.since.milliseconds ?? 0) - 1000
            let isCutShort = run.cause == .stopped && run.endedAt.milliseconds >= start
            return isCutShort && !outcome.isManual ? outcome.first : nil
        }
        return nil
    }

    /// The pause that a user has given this schedule or queue by its name, which may have ended.
    package var ownPause: SchedulePause? {
        self.isScheduled ? self.schedule?.pause : self.queuePause
    }

    /// Returns the pause that is in effect at `now`, and of two the one that lasts longer.
    package func pause(at now: WallTime) -> SchedulePause? {
        var pause = self.ownPause
        // mutant c40WindowHolds: false
        if let other = self.window?.pause, pause.map(other.outlasts) ?? true { pause = other }
        return pause?.lasts(beyond: now) == true ? pause : nil
    }

    /// Changes the window, and the period by which the schedule explains the ticks that it misses.
    mutating func changeWindow(at now: WallTime, _ change: (inout MaintenanceWindow) -> Void) {
        var window = self.window ?? MaintenanceWindow()
        change(&window)
        self.window = window == MaintenanceWindow() ? nil : window
        guard self.isScheduled, let state = self.schedule else { return }
        let end = window.stop != nil ? nil : window.pause.map(\.until) ?? now
        let earlier = state.windowPeriod
        guard self.window != nil || earlier?.lasts(beyond: now) == true else { return }
        self.schedule?.windowPeriod = SchedulePause(
            since: earlier?.since ?? now, until: end, note: "")
    }

    /// Removes the window's pause, which has expired or no longer applies.
    mutating func dropWindowPause() {
        guard self.window?.pause != nil else { return }
        self.window = self.window?.stop.map { MaintenanceWindow(stop: $0) }
    }

    /// Returns the record after a change that needs neither a token nor the state of a session.
    func after(_ change: KeyRecordChange) -> KeyRecord {
        guard case .write(let next) = change.apply(to: self, counter: 0, isClosed: { _ in false })
        else { return self }
        return next
    }
}

extension ByteCodec<MaintenanceWindow> {
    static let window = Self { writer, window in
        writer.write(window.pause) { $0.write($1) }
        writer.write(window.stop) { $0.write($1.rawValue) }
    } read: { (r) throws(WireFormatError) in
        MaintenanceWindow(
            pause: try r.optional { (r) throws(WireFormatError) in try r.pause() },
            stop: try r.optional { (r) throws(WireFormatError) in try r.tag() })
    }
}

extension ByteCodec<WindowChange> {
    static let windowChange = Self { writer, change in
        switch change {
        case .pause(let pause):
            writer.write(UInt8(1))
            writer.write(pause)
        case .resume: writer.write(UInt8(2))
        case .stop: writer.write(UInt8(3))
        case .start: writer.write(UInt8(4))
        }
    } read: { (r) throws(WireFormatError) in
        switch try r.byte() {
        case 1: return .pause(try r.pause())
        case 2: return .resume
        case 3: return .stop
        case 4: return .start
        default: throw .unknown
        }
    }
}
