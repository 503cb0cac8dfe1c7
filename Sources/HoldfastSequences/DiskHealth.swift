/// Whether the disk of a host lets it take part in views: the others would wait for it (N10).
///
/// After a write that failed or took too long the host pauses, and then tries its disk. A host that
/// came back and soon has the same trouble pauses for longer: each time it closes everybody's view.
struct DiskHealth: Sendable {
    private enum Stage {
        case well(since: UInt64)
        case paused(until: UInt64)
        case trying(write: UInt64, since: UInt64)
    }

    private struct Waiting {
        var write: UInt64
        var since: UInt64
    }

    /// Beats that a write may take.
    private static let timeout: UInt64 = 16
    /// The same for a trial, so that a disk that is just quick enough stays out.
    private static let trialTimeout: UInt64 = 8
    private static let pauses: ClosedRange<UInt64> = 8...128
    /// Beats after which new trouble has nothing to do with the last one.
    private static let steadiness: UInt64 = 250

    /// Whether it takes nothing, as far as is known.
    private(set) var hasFailed = false
    private var stage = Stage.well(since: 0)
    private var pause = Self.pauses.lowerBound
    /// The oldest write that is under way.
    private var waiting: Waiting?

    var isWell: Bool {
        if case .well = self.stage { true } else { false }
    }

    mutating func failed(at beat: UInt64) {
        self.hasFailed = true
        self.waiting = nil
        self.retreat(at: beat)
    }

    mutating func wrote(through number: UInt64, at beat: UInt64) {
        guard case .trying(let write, _) = self.stage, write <= number else { return }
        self.hasFailed = false
        self.stage = .well(since: beat)
    }

    /// Looks how long the oldest write has been under way.
    ///
    /// - Returns: Whether the disk is to be tried now.
    mutating func watch(_ write: UInt64?, at beat: UInt64) -> Bool {
        if self.waiting?.write != write {
            self.waiting = write.map { Waiting(write: $0, since: beat) }
        }
        let isSlow = self.waiting.map { beat - $0.since > Self.timeout } ?? false
        switch self.stage {
        case .well:
            if isSlow { self.retreat(at: beat) }
            return false
        case .paused(let end): return beat >= end && !isSlow
        case .trying(_, let begin):
            if beat - begin > Self.trialTimeout { self.retreat(at: beat) }
            return false
        }
    }

    mutating func tries(_ write: UInt64, at beat: UInt64) {
        self.stage = .trying(write: write, since: beat)
    }

    private mutating func retreat(at beat: UInt64) {
        if case .well(let begin) = self.stage {
            let isRelapse = beat - begin <= Self.steadiness
            self.pause =
                isRelapse
                ? min(2 * self.pause, Self.pauses.upperBound) : Self.pauses.lowerBound
        }
        self.stage = .paused(until: beat + self.pause)
    }
}
