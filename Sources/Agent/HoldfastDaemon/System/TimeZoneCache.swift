import HoldfastCalendar
import HoldfastSpec
import NIOCore
import Synchronization

/// A one-minute cache of time zone rules, including failed lookups.
///
/// Without it, listing the keys could read a zone file for every schedule.
enum TimeZoneCache {
    private static let cacheTTL = TimeAmount.seconds(60)
    private static let state = Mutex(
        (zones: [String: TimeZoneRules?](), expiry: NIODeadline.distantPast))

    static func rules(of name: String) -> TimeZoneRules? {
        Self.state.withLock { state in
            if state.expiry < .now() { state = ([:], .now() + Self.cacheTTL) }
            if let cached = state.zones[name] { return cached }
            let rules = try? TimeZoneDatabase.system.load(name)
            state.zones.updateValue(rules, forKey: name)
            return rules
        }
    }
}
