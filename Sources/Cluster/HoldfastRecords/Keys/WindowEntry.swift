package import HoldfastCore

/// The maintenance window of the cluster, of which each job's record has a copy (C40).
package struct WindowEntry: StoredRecord, Hashable, Sendable {
    /// The entry of the window, in a bucket whose values an earlier release accepts and ignores.
    package static let id: EntryID = {
        guard let key = try? Key("maintenance-window") else {
            preconditionFailure("the name is a valid key")
        }
        return EntryID(bucket: .addresses, key: key)
    }()

    private static let fields: [OptionalFieldCodec<Self>] = [
        .init(128, \.pause, .pause), .init(129, \.stops, .bool, default: false),
    ]
    private static let format: UInt8 = 1

    /// The pause of all schedules and queues, which may have ended.
    package var pause: SchedulePause?
    package var stops: Bool

    /// Creates a window, which is closed by default.
    package init(pause: SchedulePause? = nil, stops: Bool = false) {
        self.pause = pause
        self.stops = stops
    }

    package init(in entry: EntryRecord?) { self = entry?.value(as: Self.self) ?? Self() }

    package init(bytes: [UInt8]) throws(WireFormatError) {
        var input = ByteReader(bytes)
        guard try input.byte() == Self.format else { throw .unknown }
        self = try input.read(trailing: Self.fields, into: Self())
        try input.finishWithUnknownFields()
    }

    package var bytes: [UInt8] {
        var out = ByteWriter()
        out.write(Self.format)
        out.write(trailing: Self.fields, of: self)
        return out.bytes
    }

    package func isOpen(at now: WallTime) -> Bool {
        self.stops || self.pause?.lasts(beyond: now) == true
    }

    /// Returns the window after a change, in which `resume` and `start` both close it.
    package func after(_ change: WindowChange) -> Self {
        switch change {
        case .pause(let pause): Self(pause: pause, stops: self.stops)
        case .stop: Self(pause: self.pause, stops: true)
        case .resume, .start: Self()
        }
    }
}

/// The window as a quorum has returned it, for a job that a deployment is about to start (C40).
///
/// A command that changes the entry then changes the `lastRequest` of each such job, which voids the reading.
package struct WindowReading: Hashable, Sendable {
    package let entry: WindowEntry
    /// The job's `lastRequest` from before the read.
    package let lastRequest: Nonce?

    package init(_ entry: WindowEntry, after lastRequest: Nonce?) {
        self.entry = entry
        self.lastRequest = lastRequest
    }
}

extension KeyRecord {
    /// Whether a pending change must bring a copy of the window.
    package var awaitsWindow: Bool {
        guard let mark = self.mark, mark.isPending, let spec = mark.target?.spec else {
            return false
        }
        return self.needsWindow(becoming: spec)
    }

    /// Returns whether another definition gives the key work that its copy of the window may not hold.
    ///
    /// That is a new job, another kind, or a new definition of a job that has finished.
    package func needsWindow(becoming spec: JobSpec) -> Bool {
        guard !spec.kind.isMigration else { return false }
        guard let job = self.job, !job.isTransient else { return true }
        return job.kind != spec.kind || self.idleReason == .finished
    }

    /// Gives a job that has just been defined its copy of the window.
    mutating func join(_ window: WindowEntry, at now: WallTime) {
        let request = self.lastRequest
        var changes: [WindowChange] = window.stops && self.idleReason != .finished ? [.stop] : []
        if let pause = window.pause, pause.lasts(beyond: now) { changes.append(.pause(pause)) }
        for change in changes {
            self = self.after(.window(change, request: Nonce(high: 0, low: 0), at: now))
        }
        self.lastRequest = request
    }
}
