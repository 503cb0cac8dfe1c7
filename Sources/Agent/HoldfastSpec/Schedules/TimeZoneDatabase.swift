internal import Glibc
package import HoldfastCalendar
internal import HoldfastCore

/// The tz database on this machine, which is a directory of compiled time zone files.
package struct TimeZoneDatabase: Sendable {
    package static let system = TimeZoneDatabase(path: "/usr/share/zoneinfo")

    package let path: String

    package init(path: String) {
        self.path = path
    }

    /// Loads the rules of the named time zone.
    ///
    /// - Throws: `UnknownTimeZone` if the name is malformed or unknown, or if the zone's file is
    ///   unreadable or invalid.
    package func load(_ text: String) throws(UnknownTimeZone) -> TimeZoneRules {
        let name: TimeZoneName
        do throws(InvalidTimeZoneName) {
            name = try TimeZoneName(text)
        } catch {
            throw UnknownTimeZone(
                reason: "is \(error.reason)",
                suggestion: error.suggestion
                    ?? TimeZoneSuggestion.nearest(to: text, among: self.names()),
                isWellFormed: false)
        }
        if name == .utc { return .utc }
        let bytes: [UInt8]
        do throws(UnreadableFile) {
            bytes = try self.read(name)
        } catch {
            guard error.errorNumber == ENOENT || error.errorNumber == EISDIR else {
                throw UnknownTimeZone(
                    reason: "cannot be read from \(self.path)/\(name.text): \(error.why)",
                    suggestion: nil, isWellFormed: true)
            }
            guard !self.names().contains(name.text) else {
                throw UnknownTimeZone(
                    reason:
                        "has no file in \(self.path); install tzdata-legacy, or reinstall tzdata",
                    suggestion: nil, isWellFormed: true)
            }
            let hasDatabase = access("\(self.path)/Europe/Berlin", R_OK) == 0
            throw UnknownTimeZone(
                reason: hasDatabase
                    ? "is not a time zone in this host's tz database"
                    : "cannot be looked up: this host has no tz database; install tzdata",
                suggestion: TimeZoneSuggestion.nearest(to: name.text, among: self.names()),
                isWellFormed: true)
        }
        do throws(WireFormatError) {
            return try TimeZoneFileParser.parse(bytes, name: name)
        } catch {
            throw UnknownTimeZone(
                reason: "has an invalid time zone file at \(self.path)/\(name.text): \(error)",
                suggestion: nil, isWellFormed: true)
        }
    }

    /// Reads the file of a zone, or of the zone for which its name is an alias.
    ///
    /// Debian 13 and Ubuntu 24.04 have the files of aliases such as `US/Eastern` only in `tzdata-legacy`.
    private func read(_ name: TimeZoneName) throws(UnreadableFile) -> [UInt8] {
        do {
            return try BoundedFileReader.read("\(self.path)/\(name.text)")
        } catch {
            guard error.errorNumber == ENOENT,
                let link = self.index().first(where: { $0.name == name.text })?.target,
                let target = try? TimeZoneName(link)
            else { throw error }
            return try BoundedFileReader.read("\(self.path)/\(target.text)")
        }
    }

    /// Returns the names of all time zones in the database, for spelling suggestions.
    private func names() -> [String] { self.index().map(\.name) }

    /// Returns the zones and the aliases that `tzdata.zi` lists.
    private func index() -> [(name: String, target: String?)] {
        guard let bytes = try? BoundedFileReader.read("\(self.path)/tzdata.zi") else { return [] }
        return bytes.split(separator: UInt8(ascii: "\n")).compactMap { line in
            guard line.starts(with: "Z ".utf8) || line.starts(with: "L ".utf8) else { return nil }
            let words = String(decoding: line, as: UTF8.self).split(separator: " ").map(String.init)
            guard words.count > 2 else { return nil }
            return words[0] == "Z" ? (words[1], nil) : (words[2], words[1])
        }
    }
}

/// The error for a time zone that cannot be loaded.
///
/// `reason` completes the sentence "'timezone' is 'X', which …".
package struct UnknownTimeZone: Error, Hashable, Sendable {
    package var reason: String
    package var suggestion: String?
    /// Whether the time zone name is well-formed, in which case another host may have the zone.
    package var isWellFormed: Bool
}
