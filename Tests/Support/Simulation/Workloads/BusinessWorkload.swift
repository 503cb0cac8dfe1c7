import HoldfastCore
import HoldfastNode
import HoldfastRecords

/// The jobs of the `together` profile, and what its operators remember.
struct BusinessWorkload: Sendable {
    /// A piece of work, which releases move between two names.
    enum Role: String, CaseIterable, Sendable {
        case sync, dump, upload, api

        static let scheduled: [Self] = [.sync, .dump, .upload]

        var keys: [Key] { [1, 2].map { BusinessWorkload.key("\(self.rawValue)\($0)") } }

        init?(of key: Key) { self.init(rawValue: String(key.text.dropLast())) }
    }

    /// The ticks of a schedule, computed without the product's calendar.
    struct Times: Hashable, Sendable {
        let period: Int64
        let offset: Int64

        init(seconds: Int64, offset: Int64) {
            self.period = seconds * 1000
            self.offset = offset * 1000
        }

        init?(_ spec: JobSpec?) {
            guard case .every(let period, let anchor)? = spec?.schedule?.rule else { return nil }
            self.init(seconds: period.components.seconds, offset: anchor.milliseconds / 1000)
        }

        var rule: JobSchedule.Rule {
            .every(.milliseconds(self.period), anchor: WallTime(milliseconds: self.offset))
        }

        func latest(through time: WallTime) -> WallTime {
            WallTime(
                milliseconds: time.milliseconds - (time.milliseconds - self.offset) % self.period)
        }

        func next(after time: WallTime) -> WallTime {
            WallTime(milliseconds: self.latest(through: time).milliseconds + self.period)
        }

        func contains(_ time: WallTime) -> Bool { self.latest(through: time) == time }
    }

    /// A command that is repeated until all of its requests have succeeded.
    struct WindowAttempt: Sendable {
        let command: WindowChange
        var notBefore: VirtualTime
        var agent: InvariantChecker.AgentProcess?
        /// The requests for the copies, once the entry has changed.
        var requests: [RequestID]?
    }

    /// The maintenance window, as the commands that have succeeded describe it.
    struct Window: Sendable {
        var attempt: WindowAttempt?
        var pause: SchedulePause?
        var isStopped = false
        /// When the first command since the last close began.
        var openedAt: VirtualTime?
    }

    static let set = "business"
    static let pool = ["pool@1", "pool@2"].map(Self.key)
    static let migration = Self.key("schema")
    static let keys = Role.allCases.flatMap(\.keys) + Self.pool + [Self.migration]

    private static func key(_ text: String) -> Key {
        guard let key = try? Key(text) else { preconditionFailure("the name is a valid key") }
        return key
    }

    var release: [Key: JobSpec] = [:]
    var window = Window()
    /// When each job was last resumed or started by its name.
    var freedAt: [Key: VirtualTime] = [:]
    /// When a job of each role was last paused, stopped or deleted by its name.
    var suspendedAt: [Role: VirtualTime] = [:]
    var calendar = CalendarCheckerState()
}
