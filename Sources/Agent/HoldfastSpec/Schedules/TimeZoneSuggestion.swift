internal import HoldfastCore

/// Suggests a valid time zone for a misspelled name, an abbreviation or a UTC offset.
enum TimeZoneSuggestion {
    /// Common time zone abbreviations that are not names in the tz database.
    private static let abbreviations = [
        "BST": "Europe/London", "CEST": "Europe/Berlin", "MEZ": "Europe/Berlin",
        "MESZ": "Europe/Berlin", "EEST": "Europe/Helsinki", "WEST": "Europe/Lisbon",
        "EDT": "America/New_York", "ET": "America/New_York", "CDT": "America/Chicago",
        "CT": "America/Chicago", "MDT": "America/Denver", "MT": "America/Denver",
        "PST": "America/Los_Angeles", "PDT": "America/Los_Angeles", "PT": "America/Los_Angeles",
        "JST": "Asia/Tokyo", "KST": "Asia/Seoul", "AEST": "Australia/Sydney",
        "AEDT": "Australia/Sydney", "NZST": "Pacific/Auckland", "NZDT": "Pacific/Auckland",
    ]

    /// Returns the time zone in `names` that is closest to `text`, comparing full names and then
    /// city names.
    ///
    /// For an offset such as `UTC+2`, returns the zone with that fixed offset.
    static func nearest(to text: String, among names: [String]) -> String? {
        let wanted = Self.normalized(text)
        if let zone = Self.fixedOffsetZone(wanted) { return names.contains(zone) ? zone : nil }
        if let zone = Self.abbreviations[wanted.uppercased()], names.contains(zone) { return zone }
        if let name = SpellingSuggestion.nearest(to: wanted, among: names) { return name }
        let wantedCity = Self.city(of: wanted)
        guard wantedCity.utf8.count > 3 else { return nil }
        guard let city = SpellingSuggestion.nearest(to: wantedCity, among: names.map(Self.city))
        else { return nil }
        // Skip legacy names without a slash, such as `Singapore`, which are valid but uncommon.
        return names.filter { Self.city(of: $0) == city && $0.contains("/") }.min()
    }

    private static func city(of name: String) -> String {
        name.split(separator: "/").last.map(String.init) ?? name
    }

    private static func normalized(_ text: String) -> String {
        let joined = text.split(whereSeparator: \.isWhitespace).joined(separator: "_")
        return String(joined.map { $0 == "\\" ? "/" : $0 })
    }

    /// Returns the `Etc/GMT` zone for an offset such as `UTC+2`, `GMT-05:00` or `+02:00`.
    ///
    /// The sign in these zone names is inverted.
    private static func fixedOffsetZone(_ text: String) -> String? {
        var rest = text.uppercased()[...]
        if rest.hasPrefix("UTC") || rest.hasPrefix("GMT") { rest = rest.dropFirst(3) }
        guard let sign = rest.first, sign == "+" || sign == "-" else { return nil }
        let parts = rest.dropFirst().split(separator: ":", omittingEmptySubsequences: false)
        guard (1...2).contains(parts.count), let hours = Int(parts[0]), (1...14).contains(hours),
            parts.count == 1 || parts[1] == "00"
        else { return nil }
        return "Etc/GMT\(sign == "+" ? "-" : "+")\(hours)"
    }
}
